import type { Key } from "../../core/key.ts";
import { bytesOf } from "../replica/opened.ts";
import type { Get } from "./get.ts";

/** Most footers fit into this. Whether a blob has one shows in its last 20 bytes. */
const TAIL_BYTES = 4_096;

export interface Tail {
  /** The size of the whole blob. */
  readonly sizeBytes: number;
  readonly bytes: Buffer;
}

/** Reads the end of a blob from any node. It is verified, so bit rot can't hide a footer. Rejects as `Get` does. */
export async function readTail(get: Pick<Get, "size" | "openRange">, key: Key, signal?: AbortSignal): Promise<Tail> {
  const sizeBytes = await get.size(key, signal);
  const start = Math.max(0, sizeBytes - TAIL_BYTES);
  const opened = await get.openRange(key, sizeBytes, { start, end: sizeBytes - 1 }, signal);
  return { sizeBytes, bytes: await bytesOf({ ...opened, sizeBytes: sizeBytes - start }) };
}

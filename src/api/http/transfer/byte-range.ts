import { CaskError } from "../../../core/errors.ts";
import type { ByteRange } from "../../../dht/peer/peer.ts";

/** Returns null if the header must be ignored (RFC 9110, section 14.2). Throws BAD_RANGE. */
export function parseRange(header: string | undefined, sizeBytes: number): ByteRange | null {
  const [, first = "", last = ""] = /^bytes=(\d*)-(\d*)$/.exec(header?.trim() ?? "") ?? [];
  if (first === "" && last === "") return null;
  if (first !== "" && last !== "" && Number(first) > Number(last)) return null; // invalid syntax
  const isSuffix = first === ""; // the last bytes
  const start = isSuffix ? Math.max(0, sizeBytes - Number(last)) : Number(first);
  if (start >= sizeBytes) throw new CaskError("BAD_RANGE", `the size is ${sizeBytes} bytes`);
  return { start, end: isSuffix || last === "" ? sizeBytes - 1 : Math.min(Number(last), sizeBytes - 1) };
}

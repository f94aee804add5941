import { createReadStream, fstatSync, statSync } from "node:fs";
import { asCaskError, CaskError } from "../../../core/errors.ts";
import type { KeyTable } from "../../../dht/storage/key-table.ts";
import { DIFFERENCE_MAX_MS } from "../../../model/metadata/store/cluster-clock.ts";
import { readHashList } from "../hash-list.ts";
import { localTime, timeIn } from "../times.ts";

/** The hashes that the services of a cluster still use. */
export interface UsedList {
  readonly hashes: KeyTable;
  /** By this machine's clock. Undefined for a pipe, through which a list of any age may come. */
  readonly madeMs: number | undefined;
}

/** `path` is "-" for the standard input. Rejects with BAD_REQUEST for a list that no clean-up may use. */
export async function readUsedList(path: string, madeAt: string | undefined, nowMs: number): Promise<UsedList> {
  const statedMs = madeAt === undefined ? undefined : timeIn(madeAt, nowMs).getTime();
  const { hashes, writtenMs } = await read(path);
  if (hashes.count === 0) {
    throw new CaskError("BAD_REQUEST", "nothing was changed, because the list is empty. Check the query that makes it");
  }
  if (statedMs !== undefined) return { hashes, madeMs: Math.min(statedMs, writtenMs ?? statedMs) };
  // Once that time has come, such a file would pass for a second list.
  if (writtenMs !== undefined && writtenMs > nowMs + DIFFERENCE_MAX_MS) {
    const problem = `nothing was changed, because the list is dated ${localTime(new Date(writtenMs))}, in the future`;
    throw new CaskError("BAD_REQUEST", `${problem}. Correct the clock, or say with --made-at when it was exported`);
  }
  return { hashes, madeMs: writtenMs };
}

async function read(path: string): Promise<{ hashes: KeyTable; writtenMs: number | undefined }> {
  const isInput = path === "-";
  const name = isInput ? "the standard input" : path;
  try {
    const stats = isInput ? fstatSync(process.stdin.fd) : statSync(path);
    const hashes = await readHashList(isInput ? process.stdin : createReadStream(path), name);
    return { hashes, writtenMs: stats.isFile() ? stats.mtimeMs : undefined };
  } catch (error) {
    throw asCaskError(error, "BAD_REQUEST", `can't read ${name}`);
  }
}

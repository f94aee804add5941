import { createReadStream, fstatSync, statSync } from "node:fs";
import { asCaskError } from "../../../core/errors.ts";
import { DIFFERENCE_MAX_MS } from "../../../model/metadata/store/cluster-clock.ts";
import { type HashList, readHashList } from "../hash-list.ts";
import { localTime, timeIn } from "../times.ts";

/** The hashes that the services of a cluster still use. With a `problem`, the list may only save blobs. */
export interface UsedList extends HashList {
  /** By this machine's clock. Undefined for a pipe, through which a list of any age may come. */
  readonly madeMs: number | undefined;
}

/** `path` is "-" for the standard input. */
export async function readUsedList(path: string, madeAt: string | undefined, nowMs: number): Promise<UsedList> {
  const statedMs = madeAt === undefined ? undefined : timeIn(madeAt, nowMs).getTime();
  const { hashes, problem, writtenMs } = await read(path);
  const madeMs = statedMs === undefined ? writtenMs : Math.min(statedMs, writtenMs ?? statedMs);
  if (problem) return { hashes, madeMs, problem };
  if (hashes.count === 0) return { hashes, madeMs, problem: "the list is empty. Check the query that makes it" };
  return { hashes, madeMs, problem: statedMs === undefined ? problemOfDate(writtenMs, nowMs) : undefined };
}

/** Once its time has come, a file from the future would pass for a second list. */
function problemOfDate(writtenMs: number | undefined, nowMs: number): string | undefined {
  if (writtenMs === undefined || writtenMs <= nowMs + DIFFERENCE_MAX_MS) return undefined;
  const advice = "Correct the clock, or say with --made-at when it was exported";
  return `the list is dated ${localTime(new Date(writtenMs))}, in the future. ${advice}`;
}

async function read(path: string): Promise<HashList & { writtenMs: number | undefined }> {
  const isInput = path === "-";
  const name = isInput ? "the standard input" : path;
  try {
    const stats = isInput ? fstatSync(process.stdin.fd) : statSync(path);
    const list = await readHashList(isInput ? process.stdin : createReadStream(path), name);
    return { ...list, writtenMs: stats.isFile() ? stats.mtimeMs : undefined };
  } catch (error) {
    throw asCaskError(error, "BAD_REQUEST", `can't read ${name}`);
  }
}

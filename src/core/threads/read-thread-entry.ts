/** The program of the thread of `ReadThread`. */
import { readSync } from "node:fs";
import { SystemClock } from "../async/clock.ts";
import { answerEach } from "./thread.ts";

/** A slower batch is stopped, because its bytes are not in the page cache. */
const READ_BATCH_MIN_SLOW_MS = 1;
const READ_SLOW_MS = 0.05;
const READ_SLOW_BYTES_PER_MS = 1_000_000;

export interface BatchedRead {
  readonly fd: number;
  readonly length: number;
  readonly position: number;
  /** Shared memory of its own, instead of a part of that of the batch. */
  readonly into?: Buffer | undefined;
}

export interface ReadBatch {
  readonly reads: readonly BatchedRead[];
  /** Shared memory for the bytes of all reads, concatenated. */
  readonly memory: Uint8Array;
}

export interface BatchAnswer {
  /** Number of completed reads. The others were skipped because the disk is slow. */
  readonly done: number;
  /** Completed reads without bytes: an error or the end of the file. */
  readonly missing: readonly number[];
}

const clock = new SystemClock();

answerEach(({ reads, memory }: ReadBatch): BatchAnswer => {
  const missing: number[] = [];
  const begunMs = clock.nowMs();
  let done = 0;
  let at = 0;
  let allowedMs = 0;
  for (const { fd, length, position, into } of reads) {
    try {
      if (readSync(fd, into ?? memory, into ? 0 : at, length, position) < length) missing.push(done);
    } catch (_toldByWhoReadsItAgain) {
      missing.push(done);
    }
    if (!into) at += length;
    allowedMs += READ_SLOW_MS + (into ? length / READ_SLOW_BYTES_PER_MS : 0);
    done++;
    const ms = clock.nowMs() - begunMs;
    if (ms > READ_BATCH_MIN_SLOW_MS && ms > allowedMs) break;
  }
  return { done, missing };
});

/** The program of the thread of `ReadThread`. */
import { readSync } from "node:fs";
import { SystemClock } from "../async/clock.ts";
import { answerEach } from "./thread.ts";

/** A slower batch is stopped, because its bytes are not in the page cache. */
const READ_BATCH_MIN_SLOW_MS = 1;
const READ_SLOW_MS = 0.05;

export interface BatchedRead {
  readonly fd: number;
  readonly length: number;
  readonly position: number;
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
  for (const { fd, length, position } of reads) {
    try {
      if (readSync(fd, memory, at, length, position) < length) missing.push(done);
    } catch (_toldByWhoReadsItAgain) {
      missing.push(done);
    }
    at += length;
    done++;
    const ms = clock.nowMs() - begunMs;
    if (ms > READ_BATCH_MIN_SLOW_MS && ms > done * READ_SLOW_MS) break;
  }
  return { done, missing };
});

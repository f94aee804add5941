/**
 * The program of the `SendThreads`. Its reads are asynchronous and its writes never block, so neither a cold or hanging
 * disk nor a slow client holds up its other jobs.
 */

import { read } from "node:fs";
import { promisify } from "node:util";
import { Fingerprinter } from "../../../core/hashing/fingerprinter.ts";
import type { Key } from "../../../core/key.ts";
import { READ_CHUNK_BYTES, SEND_JOB_TIMEOUT_MS, WHOLE_BLOB_MAX_BYTES } from "../../../core/limits.ts";
import { UNUSED_BYTES } from "../../../core/memory/buffer-pool.ts";
import { ReadLimit } from "../../../core/threads/read-limit.ts";
import { answerConcurrently } from "../../../core/threads/thread.ts";
import { type Block, blockAt } from "../../../dht/replica/fingerprints.ts";
import { type BorrowedSocket, writeBorrowed } from "./socket-loan.ts";

export interface SendJob {
  readonly socket: BorrowedSocket;
  readonly key: Key;
  readonly fileFd: number;
  readonly fileBytes: number;
  readonly blockBytes: number;
  /** Those of the blocks from `start` to `end`. */
  readonly fingerprints: Uint8Array;
  readonly start: number;
  /** The position after the last byte. */
  readonly end: number;
}

/**
 * Some verified bytes that follow those that were sent. The main thread writes them, because only it can wait for a
 * full socket or end a response. So a thread never sends the last byte of a job. "mismatch": a block differs from its
 * fingerprint. Null: the job has failed in another way.
 */
export type SendAnswer = Uint8Array | "mismatch" | null;

const readAt = promisify(read);
const readLimit = new ReadLimit(1);

/** Each running job has one. */
const freeBuffers: Buffer[] = [];

const FINGERPRINTERS_COUNT = 64;
const fingerprinters: Fingerprinter[] = [];

answerConcurrently(async (job: SendJob): Promise<SendAnswer> => {
  const buffer =
    freeBuffers.pop() ?? Buffer.allocUnsafeSlow(UNUSED_BYTES + WHOLE_BLOB_MAX_BYTES).subarray(UNUSED_BYTES);
  try {
    return await send(job, buffer);
  } catch (_reportedWhenTheMainThreadRepeatsIt) {
    return null;
  } finally {
    freeBuffers.push(buffer);
  }
});

async function send(job: SendJob, buffer: Buffer): Promise<SendAnswer> {
  // By then the job has been recalled, and must not keep its place behind a read that hangs.
  const timeout = AbortSignal.timeout(SEND_JOB_TIMEOUT_MS);
  let expected = job.fingerprints;
  for (let at = job.start; ;) {
    const blocks = nextBlocks(job, at, buffer.length);
    const from = (blocks[0] as Block).start;
    const length = (blocks.at(-1) as Block).end - from;
    const { bytesRead } = await readLimit.run(job.key, () => readAt(job.fileFd, buffer, 0, length, from), timeout);
    if (bytesRead < length) return null;
    const found = fingerprintsOf(blocks.map(({ start, end }) => buffer.subarray(start - from, end - from)));
    if (!found.equals(expected.subarray(0, found.length))) return "mismatch";
    expected = expected.subarray(found.length);
    const wanted = buffer.subarray(at - from, Math.min(length, job.end - from));
    const sentBytes = writeBorrowed(job.socket, wanted.subarray(0, job.end - 1 - at));
    if (sentBytes < wanted.length) return new Uint8Array(wanted.subarray(sentBytes).subarray(0, READ_CHUNK_BYTES));
    at += sentBytes;
  }
}

/**
 * Setting up and finishing a cipher takes several times as long once a block has pushed that code out of the
 * processor's cache. So both are done for several blocks in a row.
 */
function fingerprintsOf(blocks: readonly Buffer[]): Buffer {
  if (fingerprinters.length < blocks.length) {
    while (fingerprinters.length < FINGERPRINTERS_COUNT) fingerprinters.push(new Fingerprinter());
  }
  const taken = fingerprinters.splice(-blocks.length);
  for (const [i, block] of blocks.entries()) taken[i]?.update(block);
  return Buffer.concat(taken.map((each) => each.digest()));
}

/** Returns the block at a position, and as many of the job's further blocks as fit into one read. */
function nextBlocks({ fileBytes, blockBytes, end }: SendJob, at: number, maxBytes: number): Block[] {
  const first = blockAt(at, fileBytes, blockBytes);
  const blocks = [first];
  for (let last = first; last.end < end;) {
    last = blockAt(last.end, fileBytes, blockBytes);
    if (last.end - first.start > maxBytes) break;
    blocks.push(last);
  }
  return blocks;
}

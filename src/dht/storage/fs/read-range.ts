import type { FileHandle } from "node:fs/promises";
import { CaskError } from "../../../core/errors.ts";
import {
  READ_BLOCK_BYTES,
  READ_CHUNK_BYTES,
  READ_LARGE_CHUNK_BYTES,
  WHOLE_BLOB_MAX_BYTES,
} from "../../../core/limits.ts";
import { BufferPool, releaseBuffer } from "../../../core/memory/buffer-pool.ts";
import { BufferWriter } from "../../../core/memory/buffer-writer.ts";
import type { ByteBudget } from "../../../core/memory/byte-budget.ts";
import { LARGE_BUFFERS } from "../../../core/memory/pools.ts";
import { READ_BATCH_BLOB_MAX_BYTES, readBytes, readFully } from "../../../core/threads/read-thread.ts";
import { storageFailure } from "./storage-error.ts";

/** For the first read of a large blob. Further readers allocate their own. */
const FIRST_BUFFERS = new BufferPool(READ_CHUNK_BYTES, 48);

export interface ReadRangeOptions {
  readonly handle: FileHandle;
  readonly start: number;
  readonly end: number;
  readonly path: string;
  /** The budget for large buffers. Without any left, reads are small. */
  readonly readBudget: ByteBudget;
  /** Runs each read when it is its turn. By default, all run at once. */
  readonly inTurn?: (read: () => Promise<Buffer>) => Promise<Buffer>;
}

interface Chunk {
  readonly sizeBytes: number;
  readonly isLarge: boolean;
  readonly bytes: Promise<Buffer>;
  /** Returns its share of the budget. */
  readonly release: () => void;
}

/**
 * The first read is one block, which is all that a response needs to begin. After it, each large read runs while the
 * caller uses the previous one.
 */
export async function* readRange(options: ReadRangeOptions): AsyncGenerator<Uint8Array> {
  const { start, end } = options;
  const length = end + 1 - start;
  if (length <= 0) return;
  if (length <= WHOLE_BLOB_MAX_BYTES) return yield await readWhole(options, start, length);
  let ahead: Chunk | null = null;
  try {
    for (let at = start; at <= end;) {
      const chunk: Chunk = ahead ?? beginLarge(options, at) ?? beginSmall(options, at);
      ahead = null;
      try {
        const bytes = await chunk.bytes;
        const isFirst = at === start;
        at += chunk.sizeBytes;
        // Read ahead only while half of the budget is free, so that other readers still get their first large buffer.
        const isRoomy = 2 * options.readBudget.freeBytes >= options.readBudget.maxBytes;
        if (chunk.isLarge && !isFirst && at <= end && isRoomy) ahead = beginLarge(options, at);
        yield bytes;
      } finally {
        chunk.release();
      }
    }
  } finally {
    if (ahead) giveUp(ahead);
  }
}

/** Like `readBytes`, but the caller must release the result. New memory for each read causes full collections. */
export async function readPooled(handle: FileHandle, length: number, position: number): Promise<Buffer> {
  const writer = length > READ_BATCH_BLOB_MAX_BYTES && length <= WHOLE_BLOB_MAX_BYTES ? LARGE_BUFFERS.take() : null;
  if (!writer) return readBytes(handle, length, position);
  return writer.fillAndSeal(length, (into) => readBytes(handle, length, position, into));
}

/** Allocating memory for each read costs more than the read. */
function readWhole(options: ReadRangeOptions, start: number, length: number): Promise<Buffer> {
  return readInTurn(options, start, length, length > READ_CHUNK_BYTES ? LARGE_BUFFERS : null);
}

/** Returns null at the start of the file, and if the budget is used up. */
function beginLarge(options: ReadRangeOptions, at: number): Chunk | null {
  const { start, end, readBudget } = options;
  if (at === 0 || !readBudget.tryTake(READ_LARGE_CHUNK_BYTES)) return null;
  const sizeBytes = Math.min(at === start ? READ_BLOCK_BYTES : READ_LARGE_CHUNK_BYTES, end + 1 - at);
  const release = () => readBudget.give(READ_LARGE_CHUNK_BYTES);
  return { sizeBytes, isLarge: true, bytes: begin(options, at, sizeBytes, LARGE_BUFFERS), release };
}

function beginSmall(options: ReadRangeOptions, at: number): Chunk {
  const sizeBytes = Math.min(READ_CHUNK_BYTES, options.end + 1 - at);
  const release = () => undefined;
  const pool = at === options.start ? FIRST_BUFFERS : null;
  return { sizeBytes, isLarge: false, bytes: begin(options, at, sizeBytes, pool), release };
}

function begin(options: ReadRangeOptions, at: number, length: number, pool: BufferPool | null): Promise<Buffer> {
  const reading = readInTurn(options, at, length, pool);
  reading.catch(() => undefined); // the caller gets the rejection with the next chunk, if it asks for one
  return reading;
}

/** The memory stays in use until the system has finished the read. */
function giveUp({ bytes, release }: Chunk): void {
  bytes.then(releaseBuffer, () => undefined).then(release);
}

function readInTurn(options: ReadRangeOptions, at: number, length: number, pool: BufferPool | null): Promise<Buffer> {
  const read = () => readChunk(options, at, length, pool?.take());
  return options.inTurn ? options.inTurn(read) : read();
}

/** Reads exactly `length` bytes, into the pooled buffer if there is one. */
export function readChunk(
  { handle, path }: Pick<ReadRangeOptions, "handle" | "path">,
  at: number,
  length: number,
  pooled: BufferWriter | null | undefined,
): Promise<Buffer> {
  const writer = pooled ?? BufferWriter.allocate(length);
  return writer.fillAndSeal(length, async (into) => {
    const bytes = await readFully(handle, into, at).catch((error: unknown) =>
      Promise.reject(storageFailure(error, `reading ${path}`)),
    );
    if (bytes.length === length) return bytes;
    throw new CaskError("STORAGE_FAILED", `${path} has become shorter since it was opened`);
  });
}

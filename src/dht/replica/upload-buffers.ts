import { WHOLE_BLOB_MAX_BYTES } from "../../core/limits.ts";
import { type BufferPool, freeAlone, releaseBuffer } from "../../core/memory/buffer-pool.ts";
import type { BufferWriter } from "../../core/memory/buffer-writer.ts";
import { LARGE_BUFFERS, STREAM_BUFFERS } from "../../core/memory/pools.ts";

export function poolFor(sizeBytes: number): BufferPool {
  return sizeBytes <= WHOLE_BLOB_MAX_BYTES ? LARGE_BUFFERS : STREAM_BUFFERS;
}

/** Yields `otherwise` if no buffer is free: waiting would let slow clients block others. */
export async function* inOneBuffer(
  readInto: (writer: BufferWriter) => Promise<Buffer>,
  otherwise: () => AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const writer = LARGE_BUFFERS.take();
  if (!writer) return yield* otherwise();
  yield await readInto(writer).finally(() => writer.discard());
}

/**
 * Lets `read` work on each chunk while the receiver does. Waits for it before the next chunk, and at the end. Like a
 * `RunningHash`, it must retain a pooled chunk that it still needs when it returns.
 */
export async function* alsoReadBy(
  read: (chunk: Uint8Array) => Promise<unknown>,
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  let reading: Promise<unknown> | undefined;
  for await (const chunk of chunks) {
    await reading?.catch((error: unknown) => {
      releaseBuffer(chunk);
      throw error;
    });
    reading = read(chunk);
    reading.catch(() => undefined); // it is awaited later, unless the receiver leaves
    yield chunk;
  }
  await reading;
}

export interface InBuffersOptions {
  /** Nobody else uses the chunks, so their memory can be freed once they are copied. */
  readonly chunksAreOwn?: boolean;
  /** Returns the parts of a chunk that are collected. By default, all of it. */
  readonly decode?: (chunk: Uint8Array) => Iterable<Uint8Array>;
  readonly pool?: BufferPool;
}

/**
 * Collects small chunks in large pooled buffers, which the receiver must release. While the pool has no free buffer,
 * chunks are passed on without being copied.
 */
export async function* inBuffers(
  chunks: AsyncIterable<Uint8Array>,
  { chunksAreOwn = false, decode = (chunk) => [chunk], pool = LARGE_BUFFERS }: InBuffersOptions = {},
): AsyncGenerator<Uint8Array> {
  const collector = new ChunkCollector(pool);
  try {
    for await (const chunk of chunks) {
      let isPassedOn = false;
      for (const piece of decode(chunk)) {
        for (const bytes of collector.add(piece)) {
          isPassedOn ||= bytes.buffer === chunk.buffer;
          yield bytes;
        }
      }
      if (chunksAreOwn && !isPassedOn) freeAlone(chunk);
    }
    yield* collector.end();
  } finally {
    collector.discard();
  }
}

/** Copies chunks into pooled buffers. The caller must release what it gets, and call `discard` at the end. */
export class ChunkCollector {
  private readonly pool: BufferPool;
  private writer: BufferWriter | null = null;

  constructor(pool: BufferPool) {
    this.pool = pool;
  }

  /** Yields each buffer that becomes full, and the rest of `piece` if no other is free. */
  *add(piece: Uint8Array): Generator<Uint8Array> {
    for (let at = 0; at < piece.length;) {
      this.writer ??= this.pool.take();
      if (!this.writer) return yield piece.subarray(at);
      const part = piece.subarray(at, at + this.writer.freeBytes);
      this.writer.append(part);
      at += part.length;
      if (this.writer.freeBytes === 0) yield* this.end();
    }
  }

  /** Returns the buffer that is being filled, if there is one. */
  end(): Uint8Array[] {
    const { writer } = this;
    this.writer = null;
    return writer ? [writer.seal()] : [];
  }

  discard(): void {
    this.writer?.discard();
    this.writer = null;
  }
}

/** Joins and frees the pieces that a cipher yields. Each would cost a write, and wait for the garbage collector. */
export function joinedPieces(
  pieces: AsyncIterable<Uint8Array>,
  use: "upload" | "download",
): AsyncGenerator<Uint8Array> {
  return inBuffers(pieces, { chunksAreOwn: true, pool: use === "upload" ? LARGE_BUFFERS : STREAM_BUFFERS });
}

import { KIB, UPLOAD_BUFFER_BYTES, UPLOAD_BUFFERS_MAX_COUNT } from "../core/limits.ts";
import { BufferPool, copyInto, freeAlone, releaseBuffer } from "../core/memory/buffer-pool.ts";

/** Reused, because each byte is overwritten before it is read. Aligned for direct writes. */
export const UPLOAD_BUFFERS = new BufferPool(UPLOAD_BUFFER_BYTES, UPLOAD_BUFFERS_MAX_COUNT, { aligned: true });

/** A stream needs two or three buffers at a time, so these are smaller and more. */
const STREAM_BUFFERS = new BufferPool(512 * KIB, 64);

export function poolFor(sizeBytes: number): BufferPool {
  return sizeBytes <= UPLOAD_BUFFER_BYTES ? UPLOAD_BUFFERS : STREAM_BUFFERS;
}

/** Yields `otherwise` if no buffer is free: waiting would let slow clients block others. */
export async function* inOneBuffer(
  readInto: (buffer: Buffer) => Promise<Buffer>,
  otherwise: () => AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const buffer = UPLOAD_BUFFERS.take();
  if (!buffer) return yield* otherwise();
  let bytes: Buffer | undefined;
  try {
    bytes = await readInto(buffer);
  } finally {
    if (bytes?.buffer !== buffer.buffer) releaseBuffer(buffer);
  }
  yield bytes;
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
  /** The source frees each chunk when it is asked for the next one. */
  readonly chunksAreLent?: boolean;
  readonly pool?: BufferPool;
}

/** Collects small chunks in large buffers, which the receiver releases, while any are free. */
export async function* inBuffers(
  chunks: AsyncIterable<Uint8Array>,
  { chunksAreOwn = false, chunksAreLent = false, pool = UPLOAD_BUFFERS }: InBuffersOptions = {},
): AsyncGenerator<Uint8Array> {
  let buffer: Buffer | null = null;
  let filled = 0;
  try {
    for await (const chunk of chunks) {
      let at = 0;
      while (at < chunk.length) {
        buffer ??= pool.take();
        if (!buffer) break;
        const part = chunk.subarray(at, at + buffer.length - filled);
        copyInto(buffer, part, filled);
        at += part.length;
        filled += part.length;
        if (filled < buffer.length) continue;
        const full = buffer;
        buffer = null;
        filled = 0;
        yield full;
      }
      if (at < chunk.length) yield chunksAreLent ? Buffer.from(chunk.subarray(at)) : chunk.subarray(at);
      else if (chunksAreOwn) freeAlone(chunk);
    }
    if (!buffer) return;
    const rest = buffer.subarray(0, filled);
    buffer = null;
    yield rest;
  } finally {
    if (buffer) releaseBuffer(buffer);
  }
}

/** Collects what `decode` cuts out of received chunks, and frees each of these at once instead of leaving it to the garbage collector. */
export function decodedInBuffers(
  received: AsyncIterable<Uint8Array>,
  decode: (chunks: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>,
  sizeBytes: number,
): AsyncGenerator<Uint8Array> {
  async function* lent() {
    for await (const chunk of received) {
      yield chunk;
      freeAlone(chunk);
    }
  }
  return inBuffers(decode(lent()), { chunksAreLent: true, pool: poolFor(sizeBytes) });
}

const PLAIN_BUFFERS = new BufferPool(512 * KIB, 32);

/** Joins and frees the pieces that a cipher yields. Each would cost a write, and wait for the garbage collector. */
export function joinedPieces(
  pieces: AsyncIterable<Uint8Array>,
  use: "upload" | "download",
): AsyncGenerator<Uint8Array> {
  return inBuffers(pieces, { chunksAreOwn: true, pool: use === "upload" ? UPLOAD_BUFFERS : PLAIN_BUFFERS });
}

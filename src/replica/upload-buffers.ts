import { KIB, UPLOAD_BUFFER_BYTES, UPLOAD_BUFFERS_MAX_COUNT } from "../core/limits.ts";
import { BufferPool, copyInto, freeAlone, releaseBuffer, retainBuffer } from "../core/memory/buffer-pool.ts";

/** Reused, because each byte is overwritten before it is read. Aligned for direct writes. */
export const UPLOAD_BUFFERS = new BufferPool(UPLOAD_BUFFER_BYTES, UPLOAD_BUFFERS_MAX_COUNT, { aligned: true });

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

/** Lets `read` work on each chunk while the receiver does. Waits for it before the next chunk, and at the end. */
export async function* alsoReadBy(
  read: (chunk: Uint8Array) => Promise<unknown>,
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  let reading: Promise<unknown> | undefined;
  for await (const chunk of chunks) {
    await reading;
    const own = retainBuffer(chunk);
    reading = read(own).finally(() => releaseBuffer(own));
    reading.catch(() => undefined); // it is awaited later, unless the receiver leaves
    yield chunk;
  }
  await reading;
}

export interface InBuffersOptions {
  /** Nobody else uses the chunks, so their memory can be freed once they are copied. */
  readonly chunksAreOwn?: boolean;
  readonly pool?: BufferPool;
}

/** Collects small chunks in large buffers, which the receiver releases, while any are free. */
export async function* inBuffers(
  chunks: AsyncIterable<Uint8Array>,
  { chunksAreOwn = false, pool = UPLOAD_BUFFERS }: InBuffersOptions = {},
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
      if (at < chunk.length) yield chunk.subarray(at);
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

const PLAIN_BUFFERS = new BufferPool(512 * KIB, 32);

/** Joins and frees the pieces that a cipher yields. Each would cost a write, and wait for the garbage collector. */
export function joinedPieces(
  pieces: AsyncIterable<Uint8Array>,
  use: "upload" | "download",
): AsyncGenerator<Uint8Array> {
  return inBuffers(pieces, { chunksAreOwn: true, pool: use === "upload" ? UPLOAD_BUFFERS : PLAIN_BUFFERS });
}

import { UPLOAD_PIECE_BYTES, UPLOAD_PIECES_MAX_COUNT } from "../core/limits.ts";
import { BufferPool, copyInto, freeAlone, releaseBuffer } from "../core/memory/buffer-pool.ts";

/** Reused, because each byte is overwritten before it is read. Aligned for direct writes. */
export const UPLOAD_PIECES = new BufferPool(UPLOAD_PIECE_BYTES, UPLOAD_PIECES_MAX_COUNT, { aligned: true });

/** Yields `otherwise` if no buffer is free: waiting would let slow clients block others. */
export async function* inOnePiece(
  readInto: (piece: Buffer) => Promise<Buffer>,
  otherwise: () => AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const piece = UPLOAD_PIECES.take();
  if (!piece) return yield* otherwise();
  let bytes: Buffer | undefined;
  try {
    bytes = await readInto(piece);
  } finally {
    if (bytes?.buffer !== piece.buffer) releaseBuffer(piece);
  }
  yield bytes;
}

export interface InPiecesOptions {
  /** Nobody else uses the chunks, so their memory can be freed once they are copied. */
  readonly chunksAreOwn?: boolean;
  readonly pieces?: BufferPool;
}

/** Collects small chunks in large buffers, which the receiver releases, while any are free. */
export async function* inPieces(
  chunks: AsyncIterable<Uint8Array>,
  { chunksAreOwn = false, pieces = UPLOAD_PIECES }: InPiecesOptions = {},
): AsyncGenerator<Uint8Array> {
  let piece: Buffer | null = null;
  let filled = 0;
  try {
    for await (const chunk of chunks) {
      let at = 0;
      while (at < chunk.length) {
        piece ??= pieces.take();
        if (!piece) break;
        const part = chunk.subarray(at, at + piece.length - filled);
        copyInto(piece, part, filled);
        at += part.length;
        filled += part.length;
        if (filled < piece.length) continue;
        const full = piece;
        piece = null;
        filled = 0;
        yield full;
      }
      if (at < chunk.length) yield chunk.subarray(at);
      else if (chunksAreOwn) freeAlone(chunk);
    }
    if (!piece) return;
    const rest = piece.subarray(0, filled);
    piece = null;
    yield rest;
  } finally {
    if (piece) releaseBuffer(piece);
  }
}

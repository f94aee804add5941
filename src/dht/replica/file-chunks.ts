/**
 * Streams that say where their bytes lie, so that a download can leave the work to threads. To any other reader they
 * are ordinary streams. Code that transforms one, for example by decrypting it, returns a new stream, which says
 * nothing. So a thread can't send the stored bytes in place of the transformed ones.
 */
import type { ByteRange, ReplicaFile } from "../peer/peer.ts";

type Chunks = AsyncIterable<Uint8Array>;

export interface FileExtent {
  readonly file: Omit<ReplicaFile, "read">;
  readonly range: ByteRange;
  /**
   * Reads a part of the range on this thread, while the file is borrowed. If that fails, another node sends all bytes
   * up to and including `failoverEnd`, so that the download does not return to a failing disk for each further part.
   */
  read(part: ByteRange, failoverEnd: number): Chunks;
  /** Ends the stream, for a reader that has borrowed the file instead. */
  closeStream(): void;
}

/** The bytes of a range of a local replica. A reader uses either the stream or the extent. */
export class FileChunks implements Chunks {
  readonly extent: FileExtent;
  private readonly chunks: Chunks;

  constructor(chunks: Chunks, extent: FileExtent) {
    this.chunks = chunks;
    this.extent = extent;
  }

  [Symbol.asyncIterator](): AsyncIterator<Uint8Array> {
    return this.chunks[Symbol.asyncIterator]();
  }
}

/** Several streams in a row. Each must be read to its end before the next one is taken. */
export class JoinedChunks implements Chunks {
  readonly parts: AsyncIterable<Chunks>;

  constructor(parts: AsyncIterable<Chunks>) {
    this.parts = parts;
  }

  async *[Symbol.asyncIterator](): AsyncIterator<Uint8Array> {
    for await (const part of this.parts) yield* part;
  }
}

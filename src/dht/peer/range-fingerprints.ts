import { Fingerprinter, fingerprintOfParts } from "../../core/hashing/fingerprinter.ts";
import type { Key } from "../../core/key.ts";
import { MIB } from "../../core/limits.ts";
import { damagedInTransit } from "./frames.ts";
import type { ByteRange } from "./peer.ts";
import { responseReader } from "./response-reader.ts";

const PIECE_BYTES = MIB;

/** Remembers a range while its whole blob is hashed, and then verifies a second read of that range. */
export class RangeFingerprints {
  private readonly range: ByteRange;
  private readonly fingerprints: string[] = [];
  private fingerprinter = new Fingerprinter();

  constructor(range: ByteRange) {
    this.range = range;
  }

  /** Takes all chunks of the blob in order. `position` is that of the chunk's first byte. */
  add(chunk: Uint8Array, position: number): void {
    const end = Math.min(position + chunk.length, this.range.end + 1);
    let at = Math.max(position, this.range.start);
    while (at < end) {
      const pieceEnd = this.startOfPiece(this.fingerprints.length + 1);
      const part = chunk.subarray(at - position, pieceEnd - position);
      this.fingerprinter.update(part);
      at += part.length;
      if (at < pieceEnd) return;
      this.fingerprints.push(this.fingerprinter.digest().toString("base64"));
      this.fingerprinter = new Fingerprinter();
    }
  }

  /**
   * `chunks` are the bytes of the range. Rejects with CORRUPT before it yields one that differs from the first read.
   */
  async *verify(chunks: AsyncIterable<Uint8Array>, key: Key): AsyncGenerator<Uint8Array> {
    const reader = responseReader(chunks);
    try {
      for (const [index, expected] of this.fingerprints.entries()) {
        const piece = await reader.takeParts(this.startOfPiece(index + 1) - this.startOfPiece(index));
        if (fingerprintOfParts(piece).toString("base64") !== expected) throw damagedInTransit(key);
        yield* piece;
      }
    } finally {
      await reader.close();
    }
  }

  private startOfPiece(index: number): number {
    return Math.min(this.range.start + index * PIECE_BYTES, this.range.end + 1);
  }
}

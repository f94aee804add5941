import { CaskError } from "../core/errors.ts";

/** Reads exact numbers of bytes from the body of a response, without copying them. The chunks must not be pooled. */
export class ChunkReader {
  private readonly chunks: AsyncIterator<Uint8Array>;
  private unread: Uint8Array = new Uint8Array(0);

  constructor(chunks: AsyncIterable<Uint8Array>) {
    this.chunks = chunks[Symbol.asyncIterator]();
  }

  /** Rejects with PEER_FAILED if the body ends first. */
  async read(length: number): Promise<Uint8Array[]> {
    const parts: Uint8Array[] = [];
    let missing = length;
    while (missing > 0) {
      if (this.unread.length === 0) this.unread = await this.nextChunk();
      const part = this.unread.subarray(0, missing);
      this.unread = this.unread.subarray(part.length);
      missing -= part.length;
      parts.push(part);
    }
    return parts;
  }

  /** Waits for the end of the response, so that its connection can be reused. The bytes are complete even if that fails. */
  async finish(): Promise<void> {
    await this.chunks.next().catch(() => undefined);
  }

  async close(): Promise<void> {
    await this.chunks.return?.();
  }

  private async nextChunk(): Promise<Uint8Array> {
    const next = await this.chunks.next();
    if (next.done) throw new CaskError("PEER_FAILED", "the response of another node ended early");
    return next.value;
  }
}

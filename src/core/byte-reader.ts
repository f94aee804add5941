/** Cuts a stream into pieces of exact lengths, which the caller must limit. The chunks must not be pooled. */
export class ByteReader {
  private readonly chunks: AsyncIterator<Uint8Array>;
  private readonly endedEarly: () => Error;
  private unread: Uint8Array = new Uint8Array(0);

  /** `endedEarly` makes the error for a read beyond the end. */
  constructor(chunks: AsyncIterable<Uint8Array>, endedEarly = () => new Error("its data is truncated")) {
    this.chunks = chunks[Symbol.asyncIterator]();
    this.endedEarly = endedEarly;
  }

  async hasMore(): Promise<boolean> {
    while (this.unread.length === 0) {
      const { done, value } = await this.chunks.next();
      if (done) return false;
      this.unread = value;
    }
    return true;
  }

  /** Returns the next bytes without copying them. */
  async takeParts(length: number): Promise<Uint8Array[]> {
    const parts: Uint8Array[] = [];
    for (let missing = length; missing > 0;) {
      if (this.unread.length === 0 && !(await this.hasMore())) throw this.endedEarly();
      const part = this.unread.subarray(0, missing);
      this.unread = this.unread.subarray(part.length);
      missing -= part.length;
      parts.push(part);
    }
    return parts;
  }

  /** Returns the next bytes in one buffer, which is a copy only if they span chunks. */
  async take(length: number): Promise<Buffer> {
    const parts = await this.takeParts(length);
    const [first] = parts;
    return first && parts.length === 1
      ? Buffer.from(first.buffer, first.byteOffset, first.length)
      : Buffer.concat(parts);
  }

  /**
   * Waits for the end of a response, so that its connection can be reused. The bytes are complete even if that fails.
   */
  async finish(): Promise<void> {
    await this.chunks.next().catch(() => undefined);
  }

  async close(): Promise<void> {
    await this.chunks.return?.();
  }
}

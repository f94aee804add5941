/** Reads a buffer from its beginning. Each method throws at its end. */
export class Cursor {
  private readonly bytes: Buffer;
  private at = 0;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  get hasMore(): boolean {
    return this.at < this.bytes.length;
  }

  /** Does not copy. */
  take(length: number): Buffer {
    return this.bytes.subarray(this.skip(length), this.at);
  }

  byte(): number {
    return this.bytes[this.skip(1)] as number;
  }

  littleEndian(length: number): number {
    return this.bytes.readUIntLE(this.skip(length), length);
  }

  varint(): number {
    let value = 0;
    for (let shift = 0; shift < 35; shift += 7) {
      const byte = this.byte();
      value += (byte & 0x7f) * 2 ** shift;
      if (byte < 0x80) return value;
    }
    throw new Error("a number is too long");
  }

  private skip(length: number): number {
    if (length > this.bytes.length - this.at) throw new Error("it is truncated");
    this.at += length;
    return this.at - length;
  }
}

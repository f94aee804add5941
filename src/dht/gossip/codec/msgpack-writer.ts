/**
 * Writes MessagePack like the default handle of hashicorp/go-msgpack: the first edition of the
 * format, in which text and bytes are one type ("raw"). Go's unsigned integers are written as
 * unsigned, its `int` as signed: 200 is `cc c8` or `d1 00c8`. Nodes compare and forward what they
 * receive, so the bytes must be identical.
 */
export class MsgpackWriter {
  private bytes: Buffer;
  private length = 0;

  constructor(expectedBytes = 640) {
    this.bytes = Buffer.allocUnsafe(expectedBytes);
  }

  byte(value: number): this {
    const at = this.reserve(1);
    this.bytes[at] = value;
    return this;
  }

  /** Up to 15 entries, each a name and a value. The names must follow in byte order. */
  map(entries: number): this {
    return this.byte(0x80 | entries);
  }

  /** Go's u8, u16 and u32. */
  uint(value: number): this {
    if (value < 0x80) return this.byte(value);
    if (value < 0x100) return this.byte(0xcc).byte(value);
    if (value < 0x1_0000) return this.byte(0xcd).fixed(2, value);
    return this.byte(0xce).fixed(4, value);
  }

  /** Go's `int`, from 0 to 2^31 - 1. Only counts and lengths have this type. */
  int(value: number): this {
    if (value < 0x80) return this.byte(value);
    if (value < 0x8000) return this.byte(0xd1).fixed(2, value);
    return this.byte(0xd2).fixed(4, value);
  }

  bool(value: boolean): this {
    return this.byte(value ? 0xc3 : 0xc2);
  }

  text(value: string): this {
    const bytes = Buffer.byteLength(value);
    this.rawHeader(bytes);
    const at = this.reserve(bytes);
    this.bytes.write(value, at, "utf8");
    return this;
  }

  /** `null` is Go's nil, which differs from empty bytes. */
  raw(value: Uint8Array | null): this {
    if (value === null) return this.byte(0xc0);
    return this.rawHeader(value.length).append(value);
  }

  append(value: Uint8Array): this {
    const at = this.reserve(value.length);
    this.bytes.set(value, at);
    return this;
  }

  /** Returns the encoded bytes. The writer must not be used afterwards. */
  finish(): Buffer {
    return this.bytes.subarray(0, this.length);
  }

  private rawHeader(bytes: number): this {
    if (bytes < 32) return this.byte(0xa0 | bytes);
    if (bytes < 0x1_0000) return this.byte(0xda).fixed(2, bytes);
    return this.byte(0xdb).fixed(4, bytes);
  }

  /** Writes a number of two or four bytes. */
  private fixed(bytes: 2 | 4, value: number): this {
    const at = this.reserve(bytes);
    this.bytes.writeUIntBE(value, at, bytes);
    return this;
  }

  /** Makes room and returns its start. May replace `this.bytes`, so read it afterwards. */
  private reserve(bytes: number): number {
    const start = this.length;
    this.length += bytes;
    if (this.length > this.bytes.length) {
      const larger = Buffer.allocUnsafe(Math.max(this.length, 2 * this.bytes.length));
      larger.set(this.bytes.subarray(0, start));
      this.bytes = larger;
    }
    return start;
  }
}

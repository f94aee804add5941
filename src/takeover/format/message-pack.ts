/**
 * Decodes MessagePack. The usual libraries allocate arrays by their announced length and nest without limit, so a small
 * file could use up the memory.
 */
import { Cursor } from "./cursor.ts";

const DEPTH_MAX = 8;
const VALUES_MAX_COUNT = 500_000;

/** Strings, floats and extensions stay bytes. Integers of 64 bits become a bigint. Throws for invalid input. */
export function unpackAll(bytes: Buffer): unknown[] {
  const unpacker = new Unpacker(bytes);
  const values: unknown[] = [];
  while (unpacker.hasMore) values.push(unpacker.value(0));
  return values;
}

class Unpacker extends Cursor {
  private count = 0;

  value(depth: number): unknown {
    if (depth > DEPTH_MAX || ++this.count > VALUES_MAX_COUNT) throw new Error("it has too many values");
    const tag = this.byte();
    if (tag < 0x80) return tag;
    if (tag < 0x90) return this.map(tag - 0x80, depth);
    if (tag < 0xa0) return this.array(tag - 0x90, depth);
    if (tag < 0xc0) return this.take(tag - 0xa0);
    if (tag < 0xdc) return this.scalar(tag);
    if (tag < 0xde) return this.array(this.bigEndian(2 << (tag - 0xdc)), depth);
    return tag < 0xe0 ? this.map(this.bigEndian(2 << (tag - 0xde)), depth) : tag - 0x100;
  }

  /** Within each family of tags, the width doubles from one to the next. */
  private scalar(tag: number): unknown {
    if (tag < 0xc2) return null;
    if (tag < 0xc4) return tag === 0xc3;
    if (tag < 0xc7) return this.take(this.bigEndian(1 << (tag - 0xc4)));
    if (tag < 0xca) return this.take(1 + this.bigEndian(1 << (tag - 0xc7))).subarray(1);
    if (tag < 0xcc) return this.take(4 << (tag - 0xca));
    if (tag < 0xcf) return this.bigEndian(1 << (tag - 0xcc));
    if (tag === 0xcf) return this.take(8).readBigUInt64BE();
    if (tag < 0xd3) return this.take(1 << (tag - 0xd0)).readIntBE(0, 1 << (tag - 0xd0));
    if (tag === 0xd3) return this.take(8).readBigInt64BE();
    if (tag < 0xd9) return this.take(1 + (1 << (tag - 0xd4))).subarray(1);
    return this.take(this.bigEndian(1 << (tag - 0xd9)));
  }

  private array(length: number, depth: number): unknown[] {
    const items: unknown[] = [];
    while (items.length < length) items.push(this.value(depth + 1));
    return items;
  }

  private map(length: number, depth: number): Record<string, unknown> {
    const fields = Object.create(null);
    for (let i = 0; i < length; i++) fields[String(this.value(depth + 1))] = this.value(depth + 1);
    return fields;
  }
}

/** Builds values from the MessagePack in MinIO's files, within limits on their number and depth. */
import { booleanOf, integerOf, readToken } from "../../../core/msgpack.ts";

const DEPTH_MAX = 8;
const VALUES_MAX_COUNT = 500_000;

/** Strings, floats and extensions stay bytes. Integers of 64 bits become a bigint. Throws for invalid input. */
export function unpackAll(bytes: Buffer): unknown[] {
  const unpacker = new Unpacker(bytes);
  const values: unknown[] = [];
  while (unpacker.hasMore) values.push(unpacker.value(0));
  return values;
}

class Unpacker {
  private readonly bytes: Buffer;
  private position = 0;
  private count = 0;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  get hasMore(): boolean {
    return this.position < this.bytes.length;
  }

  value(depth: number): unknown {
    const { bytes } = this;
    if (depth > DEPTH_MAX || ++this.count > VALUES_MAX_COUNT) throw new Error("it has too many values");
    const token = readToken(bytes, this.position);
    if (!token || token.end > bytes.length) throw new Error("it is truncated");
    this.position = token.end;
    switch (token.type) {
      case "nil":
      case "invalid":
        return null;
      case "boolean":
        return booleanOf(bytes, token);
      case "unsigned":
      case "signed":
        return integerOf(bytes, token);
      case "array":
        return this.array(token.valueCount, depth);
      case "map":
        return this.map(token.valueCount / 2, depth);
      default:
        return bytes.subarray(token.start, token.end);
    }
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

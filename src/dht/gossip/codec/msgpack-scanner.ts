import { readToken, type Token } from "../../../core/msgpack.ts";
import { Refused } from "./refused.ts";

/** Values may be nested as deeply as in go-msgpack. */
const MSGPACK_DEPTH_MAX_COUNT = 1_024;

/** Finds the end of a MessagePack value without recursion. Scans each byte once. */
export class MsgpackScanner {
  private readonly maxBytes: number;
  private readonly outerDepth: number;
  private position = 0;
  /** Values that are still missing in each open array or map. */
  private readonly open: number[] = [1];

  /** `outerDepth`: the number of maps and arrays around the value. */
  constructor(maxBytes: number, outerDepth = 0) {
    this.maxBytes = maxBytes;
    this.outerDepth = outerDepth;
  }

  /** Returns the length, or null if more bytes are needed: call again with all. Throws Refused. */
  scan(bytes: Uint8Array): number | null {
    while (this.open.length > 0) {
      const token = readToken(bytes, this.position);
      if (token === null) return null;
      if (token.type === "invalid") throw new Refused("msgpack", "MessagePack has no type c1");
      const { end } = token;
      // Each missing value takes at least one byte.
      if (end + token.valueCount > this.maxBytes)
        throw new Refused("limit", "a MessagePack value announces too many bytes");
      if (end > bytes.length) return null;
      this.position = end;
      this.count(token);
    }
    return this.position;
  }

  private count({ type, valueCount }: Token): void {
    const { open } = this;
    open[open.length - 1] = (open[open.length - 1] as number) - 1;
    if (type === "array" || type === "map") {
      if (this.outerDepth + open.length >= MSGPACK_DEPTH_MAX_COUNT)
        throw new Refused("msgpack", "maximum decoding depth exceeded");
      open.push(valueCount);
    }
    while (open.length > 0 && open[open.length - 1] === 0) open.pop();
  }
}

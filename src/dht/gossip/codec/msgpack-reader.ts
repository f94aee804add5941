import { isUtf8 } from "node:buffer";
import { booleanOf, integerOf, readToken, type Token } from "../../../core/msgpack.ts";
import { MsgpackScanner } from "./msgpack-scanner.ts";
import { Refused } from "./refused.ts";

const RAW_TYPES: readonly Token["type"][] = ["nil", "bytes", "array"];

/**
 * Reads MessagePack like hashicorp/go-msgpack: integers of any width if the value fits, bytes and
 * text in every format that either may have (raw, str8, bin, an array of small numbers), booleans
 * also as 0 and 1, and nil as the zero value. Throws Refused for everything else. Never allocates
 * memory for an announced length.
 */
export class MsgpackReader {
  private readonly bytes: Buffer;
  private position = 0;

  constructor(bytes: Uint8Array) {
    this.bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  /** Reads the head of a map or an array. */
  container() {
    const { type, valueCount } = this.next(["nil", "map", "array"], "neither a map nor an array");
    if (type === "nil") return null;
    return { kind: type, count: type === "map" ? valueCount / 2 : valueCount };
  }

  uint(max: number): number {
    const value = Number(this.integer());
    if (value < 0 || value > max) throw new Refused("msgpack", `a number outside of 0 to ${max}`);
    return value;
  }

  /** Go's `int`. Unsigned values above 2^63 become negative, as in Go. */
  int(): number {
    const value = this.integer();
    return typeof value === "bigint" ? Number(BigInt.asIntN(64, value)) : value;
  }

  bool(): boolean {
    const tag = this.bytes[this.position];
    if (tag === 0 || tag === 1) return this.integer() === 1;
    return booleanOf(this.bytes, this.next(["nil", "boolean"], "not a boolean"));
  }

  /** Returns a copy, so that the packet can be freed. Accepts a map too, like Go. */
  raw(): Uint8Array | null {
    const view = this.rawView([...RAW_TYPES, "map"]);
    return view && new Uint8Array(view);
  }

  /** Text that is not UTF-8 could not be forwarded unchanged, and names could become equal. */
  text(): string {
    const view = this.rawView();
    if (view === null) return "";
    if (!isUtf8(view)) throw new Refused("text", "text that is not UTF-8");
    return view.toString("utf8");
  }

  /** Returns the text as Latin-1, for comparison with ASCII. Like Go, rejects empty text. */
  key(): string {
    const view = this.rawView();
    if (!view?.length) throw new Refused("msgpack", "an empty key");
    return view.toString("latin1");
  }

  /** Skips a value of any type. `outerDepth`: the number of maps and arrays around it. */
  skip(outerDepth: number): void {
    const rest = this.bytes.subarray(this.position);
    const length = new MsgpackScanner(Number.MAX_SAFE_INTEGER, outerDepth).scan(rest);
    if (length === null) throw short();
    this.position += length;
  }

  private rawView(types = RAW_TYPES): Buffer | null {
    const { type, start, end, valueCount } = this.next(types, "neither bytes nor text");
    if (type === "nil") return null;
    return type === "bytes" ? this.bytes.subarray(start, end) : this.numbers(valueCount);
  }

  private numbers(count: number): Buffer {
    if (count > this.bytes.length - this.position) throw short();
    const bytes = Buffer.allocUnsafe(count);
    for (let i = 0; i < count; i++) bytes[i] = this.uint(255);
    return bytes;
  }

  private integer(): number | bigint {
    const token = this.next(["nil", "unsigned", "signed"], "not an integer");
    return token.type === "nil" ? 0 : integerOf(this.bytes, token);
  }

  /** Consumes a token of one of these types. `complaint` is the error message for any other. */
  private next(types: readonly Token["type"][], complaint: string): Token {
    const token = readToken(this.bytes, this.position);
    if (token && !types.includes(token.type)) throw new Refused("msgpack", complaint);
    if (!token || token.end > this.bytes.length) throw short();
    this.position = token.end;
    return token;
  }
}

function short(): Refused {
  return new Refused("short", "the MessagePack ends too early");
}

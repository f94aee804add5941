/**
 * Decodes MessagePack one token at a time, for gossip and for MinIO's files. The usual libraries allocate arrays by
 * their announced length and nest without limit, so a small input could use up the memory.
 */

/** `bytes` stands for strings too, because Go's encoders use both formats for either. */
type TokenType =
  "nil" | "boolean" | "unsigned" | "signed" | "float" | "bytes" | "extension" | "array" | "map" | "invalid";

/** A scalar value, or the head of an array or a map. */
export interface Token {
  readonly type: TokenType;
  /** Where its payload begins. The payload of a small integer or a boolean is the tag itself. */
  readonly start: number;
  /** Where the next token begins. This lies beyond the input if the payload is truncated. */
  readonly end: number;
  /** How many values follow as its content. A map has two for each entry. */
  readonly valueCount: number;
}

/** A format has either a payload of a fixed size, or a length field of `lengthBytes`. */
interface Format {
  readonly type: TokenType;
  readonly payloadBytes?: number;
  readonly lengthBytes?: number;
}

const withPayload = (type: TokenType, sizes: number[]): Format[] =>
  sizes.map((payloadBytes) => ({ type, payloadBytes }));
const withLength = (type: TokenType, sizes: number[]): Format[] => sizes.map((lengthBytes) => ({ type, lengthBytes }));

const FIRST_FORMAT_TAG = 0xc4;

/** The formats of the tags from c4 to df, in that order. */
const FORMATS: readonly Format[] = [
  ...withLength("bytes", [1, 2, 4]),
  ...withLength("extension", [1, 2, 4]),
  ...withPayload("float", [4, 8]),
  ...withPayload("unsigned", [1, 2, 4, 8]),
  ...withPayload("signed", [1, 2, 4, 8]),
  ...withPayload("extension", [1, 2, 4, 8, 16]),
  ...withLength("bytes", [1, 2, 4]),
  ...withLength("array", [2, 4]),
  ...withLength("map", [2, 4]),
];

/** Returns null if the input ends before the token's length is known. */
export function readToken(bytes: Uint8Array, at: number): Token | null {
  const tag = bytes[at];
  if (tag === undefined) return null;
  if (tag < 0x80) return tokenOf("unsigned", at, 1);
  if (tag < 0x90) return tokenOf("map", at + 1, tag - 0x80);
  if (tag < 0xa0) return tokenOf("array", at + 1, tag - 0x90);
  if (tag < 0xc0) return tokenOf("bytes", at + 1, tag - 0xa0);
  if (tag === 0xc0) return tokenOf("nil", at, 1);
  if (tag === 0xc1) return tokenOf("invalid", at, 1);
  if (tag < FIRST_FORMAT_TAG) return tokenOf("boolean", at, 1);
  if (tag >= 0xe0) return tokenOf("signed", at, 1);

  const { type, payloadBytes = 0, lengthBytes = 0 } = FORMATS[tag - FIRST_FORMAT_TAG] as Format;
  if (at + lengthBytes >= bytes.length) return null;
  let length = payloadBytes;
  for (let i = 1; i <= lengthBytes; i++) length = 256 * length + (bytes[at + i] as number);
  const extensionTypeBytes = type === "extension" ? 1 : 0;
  return tokenOf(type, at + 1 + lengthBytes + extensionTypeBytes, length);
}

function tokenOf(type: TokenType, start: number, length: number): Token {
  if (type === "array") return { type, start, end: start, valueCount: length };
  if (type === "map") return { type, start, end: start, valueCount: 2 * length };
  return { type, start, end: start + length, valueCount: 0 };
}

/** Returns the value of a complete `unsigned` or `signed` token. Those of 64 bits become a bigint. */
export function integerOf(bytes: Buffer, { type, start, end }: Token): number | bigint {
  const width = end - start;
  if (width === 8) return type === "signed" ? bytes.readBigInt64BE(start) : bytes.readBigUInt64BE(start);
  return type === "signed" ? bytes.readIntBE(start, width) : bytes.readUIntBE(start, width);
}

export function booleanOf(bytes: Uint8Array, { start }: Token): boolean {
  return bytes[start] === 0xc3;
}

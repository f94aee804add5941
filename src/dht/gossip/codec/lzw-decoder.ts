import { Refused } from "./refused.ts";

/** memberlist's LZW has codes of 9 to 12 bits, least significant bit first. The writer clears a full table. */
export const LZW_CLEAR = 256;
export const LZW_END = 257;
export const LZW_MIN_BITS = 9;
export const LZW_MAX_BITS = 12;
/** Number of codes. The highest one that can stand for a sequence is one less. */
export const LZW_CODES = 2 ** LZW_MAX_BITS;
const NO_CODE = -1;

/** For each code: start and length of an earlier occurrence in the output. */
const STARTS = new Uint32Array(LZW_CODES);
const LENGTHS = new Uint16Array(LZW_CODES);

/**
 * Decompresses `compress/lzw`. Computes the length first, to reject compression bombs. Throws
 * Refused: `limit` above `maxBytes`, otherwise `lzw`.
 */
export function inflateLzw(bytes: Uint8Array, maxBytes: number): Buffer {
  const plain = Buffer.allocUnsafeSlow(inflateTo(null, bytes, maxBytes));
  inflateTo(plain, bytes, maxBytes);
  return plain;
}

/** Returns the length of the output. Writes it if `plain` is given. */
function inflateTo(plain: Buffer | null, bytes: Uint8Array, maxBytes: number): number {
  const codes = new CodeReader(bytes);
  let written = 0;
  let highest = LZW_END;
  let lastStart = 0;
  let lastLength = 0;
  let last = NO_CODE;
  for (;;) {
    const code = codes.next();
    if (code === LZW_END) return written;
    if (code === LZW_CLEAR) {
      codes.width = LZW_MIN_BITS;
      highest = LZW_END;
      last = NO_CODE;
      continue;
    }
    // the newest sequence is the last one plus the following byte, which can be its own first
    // byte
    if (last !== NO_CODE) {
      STARTS[highest] = lastStart;
      LENGTHS[highest] = lastLength + 1;
    }
    if (code > highest) throw new Refused("lzw", "lzw: invalid code");
    lastLength = code < LZW_CLEAR ? 1 : (LENGTHS[code] as number);
    lastStart = written;
    written += lastLength;
    if (written > maxBytes) throw new Refused("limit", `decompressed message is larger than limit (${maxBytes})`);
    if (plain) copySequence(plain, lastStart, code, STARTS[code] as number, lastLength);
    last = code;
    highest++;
    if (highest < 2 ** codes.width) continue;
    if (codes.width < LZW_MAX_BITS) codes.width++;
    else {
      highest--; // the table is full and stays so until a clear code
      last = NO_CODE;
    }
  }
}

function copySequence(plain: Buffer, at: number, code: number, from: number, length: number): void {
  if (code < LZW_CLEAR) plain[at] = code;
  // Byte by byte, because source and target can overlap.
  else for (let i = 0; i < length; i++) plain[at + i] = plain[from + i] as number;
}

class CodeReader {
  width = LZW_MIN_BITS;
  private readonly bytes: Uint8Array;
  private position = 0;
  private bits = 0;
  private bitsCount = 0;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }

  next(): number {
    while (this.bitsCount < this.width) {
      const byte = this.bytes[this.position++];
      if (byte === undefined) throw new Refused("lzw", "lzw: unexpected EOF");
      this.bits |= byte << this.bitsCount;
      this.bitsCount += 8;
    }
    const code = this.bits & (2 ** this.width - 1);
    this.bits >>>= this.width;
    this.bitsCount -= this.width;
    return code;
  }
}

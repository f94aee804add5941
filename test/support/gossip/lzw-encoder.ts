import {
  LZW_CLEAR,
  LZW_CODES,
  LZW_END,
  LZW_MAX_BITS,
  LZW_MIN_BITS,
} from "../../../src/dht/gossip/codec/lzw-decoder.ts";
import { MsgpackWriter } from "../../../src/dht/gossip/codec/msgpack-writer.ts";
import { MESSAGE_TYPE } from "../../../src/dht/gossip/wire/messages.ts";
import { makeCompound } from "../../../src/dht/gossip/wire/packet-codec.ts";

/** Produces the same bytes as Go's writer, which clears its table one code before the end. */
export function deflateLzw(plain: Uint8Array): Buffer {
  const out = new CodeWriter(plain.length);
  out.write(LZW_CLEAR);
  const known = new SequenceTable(plain.length);
  let prefix = plain[0];
  if (prefix !== undefined) {
    for (let i = 1; i < plain.length; i++) {
      const byte = plain[i] as number;
      const code = known.find(prefix, byte);
      if (code !== 0) {
        prefix = code;
        continue;
      }
      if (out.writeData(prefix)) known.add(out.lastCode);
      else known.clear();
      prefix = byte;
    }
    out.writeData(prefix);
  }
  out.write(LZW_END);
  return out.finish();
}

/**
 * Writes codes as bits. Counts them like the reader, because both must switch to longer codes at
 * the same position.
 */
class CodeWriter {
  /** The last code that was assigned to a sequence. */
  lastCode = LZW_END;
  private readonly bytes: Buffer;
  private length = 0;
  private width = LZW_MIN_BITS;
  private bits = 0;
  private bitsCount = 0;

  constructor(plainBytes: number) {
    // Each input byte results in one code at most, plus one clear code in at least 3,800 codes.
    this.bytes = Buffer.allocUnsafe(
      Math.ceil(((plainBytes + 3) * LZW_MAX_BITS) / 8) + Math.ceil(plainBytes / 1_000) + 8,
    );
  }

  /**
   * Writes the code of a sequence. Returns true if `lastCode` may be assigned to the sequence plus
   * the following byte, false if the table was full and has been cleared.
   */
  writeData(code: number): boolean {
    this.write(code);
    this.lastCode++;
    if (this.lastCode === 2 ** this.width) this.width++;
    if (this.lastCode < LZW_CODES - 1) return true;
    this.write(LZW_CLEAR);
    this.width = LZW_MIN_BITS;
    this.lastCode = LZW_END;
    return false;
  }

  write(code: number): void {
    this.bits |= code << this.bitsCount;
    this.bitsCount += this.width;
    while (this.bitsCount >= 8) this.pushByte();
  }

  finish(): Buffer {
    if (this.bitsCount > 0) this.pushByte();
    return this.bytes.subarray(0, this.length);
  }

  private pushByte(): void {
    this.bytes[this.length++] = this.bits & 0xff;
    this.bits >>>= 8;
    this.bitsCount -= 8;
  }
}

/**
 * Maps (code, byte) to a code. Open addressing, at most half full. An entry is `code << 20 | prefix
 * << 8 | byte`; no sequence has code 0.
 */
class SequenceTable {
  private readonly entries: Int32Array;
  private readonly mask: number;
  private slot = 0;
  private wanted = 0;

  constructor(plainBytes: number) {
    const size = 2 ** Math.ceil(Math.log2(2 * Math.min(LZW_CODES, plainBytes + 8)));
    this.entries = new Int32Array(size);
    this.mask = size - 1;
  }

  /** Returns 0 if unknown. */
  find(prefix: number, byte: number): number {
    this.wanted = (prefix << 8) | byte;
    for (let slot = Math.imul(this.wanted, 0x9e3779b1) >>> 15; ; slot++) {
      this.slot = slot & this.mask;
      const entry = this.entries[this.slot] as number;
      if (entry === 0) return 0;
      if ((entry & 0xfffff) === this.wanted) return entry >>> 20;
    }
  }

  /** Adds the sequence that the last call of `find` did not find. */
  add(code: number): void {
    this.entries[this.slot] = (code << 20) | this.wanted;
  }

  clear(): void {
    this.entries.fill(0);
  }
}

/** Compresses a message like memberlist. Cask nodes only decode such messages. */
export function compress(message: Uint8Array): Buffer {
  const deflated = deflateLzw(message);
  const writer = new MsgpackWriter(deflated.length + 32).byte(MESSAGE_TYPE.compress).map(2);
  return writer.text("Algo").uint(0).text("Buf").raw(deflated).finish();
}

/**
 * Returns the messages of a packet like memberlist: as one compressed message if that is shorter.
 */
export function compressedParts(parts: readonly Uint8Array[]): Uint8Array[] {
  const [first = Buffer.alloc(0)] = parts;
  const whole = parts.length === 1 ? first : makeCompound(parts);
  const compressed = compress(whole);
  return [compressed.length < whole.length ? compressed : whole];
}

/** Decompresses S2 streams: Snappy's framing and blocks, with larger blocks and repeated offsets. */

import { ByteReader } from "../../../core/byte-reader.ts";
import { MIB } from "../../../core/limits.ts";
import { Cursor } from "./cursor.ts";
import type { Hashes } from "./hashes.ts";

const BLOCK_MAX_BYTES = 4 * MIB;
const COMPRESSED = 0;
const UNCOMPRESSED = 1;
const FIRST_SKIPPABLE = 0x80;

/** What the length codes 5, 6 and 7 of a repeat add to their one, two and three further bytes. */
const REPEAT_BASES = [8, 260, 65_540];

export async function* decompressed(chunks: AsyncIterable<Buffer>, hashes: Hashes): AsyncGenerator<Buffer> {
  const reader = new ByteReader(chunks);
  try {
    while (await reader.hasMore()) {
      const head = new Cursor(await reader.take(4));
      const kind = head.byte();
      const frame = await reader.take(head.littleEndian(3));
      if (kind >= FIRST_SKIPPABLE) continue;
      if (kind > UNCOMPRESSED || frame.length < 4) throw damaged();
      const block = kind === COMPRESSED ? decodeBlock(new Cursor(frame.subarray(4))) : frame.subarray(4);
      const crc = hashes.crc32c(block);
      if ((((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0 !== frame.readUInt32LE()) throw damaged();
      yield block;
    }
  } finally {
    await reader.close();
  }
}

function decodeBlock(input: Cursor): Buffer {
  const sizeBytes = input.varint();
  if (sizeBytes > BLOCK_MAX_BYTES) throw damaged();
  const output = Buffer.alloc(sizeBytes);
  let at = 0;
  let offset = 0;
  while (input.hasMore) {
    const tag = input.byte();
    const kind = tag & 3;
    const code = tag >> 2;
    let length = code + 1;
    if (kind === 0 && code >= 60) length = input.littleEndian(code - 59) + 1;
    else if (kind === 1) {
      const near = ((code >> 3) << 8) | input.byte();
      const short = code & 7;
      length =
        near === 0 && short > 4 ? input.littleEndian(short - 4) + (REPEAT_BASES[short - 5] as number) : short + 4;
      offset = near || offset;
    } else if (kind > 1) offset = input.littleEndian(2 * (kind - 1));
    if (at + length > sizeBytes) throw damaged();
    if (kind === 0) output.set(input.take(length), at);
    else copyBack(output, at, offset, length);
    at += length;
  }
  if (at < sizeBytes) throw damaged();
  return output;
}

/** Byte by byte, because source and target may overlap. */
function copyBack(output: Buffer, at: number, offset: number, length: number): void {
  if (offset === 0 || offset > at) throw damaged();
  for (let i = at; i < at + length; i++) output[i] = output[i - offset] as number;
}

function damaged(): Error {
  return new Error("its compressed data is damaged");
}

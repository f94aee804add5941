/**
 * The fingerprints of a replica as a volume keeps them (docs/internals/formats.md): a header, the fingerprints, and a
 * hash.
 */
import { hash } from "node:crypto";
import { hexOf, type Key } from "../../core/key.ts";
import { READ_CHUNK_BYTES } from "../../core/limits.ts";
import { blockBytesOf, fingerprintsLength } from "./fingerprints.ts";

const MAGIC = "CASKFPR1";
const HEADER_BYTES = 44;
const HASH_BYTES = 20;

/** With blocks of the former size, the file is shorter. */
export function storedLength(sizeBytes: number): number {
  return HEADER_BYTES + fingerprintsLength(sizeBytes) + HASH_BYTES;
}

export function encodeFingerprints(key: Key, sizeBytes: number, blocks: Uint8Array): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header.write(MAGIC);
  header.write(hexOf(key), 8, "hex");
  header.writeBigUInt64BE(BigInt(sizeBytes), 28);
  header.writeUInt32BE(READ_CHUNK_BYTES, 36);
  header.writeUInt32BE(blockBytesOf(sizeBytes, blocks), 40);
  const content = Buffer.concat([header, blocks]);
  return Buffer.concat([content, hash("sha1", content, "buffer")]);
}

/** Returns null if the bytes are damaged, or were made for another key, size or format. */
export function decodeFingerprints(key: Key, sizeBytes: number, stored: Buffer): Buffer | null {
  const blocks = stored.subarray(HEADER_BYTES, -HASH_BYTES);
  if (blocks.length !== fingerprintsLength(sizeBytes, blockBytesOf(sizeBytes, blocks))) return null;
  return encodeFingerprints(key, sizeBytes, blocks).equals(stored) ? blocks : null;
}

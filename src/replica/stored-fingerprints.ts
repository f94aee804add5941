/** The fingerprints of a replica as a volume keeps them (docs/formats.md): a header, the fingerprints, and a hash. */
import { hash } from "node:crypto";
import { hexOf, type Key } from "../core/key.ts";
import { READ_CHUNK_BYTES, READ_LARGE_CHUNK_BYTES } from "../core/limits.ts";
import { blockCount, FINGERPRINT_BYTES } from "./fingerprints.ts";

const MAGIC = "CASKFPR1";
const HEADER_BYTES = 44;
const HASH_BYTES = 20;

export function storedLength(sizeBytes: number): number {
  return HEADER_BYTES + blockCount(sizeBytes) * FINGERPRINT_BYTES + HASH_BYTES;
}

export function encodeFingerprints(key: Key, sizeBytes: number, blocks: Uint8Array): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header.write(MAGIC);
  header.write(hexOf(key), 8, "hex");
  header.writeBigUInt64BE(BigInt(sizeBytes), 28);
  header.writeUInt32BE(READ_CHUNK_BYTES, 36);
  header.writeUInt32BE(READ_LARGE_CHUNK_BYTES, 40);
  const content = Buffer.concat([header, blocks]);
  return Buffer.concat([content, hash("sha1", content, "buffer")]);
}

/** Returns null if the bytes are damaged, or were made for another key, size or format. */
export function decodeFingerprints(key: Key, sizeBytes: number, stored: Buffer): Buffer | null {
  if (stored.length !== storedLength(sizeBytes)) return null;
  const blocks = stored.subarray(HEADER_BYTES, -HASH_BYTES);
  return encodeFingerprints(key, sizeBytes, blocks).equals(stored) ? blocks : null;
}

import { CaskError } from "../../core/errors.ts";
import { type Key, KeyHasher } from "../../core/key.ts";
import { WHOLE_BLOB_MAX_BYTES } from "../../core/limits.ts";
import { releaseBuffer } from "../../core/memory/buffer-pool.ts";
import type { BlobBody } from "../peer/peer.ts";

export function isSmall(sizeBytes: number): boolean {
  return sizeBytes <= WHOLE_BLOB_MAX_BYTES;
}

/** Returns and closes a small body. Rejects with CORRUPT. */
export async function readVerified(body: BlobBody, key: Key): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  try {
    for await (const chunk of verifiedChunks(body, key)) parts.push(chunk);
    return parts.length === 1 ? asBuffer(parts.pop() as Uint8Array) : Buffer.concat(parts);
  } finally {
    for (const part of parts) releaseBuffer(part);
  }
}

/** Holds the last chunk back until the hash is known: a reader who gets it has a correct blob. */
export async function* verifiedChunks(body: BlobBody, key: Key): AsyncGenerator<Uint8Array> {
  const hasher = body.isVerified ? null : new KeyHasher();
  let received = 0;
  let last: Uint8Array | undefined;
  try {
    for await (const chunk of body.chunks) {
      if (chunk.length === 0) continue;
      received += chunk.length;
      if (received > body.sizeBytes) throw longer(key, body);
      hasher?.update(chunk);
      if (received === body.sizeBytes) last = chunk;
      else yield chunk;
    }
    if (hasher) await judge(body, key, hasher.digest());
  } catch (error) {
    if (last) releaseBuffer(last);
    throw error;
  } finally {
    body.close();
  }
  if (last) yield last;
}

async function judge(body: BlobBody, key: Key, digest: Key): Promise<void> {
  const matches = digest === key;
  await body.hashed(matches ? "verified" : "corrupt");
  if (!matches) throw new CaskError("CORRUPT", `a replica of ${key} has the hash ${digest}`);
}

/** The replica grew while it was read, or a peer sent more than it announced. */
function longer(key: Key, { sizeBytes }: BlobBody): CaskError {
  return new CaskError("CORRUPT", `a replica of ${key} is longer than the announced ${sizeBytes} bytes`);
}

/** Reads and hashes a body. Returns whether it matches, and reports that to the holder. */
export async function verify(body: BlobBody, key: Key): Promise<boolean> {
  const hasher = new KeyHasher();
  try {
    for await (const chunk of body.chunks) {
      hasher.update(chunk);
      releaseBuffer(chunk);
    }
  } finally {
    body.close();
  }
  const matches = hasher.digest() === key;
  await body.hashed(matches ? "verified" : "corrupt");
  return matches;
}

/**
 * Reads the beginning of a body, and closes it. If the body `isVerified`, this rejects with CORRUPT for wrong bytes.
 */
export async function readFirstChunk(body: BlobBody): Promise<void> {
  try {
    for await (const chunk of body.chunks) {
      releaseBuffer(chunk);
      return;
    }
  } finally {
    body.close();
  }
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

import type { Key } from "../../core/key.ts";
import { READ_CHUNK_BYTES } from "../../core/limits.ts";
import { releaseBuffer } from "../../core/memory/buffer-pool.ts";
import type { Peer, ReplicaDescription } from "../peer/peer.ts";
import type { Backend } from "../storage/backend.ts";
import { chunksEndWithFooter, END_BYTES, endsWithFooter } from "./footer.ts";
import { isSmall, verifiedChunks } from "./verify.ts";

/**
 * Tells from the end of a local replica what it is. Returns null if it is absent, and rejects if it can't be read. The
 * bytes are not verified, so the result must not justify a deletion.
 */
export async function describeReplica(
  backend: Pick<Backend, "get" | "tryReadSmall">,
  key: Key,
): Promise<ReplicaDescription | null> {
  const small = await backend.tryReadSmall?.(key);
  if (small) {
    const description = { sizeBytes: small.bytes.length, isObjectData: endsWithFooter(small.bytes) };
    releaseBuffer(small.bytes);
    return description;
  }
  const blob = await backend.get(key);
  if (!blob) return null;
  try {
    const { sizeBytes } = blob;
    // On S3, the beginning is already on its way, whereas a range takes another request.
    const start = sizeBytes <= READ_CHUNK_BYTES ? 0 : sizeBytes - END_BYTES;
    return { sizeBytes, isObjectData: await chunksEndWithFooter(blob.chunks(start)) };
  } finally {
    await blob.close();
  }
}

/**
 * Like `describeReplica`, for a deletion: a damaged footer would make the data of an object look like a standalone
 * blob. Rejects with CORRUPT for a damaged replica.
 */
export async function describeVerified(
  own: Pick<Peer, "get">,
  key: Key,
  signal: AbortSignal,
): Promise<ReplicaDescription | null> {
  const body = await own.get(key, undefined, signal);
  if (!body) return null;
  const { sizeBytes } = body;
  if (isSmall(sizeBytes)) return { sizeBytes, isObjectData: await chunksEndWithFooter(verifiedChunks(body, key)) };
  body.close();
  // A holder verifies the bytes of a range.
  const tail = await own.get(key, { start: sizeBytes - END_BYTES, end: sizeBytes - 1 }, signal);
  return tail && { sizeBytes, isObjectData: await chunksEndWithFooter(tail.chunks).finally(() => tail.close()) };
}

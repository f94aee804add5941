import { createHash } from "node:crypto";
import { releaseBuffer } from "../../core/memory/buffer-pool.ts";

/** Tells blobs apart that have the same SHA-1. Releases the chunks, and returns hexadecimal digits. */
export async function sha256Of(chunks: AsyncIterable<Uint8Array>, signal?: AbortSignal): Promise<string> {
  const hash = createHash("sha256");
  for await (const chunk of chunks) {
    hash.update(chunk);
    releaseBuffer(chunk);
    signal?.throwIfAborted();
  }
  return hash.digest("hex");
}

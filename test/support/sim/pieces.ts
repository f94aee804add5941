import { PACKED_BLOB_MAX_BYTES } from "../../../src/core/limits.ts";
import { DISK_BLOCK_BYTES } from "../../../src/core/memory/buffer-pool.ts";
import type { SeededRandom } from "../fakes/seeded-random.ts";
import { storeBlob } from "../storage/store-blob.ts";
import { type CrashedStorage, filesOnly } from "./crashes.ts";

/** Storage of blobs that are staged in a pooled buffer and written with O_DIRECT. */
export function pieceFiles(files: CrashedStorage = filesOnly()): CrashedStorage {
  return {
    ...files,
    store: (backend, bytes) => storeBlob(backend, bytes, { chunkBytes: bytes.length }),
    blobSizes: (random: SeededRandom) =>
      // Just large enough for a pooled buffer, in complete blocks or not.
      Array.from(
        { length: 6 },
        (_, i) => PACKED_BLOB_MAX_BYTES + DISK_BLOCK_BYTES + (i % 2) * Math.floor(random.next() * 10_000),
      ),
  };
}

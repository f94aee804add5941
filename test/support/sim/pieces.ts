import { keyOfBytes } from "../../../src/core/key.ts";
import { BufferPool, releaseBuffer } from "../../../src/core/memory/buffer-pool.ts";
import type { Backend } from "../../../src/storage/backend.ts";
import { STAGED_CHUNK_MIN_BYTES } from "../../../src/storage/fs/staged-file.ts";
import type { SeededRandom } from "../fakes/seeded-random.ts";
import { type CrashedStorage, filesOnly } from "./crashes.ts";

const PIECE_BYTES = 512 * 1024;

const newPool = () => new BufferPool(PIECE_BYTES, 3, { aligned: true });

/** Storage of blobs that arrive in one pooled buffer and are written with O_DIRECT. */
export class PieceFiles {
  /** Of the current process. A killed one releases no buffers, because its calls never complete. */
  private pool = newPool();

  storage(files: CrashedStorage = filesOnly()): CrashedStorage {
    return {
      ...files,
      open: (disk, life) => {
        this.pool = newPool();
        return files.open(disk, life);
      },
      store: (backend, bytes) => this.store(backend, bytes),
      blobSizes: (random: SeededRandom) =>
        // Just large enough for a staged write to keep its buffer, in complete blocks or not.
        Array.from({ length: 6 }, (_, i) => STAGED_CHUNK_MIN_BYTES + (i % 2) * Math.floor(random.next() * 10_000)),
    };
  }

  private async store(backend: Backend, bytes: Buffer): Promise<void> {
    const { pool } = this;
    const stage = await backend.stage(bytes.length);
    if (pool !== this.pool) return new Promise(() => undefined); // a killed process receives no results
    const piece = pool.take();
    if (!piece) throw new Error("more are stored at a time than there are pieces");
    piece.set(bytes);
    try {
      await stage.write(piece.subarray(0, bytes.length));
      if (pool === this.pool) releaseBuffer(piece);
      await stage.commit(keyOfBytes(bytes));
    } finally {
      await stage.abort();
    }
  }
}

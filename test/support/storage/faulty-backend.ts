import { CaskError } from "../../../src/core/errors.ts";
import type { Key } from "../../../src/core/key.ts";
import { IncompleteListing, type StoredBlob } from "../../../src/dht/storage/backend.ts";
import { MemoryBackend } from "../../../src/dht/storage/memory.ts";

export type Fault = "unopenable" | "unreadable" | "hanging";

/** A backend in memory in which single blobs can be corrupt, unreadable, or hang when read. */
export class FaultyBackend extends MemoryBackend {
  readonly faults = new Map<Key, Fault>();
  /** If true, the listing ends with an error after the last key. */
  listingFails = false;
  readonly read: Key[] = [];

  override async get(key: Key): Promise<StoredBlob | null> {
    this.read.push(key);
    const fault = this.faults.get(key);
    if (fault === "unopenable") throw new CaskError("STORAGE_FAILED", "EIO at open");
    const blob = await super.get(key);
    if (!blob || !fault) return blob;
    return {
      ...blob,
      async *chunks() {
        if (fault === "hanging") await new Promise(() => undefined);
        yield Buffer.alloc(1);
        throw new CaskError("STORAGE_FAILED", "EIO at read");
      },
    };
  }

  override async *keys(from?: Key, to?: Key): AsyncGenerator<Key> {
    yield* super.keys(from, to);
    if (this.listingFails) throw new IncompleteListing("the folder 7f can't be read", { nothingRead: false });
  }

  /** Corrupts a replica without a new generation, like a failing disk. */
  rot(key: Key): void {
    const bytes = this.copies.get(key)?.bytes;
    if (bytes) bytes[0] = (bytes[0] as number) ^ 1;
  }
}

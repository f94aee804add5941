import { LRUCache } from "lru-cache";
import type { Key } from "../../core/key.ts";
import { KIB, WHOLE_BLOB_MAX_BYTES } from "../../core/limits.ts";
import { Admission } from "../../core/memory/admission.ts";
import { assertNotReleased, inOwnMemory, isPooled } from "../../core/memory/buffer-pool.ts";

/** Memory of a cached blob besides its bytes: key, index entry, and objects. */
export const CACHE_ENTRY_BYTES = 400;

/** A single blob may take at most this fraction of the cache. */
const LARGEST_PART = 8;

/** A full cache admits few blobs above this size. Replacing them causes a full garbage collection for each 64 MiB. */
const LARGE_BYTES = 256 * KIB;

/** A least-recently-used cache of small blobs that were verified when they were added. */
export class BlobCache {
  private entries: LRUCache<Key, Buffer>;
  /** Keys requested once. Their sizes are counted, but their bytes are not kept. */
  private seen: LRUCache<Key, true>;
  private readonly largeBlobs = new Admission();
  private maxBytes: number;
  private hits = 0;
  private misses = 0;

  /** `maxBytes`: 0 disables the cache. */
  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
    this.entries = limitedTo(maxBytes);
    this.seen = limitedTo(maxBytes);
  }

  /** Readers share the bytes and must not change them. */
  get(key: Key): Buffer | undefined {
    const bytes = this.entries.get(key);
    if (bytes === undefined) {
      this.misses++;
      return undefined;
    }
    this.hits++;
    return bytes;
  }

  takes(sizeBytes: number): boolean {
    return sizeBytes <= WHOLE_BLOB_MAX_BYTES && costOf(sizeBytes) * LARGEST_PART <= this.maxBytes;
  }

  /**
   * `bytes` must match `key`. A blob is added only at its second request if it displaces others, or is in a pooled
   * buffer. Otherwise one pass over many objects would empty the cache, and keep the garbage collector busy.
   */
  put(key: Key, bytes: Buffer): void {
    if (!this.takes(bytes.length) || this.entries.has(key)) return;
    const isFull = this.entries.calculatedSize + costOf(bytes.length) > this.maxBytes;
    if ((isFull || isPooled(bytes)) && !this.wasSeen(key, bytes.length)) return;
    if (isFull && bytes.length > LARGE_BYTES && !this.largeBlobs.admits()) return;
    assertNotReleased(bytes);
    this.entries.set(key, inOwnMemory(bytes), { size: costOf(bytes.length) });
  }

  /** Lowers the limit, and empties the cache. */
  shrinkTo(maxBytes: number): void {
    if (maxBytes >= this.maxBytes) return;
    this.maxBytes = maxBytes;
    this.entries = limitedTo(maxBytes);
    this.seen = limitedTo(maxBytes);
  }

  delete(key: Key): void {
    this.entries.delete(key);
  }

  figures() {
    const { entries, maxBytes, hits, misses } = this;
    return { blobs: entries.size, bytes: entries.calculatedSize, max_bytes: maxBytes, hits, misses };
  }

  private wasSeen(key: Key, sizeBytes: number): boolean {
    if (this.seen.delete(key)) return true;
    this.seen.set(key, true, { size: costOf(sizeBytes) });
    return false;
  }
}

function limitedTo<Value extends object | true>(maxBytes: number): LRUCache<Key, Value> {
  return new LRUCache({ maxSize: Math.max(1, maxBytes) }); // LRUCache treats 0 as unlimited
}

function costOf(sizeBytes: number): number {
  return sizeBytes + CACHE_ENTRY_BYTES;
}

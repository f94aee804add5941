import { LRUCache } from "lru-cache";
import { FINGERPRINT_BYTES, Fingerprinter, fingerprintOfParts } from "../../core/hashing/fingerprinter.ts";
import type { Key } from "../../core/key.ts";
import {
  KIB,
  MIB,
  PACKED_BLOB_MAX_BYTES,
  READ_BLOCK_BYTES,
  READ_CHUNK_BYTES,
  WHOLE_BLOB_MAX_BYTES,
} from "../../core/limits.ts";
import { memorySizes } from "../../core/memory/budget.ts";
import { inOwnMemory } from "../../core/memory/buffer-pool.ts";
import type { Generation } from "../storage/backend.ts";

/** Hashing a smaller blob takes no longer than comparing fingerprints. */
export const FINGERPRINTED_BLOB_MIN_BYTES = 256 * KIB;
/** The memory of a cached replica besides its fingerprints, which take 64 bytes per MiB. */
export const FINGERPRINTS_ENTRY_BYTES = 240;

interface Entry {
  readonly generation: Generation;
  readonly blocks: Buffer;
}

/**
 * Fingerprints of local replicas in memory, taken from bytes that matched their key. Reads compare
 * each block with its fingerprint, which takes less time than SHA-1 and also verifies ranges. The
 * least recently read are dropped first. Scrub, confirmations and trimming always use SHA-1, and a
 * comparison with fingerprints does not count as verification.
 */
export class Fingerprints {
  private readonly replicas: LRUCache<Key, Entry>;

  /** With 0 bytes, none are kept: every read is hashed. */
  constructor(maxBytes = memorySizes().fingerprintCacheBytes) {
    this.replicas = new LRUCache({ maxSize: Math.max(maxBytes, 1) });
  }

  /** Returns null if the replica has changed or is not in the cache. */
  get(key: Key, generation: Generation): Buffer | null {
    const entry = this.replicas.get(key);
    return entry?.generation === generation ? entry.blocks : null;
  }

  /** `blocks` must be of bytes that were hashed and matched the key. */
  set(key: Key, generation: Generation, blocks: Buffer): void {
    const size = blocks.length + FINGERPRINTS_ENTRY_BYTES;
    this.replicas.set(key, { generation, blocks: inOwnMemory(blocks) }, { size });
  }
}

export interface Block {
  readonly index: number;
  readonly start: number;
  readonly end: number;
}

/** Smaller blocks make a range cheaper, and a whole file dearer. Stored fingerprints may have the former size. */
export const BLOCK_BYTES = READ_BLOCK_BYTES;
export const FORMER_BLOCK_BYTES = MIB;

/** Blocks end where the reads of a large file end, so that each is complete in one buffer. */
export function blockAt(at: number, sizeBytes: number, blockBytes: number): Block {
  if (sizeBytes <= WHOLE_BLOB_MAX_BYTES) return { index: 0, start: 0, end: sizeBytes };
  if (at < READ_CHUNK_BYTES) return { index: 0, start: 0, end: READ_CHUNK_BYTES };
  const before = Math.floor((at - READ_CHUNK_BYTES) / blockBytes);
  const start = READ_CHUNK_BYTES + before * blockBytes;
  return { index: before + 1, start, end: Math.min(start + blockBytes, sizeBytes) };
}

/** Returns the length of all fingerprints of a blob. */
export function fingerprintsLength(sizeBytes: number, blockBytes = BLOCK_BYTES): number {
  return (blockAt(sizeBytes - 1, sizeBytes, blockBytes).index + 1) * FINGERPRINT_BYTES;
}

/** The number of fingerprints shows the size of their blocks. */
export function blockBytesOf(sizeBytes: number, known: Uint8Array): number {
  return known.length === fingerprintsLength(sizeBytes, FORMER_BLOCK_BYTES) ? FORMER_BLOCK_BYTES : BLOCK_BYTES;
}

/** A buffer for each fingerprint would take many times its size. */
const JOINED_COUNT = 64;

/**
 * Computes the fingerprints of a blob while it is read, beginning at the start of a block. The size may be Infinity
 * for a blob that turns out to be larger than WHOLE_BLOB_MAX_BYTES.
 */
export class BlockFingerprints {
  readonly done: Buffer[] = [];
  /** The end of the last complete block. */
  completeBytes: number;
  private readonly sizeBytes: number;
  private readonly blockBytes: number;
  private under: Fingerprinter | null = null;
  private at: number;

  constructor(sizeBytes: number, start = 0, blockBytes = BLOCK_BYTES) {
    this.blockBytes = blockBytes;
    this.sizeBytes = sizeBytes;
    this.at = start;
    this.completeBytes = start;
  }

  async *readFrom(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunks) {
      this.add(chunk);
      yield chunk;
    }
  }

  add(bytes: Uint8Array): void {
    for (let taken = 0; taken < bytes.length && this.at < this.sizeBytes;) {
      const { index, end } = blockAt(this.at, this.sizeBytes, this.blockBytes);
      const part = bytes.subarray(taken, taken + end - this.at);
      this.under ??= new Fingerprinter();
      this.under.update(part);
      taken += part.length;
      this.at += part.length;
      if (this.at < end) return;
      this.done.push(this.under.digest());
      if (index % JOINED_COUNT === JOINED_COUNT - 1) this.done.push(Buffer.concat(this.done.splice(-JOINED_COUNT)));
      this.under = null;
      this.completeBytes = end;
    }
  }

  /** Ends the last block, and returns all fingerprints. Must be called at most once. */
  end(): Buffer {
    return Buffer.concat(this.under ? [...this.done, this.under.digest()] : this.done);
  }
}

/**
 * The fingerprint of a whole blob for the row of its object. SHA-1 is fast enough for smaller blobs, and larger ones
 * have blocks.
 */
export function rowFingerprintOf(blob: Uint8Array | undefined): string | undefined {
  return blob && blob.length >= 32 * KIB && blob.length <= PACKED_BLOB_MAX_BYTES ? fingerprintOf(blob) : undefined;
}

/** Returns the fingerprint that an object's row stores, which has 22 characters. */
export function fingerprintOf(bytes: Uint8Array): string {
  return fingerprintOfParts([bytes]).toString("base64url");
}

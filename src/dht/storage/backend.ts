import { CaskError } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";

/** Identifies one state of a replica: another one after it was written again. Compare only. */
export type Generation = string & { readonly __seen: unique symbol };

export interface Stat {
  readonly sizeBytes: number;
  readonly generation: Generation;
}

export interface ReplicaSize {
  readonly key: Key;
  readonly sizeBytes: number;
}

/** Bytes that a volume keeps beside a large replica. They may be lost or damaged. No method rejects. */
export interface StoredFingerprints {
  /** Returns null if there are none. */
  read(maxBytes: number): Promise<Buffer | null>;
  /** Does nothing if the replica was deleted or replaced. */
  write(bytes: Uint8Array): Promise<void>;
}

/** Must be closed, which releases the file descriptor. */
export interface StoredBlob extends Stat {
  /** `end` is inclusive; default the last byte. Rejects if bytes are missing. */
  chunks(start?: number, end?: number): AsyncIterable<Uint8Array>;
  /** The replica's fingerprints, if the volume stores them. */
  readonly fingerprints?: StoredFingerprints;
  /** Only if the replica is a whole file. It stays open, and `chunks` usable, until `use` has ended. */
  readonly borrow?: <T>(use: (fd: number) => Promise<T>) => Promise<T>;
  close(): Promise<void>;
}

/**
 * - `stored`: the key was absent.
 * - `known`: the same bytes were there already, and are durable.
 * - `replaced`: a corrupt replica was there; it is in quarantine now.
 */
export type CommitOutcome = "stored" | "known" | "replaced";

/**
 * Invisible until `commit`; discarded by `abort` or a crash. It can be read during and after the commit, so that all
 * owners get their replicas in parallel. Callers must therefore always `abort` it in the end.
 */
export interface Stage {
  readonly sizeBytes: number;
  /**
   * Appends a chunk. Calls must not overlap. After a rejection (NO_SPACE, STORAGE_FAILED) only
   * `abort` is allowed. The stage neither changes the chunk nor keeps it after the call has ended.
   */
  write(chunk: Uint8Array): Promise<void>;
  /** Reads from the start. Must be called after the last `write`. Several readers are allowed. */
  read(): AsyncIterable<Uint8Array>;
  /** Returns all bytes if they are in memory. They must not be modified or released, and `abort` frees them. */
  inMemory?(): Uint8Array | undefined;
  /** Set if all bytes are in a file of the data folder. With this name, a `SiblingDrive` reads them until `abort`. */
  readonly fileName?: string | undefined;
  /** `commit` then keeps these bytes as the `StoredFingerprints` of a new replica. */
  setFingerprints?(bytes: Uint8Array): void;
  /**
   * Lets the disk write while more bytes arrive. That costs extra flushes, and pays if the bytes arrive very quickly.
   */
  syncEarly?(): void;
  /**
   * Makes the bytes available under `key`, which the caller has computed from them. When the
   * promise resolves, the blob is complete, visible and durable. If it rejects or the process dies,
   * the blob is either absent or complete, never partial. Must be called at most once.
   *
   * An existing replica is compared byte by byte. Equal: `known`, resolved only after file and
   * folder are synced. Corrupt: it goes to quarantine and is replaced. Other bytes with the same
   * hash: they stay, and the commit rejects with KEY_COLLISION. Other errors are NO_SPACE and
   * STORAGE_FAILED.
   */
  commit(key: Key): Promise<CommitOutcome>;
  /** Discards an uncommitted upload and releases its resources. Never rejects; may be repeated. */
  abort(): Promise<void>;
}

/** A stage after its last `write`. */
export type FilledStage = Pick<Stage, "sizeBytes" | "read" | "inMemory" | "fileName" | "commit" | "abort">;

export interface WholeReplica {
  /** May be a pooled buffer. */
  readonly bytes: Buffer;
  readonly generation: Generation;
}

/** Parts of the volume were unreadable: keys that were not listed may exist. */
export class IncompleteListing extends CaskError {
  /** Nothing was readable: the disk is probably unmounted, and may come back unchanged. */
  readonly nothingRead: boolean;

  constructor(message: string, { nothingRead, cause }: { nothingRead: boolean; cause?: unknown }) {
    super("STORAGE_FAILED", message, cause);
    this.nothingRead = nothingRead;
  }
}

/** The replica has another length than it was stored with, and belongs in quarantine. */
export class DamagedReplica extends CaskError {
  readonly generation: Generation;

  constructor(message: string, generation: Generation) {
    super("STORAGE_FAILED", message);
    this.generation = generation;
  }
}

/**
 * Free and total bytes, without what the file system reserves for itself. Null if unknown (S3).
 * Unknown is not zero.
 */
export interface Space {
  readonly freeBytes: number | null;
  readonly totalBytes: number | null;
  /** Taken by uploads whose commit had not begun when the space was requested. */
  readonly stagedBytes?: number;
  /** Whether any upload was staged at that time, even one that was being committed or discarded. */
  readonly hasStages?: boolean;
  /** Deleted data that is still in segments. It becomes free when they are compacted. */
  readonly reclaimableBytes?: number;
  /** The part of it that compaction is about to free, because the volume is short of space. */
  readonly soonFreeBytes?: number;
}

/**
 * Stores blobs by key in one volume: a data folder, an S3 prefix, or memory. Knows nothing about
 * the cluster, HTTP or replication.
 *
 * `get` and `stat` return null if the key is absent. Every other problem rejects with
 * STORAGE_FAILED, so an I/O error is never mistaken for an absent blob. Every implementation must
 * pass test/conformance/backend.ts.
 */
export interface Backend {
  /** Id of this volume, created with it and stored in it. Replicas are counted by volume. */
  readonly store: string;
  /** Starts an upload. Rejects with NO_SPACE if `sizeHint` bytes cannot fit. */
  stage(sizeHint?: number): Promise<Stage>;
  /** Copies a small blob into a stage at once, which needs no time limit. Null: call `stage`. */
  tryStageSmall?(bytes: Uint8Array): FilledStage | null;
  get(key: Key): Promise<StoredBlob | null>;
  stat(key: Key): Promise<Stat | null>;
  /** Reads a replica with one call, if it is known without I/O to exist. Null: call `get`. */
  tryReadSmall?(key: Key, maxBytes?: number): Promise<WholeReplica> | null;
  /** Keeps a newer replica. Returns whether it was deleted; the deletion is then durable. */
  delete(key: Key, generation: Generation): Promise<boolean>;
  /** Like `delete`, but keeps the replica for the operator to inspect. */
  quarantine(key: Key, generation: Generation): Promise<boolean>;
  isQuarantined(key: Key): Promise<boolean>;
  /** Replicas in quarantine now, without those that the operator has removed. */
  quarantinedCount(): Promise<number>;
  /** The blobs of which a replica was quarantined. The operator may have removed it since. */
  quarantinedKeys(): Key[];
  /** Returns the last `maxBytes` of each quarantined replica of a blob, unverified. */
  quarantinedTails(key: Key, maxBytes: number): Promise<Uint8Array[]>;
  /** Deletes the quarantined replicas of the chosen blobs. Only for volumes that outlast the process. */
  deleteQuarantined?(isChosen: (key: Key) => boolean): Promise<void>;
  /**
   * Lists keys in ascending order from `from` (inclusive) to `to` (exclusive; default: all). A
   * listing can be resumed after the last key received. Keys added or removed meanwhile may be
   * missing. If parts of the volume are unreadable, all other keys are listed first, then the
   * iterator throws IncompleteListing. Any other rejection means that the listing was interrupted.
   */
  keys(from?: Key, to?: Key): AsyncIterable<Key>;
  /** Lists all replicas with their sizes. Only for a volume on which that costs less than a `stat` for each key. */
  sizes?(): AsyncIterable<ReplicaSize>;
  space(): Promise<Space>;
  /** Makes a small write durable and deletes it. Rejects with NO_SPACE or STORAGE_FAILED. */
  probe?(): Promise<void>;
  /** When bytes of a commit last left for a remote store (monotonic clock). Such a backend limits its own requests. */
  readonly lastSentMs?: number | undefined;
  /** Waits for running operations, then releases locks. */
  close(): Promise<void>;
}

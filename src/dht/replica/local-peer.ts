import { LRUCache } from "lru-cache";
import type { Clock } from "../../core/async/clock.ts";
import { forEachOf } from "../../core/async/concurrently.ts";
import { eachWithTimeout, withTimeout } from "../../core/async/deadlines.ts";
import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import { patient } from "../../core/async/patient-clock.ts";
import { asCaskError, CaskError, messageOf } from "../../core/errors.ts";
import { type Key, keyOfBytes } from "../../core/key.ts";
import type { KeyDigest, KeyRange } from "../../core/key-range.ts";
import { KEYS_PAGE_MAX_COUNT, LOCAL_READ_TIMEOUT_MS, PEER_STALL_TIMEOUT_MS } from "../../core/limits.ts";
import type { Logger } from "../../core/log.ts";
import { memorySizes } from "../../core/memory/budget.ts";
import { releaseBuffer } from "../../core/memory/buffer-pool.ts";
import type { ReplicaPurpose } from "../../core/space-policy.ts";
import type {
  BlobBody,
  BlobSource,
  ByteRange,
  Deletion,
  HasOptions,
  KeysPage,
  Peer,
  PutReceipt,
  ReplicaDescription,
  ReplicaStatus,
  Tombstone,
} from "../peer/peer.ts";
import {
  type Backend,
  type CommitOutcome,
  DamagedReplica,
  type FilledStage,
  type Generation,
  type Stat,
  type StoredBlob,
} from "../storage/backend.ts";
import type { Inventory } from "../storage/inventory.ts";
import { type BlobFates, type BlobUse, refusesReplica } from "./blob-fates.ts";
import { describeReplica } from "./describe.ts";
import { Fingerprints, fingerprintOf } from "./fingerprints.ts";
import { endsWithFooter, FooterCheck } from "./footer.ts";
import { InTransit } from "./in-transit.ts";
import { LostReplica, statusOfError } from "./lost-replica.ts";
import { type BlockSource, mendedChunks } from "./mended-chunks.ts";
import { ReadDeadlines } from "./read-deadlines.ts";
import { ReplicaReader } from "./replica-reader.ts";
import { isStage, stageInTime } from "./staged-upload.ts";
import { TrimMarks } from "./trim-marks.ts";
import { isSmall } from "./verify.ts";
import type { WriteState } from "./write-state.ts";

/** How many keys of one `has` or `describe` request are looked up concurrently. */
const HAS_CONCURRENCY = 16;

const REMOVAL_ATTEMPTS_COUNT = 5;

const FRESH_MS = 1_000;

export interface LocalPeerHooks {
  /** The other nodes that are likely to have a replica, and can send a range of it. */
  otherHolders(key: Key): readonly BlockSource[];
}

export interface LocalPeerOptions extends LocalPeerHooks {
  readonly uuid: string;
  readonly backend: Backend & Pick<Inventory, "digest" | "keysIn" | "wasHere" | "lacks">;
  /** True after a disk was replaced: a missing blob may have been stored here. */
  readonly isIncomplete: () => boolean;
  readonly writes: Pick<WriteState, "assertAccepts" | "isDraining" | "begun" | "durable" | "charge">;
  readonly onQuarantined: (key: Key) => void;
  readonly fates: BlobFates;
  readonly fingerprints?: Fingerprints;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The local backend as a peer. Adds deadlines and what is known about each replica. */
export class LocalPeer implements Peer {
  /** Commits in progress. Their keys are not in the inventory yet. */
  activeCommits = 0;
  /** Replicas that were moved to quarantine since the start. */
  quarantinedCount = 0;
  readonly uuid: string;
  readonly isGo = false;
  private readonly options: LocalPeerOptions;
  /** Serializes marking, storing, deleting and quarantining of one key. */
  private readonly mutex = new KeyedMutex();
  readonly marks = new TrimMarks();
  readonly inTransit = new InTransit();
  private readonly reader: ReplicaReader;
  private readonly deadlines: ReadDeadlines;
  private readonly footers = new FooterCheck();
  /** When each replica last matched its key. With `max` all entries would be allocated at once. */
  private readonly verifiedTimes = new LRUCache<Key, number>({
    maxSize: memorySizes().verifiedTimesCount,
    sizeCalculation: () => 1,
  });
  /** Deletes with an unknown outcome. Until it is known, the key stays marked. */
  private readonly unresolved = new Map<Key, Generation>();
  /** The running calls of `mend`, which all readers that find the same damage share. */
  private readonly mending = new Map<string, Promise<boolean>>();

  constructor(options: LocalPeerOptions) {
    this.options = { ...options, clock: patient(options.clock) };
    this.uuid = options.uuid;
    this.deadlines = new ReadDeadlines(this.options.clock);
    this.reader = new ReplicaReader({
      uuid: options.uuid,
      fingerprints: options.fingerprints ?? new Fingerprints(),
      open: (key) => this.open(key),
      inTime: (work, ms) => this.withTimeout(work, ms),
      readInTime: (key, read) => this.readInTime(key, read),
      inTimeChunks: (key, chunks) => this.inTimeChunks(key, chunks),
      onHashed: (key, generation, result) => this.hashed(key, generation, result),
      log: options.log,
    });
  }

  get store(): string {
    return this.options.backend.store;
  }

  async put(
    key: Key,
    source: BlobSource,
    signal?: AbortSignal,
    purpose: ReplicaPurpose = "upload",
  ): Promise<PutReceipt> {
    signal?.throwIfAborted();
    const { writes } = this.options;
    writes.assertAccepts(purpose, this.uuid);
    // Refuses a large replica before it is transferred. The commit checks the space again.
    if (!isStage(source) && !isSmall(source.sizeBytes)) await writes.charge(source.sizeBytes, purpose);
    const outcome = await this.commit(key, source, purpose);
    this.verifiedTimes.set(key, this.options.clock.wallMs());
    return { store: this.store, outcome };
  }

  async get(key: Key, range?: ByteRange, signal?: AbortSignal): Promise<BlobBody | null> {
    signal?.throwIfAborted();
    const blob = await this.open(key);
    if (!blob) return this.absent(key);
    const body = await (range ? this.reader.range(key, blob, range) : this.reader.whole(key, blob));
    if (isSmall(blob.sizeBytes)) return body;
    const read = (start: number) => this.inTimeChunks(key, blob.chunks(start));
    return { ...body, isOfFile: () => this.footers.has(key, blob.sizeBytes, read) };
  }

  /** Like `get`, but reads no byte of the replica in advance, so that the caller can limit the rate. */
  async getForScrub(key: Key, signal?: AbortSignal): Promise<BlobBody | null> {
    signal?.throwIfAborted();
    const blob = await this.open(key);
    return blob ? this.reader.inOnePass(key, blob) : this.absent(key);
  }

  /**
   * Returns the verified bytes of a small replica if the backend can read it at once. Null: call
   * `get`. `ms`: the limit for the disk. The bytes may be pooled. Never rejects.
   */
  async tryReadSmall(key: Key, ms: number, maxBytes?: number, fingerprint?: string): Promise<Buffer | null> {
    const { backend, clock } = this.options;
    const slow = () => new CaskError("STORAGE_FAILED", "slow");
    try {
      const reading = backend.tryReadSmall?.(key, maxBytes);
      if (!reading) return null;
      const { bytes, generation } = await withTimeout(clock, ms, reading, slow);
      // This does not count as a verification, and only a wrong hash condemns a replica.
      if (fingerprint !== undefined && fingerprintOf(bytes) === fingerprint) return bytes;
      const isRight = keyOfBytes(bytes) === key;
      await this.hashed(key, generation, isRight ? "verified" : "corrupt");
      if (!isRight) releaseBuffer(bytes);
      return isRight ? bytes : null;
    } catch (_told) {
      return null; // `get` tries again and reports the error
    }
  }

  async has(keys: readonly Key[], signal?: AbortSignal, options: HasOptions = {}): Promise<ReplicaStatus[]> {
    const statuses = new Array<ReplicaStatus>(keys.length);
    let next = 0;
    const askSome = async () => {
      while (next < keys.length) {
        signal?.throwIfAborted();
        const at = next++;
        const key = keys[at] as Key;
        const inTransit = this.inTransit.has(key); // first, because the transfer may end during the lookup
        const status = await this.statusOf(key, options);
        const deleted = status.state === "present" ? null : this.knownDeletion(key);
        const tombstone = status.state === "present" ? null : this.knownTombstone(key);
        statuses[at] = {
          ...status,
          ...(inTransit && { inTransit }),
          ...(deleted && { deleted }),
          ...(tombstone && { tombstone }),
        };
      }
    };
    // A disk answers immediately; a remote store needs a round trip or two for each key.
    await Promise.all(Array.from({ length: Math.min(keys.length, HAS_CONCURRENCY) }, askSome));
    return statuses;
  }

  /** Rejects as soon as the storage hangs, so that the caller asks another node. */
  async describe(keys: readonly Key[], signal?: AbortSignal): Promise<(ReplicaDescription | null)[]> {
    const descriptions = new Array<ReplicaDescription | null>(keys.length);
    await forEachOf([...keys.entries()], HAS_CONCURRENCY, async ([at, key]) => {
      signal?.throwIfAborted();
      const reading = describeReplica(this.options.backend, key).catch(() => null);
      descriptions[at] = await this.withTimeout(reading, LOCAL_READ_TIMEOUT_MS);
    });
    return descriptions;
  }

  async digests(ranges: readonly KeyRange[]): Promise<KeyDigest[]> {
    return ranges.map((range) => this.options.backend.digest(range));
  }

  async keysIn(range: KeyRange): Promise<KeysPage> {
    const keys = this.options.backend.keysIn(range, KEYS_PAGE_MAX_COUNT + 1);
    return { keys: keys.slice(0, KEYS_PAGE_MAX_COUNT), more: keys.length > KEYS_PAGE_MAX_COUNT };
  }

  /**
   * Cancels a trim of the key, or waits for it if its delete has begun. Rejects with READ_ONLY if
   * the node is draining, even if the drain began during the upload.
   */
  commitStage(
    key: Key,
    stage: Pick<FilledStage, "commit" | "sizeBytes" | "inMemory">,
    purpose: ReplicaPurpose = "upload",
  ): Promise<CommitOutcome> {
    const { fates } = this.options;
    return this.mutex.run(key, async () => {
      if (this.unresolved.has(key)) await this.resolve(key);
      // Nothing else may wait between this and the commit, or a check of the free space would miss these bytes.
      const checking = this.options.writes.charge(stage.sizeBytes, purpose);
      if (checking) await checking;
      this.checkDeleted(key, purpose);
      if (this.options.writes.isDraining) throw new CaskError("READ_ONLY", `node ${this.uuid} is draining`);
      this.marks.takeBack(key);
      // A clean-up marks no data of objects, which saves their uploads a lookup.
      const bytes = stage.inMemory?.();
      const mayBeStandalone = !(bytes && endsWithFooter(bytes));
      this.activeCommits++;
      try {
        const outcome = await stage.commit(key);
        if (mayBeStandalone && fates.isEndangered(key)) await fates.noteUse(key, "store");
        return outcome;
      } finally {
        this.activeCommits--;
      }
    });
  }

  /** Marks a key as being trimmed. Returns null if it is absent or already marked. */
  beginTrim(key: Key, nonce: string): Promise<Stat | null> {
    return this.mutex.run(key, async () => {
      const stat = await this.stat(key);
      return stat && this.marks.mark(key, nonce) ? stat : null;
    });
  }

  /** Cancels a trim. Does nothing if the key is now marked under another nonce. */
  async cancelTrim(key: Key, nonce: string): Promise<void> {
    await this.mutex.run(key, async () => {
      if (this.marks.stands(key, nonce) && !this.unresolved.has(key)) this.marks.takeBack(key);
    });
  }

  /**
   * Deletes the replica that `beginTrim` returned if the key is still marked. Returns whether it is
   * gone. If the outcome is unknown it rejects, and the key stays marked until it is known.
   */
  finishTrim(key: Key, nonce: string, generation: Generation): Promise<boolean> {
    return this.mutex.run(key, async () => {
      if (!this.marks.stands(key, nonce)) return false; // it was stored again in the meantime
      this.unresolved.set(key, generation);
      return this.resolve(key);
    });
  }

  /** Whether the replica was just stored or verified. The other replicas of an upload may still be on their way. */
  isFresh(key: Key): boolean {
    const verifiedMs = this.verifiedTimes.peek(key) ?? Number.NEGATIVE_INFINITY;
    return Math.abs(this.options.clock.wallMs() - verifiedMs) < FRESH_MS;
  }

  /** Throws DELETED if no replica of the blob may be stored. */
  checkDeleted(key: Key, purpose: ReplicaPurpose): void {
    if (refusesReplica(this.options.fates, key, purpose)) throw new CaskError("DELETED", `${key} was deleted`);
  }

  /** Returns null if the metadata can't be read, because downloads by hash and repair must work without it. */
  knownDeletion(key: Key): Deletion | null {
    try {
      return this.options.fates.deletionOf(key);
    } catch (error) {
      this.options.log.debug({ key, err: error }, "could not look up whether a blob was deleted");
      return null;
    }
  }

  /** Like `knownDeletion`, for the tombstone of a clean-up. */
  private knownTombstone(key: Key): Tombstone | null {
    try {
      return this.options.fates.tombstoneOf(key);
    } catch (error) {
      this.options.log.debug({ key, err: error }, "could not look up whether a clean-up has deleted a blob");
      return null;
    }
  }

  /** Deletes the replica of a deleted blob or a rejected upload. Resolves when it is certainly gone. */
  remove(key: Key): Promise<void> {
    return this.mutex.run(key, () => this.removeLocked(key));
  }

  /** Like `remove`, unless a use has removed the tombstone that a clean-up has written. Returns whether it is gone. */
  removeCondemned(key: Key): Promise<boolean> {
    return this.mutex.run(key, async () => {
      if (this.options.fates.tombstoneOf(key) === null) return false;
      await this.removeLocked(key);
      return true;
    });
  }

  /** Saves the replica from any clean-up that has marked its blob so far. Returns false if there is none. */
  spare(key: Key, use: BlobUse): Promise<boolean> {
    const { fates } = this.options;
    return this.mutex.run(key, async () => {
      await this.resolve(key);
      if (!(await this.stat(key))) return false;
      if (fates.isEndangered(key)) await fates.noteUse(key, use);
      return true;
    });
  }

  /** Compaction may move a replica between the lookup and the deletion, which then leaves it alone. */
  private async removeLocked(key: Key): Promise<void> {
    for (let attempt = 0; attempt < REMOVAL_ATTEMPTS_COUNT; attempt++) {
      const stat = await this.stat(key);
      if (!stat) return;
      this.unresolved.set(key, stat.generation);
      if (await this.resolve(key)) return;
    }
    throw new CaskError("STORAGE_FAILED", `the replica of ${key} keeps changing while it is deleted`);
  }

  /** Retries all deletes with an unknown outcome. Rejects if one is still unknown. */
  async resolveTrims(): Promise<void> {
    const failures: unknown[] = [];
    for (const key of [...this.unresolved.keys()]) {
      await this.mutex.run(key, () => this.resolve(key)).catch((error: unknown) => failures.push(error));
    }
    if (failures.length > 0) throw failures[0];
  }

  /** Needs the key's mutex. No deadline: the key must not change until the outcome is known. */
  private async resolve(key: Key): Promise<boolean> {
    const generation = this.unresolved.get(key);
    if (generation === undefined) return false;
    const deleted = await this.options.backend.delete(key, generation);
    this.unresolved.delete(key);
    this.marks.takeBack(key);
    this.verifiedTimes.delete(key);
    return deleted;
  }

  async openReplica(key: Key): Promise<{ body: BlobBody; generation: Generation } | null> {
    const blob = await this.open(key);
    return blob && { body: this.reader.unverified(key, blob), generation: blob.generation };
  }

  /** Serialised with writes, deletes and quarantining of the key. */
  isStored(key: Key, generation: Generation): Promise<boolean> {
    return this.mutex.run(key, async () => (await this.stat(key))?.generation === generation);
  }

  private stat(key: Key): Promise<Stat | null> {
    return this.withTimeout(this.options.backend.stat(key), LOCAL_READ_TIMEOUT_MS);
  }

  private async statusOf(key: Key, { trustsInventory }: HasOptions): Promise<ReplicaStatus> {
    const { backend } = this.options;
    try {
      const stat = trustsInventory && backend.lacks(key) ? null : await this.stat(key);
      if (stat) {
        const verifiedAtMs = this.verifiedTimes.peek(key) ?? null;
        return { state: "present", sizeBytes: stat.sizeBytes, verifiedAtMs, store: backend.store };
      }
      await this.absent(key);
      return { state: "absent", store: backend.store };
    } catch (error) {
      if (error instanceof DamagedReplica) void this.isolate(key, error.generation);
      return statusOfError(error, backend.wasHere(key));
    }
  }

  /** Returns null if certainly absent. Rejects with DONT_KNOW if this node may have lost it. */
  private async absent(key: Key): Promise<null> {
    const { backend, isIncomplete } = this.options;
    if (await this.withTimeout(backend.isQuarantined(key), LOCAL_READ_TIMEOUT_MS))
      throw new LostReplica(this.uuid, key, "only in quarantine");
    if (backend.wasHere(key)) throw new LostReplica(this.uuid, key, "missing on the disk");
    if (isIncomplete()) {
      throw new CaskError("DONT_KNOW", `node ${this.uuid} has a new data folder that is not rebuilt yet`);
    }
    return null;
  }

  private async commit(key: Key, source: BlobSource, purpose: ReplicaPurpose): Promise<CommitOutcome> {
    const { backend, clock, writes } = this.options;
    writes.begun();
    if (isStage(source)) return writes.durable(this.commitStage(key, source, purpose), source.sizeBytes);
    const late = () => this.late(LOCAL_READ_TIMEOUT_MS);
    using _transit = this.inTransit.begin(key, purpose);
    const { stage } = await stageInTime(key, source, { backend, clock, late, whose: `storage of node ${this.uuid}` });
    const commit = this.commitStage(key, stage, purpose).finally(() => stage.abort());
    return await writes.durable(commit, source.sizeBytes);
  }

  private async open(key: Key): Promise<StoredBlob | null> {
    const opening = this.options.backend.get(key);
    try {
      return await this.readInTime(key, opening);
    } catch (error) {
      // the caller gave up, so only close the file
      opening.then((late) => late?.close()).catch(() => undefined);
      // `absent` reports the rest
      if (error instanceof DamagedReplica && (await this.isolate(key, error.generation))) return null;
      throw error;
    }
  }

  private async hashed(key: Key, generation: Generation, result: "verified" | "corrupt"): Promise<void> {
    if (result === "verified") {
      this.verifiedTimes.set(key, this.options.clock.wallMs());
      return;
    }
    this.verifiedTimes.delete(key);
    const replica = `${key} ${generation}`;
    const mending = this.mending.get(replica) ?? this.mend(key, generation).finally(() => this.mending.delete(replica));
    this.mending.set(replica, mending);
    if (!(await mending)) await this.isolate(key, generation);
  }

  /**
   * Replaces a large corrupt replica with its good blocks and those of other nodes. That must precede its quarantine:
   * if the other replicas are damaged elsewhere, their nodes need the good blocks of this one. Returns whether
   * it did. Never rejects.
   */
  private async mend(key: Key, generation: Generation): Promise<boolean> {
    const { otherHolders, log } = this.options;
    const sources = otherHolders(key);
    if (sources.length === 0) return false;
    let blob: StoredBlob | null = null;
    try {
      blob = await this.open(key);
      if (blob?.generation !== generation || isSmall(blob.sizeBytes)) return false;
      const corrupt = blob;
      const known = await this.reader.fingerprintsOf(key, corrupt);
      if (!known) return false;
      const { sizeBytes } = corrupt;
      const read = (start: number, end: number) => this.inTimeChunks(key, corrupt.chunks(start, end));
      const source = { sizeBytes, read: () => mendedChunks({ key, sizeBytes, known, read, sources }) };
      const { outcome } = await this.put(key, source, undefined, "repair");
      if (outcome === "replaced") this.noteQuarantined(key);
      log.info({ key }, `mended the replica of ${key} with blocks from other nodes`);
      return true;
    } catch (error) {
      log.warn(
        { key, err: error },
        `could not mend the replica of ${key}, so repair must replace it: ${messageOf(error)}`,
      );
      return false;
    } finally {
      await blob?.close().catch(() => undefined); // it was only read
    }
  }

  /** Moves a corrupt replica to quarantine. Returns whether it did. */
  private async isolate(key: Key, generation: Generation): Promise<boolean> {
    const { backend, log } = this.options;
    this.verifiedTimes.delete(key);
    try {
      const move = this.mutex.run(key, () => backend.quarantine(key, generation));
      if (!(await this.withTimeout(move, PEER_STALL_TIMEOUT_MS))) return false;
      this.noteQuarantined(key);
      return true;
    } catch (error) {
      log.error({ key, err: error }, `the replica of ${key} is corrupt and could not be moved to quarantine`);
      return false;
    }
  }

  private noteQuarantined(key: Key): void {
    this.options.log.error({ key }, `the replica of ${key} is corrupt and was moved to quarantine`);
    this.quarantinedCount++;
    this.options.onQuarantined(key);
  }

  private inTimeChunks(key: Key, chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    return eachWithTimeout(chunks, (step) => this.readInTime(key, step));
  }

  /** Like `withTimeout`, for a read that may have to wait for others of the same replica. */
  private async readInTime<T>(key: Key, read: Promise<T>): Promise<T> {
    try {
      return await this.deadlines.run(key, LOCAL_READ_TIMEOUT_MS, read, () => this.late(LOCAL_READ_TIMEOUT_MS));
    } catch (error) {
      throw asCaskError(error, "STORAGE_FAILED", `storage of node ${this.uuid}`);
    }
  }

  /** Rejects with STORAGE_FAILED if the disk does not respond in time. */
  private async withTimeout<T>(work: Promise<T>, ms: number): Promise<T> {
    try {
      return await withTimeout(this.options.clock, ms, work, () => this.late(ms));
    } catch (error) {
      throw asCaskError(error, "STORAGE_FAILED", `storage of node ${this.uuid}`);
    }
  }

  private late(ms: number): CaskError {
    return new CaskError(
      "STORAGE_FAILED",
      `the storage of node ${this.uuid} did not respond within ${Math.round(ms)} ms`,
    );
  }
}

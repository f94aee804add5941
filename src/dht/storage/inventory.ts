import { setImmediate as turn } from "node:timers/promises";
import { abortable } from "../../core/async/deadlines.ts";
import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import { CaskError } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { FIRST_KEY, type KeyDigest, type KeyRange } from "../../core/key-range.ts";
import {
  type Backend,
  type CommitOutcome,
  type FilledStage,
  type Generation,
  IncompleteListing,
  type ReplicaSize,
  type Space,
  type Stage,
  type Stat,
  type StoredBlob,
  type WholeReplica,
} from "./backend.ts";
import { type KeySet, KeyTable } from "./key-table.ts";

/** Replicas known to be missing on the disk. For further ones, the node answers "absent". */
const VANISHED_KEYS_MAX_COUNT = 50_000;

/** Keys that the listing at the start processes before it yields to other work. */
const LISTED_PER_TURN_COUNT = 1_000;

/** Backends that know their keys share their table, which need not be listed. */
export interface KnownKeys {
  /** Updated by the backend where it knows the outcome, otherwise by the inventory. */
  readonly table: KeySet;
  /** The keys in the table that a listing must confirm, in order. */
  listedBefore(): Iterator<Key> | AsyncIterator<Key>;
  /** Lists these keys as `Backend.keys` does. */
  list(): AsyncIterable<Key>;
}

export interface ReplicaTotal {
  readonly count: number;
  readonly bytes: number;
}

export const NO_REPLICAS: ReplicaTotal = { count: 0, bytes: 0 };

/**
 * `vanished`: something else has deleted the replica. `unknown`: the storage does not tell whether it is still there.
 */
export type Loss = "vanished" | "damaged" | "unknown";

export interface InventoryHooks {
  /** Called after each change of a key. */
  onChange(key: Key): void;
  /** Called after a replica has gone to quarantine without a replacement. */
  onQuarantine(key: Key): void;
  /**
   * Called when a replica that the table had turns out to be gone, damaged or out of reach. The table is correct by
   * then.
   */
  onLoss(key: Key, loss: Loss): void;
}

/** `sizeBytes` is null if the replica is gone, or may be. */
export type ReplicaWatcher = (key: Key, sizeBytes: number | null) => void;

export interface InventoryOptions extends InventoryHooks {
  readonly inner: Backend;
  readonly known?: KnownKeys | undefined;
  /** Called between parts of a listing, so that other work can run. */
  readonly pause?: () => Promise<unknown>;
}

/**
 * Wraps a backend and keeps its keys in memory, so that "which keys of this range are here" needs
 * no I/O. If a change failed and its outcome is unknown, the key is *uncertain*: it is not in the
 * table, so that nobody counts on that replica, and it is checked again by every access and every
 * `load`.
 */
export class Inventory implements Backend {
  /** True once a listing has been completed. From then on the table is kept up to date. */
  ready = false;
  /** The new replicas since the start. */
  added = NO_REPLICAS;
  /** How many replicas have disappeared since the start without being deleted by this process. */
  vanishedCount = 0;
  /** The last listing has read every part of the volume. */
  private isComplete = false;
  private readonly hooks: InventoryHooks;
  private readonly inner: Backend;
  private readonly pause: () => Promise<unknown>;
  private readonly known: KnownKeys;
  private readonly table: KeySet;
  /** Serialises changes of a key together with their effect on the table. */
  private readonly mutex = new KeyedMutex();
  private readonly uncertain = new Set<Key>();
  /** Replicas that disappeared without being deleted by this process. */
  private readonly vanished = new Set<Key>();
  /** Keys that changed during the listing: their state is newer. */
  private touched: Set<Key> | undefined;
  private loading: Promise<void> | undefined;
  private readonly rechecks = new Map<Key, Promise<void>>();
  private readonly watchers: ReplicaWatcher[] = [];

  constructor({ inner, known = allListed(inner), pause = turn, ...hooks }: InventoryOptions) {
    this.hooks = hooks;
    this.inner = inner;
    this.known = known;
    this.table = known.table;
    this.pause = pause;
  }

  get store(): string {
    return this.inner.store;
  }

  get count(): number {
    return this.table.count;
  }

  /** Keys that may exist or not: 0 unless the disk fails. */
  get uncertainCount(): number {
    return this.uncertain.size;
  }

  /** A replica was here that this process did not delete. The blob may exist elsewhere. */
  wasHere(key: Key): boolean {
    return this.table.has(key) || this.uncertain.has(key) || this.vanished.has(key);
  }

  /** Returns false if the inner backend most probably has no such key. */
  mayBeHere(key: Key): boolean {
    return !this.ready || this.wasHere(key);
  }

  /**
   * Whether a complete listing lacked the key or it has vanished, and it was not stored since. The backend may have the
   * replica all the same, for example if somebody has copied it there. So this can be a reason to send a blob, but
   * never one to answer 404 or to delete.
   */
  lacks(key: Key): boolean {
    return this.isComplete && !this.table.has(key) && !this.uncertain.has(key);
  }

  /** Returns the first key from this one on that may be stored. While the table may lack keys, that is any key. */
  nextMaybeHere(from: Key): Key | undefined {
    if (!this.ready || this.uncertain.size > 0) return from;
    return this.table.keysIn({ from, to: undefined }, 1)[0];
  }

  /** Throws DONT_KNOW until `ready`. */
  digest(range: KeyRange): KeyDigest {
    this.assertReady();
    return this.table.digest(range);
  }

  keysIn(range: KeyRange, limit: number): Key[] {
    this.assertReady();
    return this.table.keysIn(range, limit);
  }

  /**
   * Compares the table with a listing of the inner backend. If the listing fails, the table stays
   * correct for each key. After an IncompleteListing it is ready and lacks the unreadable keys.
   * Concurrent calls share one listing.
   */
  load(signal?: AbortSignal): Promise<void> {
    this.loading ??= this.list(signal).finally(() => {
      this.loading = undefined;
      this.touched = undefined;
    });
    return abortable(this.loading, signal);
  }

  async stage(sizeHint?: number): Promise<Stage> {
    return this.noting(await this.inner.stage(sizeHint));
  }

  tryStageSmall(bytes: Uint8Array): FilledStage | null {
    const stage = this.inner.tryStageSmall?.(bytes);
    return stage ? this.noting(stage) : null;
  }

  /** Makes the commit of a stage update the table. */
  private noting<T extends FilledStage>(stage: T): T {
    const commit = stage.commit.bind(stage);
    // Assigned as a literal, the function would be allocated in the old generation, and keep the bytes alive.
    const commitAndNote = (key: Key) => this.commit(key, commit, stage.sizeBytes);
    stage.commit = commitAndNote;
    return stage;
  }

  async get(key: Key): Promise<StoredBlob | null> {
    const blob = await this.inner.get(key);
    this.recheckIfDifferent(key, blob !== null);
    return blob;
  }

  tryReadSmall(key: Key, maxBytes?: number): Promise<WholeReplica> | null {
    return this.inner.tryReadSmall?.(key, maxBytes) ?? null;
  }

  async stat(key: Key): Promise<Stat | null> {
    const stat = await this.inner.stat(key);
    this.recheckIfDifferent(key, stat !== null);
    return stat;
  }

  async delete(key: Key, generation: Generation): Promise<boolean> {
    return this.remove(key, () => this.inner.delete(key, generation));
  }

  async quarantine(key: Key, generation: Generation): Promise<boolean> {
    const isMoved = await this.remove(key, () => this.inner.quarantine(key, generation));
    if (!isMoved) return false;
    this.hooks.onLoss(key, "damaged");
    this.hooks.onQuarantine(key);
    return true;
  }

  isQuarantined(key: Key): Promise<boolean> {
    return this.inner.isQuarantined(key);
  }

  quarantinedCount(): Promise<number> {
    return this.inner.quarantinedCount();
  }

  quarantinedKeys(): Key[] {
    return this.inner.quarantinedKeys();
  }

  quarantinedTails(key: Key, maxBytes: number): Promise<Uint8Array[]> {
    return this.inner.quarantinedTails(key, maxBytes);
  }

  keys(from?: Key, to?: Key): AsyncIterable<Key> {
    return this.inner.keys(from, to);
  }

  /** Leaves out a replica whose size can't be read. */
  async *sizes(): AsyncGenerator<ReplicaSize> {
    if (this.inner.sizes) return yield* this.inner.sizes();
    // A listing without a start would also tidy up the volume.
    for await (const key of this.inner.keys(FIRST_KEY)) {
      const stat = await this.inner.stat(key).catch(() => null);
      if (stat) yield { key, sizeBytes: stat.sizeBytes };
    }
  }

  /** Reports each replica that is stored or removed from now on. */
  watch(watcher: ReplicaWatcher): void {
    this.watchers.push(watcher);
  }

  async probe(): Promise<void> {
    await this.inner.probe?.();
  }

  get lastSentMs(): number | undefined {
    return this.inner.lastSentMs;
  }

  space(): Promise<Space> {
    return this.inner.space();
  }

  async close(): Promise<void> {
    await this.inner.close();
    await Promise.allSettled([...this.rechecks.values()]);
  }

  /**
   * Starts the inner commit immediately, because an `abort` that follows must not overtake it. If
   * the update of the table had to wait, a deletion may have followed, so the backend is asked.
   */
  private commit(key: Key, commit: Stage["commit"], sizeBytes: number): Promise<CommitOutcome> {
    const mustWait = this.mutex.isBusy(key);
    const committing = commit(key);
    committing.catch(() => undefined); // the caller gets the rejection from the line below
    return this.mutex.run(key, async () => {
      let isCertain = false;
      try {
        const outcome = await committing;
        isCertain = !mustWait;
        if (outcome === "stored") this.added = { count: this.added.count + 1, bytes: this.added.bytes + sizeBytes };
        if (outcome === "replaced") this.hooks.onLoss(key, "damaged");
        return outcome;
      } finally {
        if (isCertain) this.setPresence(key, sizeBytes);
        else await this.updateFromBackend(key);
      }
    });
  }

  private remove(key: Key, act: () => Promise<boolean>): Promise<boolean> {
    return this.mutex.run(key, async () => {
      let removed = false;
      let mayHaveDeleted = true;
      try {
        removed = await act();
        mayHaveDeleted = false; // it reports itself whether it deleted the replica
        return removed;
      } finally {
        // Not deleted: the key is absent, has another replica, or its state is unknown.
        if (removed) this.setPresence(key, null);
        else await this.updateFromBackend(key, mayHaveDeleted);
      }
    });
  }

  /** A change of the key may be running, so it is checked again in the background. */
  private recheckIfDifferent(key: Key, isThere: boolean): void {
    if (!this.ready || (this.table.has(key) === isThere && !this.uncertain.has(key))) return;
    void this.recheck(key);
  }

  /** Updates a key from the backend once its running changes have ended. Never rejects. */
  private recheck(key: Key): Promise<void> {
    const active = this.rechecks.get(key);
    if (active) return active;
    const recheck = this.mutex.run(key, () => this.updateFromBackend(key)).finally(() => this.rechecks.delete(key));
    this.rechecks.set(key, recheck);
    return recheck;
  }

  /**
   * The caller must hold the key's mutex. A missing replica counts as vanished unless the caller may have deleted it.
   */
  private async updateFromBackend(key: Key, mayHaveDeleted = false): Promise<void> {
    const wasHere = this.table.has(key);
    try {
      const stat = await this.inner.stat(key);
      this.setPresence(key, stat?.sizeBytes ?? null);
      if (!stat && wasHere && !mayHaveDeleted) this.noteVanished(key);
    } catch (_unknown) {
      this.setPresence(key, null);
      this.uncertain.add(key);
      if (wasHere) this.hooks.onLoss(key, "unknown");
    }
  }

  private noteVanished(key: Key): void {
    this.vanishedCount++;
    if (this.vanished.size < VANISHED_KEYS_MAX_COUNT) this.vanished.add(key);
    this.hooks.onLoss(key, "vanished");
  }

  /** `sizeBytes` is null if the replica is not there. */
  private setPresence(key: Key, sizeBytes: number | null): void {
    this.uncertain.delete(key);
    this.vanished.delete(key);
    this.touched?.add(key);
    if (sizeBytes === null) this.table.delete(key);
    else this.table.insert(key);
    for (const watcher of this.watchers) watcher(key, sizeBytes);
    this.hooks.onChange(key);
  }

  private async list(signal: AbortSignal | undefined): Promise<void> {
    const touched = new Set<Key>();
    this.touched = touched;
    const known = this.known.listedBefore();
    let expected = await known.next();
    let listed = 0;
    let incomplete: IncompleteListing | undefined;
    try {
      for await (const key of this.known.list()) {
        signal?.throwIfAborted();
        for (; !expected.done && expected.value <= key; expected = await known.next()) {
          if (expected.value < key) await this.checkMissing(expected.value, touched);
        }
        if (!touched.has(key)) this.table.insert(key);
        if (++listed % LISTED_PER_TURN_COUNT === 0) await this.pause();
      }
    } catch (error) {
      if (!(error instanceof IncompleteListing)) throw error;
      incomplete = error;
    }
    if (incomplete) this.isComplete = false;
    if (incomplete?.nothingRead) throw incomplete;
    for (; !expected.done; expected = await known.next()) await this.checkMissing(expected.value, touched);
    for (const key of [...this.uncertain]) await this.recheck(key);
    signal?.throwIfAborted();
    // waiting for unreadable replicas would block all other repair
    this.ready = true;
    if (incomplete) throw incomplete;
    this.isComplete = true;
  }

  /** The key is gone, was added after that part was listed, or is unreadable. */
  private async checkMissing(key: Key, touched: ReadonlySet<Key>): Promise<void> {
    if (!touched.has(key)) await this.recheck(key);
  }

  private assertReady(): void {
    if (!this.ready) throw new CaskError("DONT_KNOW", "this node is still listing its keys");
  }
}

function allListed(inner: Backend): KnownKeys {
  const table = new KeyTable();
  return { table, listedBefore: () => table.keys(), list: () => inner.keys() };
}

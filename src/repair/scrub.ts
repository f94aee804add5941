import type { RateLimit } from "../core/async/rate-limit.ts";
import type { StepResult } from "../core/async/worker.ts";
import { CaskError, hasCode, messageOf } from "../core/errors.ts";
import { isKey, type Key } from "../core/key.ts";
import { keyAfter } from "../core/key-range.ts";
import { DAY_MS } from "../core/limits.ts";
import type { Services } from "../core/services.ts";
import type { LocalPeer } from "../replica/local-peer.ts";
import { verify } from "../replica/verify.ts";
import { type Backend, IncompleteListing } from "../storage/backend.ts";
import type { ForegroundLoad } from "./foreground-load.ts";

const SCRUB_CONCURRENCY = 2;

/** The pause between two steps while clients or other nodes are being served. The scrub is less urgent than a repair. */
const SCRUB_YIELD_MS = 25;

/** The pause after a pass is this multiple of the pass's duration, within the two limits. */
const SCRUB_PAUSE_SHARE = 3;
const SCRUB_PAUSE_MIN_MS = 10_000;
const SCRUB_PAUSE_MAX_MS = 3_600_000;

/**
 * By default, a large store rests instead: an hour for each gigabyte beyond the size of a small one, until its passes are a
 * month apart. Hard disks are rated for 55 to 550 TB a year, which a scrub without rest would read by itself.
 */
const SMALL_STORE_MAX_BYTES = 10e9;
const REST_MS_PER_BYTE = 3_600_000 / 1e9;
const PASSES_APART_MAX_MS = 30 * DAY_MS;

export const SCRUB_SAVE_EVERY_MS = 10_000;

/** With so many unreadable replicas, the scrub does not rest: after a restart, only a new pass finds those not saved. */
const SAVED_UNREADABLE_MAX_COUNT = 1_000;

/** The progress of a pass, kept across restarts. Times are wall clock. */
export interface ScrubCheckpoint {
  /** The next key to read; null: the first one. */
  readonly next: Key | null;
  readonly passBegunMs: number;
  readonly visited: number;
  readonly passes: number;
  /** What this pass has read. */
  readonly passBytes?: number;
  /** Set between two passes of a large store, so that a restart does not begin the next one. */
  readonly rest?: ScrubRest | undefined;
  /** Replicas that could not be read. Otherwise a restart would hide them until the next pass, up to a month later. */
  readonly unreadable?: readonly Key[] | undefined;
}

interface ScrubRest {
  readonly untilMs: number;
  /** The average size of a replica in the last pass. */
  readonly replicaBytes: number;
}

export interface ScrubOptions extends Services {
  readonly backend: Pick<Backend, "keys">;
  readonly own: Pick<LocalPeer, "getForScrub">;
  /** Number of keys on this node, for the estimate; null while unknown. */
  readonly count: () => number | null;
  readonly rate: Pick<RateLimit, "take">;
  readonly foreground: Pick<ForegroundLoad, "yieldToAll">;
  /** Time between two replicas (CASK_AAE_INTERVAL). */
  readonly intervalMs: number;
  /** False if the operator has chosen the pace of the scrub, or while other work relies on `onVerified`. */
  readonly mayRest: () => boolean;
  readonly load: () => Promise<ScrubCheckpoint | null>;
  readonly save: (checkpoint: ScrubCheckpoint) => Promise<void>;
  /** Compares the inventory with the disk: reading known files does not reveal missing ones. */
  readonly audit: (signal: AbortSignal) => Promise<void>;
  readonly onVerified: (key: Key) => void;
}

/** Reads and hashes every local replica in the order of the keys, endlessly. */
export class Scrub {
  private readonly options: ScrubOptions;
  private checkpoint: ScrubCheckpoint | null = null;
  private keys: AsyncGenerator<Key> | null = null;
  private savedMs = 0;
  private bytes = 0;
  /** How many replicas `bytes` adds up. Together they give the average size of a replica. */
  private read = 0;
  private corrupt = 0;
  private unreadable = new Set<Key>();
  private unreadableBefore = new Set<Key>();
  private lastUnreadable: string | null = null;
  private lastPassSeconds: number | null = null;
  private begunHere = { atMs: 0, visited: 0 };

  constructor(options: ScrubOptions) {
    this.options = options;
  }

  status() {
    const { checkpoint, bytes, corrupt, lastUnreadable, lastPassSeconds } = this;
    const of = this.options.count();
    return {
      passes: checkpoint?.passes ?? 0,
      visited: checkpoint?.visited ?? 0,
      of,
      corrupt,
      /** Replicas that could not be read at the last attempt. */
      unreadable: this.allUnreadable().length,
      bytes,
      storedBytes: this.storedBytes(of),
      lastPassSeconds,
      secondsLeft: this.secondsLeft(of),
      lastUnreadable,
    };
  }

  async step(signal: AbortSignal): Promise<StepResult> {
    const { clock, intervalMs, foreground } = this.options;
    const saved = await this.load();
    if (this.restLeftMs() > 0) return this.rest(signal);
    const checkpoint = this.begin(saved);
    const batch = await this.next(intervalMs > 0 ? 1 : SCRUB_CONCURRENCY);
    if (batch.length === 0) return this.endPass(checkpoint, signal);
    await foreground.yieldToAll(signal, SCRUB_YIELD_MS);
    const bytesBefore = this.bytes;
    await Promise.all(batch.map((key) => this.visit(key, signal)));
    const last = batch.at(-1) as Key;
    const passBytes = (checkpoint.passBytes ?? 0) + this.bytes - bytesBefore;
    this.checkpoint = {
      ...checkpoint,
      next: keyAfter(last) ?? last,
      visited: checkpoint.visited + batch.length,
      passBytes,
    };
    if (clock.nowMs() - this.savedMs > SCRUB_SAVE_EVERY_MS) await this.save();
    return intervalMs > 0 ? { afterMs: intervalMs } : "busy";
  }

  async save(): Promise<void> {
    this.savedMs = this.options.clock.nowMs();
    if (!this.checkpoint) return;
    const all = this.allUnreadable();
    const unreadable = all.length > 0 ? all.slice(0, SAVED_UNREADABLE_MAX_COUNT) : undefined;
    await this.options.save({ ...this.checkpoint, unreadable });
  }

  private allUnreadable(): Key[] {
    return [...new Set([...this.unreadable, ...this.unreadableBefore])];
  }

  private async load(): Promise<ScrubCheckpoint> {
    const { clock, load } = this.options;
    if (!this.checkpoint) {
      this.checkpoint = (await load()) ?? { next: null, passBegunMs: clock.wallMs(), visited: 0, passes: 0 };
      this.begunHere = { atMs: clock.nowMs(), visited: this.checkpoint.visited };
      const { next, unreadable = [] } = this.checkpoint;
      this.unreadableBefore = new Set(unreadable);
      if (unreadable[0]) this.lastUnreadable = `${unreadable[0]} could not be read before the restart`;
      // The current pass will not come back to those that it has visited.
      this.unreadable = new Set(unreadable.filter((key) => next !== null && key < next));
    }
    return this.checkpoint;
  }

  private restLeftMs(): number {
    const { clock, mayRest } = this.options;
    if (!this.checkpoint?.rest || !mayRest()) return 0;
    if (this.unreadableBefore.size >= SAVED_UNREADABLE_MAX_COUNT) return 0;
    const leftMs = this.checkpoint.rest.untilMs - clock.wallMs();
    return leftMs > PASSES_APART_MAX_MS ? 0 : leftMs; // a clock that was wrong must not stop the scrub
  }

  /**
   * Runs at least daily between passes. It retries the replicas that could not be read, and runs the audit, which finds
   * missing files without reading any replica.
   */
  private async rest(signal: AbortSignal): Promise<StepResult> {
    for (const key of [...this.unreadableBefore]) await this.visit(key, signal);
    this.unreadableBefore = this.unreadable;
    this.unreadable = new Set();
    await this.audit(signal);
    return { afterMs: Math.min(DAY_MS, Math.max(SCRUB_PAUSE_MIN_MS, this.restLeftMs())) };
  }

  private begin(saved: ScrubCheckpoint): ScrubCheckpoint {
    const { clock } = this.options;
    const { rest, ...checkpoint } = saved;
    if (rest) this.begunHere = { atMs: clock.nowMs(), visited: 0 };
    this.checkpoint = checkpoint;
    // A pass begins with its first read, so that the preceding pause does not count toward its duration.
    if (!this.keys && this.checkpoint.visited === 0)
      this.checkpoint = { ...this.checkpoint, passBegunMs: clock.wallMs() };
    this.keys ??= this.options.backend
      .keys(this.checkpoint.next ?? undefined)
      [Symbol.asyncIterator]() as AsyncGenerator<Key>;
    return this.checkpoint;
  }

  private async next(count: number): Promise<Key[]> {
    const batch: Key[] = [];
    try {
      while (batch.length < count) {
        const { done, value } = (await this.keys?.next()) ?? { done: true, value: undefined };
        if (done) break;
        batch.push(value as Key);
      }
    } catch (error) {
      if (!(error instanceof IncompleteListing)) {
        this.keys = null; // the listing ended early: start again at the same key
        throw error;
      }
      this.lastUnreadable = messageOf(error);
      this.options.log.error({ err: error }, `scrub: ${messageOf(error)}`);
    }
    return batch;
  }

  private async visit(key: Key, signal: AbortSignal): Promise<void> {
    const { own, rate, onVerified, log } = this.options;
    try {
      const body = await own.getForScrub(key, signal);
      if (!body) return; // deleted in the meantime
      await rate.take(body.sizeBytes, signal).catch((error: unknown) => {
        body.close();
        throw error;
      });
      this.bytes += body.sizeBytes;
      this.read++;
      this.unreadable.delete(key);
      if (await verify(body, key)) onVerified(key);
      else this.corrupt++; // now in quarantine and queued for repair
    } catch (error) {
      if (signal.aborted) throw error;
      if (hasCode(error, "DONT_KNOW")) return; // quarantined in the meantime
      if (hasCode(error, "CORRUPT")) {
        this.corrupt++; // its fingerprints have revealed that before its hash
        return;
      }
      this.unreadable.add(key);
      this.lastUnreadable = `${key}: ${messageOf(error)}`;
      log.error({ key, err: error }, `can't read the replica of ${key}; the scrub continues`);
    } finally {
      if (!signal.aborted) this.unreadableBefore.delete(key); // this attempt replaces the last one
    }
  }

  private async endPass(checkpoint: ScrubCheckpoint, signal: AbortSignal): Promise<StepResult> {
    const { clock } = this.options;
    await this.audit(signal);
    this.keys = null;
    this.unreadableBefore = this.unreadable;
    this.unreadable = new Set();
    this.lastPassSeconds = Math.max(0, clock.wallMs() - checkpoint.passBegunMs) / 1_000;
    const rest = this.restAfter(checkpoint);
    this.checkpoint = { next: null, passBegunMs: clock.wallMs(), visited: 0, passes: checkpoint.passes + 1, rest };
    this.begunHere = { atMs: clock.nowMs(), visited: 0 };
    await this.save();
    return { afterMs: this.pauseMs() };
  }

  /** The rest follows from the bytes, because the duration of a pass includes the time in which the node was down. */
  private restAfter({ passBytes = 0, passBegunMs, visited }: ScrubCheckpoint): ScrubRest | undefined {
    if (passBytes <= SMALL_STORE_MAX_BYTES) return undefined;
    const bySizeMs = this.options.clock.wallMs() + (passBytes - SMALL_STORE_MAX_BYTES) * REST_MS_PER_BYTE;
    return { untilMs: Math.min(bySizeMs, passBegunMs + PASSES_APART_MAX_MS), replicaBytes: passBytes / visited };
  }

  /** Without a pause, a small store would be read all the time. */
  private pauseMs(): number {
    const { intervalMs } = this.options;
    if (intervalMs > 0) return Math.max(SCRUB_PAUSE_MIN_MS, intervalMs);
    const passMs = (this.lastPassSeconds ?? 0) * 1_000;
    return Math.min(SCRUB_PAUSE_MAX_MS, Math.max(SCRUB_PAUSE_MIN_MS, SCRUB_PAUSE_SHARE * passMs));
  }

  private async audit(signal: AbortSignal): Promise<void> {
    try {
      await this.options.audit(signal);
    } catch (error) {
      if (signal.aborted) throw error;
      this.options.log.warn({ err: error }, `could not compare the inventory with the disk: ${messageOf(error)}`);
    }
  }

  /** Size of all replicas, estimated: keys are hashes, so those that were read are a random sample. */
  private storedBytes(of: number | null): number | null {
    if (of === 0) return 0;
    const replicaBytes = this.read > 0 ? this.bytes / this.read : this.checkpoint?.rest?.replicaBytes;
    return of === null || replicaBytes === undefined ? null : Math.round(replicaBytes * of);
  }

  private secondsLeft(of: number | null): number | null {
    if (of === null || !this.checkpoint) return null;
    const visitedHere = this.checkpoint.visited - this.begunHere.visited;
    const seconds = (this.options.clock.nowMs() - this.begunHere.atMs) / 1_000;
    if (visitedHere <= 0 || seconds <= 0) return null;
    return Math.max(0, of - this.checkpoint.visited) / (visitedHere / seconds);
  }
}

/** Throws BAD_ROOT if the file has another content. */
export function parseScrubCheckpoint(value: object | null): ScrubCheckpoint | null {
  if (value === null) return null;
  const { next, passBegunMs, visited, passes, passBytes, rest, unreadable } = value as Record<string, unknown>;
  const { untilMs, replicaBytes } = (rest ?? {}) as Record<string, unknown>;
  const isCount = (number: unknown): number is number =>
    typeof number === "number" && Number.isFinite(number) && number >= 0;
  if ((next === null || typeof next === "string") && isCount(passBegunMs) && isCount(visited) && isCount(passes)) {
    return {
      next: next as Key | null,
      passBegunMs,
      visited,
      passes,
      ...(isCount(passBytes) && { passBytes }),
      ...(isCount(untilMs) && isCount(replicaBytes) && { rest: { untilMs, replicaBytes } }),
      ...(Array.isArray(unreadable) && { unreadable: unreadable.map(String).filter(isKey) }),
    };
  }
  throw new CaskError("BAD_ROOT", "scrub.json is invalid; delete it to restart the scrub");
}

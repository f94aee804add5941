import { LRUCache } from "lru-cache";
import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import type { RateLimit } from "../../core/async/rate-limit.ts";
import type { StepResult } from "../../core/async/worker.ts";
import { CaskError, hasCode, messageOf } from "../../core/errors.ts";
import { isKey, type Key } from "../../core/key.ts";
import { keyAfter } from "../../core/key-range.ts";
import { DAY_MS } from "../../core/limits.ts";
import type { Services } from "../../core/services.ts";
import type { LocalPeer } from "../replica/local-peer.ts";
import { verify } from "../replica/verify.ts";
import { IncompleteListing } from "../storage/backend.ts";
import type { Inventory, ReplicaTotal } from "../storage/inventory.ts";
import type { ForegroundLoad } from "./foreground-load.ts";
import { nextPassMs, PASSES_APART_MAX_MS, type ScrubSchedule } from "./scrub-schedule.ts";
import { lookFor, randomKeys, type SpotCheckOptions, type SpotFinding, verifyBeginning } from "./spot-check.ts";

const SCRUB_CONCURRENCY = 2;

/**
 * The pause between two steps while clients or other nodes are being served. The scrub is less urgent than a repair.
 */
const SCRUB_YIELD_MS = 25;

/** Without a rest, the pause after a pass is this multiple of the pass's duration, within the two limits. */
const SCRUB_PAUSE_SHARE = 3;
const SCRUB_PAUSE_MIN_MS = 10_000;
const SCRUB_PAUSE_MAX_MS = 3_600_000;

/** The time between two steps of a rest. */
export const REST_STEP_MS = 10_000;

/** A clock that is set back by less does not end a rest. */
const CLOCK_STEP_MAX_MS = 3_600_000;

const FIRST_RETRY = { atMs: 0, nextWaitMs: REST_STEP_MS };

export const SCRUB_SAVE_EVERY_MS = 10_000;

/**
 * With so many unreadable replicas, the scrub does not rest: after a restart, only a new pass finds those not saved.
 */
const SAVED_UNREADABLE_MAX_COUNT = 1_000;

/** How many of the damaged replicas that have ended a rest are remembered. */
const KNOWN_DAMAGE_MAX_COUNT = 1_000;

/** If a quarter of all replicas is damaged, a sample of this size shows it in 99 of 100 cases. */
const SAMPLE_COUNT = 16;

/** In a very small store, fewer unreadable replicas may be most of a sample, and still come from one bad sector. */
const FAILED_SAMPLE_MIN_COUNT = 3;

/** A large replica without fingerprints must be hashed as a whole, so spot checks verify at most one in this time. */
const WHOLE_CHECK_EVERY_MS = 3_600_000;

/** The progress of a pass, kept across restarts. Times are wall clock. */
export interface ScrubCheckpoint {
  /** The next key to read; null: the first one. */
  readonly next: Key | null;
  readonly passBegunMs: number;
  readonly visited: number;
  readonly passes: number;
  /** When the last complete pass began. Version 0.9.0 did not save it. */
  readonly completeBegunMs?: number | undefined;
  /** What this pass has read. */
  readonly passBytes?: number;
  /** Set between two passes, so that a restart does not begin the next one. */
  readonly rest?: ScrubRest | undefined;
  /** Replicas that could not be read. Otherwise a restart would hide them until the next pass, up to a month later. */
  readonly unreadable?: readonly Key[] | undefined;
}

interface ScrubRest {
  readonly untilMs: number;
  /** The average size of a replica, from the last pass and what was stored since. 0 if it is unknown. */
  readonly replicaBytes: number;
}

export interface ScrubOptions extends Services, SpotCheckOptions {
  readonly backend: Pick<Inventory, "keys" | "ready" | "keysIn" | "added">;
  readonly own: Pick<LocalPeer, "getForScrub" | "has">;
  readonly schedule: ScrubSchedule;
  /** Number of keys on this node, for the estimate; null while unknown. */
  readonly count: () => number | null;
  readonly rate: Pick<RateLimit, "take">;
  readonly bytesPerSecond: () => number;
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

/**
 * Reads and hashes every local replica in the order of the keys, and rests until the next pass is due.
 *
 * A rest lasts from a day to a month, and only damage to single replicas may go unnoticed for that long. So the resting
 * scrub still makes spot checks of the storage, compares the inventory with it daily, and retries the replicas that it
 * could not read. On a disk, any damage ends the rest, whoever finds it.
 */
export class Scrub {
  private readonly options: ScrubOptions;
  /** An audit may visit a replica at the same time as the pass, and both would count it. */
  private readonly visits = new KeyedMutex();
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
  /** An operator has asked for a pass. */
  private isPassWanted = false;
  private auditedMs: number;
  private spotCheckedMs: number;
  private wholeCheckedMs = Number.NEGATIVE_INFINITY;
  /** The damaged replicas that have ended a rest. One that stays bad must not end the next one too. */
  private readonly knownDamage = new LRUCache<Key, true>({ max: KNOWN_DAMAGE_MAX_COUNT });
  /** When the unreadable replicas are tried again, and the wait after that attempt. */
  private retry = FIRST_RETRY;
  /** Those of the added replicas that `rest.replicaBytes` includes. */
  private averaged: ReplicaTotal;

  constructor(options: ScrubOptions) {
    this.options = options;
    this.averaged = options.backend.added;
    this.auditedMs = options.clock.nowMs(); // the inventory lists the disk at each start
    this.spotCheckedMs = this.auditedMs;
  }

  /** Lets the next step end the rest. A pass that is running goes on. */
  skipRest(): void {
    this.isPassWanted = true;
  }

  /** One bad replica on a disk is often the first of many. Returns whether it has ended a rest. */
  noteDamage(key: Key): boolean {
    const isInPass = this.checkpoint !== null && !this.checkpoint.rest;
    if (!this.options.schedule.isDisk || isInPass || this.isPassWanted || this.knownDamage.has(key)) return false;
    this.knownDamage.set(key, true);
    this.skipRest();
    return true;
  }

  /**
   * Reads the beginning of some random replicas, and rejects if too many are unreadable: the inventory of such storage
   * says nothing about what it could still deliver. A disk may have a few bad sectors. In a bucket, one unreadable
   * replica points to a rule that affects many, such as one that archives the older ones.
   */
  async verifySample(signal: AbortSignal): Promise<void> {
    const sample = randomKeys(this.options, SAMPLE_COUNT);
    const majorityCount = Math.max(FAILED_SAMPLE_MIN_COUNT, Math.floor(sample.length / 2) + 1);
    const failingCount = this.options.schedule.isDisk ? majorityCount : 1;
    const known = sample.filter((key) => this.isKnownUnreadable(key));
    let unreadableCount = 0;
    for (const key of sample.filter((each) => !known.includes(each))) {
      signal.throwIfAborted();
      if ((await this.check(key, signal)) === "unreadable") unreadableCount++;
      if (unreadableCount >= failingCount) throw this.failedSample(sample);
    }
    // A read of these may hang until its timeout, so they are tried again only while they can decide the outcome.
    while (unreadableCount + known.length >= failingCount) {
      if (unreadableCount >= failingCount) throw this.failedSample(sample);
      signal.throwIfAborted();
      const key = known.pop() as Key;
      await this.visit(key, signal);
      if (this.unreadable.has(key)) unreadableCount++;
    }
  }

  private failedSample({ length }: readonly Key[]): CaskError {
    const message = this.options.schedule.isDisk
      ? `most of ${length} random replicas are unreadable. Wipe no other drive. Repair or replace this one`
      : "the bucket lists replicas that it does not deliver. Wipe no other drive. " +
        "Check the bucket's permissions, and bring back what a lifecycle rule has archived";
    return new CaskError("STORAGE_FAILED", `${message}, or run "cask drain" on its node`);
  }

  private isKnownUnreadable(key: Key): boolean {
    return this.unreadableBefore.has(key) || this.unreadable.has(key);
  }

  status() {
    const { checkpoint, bytes, corrupt, lastUnreadable, lastPassSeconds } = this;
    const of = this.options.count();
    const restLeftMs = this.restLeftMs();
    const wallMs = this.options.clock.wallMs();
    const begunMs = checkpoint?.completeBegunMs;
    const dueMs = this.dueMs();
    return {
      passes: checkpoint?.passes ?? 0,
      visited: checkpoint?.visited ?? 0,
      of,
      corrupt,
      /** Replicas that could not be read at the last attempt. */
      unreadable: this.allUnreadable().length,
      bytes,
      storedBytes: this.storedBytes(of),
      /** Null during a pass, and if the passes follow each other without a rest. */
      nextPassSeconds: restLeftMs > 0 ? Math.round(restLeftMs / 1_000) : null,
      lastPassSeconds,
      /** The time since the last complete pass began: it has seen every older replica since then. */
      lastPassAgeSeconds: begunMs === undefined ? null : Math.max(0, Math.round((wallMs - begunMs) / 1_000)),
      /** The time until the next pass is due. It is negative from then until that pass is complete. */
      dueSeconds: dueMs === null ? null : Math.round((dueMs - wallMs) / 1_000) || 0,
      secondsLeft: this.secondsLeft(of),
      restlessBytesPerDay: this.restlessBytesPerDay(),
      lastUnreadable,
    };
  }

  /**
   * An estimate of what the scrub reads in a day. Null if it rests between its passes, or if the size of the replicas
   * is unknown.
   */
  private restlessBytesPerDay(): number | null {
    const { mayRest, count, bytesPerSecond, intervalMs } = this.options;
    const bytes = mayRest() ? null : this.storedBytes(count());
    if (bytes === null) return null;
    const leastMs = Math.max((1_000 * bytes) / bytesPerSecond(), (count() ?? 0) * intervalMs);
    const passMs = Math.max(leastMs, 1_000 * (this.lastPassSeconds ?? 0));
    return Math.round((bytes * DAY_MS) / (passMs + this.pauseMs(passMs)));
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
    this.updateAverage();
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
    if (!this.checkpoint?.rest || this.isPassWanted || !mayRest()) return 0;
    if (this.unreadableBefore.size >= SAVED_UNREADABLE_MAX_COUNT) return 0;
    // A clock that was ahead must not stop the scrub. During a rest, `passBegunMs` is when that rest began.
    if (this.checkpoint.passBegunMs > clock.wallMs() + CLOCK_STEP_MAX_MS) return 0;
    const leftMs = this.checkpoint.rest.untilMs - clock.wallMs();
    return leftMs > PASSES_APART_MAX_MS + CLOCK_STEP_MAX_MS ? 0 : leftMs;
  }

  /** Wall clock. Null until the checkpoint is loaded. */
  private dueMs(): number | null {
    if (!this.checkpoint) return null;
    const { rest, passBegunMs } = this.checkpoint;
    if (!rest) return passBegunMs;
    if (!this.options.mayRest()) return passBegunMs + this.pauseMs();
    return this.restLeftMs() > 0 ? rest.untilMs : Math.min(rest.untilMs, this.options.clock.wallMs());
  }

  private async rest(signal: AbortSignal): Promise<StepResult> {
    const { clock, schedule, backend } = this.options;
    if (clock.nowMs() >= this.retry.atMs) await this.retryUnreadable(signal);
    if (clock.nowMs() - this.spotCheckedMs >= schedule.spotCheckEveryMs) await this.checkStorage(signal);
    if (clock.nowMs() - this.auditedMs >= DAY_MS) await this.audit(signal);
    if (backend.added.count > this.averaged.count) await this.save();
    return this.restLeftMs() > 0 ? { afterMs: REST_STEP_MS } : "busy";
  }

  /** The waits double, so that the warning ends soon after a short outage, and a bad sector is left alone. */
  private async retryUnreadable(signal: AbortSignal): Promise<void> {
    const formerCount = this.unreadableBefore.size;
    for (const key of [...this.unreadableBefore]) await this.visit(key, signal);
    this.unreadableBefore = this.unreadable;
    this.unreadable = new Set();
    const waitMs = this.retry.nextWaitMs;
    this.retry = { atMs: this.options.clock.nowMs() + waitMs, nextWaitMs: Math.min(2 * waitMs, DAY_MS) };
    if (this.unreadableBefore.size < formerCount) await this.save();
  }

  /**
   * If a random replica is affected, many others probably are. A missing one therefore starts the audit, and a damaged
   * or unreadable one the next pass.
   */
  private async checkStorage(signal: AbortSignal): Promise<void> {
    const nowMs = this.options.clock.nowMs();
    this.spotCheckedMs = nowMs;
    const [key] = randomKeys(this.options, 1);
    if (key === undefined) return;
    const finding = await (this.options.schedule.isDisk ? this.check(key, signal) : lookFor(this.options, key));
    if (finding === "missing") await this.audit(signal);
    if (finding === "unverified" && nowMs >= this.wholeCheckedMs + WHOLE_CHECK_EVERY_MS) {
      this.wholeCheckedMs = nowMs;
      await this.visit(key, signal);
    }
  }

  /** Returns null for a replica that is known to be unreadable, which has its own retries. */
  private async check(key: Key, signal: AbortSignal): Promise<SpotFinding | null> {
    if (this.isKnownUnreadable(key)) return null;
    const finding = await verifyBeginning(this.options, key);
    if (finding === "damaged") this.noteDamage(key);
    if (finding !== "unreadable") return finding;
    await this.visit(key, signal); // a busy disk may miss one deadline
    if (!this.unreadable.has(key)) return "sound";
    this.noteDamage(key);
    return finding;
  }

  private begin(saved: ScrubCheckpoint): ScrubCheckpoint {
    const { clock } = this.options;
    const { rest, ...checkpoint } = saved;
    if (rest) this.begunHere = { atMs: clock.nowMs(), visited: 0 };
    this.isPassWanted = false;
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

  /** Hashes a replica, and quarantines or reports a bad one. Rejects only if the signal is aborted. */
  visit(key: Key, signal: AbortSignal): Promise<void> {
    return this.visits.run(key, () => this.visitAlone(key, signal));
  }

  private async visitAlone(key: Key, signal: AbortSignal): Promise<void> {
    const { log } = this.options;
    try {
      if (!(await this.isCorrupt(key, signal))) return;
      this.corrupt++; // normally it is in quarantine now, and queued for repair
      // The second read tells a replica that is stuck from one that repair has already replaced.
      if (this.isInInventory(key) && (await this.isCorrupt(key, signal)) && this.isInInventory(key)) {
        throw new CaskError("STORAGE_FAILED", "it is corrupt, and can't be moved to quarantine");
      }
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

  private async isCorrupt(key: Key, signal: AbortSignal): Promise<boolean> {
    const { own, rate, onVerified } = this.options;
    const body = await own.getForScrub(key, signal);
    if (!body) return false; // deleted in the meantime
    await rate.take(body.sizeBytes, signal).catch((error: unknown) => {
      body.close();
      throw error;
    });
    this.bytes += body.sizeBytes;
    this.read++;
    this.unreadable.delete(key);
    if (!(await verify(body, key))) return true;
    onVerified(key);
    return false;
  }

  private isInInventory(key: Key): boolean {
    const { backend } = this.options;
    return backend.ready && backend.keysIn({ from: key, to: undefined }, 1)[0] === key;
  }

  private async endPass(checkpoint: ScrubCheckpoint, signal: AbortSignal): Promise<StepResult> {
    const { clock } = this.options;
    await this.audit(signal);
    this.keys = null;
    this.unreadableBefore = this.unreadable;
    this.unreadable = new Set();
    this.lastPassSeconds = Math.max(0, clock.wallMs() - checkpoint.passBegunMs) / 1_000;
    const rest = this.restAfter(checkpoint);
    this.averaged = this.options.backend.added;
    this.retry = FIRST_RETRY;
    this.checkpoint = {
      next: null,
      passBegunMs: clock.wallMs(),
      visited: 0,
      passes: checkpoint.passes + 1,
      completeBegunMs: checkpoint.passBegunMs,
      rest,
    };
    this.begunHere = { atMs: clock.nowMs(), visited: 0 };
    await this.save();
    return { afterMs: this.restLeftMs() > 0 ? REST_STEP_MS : this.pauseMs() };
  }

  private restAfter({ passBytes = 0, passBegunMs, visited }: ScrubCheckpoint): ScrubRest {
    const { clock, schedule } = this.options;
    const endedMs = clock.wallMs();
    const begunMs = Math.min(passBegunMs, endedMs); // the clock may have been corrected during the pass
    return {
      untilMs: nextPassMs({ begunMs, endedMs, bytes: passBytes }, schedule),
      replicaBytes: visited > 0 ? passBytes / visited : 0,
    };
  }

  /** Without a pause, a small store would be read all the time. */
  private pauseMs(passMs = 1_000 * (this.lastPassSeconds ?? 0)): number {
    const { intervalMs } = this.options;
    if (intervalMs > 0) return Math.max(SCRUB_PAUSE_MIN_MS, intervalMs);
    return Math.min(SCRUB_PAUSE_MAX_MS, Math.max(SCRUB_PAUSE_MIN_MS, SCRUB_PAUSE_SHARE * passMs));
  }

  private async audit(signal: AbortSignal): Promise<void> {
    this.auditedMs = this.options.clock.nowMs();
    try {
      await this.options.audit(signal);
    } catch (error) {
      if (signal.aborted) throw error;
      this.options.log.warn({ err: error }, `could not compare the inventory with the disk: ${messageOf(error)}`);
    }
  }

  /** Size of all replicas, estimated: keys are hashes, so those that a pass has read so far are a random sample. */
  private storedBytes(of: number | null): number | null {
    if (of === null || of === 0) return of;
    const rest = this.checkpoint?.rest;
    if (rest) return Math.round(this.averageDuring(rest, of) * of) || null;
    return this.read > 0 ? Math.round((this.bytes / this.read) * of) : null;
  }

  /** The size of new replicas is known without reading them. Deleted ones are taken to be of average size. */
  private averageDuring({ replicaBytes }: ScrubRest, count: number): number {
    const { added } = this.options.backend;
    const newCount = added.count - this.averaged.count;
    if (newCount === 0) return replicaBytes;
    const newBytes = added.bytes - this.averaged.bytes;
    const olderCount = replicaBytes > 0 ? Math.max(0, count - newCount) : 0;
    return (olderCount * replicaBytes + newBytes) / (olderCount + newCount);
  }

  private updateAverage(): void {
    const count = this.options.count();
    if (!this.checkpoint?.rest || count === null) return;
    const { rest } = this.checkpoint;
    this.checkpoint = { ...this.checkpoint, rest: { ...rest, replicaBytes: this.averageDuring(rest, count) } };
    this.averaged = this.options.backend.added;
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
  const fields = value as Record<string, unknown>;
  const { next, passBegunMs, visited, passes, completeBegunMs, passBytes, rest, unreadable } = fields;
  const { untilMs, replicaBytes } = (rest ?? {}) as Record<string, unknown>;
  const isCount = (number: unknown): number is number =>
    typeof number === "number" && Number.isFinite(number) && number >= 0;
  if ((next === null || typeof next === "string") && isCount(passBegunMs) && isCount(visited) && isCount(passes)) {
    return {
      next: next as Key | null,
      passBegunMs,
      visited,
      passes,
      ...(isCount(completeBegunMs) && { completeBegunMs }),
      ...(isCount(passBytes) && { passBytes }),
      ...(isCount(untilMs) && isCount(replicaBytes) && { rest: { untilMs, replicaBytes } }),
      ...(Array.isArray(unreadable) && { unreadable: unreadable.map(String).filter(isKey) }),
    };
  }
  throw new CaskError("BAD_ROOT", "scrub.json is invalid; delete it to restart the scrub");
}

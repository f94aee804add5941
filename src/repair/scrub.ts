import type { RateLimit } from "../core/async/rate-limit.ts";
import type { StepResult } from "../core/async/worker.ts";
import { CaskError, hasCode, messageOf } from "../core/errors.ts";
import type { Key } from "../core/key.ts";
import { keyAfter } from "../core/key-range.ts";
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

export const SCRUB_SAVE_EVERY_MS = 10_000;

/** The progress of a pass, kept across restarts. Times are wall clock. */
export interface ScrubCheckpoint {
  /** The next key to read; null: the first one. */
  readonly next: Key | null;
  readonly passBegunMs: number;
  readonly visited: number;
  readonly passes: number;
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
  readonly load: () => Promise<ScrubCheckpoint | null>;
  readonly save: (place: ScrubCheckpoint) => Promise<void>;
  /** Compares the inventory with the disk: reading known files does not reveal missing ones. */
  readonly audit: (signal: AbortSignal) => Promise<void>;
  readonly onVerified: (key: Key) => void;
}

/** Reads and hashes every local replica in the order of the keys, endlessly. */
export class Scrub {
  private readonly options: ScrubOptions;
  private place: ScrubCheckpoint | null = null;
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
    const { place, bytes, corrupt, lastUnreadable, lastPassSeconds } = this;
    const of = this.options.count();
    return {
      passes: place?.passes ?? 0,
      visited: place?.visited ?? 0,
      of,
      corrupt,
      /** Replicas that could not be read in this pass and the last. */
      unreadable: new Set([...this.unreadable, ...this.unreadableBefore]).size,
      bytes,
      storedBytes: this.storedBytes(of),
      lastPassSeconds,
      secondsLeft: this.secondsLeft(of),
      lastUnreadable,
    };
  }

  async step(signal: AbortSignal): Promise<StepResult> {
    const { clock, intervalMs, foreground } = this.options;
    const place = await this.begin();
    const batch = await this.next(intervalMs > 0 ? 1 : SCRUB_CONCURRENCY);
    if (batch.length === 0) return this.endPass(place, signal);
    await foreground.yieldToAll(signal, SCRUB_YIELD_MS);
    await Promise.all(batch.map((key) => this.visit(key, signal)));
    const last = batch.at(-1) as Key;
    this.place = { ...place, next: keyAfter(last) ?? last, visited: place.visited + batch.length };
    if (clock.nowMs() - this.savedMs > SCRUB_SAVE_EVERY_MS) await this.save();
    return intervalMs > 0 ? { afterMs: intervalMs } : "busy";
  }

  async save(): Promise<void> {
    this.savedMs = this.options.clock.nowMs();
    if (this.place) await this.options.save(this.place);
  }

  private async begin(): Promise<ScrubCheckpoint> {
    const { clock, load } = this.options;
    if (!this.place) {
      this.place = (await load()) ?? { next: null, passBegunMs: clock.wallMs(), visited: 0, passes: 0 };
      this.begunHere = { atMs: clock.nowMs(), visited: this.place.visited };
    }
    // A pass begins with its first read, so that the preceding pause does not count toward its duration.
    if (!this.keys && this.place.visited === 0) this.place = { ...this.place, passBegunMs: clock.wallMs() };
    this.keys ??= this.options.backend
      .keys(this.place.next ?? undefined)
      [Symbol.asyncIterator]() as AsyncGenerator<Key>;
    return this.place;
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
    }
  }

  private async endPass(place: ScrubCheckpoint, signal: AbortSignal): Promise<StepResult> {
    const { clock } = this.options;
    await this.audit(signal);
    this.keys = null;
    this.unreadableBefore = this.unreadable;
    this.unreadable = new Set();
    this.lastPassSeconds = Math.max(0, clock.wallMs() - place.passBegunMs) / 1_000;
    this.place = { next: null, passBegunMs: clock.wallMs(), visited: 0, passes: place.passes + 1 };
    this.begunHere = { atMs: clock.nowMs(), visited: 0 };
    await this.save();
    return { afterMs: this.pauseMs() };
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
    return of === null || this.read === 0 ? null : Math.round((this.bytes / this.read) * of);
  }

  private secondsLeft(of: number | null): number | null {
    if (of === null || !this.place) return null;
    const visitedHere = this.place.visited - this.begunHere.visited;
    const seconds = (this.options.clock.nowMs() - this.begunHere.atMs) / 1_000;
    if (visitedHere <= 0 || seconds <= 0) return null;
    return Math.max(0, of - this.place.visited) / (visitedHere / seconds);
  }
}

/** Throws BAD_ROOT if the file has another content. */
export function parseScrubCheckpoint(value: object | null): ScrubCheckpoint | null {
  if (value === null) return null;
  const { next, passBegunMs, visited, passes } = value as Record<string, unknown>;
  const isCount = (number: unknown): number is number =>
    typeof number === "number" && Number.isFinite(number) && number >= 0;
  if ((next === null || typeof next === "string") && isCount(passBegunMs) && isCount(visited) && isCount(passes)) {
    return { next: next as Key | null, passBegunMs, visited, passes };
  }
  throw new CaskError("BAD_ROOT", "scrub.json is invalid; delete it to restart the scrub");
}

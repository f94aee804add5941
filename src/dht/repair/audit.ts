import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import { messageOf } from "../../core/errors.ts";
import { formatCount } from "../../core/format.ts";
import type { Key } from "../../core/key.ts";
import type { Services } from "../../core/services.ts";
import { IncompleteListing } from "../storage/backend.ts";
import type { Inventory, Loss } from "../storage/inventory.ts";

/** The replicas of a disk, whose loss a listing may not show. */
export interface Inspected {
  /** Whether a read has found a sign of damage that may extend to other replicas. */
  readonly hasSuspects: boolean;
  /** Calls `verify` for each replica that may be lost. */
  inspect(verify: (key: Key) => Promise<void>): Promise<void>;
}

export interface AuditOptions extends Services {
  readonly backend: Pick<Inventory, "load" | "ready" | "uncertainCount">;
  readonly segments: Inspected | null;
  /** Hashes a replica, and quarantines or reports a bad one. */
  readonly verify: (key: Key, signal: AbortSignal) => Promise<void>;
  /** Does that for a few random replicas. Rejects if most of them are unreadable. */
  readonly verifySample: (signal: AbortSignal) => Promise<void>;
  /** Called when `step` has work to do. */
  readonly onDue: () => void;
}

/**
 * Compares the inventory with the storage. Comparisons between nodes read only inventories, so they are blind to
 * replicas that something else has deleted or cut off, until an audit has taken those out.
 *
 * A go-ahead to wipe a drive rests on a *clean* audit: one that was requested, and since whose beginning this node has
 * found no loss. Losses seldom come alone, so each one calls for another audit, until one finds nothing.
 */
export class Audit {
  /** When this node last found that a replica was gone, damaged or out of reach. */
  lastLossMs: number | null = null;
  /** Why the last audit has failed, or null. */
  failure: string | null = null;
  private readonly options: AuditOptions;
  /** A listing that is running may have passed a replica before it vanished, so audits never share one. */
  private readonly mutex = new KeyedMutex();
  private lossCount = 0;
  private vanished = { count: 0, lastMs: 0 };
  private loggedVanishedCount = 0;
  private lastRequested: { readonly begunMs: number; readonly lossCount: number } | null = null;
  private isRequested = false;
  private isSuspected = false;
  private isRunning = false;

  constructor(options: AuditOptions) {
    this.options = options;
  }

  /** When the clean audit began, or null if there is none. */
  get cleanSinceMs(): number | null {
    const isClean = this.lastRequested?.lossCount === this.lossCount && !this.options.segments?.hasSuspects;
    return isClean ? (this.lastRequested?.begunMs ?? null) : null;
  }

  /** Whether a requested audit waits or runs. */
  get isPending(): boolean {
    return this.isRequested;
  }

  /** The replicas that something else has deleted since the start, or null if there are none. */
  status() {
    const { count, lastMs } = this.vanished;
    return count === 0 ? null : { count, seconds_ago: Math.round((this.options.clock.nowMs() - lastMs) / 1_000) };
  }

  /** Asks for a clean audit. Does nothing while one is pending, so the caller asks again if that began too early. */
  request(): void {
    if (this.isRequested) return;
    this.isRequested = true;
    this.options.onDue();
  }

  /** Something hints that replicas have vanished. */
  suspect(): void {
    if (this.isSuspected) return;
    this.isSuspected = true;
    this.options.onDue();
  }

  noteLoss(loss: Loss): void {
    this.lossCount++;
    this.lastLossMs = this.options.clock.nowMs();
    if (loss !== "vanished") return;
    this.vanished = { count: this.vanished.count + 1, lastMs: this.lastLossMs };
    if (!this.isRunning) this.suspect();
  }

  /** Runs an audit if one is due. If it rejects, that stays so. */
  async step(signal: AbortSignal): Promise<void> {
    const { backend, segments } = this.options;
    const isInDoubt = !backend.ready || backend.uncertainCount > 0 || this.isSuspected || segments?.hasSuspects;
    if (this.isRequested || isInDoubt) await this.run(signal);
  }

  run(signal: AbortSignal): Promise<void> {
    return this.mutex.run("audit", async () => {
      const { isSuspected } = this;
      this.isSuspected = false;
      this.isRunning = true;
      try {
        await this.compare(signal);
        this.failure = null;
      } catch (error) {
        this.isSuspected ||= isSuspected;
        this.failure = messageOf(error);
        throw error;
      } finally {
        this.isRunning = false;
        this.logVanished();
      }
    });
  }

  private async compare(signal: AbortSignal): Promise<void> {
    const { backend, segments, verify, verifySample, clock } = this.options;
    const { isRequested, lossCount } = this;
    const begunMs = clock.nowMs();
    let incomplete: IncompleteListing | undefined;
    try {
      await backend.load(signal);
    } catch (error) {
      // The replicas in unreadable folders have left the inventory, which is thus right.
      if (!(error instanceof IncompleteListing) || error.nothingRead) throw error;
      incomplete = error;
    }
    await segments?.inspect((key) => verify(key, signal));
    if (isRequested) {
      await verifySample(signal);
      this.lastRequested = { begunMs, lossCount };
      this.isRequested = false;
    }
    if (incomplete) throw incomplete;
  }

  private logVanished(): void {
    const count = this.vanished.count - this.loggedVanishedCount;
    if (count === 0) return;
    this.loggedVanishedCount = this.vanished.count;
    this.options.log.error(
      { count },
      `${formatCount(count, "replica")} vanished from the storage of this node. Repair replaces what other nodes still have. ` +
        "Find out what deletes them, such as a lifecycle rule of the bucket or a cleanup job",
    );
  }
}

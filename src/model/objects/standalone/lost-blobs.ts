import { KeyedMutex } from "../../../core/async/keyed-mutex.ts";
import { Pacer } from "../../../core/async/steps.ts";
import type { StepResult } from "../../../core/async/worker.ts";
import { messageOf } from "../../../core/errors.ts";
import { formatCount } from "../../../core/format.ts";
import type { Key } from "../../../core/key.ts";
import { MISSING_BLOBS_MAX_COUNT } from "../../../core/limits.ts";
import { findLacks, type Lack, membersState, pauseMsAfter } from "../../../dht/repair/loss-search.ts";
import { type BlobFates, excusesLoss } from "../../../dht/replica/blob-fates.ts";
import { END_BYTES, endsWithFooter } from "../../../dht/replica/footer.ts";
import type { Backend } from "../../../dht/storage/backend.ts";
import { findReferences } from "../../metadata/store/blob-references.ts";
import type { Uses } from "../services.ts";
import type { Tombstones } from "./clean-up/tombstones.ts";
import type { LossRecords } from "./loss-records.ts";

const BATCH_COUNT = 200;

export interface LostBlob {
  readonly key: Key;
  readonly state: Lack;
}

export interface LostBlobsOptions extends Uses<"metastore" | "replicator" | "view" | "clock" | "log"> {
  readonly records: LossRecords;
  readonly fates: BlobFates;
  readonly tombstones: Pick<Tombstones, "among">;
  readonly backend: Pick<Backend, "quarantinedKeys" | "quarantinedTails">;
  /** Changes when this node finds one of its replicas damaged or missing. */
  readonly ownLosses: () => number;
}

/**
 * Finds standalone blobs without a replica. No metadata says which ones should exist, so it relies on two witnesses:
 * this node's quarantine, and the last snapshot, for which a backup calls `report`.
 */
export class LostBlobs {
  /** What the last search has found. Null before the first one. */
  counts: Readonly<Record<Lack, number>> | null = null;
  private readonly options: LostBlobsOptions;
  /** One search at a time, so that an earlier result never replaces a later one. */
  private readonly mutex = new KeyedMutex();
  private last = { state: "", endedMs: Number.NEGATIVE_INFINITY, tookMs: 0 };

  constructor(options: LostBlobsOptions) {
    this.options = options;
  }

  /** Searches soon after members or disks have changed, and while blobs are missing. */
  async step(signal: AbortSignal): Promise<StepResult> {
    const { records, clock } = this.options;
    const { state, endedMs, tookMs } = this.last;
    const hasReason = this.state() !== state || records.hasMissing;
    if (clock.nowMs() - endedMs >= pauseMsAfter(tookMs, hasReason ? "soon" : "always")) await this.search(signal);
    return "idle";
  }

  /** Asks the members for all blobs that were missing before, or that are in this node's quarantine. */
  search(signal: AbortSignal): Promise<LostBlob[]> {
    return this.mutex.run("search", async () => {
      const { records, clock } = this.options;
      const begunMs = clock.nowMs();
      const state = this.state();
      const recorded = await records.missing();
      const known = await this.lacking([...recorded], signal);
      for (const { key } of known) recorded.delete(key);
      await this.tryToRecord([...recorded], (keys) => records.forgetMissing(keys));

      const added = await this.searchQuarantine(new Set(known.map(({ key }) => key)), signal);
      const found = [...known, ...(added ?? [])];
      this.noteCounts(found);
      const isSettled = added !== null && found.length === 0;
      this.last = { state: isSettled ? state : "", endedMs: clock.nowMs(), tookMs: clock.nowMs() - begunMs };
      return found;
    });
  }

  /**
   * Takes hashes that a backup misses in the cluster. Returns those that it may drop, because an operator has banned
   * them, a clean-up has deleted them, or the operator accepts their loss. Only a certain loss can be accepted.
   */
  async report(keys: readonly Key[], acceptsLoss: boolean, signal: AbortSignal): Promise<Key[]> {
    if (!(await this.fetchDeletions())) return [];
    const cleanedUp = await this.options.tombstones.among(keys, signal);
    const lacking = await this.lacking(
      keys.filter((key) => !cleanedUp.has(key)),
      signal,
    );
    const lost = new Set(lacking.flatMap(({ key, state }) => (state === "lost" ? key : [])));
    if (lost.size > 0) await (acceptsLoss ? this.acceptLoss(lost) : this.noteLoss(lost));
    return keys.filter((key) => cleanedUp.has(key) || this.isGivenUp(key) || (acceptsLoss && lost.has(key)));
  }

  /**
   * Must be called when a client uploads a blob, a replica of it is quarantined, or a backup lists it. One that was
   * given up has come back then, in whichever way, and its next loss must be reported again. Never rejects.
   */
  noteWitnessed(keys: readonly Key[]): Promise<void> {
    return this.tryToRecord(keys, (some) => this.options.records.forgetAccepted(some));
  }

  /** The search that the damage causes must not overtake this. Never rejects. */
  noteQuarantined(key: Key): Promise<void> {
    return this.mutex.run("search", () => this.noteWitnessed([key]));
  }

  private async noteLoss(lost: ReadonlySet<Key>): Promise<void> {
    const { records } = this.options;
    const recorded = await records.missing();
    const room = Math.max(0, MISSING_BLOBS_MAX_COUNT - recorded.size);
    const added = [...lost].filter((key) => !recorded.has(key)).slice(0, room);
    await this.tryToRecord(added, (keys) => records.noteMissing(keys));
  }

  /** A blob that only the snapshot names needs no record, because the next snapshot drops it. */
  private async acceptLoss(lost: ReadonlySet<Key>): Promise<void> {
    const { records } = this.options;
    const recorded = await records.missing();
    await records.accept([...lost].filter((key) => recorded.has(key)));
  }

  /** Records and returns the further blobs that only the quarantine has. Returns null if it can't tell them now. */
  private async searchQuarantine(known: ReadonlySet<Key>, signal: AbortSignal): Promise<LostBlob[] | null> {
    const { backend, metastore, records } = this.options;
    const quarantined = backend.quarantinedKeys().filter((key) => !known.has(key));
    const suspects: LostBlob[] = [];
    for (const blob of await this.lacking(quarantined, signal)) {
      if (known.size + suspects.length >= MISSING_BLOBS_MAX_COUNT) break;
      if (await this.looksStandalone(blob.key)) suspects.push(blob);
    }
    if (suspects.length === 0) return [];
    if (!(await this.fetchDeletions())) return null;

    // The damage may have hit the footer of an object.
    const ofObjects = await findReferences(metastore, keysOf(suspects), signal);
    const blobs = suspects.filter(({ key }) => !ofObjects.has(key) && !this.isGivenUp(key));
    await this.tryToRecord(keysOf(blobs), (keys) => records.noteMissing(keys));
    return blobs;
  }

  /** False if a quarantined replica has a footer, or the operator has removed them all. */
  private looksStandalone(key: Key): Promise<boolean> {
    return this.options.backend.quarantinedTails(key, END_BYTES).then(
      (tails) => tails.length > 0 && !tails.some(endsWithFooter),
      (_unreadable) => true,
    );
  }

  /** Returns the blobs without a replica, except those that were given up, or deleted by a clean-up. */
  private async lacking(keys: readonly Key[], signal: AbortSignal): Promise<LostBlob[]> {
    const { view, clock, tombstones } = this.options;
    const pacer = new Pacer(clock, signal);
    const found: LostBlob[] = [];
    for (let at = 0; at < keys.length; at += BATCH_COUNT) {
      const wanted = keys.slice(at, at + BATCH_COUNT).filter((key) => !this.isGivenUp(key));
      const suspects = await findLacks(view(), wanted, signal);
      for (const key of await tombstones.among([...suspects.keys()], signal)) suspects.delete(key);
      for (const [key, state] of await findLacks(view(), [...suspects.keys()], signal)) found.push({ key, state });
      await pacer.pause();
    }
    return found;
  }

  private isGivenUp(key: Key): boolean {
    return excusesLoss(this.options.fates, key);
  }

  /** Returns whether this node now knows all acknowledged objects and deletions. */
  private async fetchDeletions(): Promise<boolean> {
    const { replicator } = this.options;
    return replicator.catchUpWith("quorum");
  }

  /**
   * A full disk must neither hide a loss nor stop a backup. The witnesses stay, so the next attempt makes up for it.
   */
  private async tryToRecord(keys: readonly Key[], write: (keys: readonly Key[]) => Promise<void>): Promise<void> {
    try {
      for (let at = 0; at < keys.length; at += BATCH_COUNT) await write(keys.slice(at, at + BATCH_COUNT));
    } catch (error) {
      this.options.log.warn({ err: error }, `could not record which blobs are lost: ${messageOf(error)}`);
    }
  }

  private noteCounts(found: readonly LostBlob[]): void {
    const lost = found.filter(({ state }) => state === "lost").length;
    if (lost > (this.counts?.lost ?? 0)) {
      const advice = '"cask lost" lists them, and "cask restore" restores them';
      this.options.log.error({}, `no node has the bytes of ${formatCount(lost, "blob")} stored by hash: ${advice}`);
    }
    this.counts = { lost, unavailable: found.length - lost };
  }

  private state(): string {
    return `${this.options.ownLosses()} ${membersState(this.options.view())}`;
  }
}

function keysOf(blobs: readonly LostBlob[]): Key[] {
  return blobs.map(({ key }) => key);
}

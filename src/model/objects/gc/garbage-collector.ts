import type { StepResult } from "../../../core/async/worker.ts";
import { messageOf } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { DAY_MS } from "../../../core/limits.ts";
import { endOfUpload } from "../../buckets/lifecycle-rules.ts";
import { isMultipartUpload, type MetadataRow } from "../../metadata/object-version.ts";
import type { Vector } from "../../metadata/protocol/replication-protocol.ts";
import { DIFFERENCE_MAX_MS } from "../../metadata/store/cluster-clock.ts";
import { type EndedRow, PURGE_AFTER_MS } from "../../metadata/store/gc.ts";
import type { Uses } from "../services.ts";
import { Backups } from "./backups.ts";
import { BanSweep } from "./ban-sweep.ts";
import { DeletionSweep, type DeletionSweepOptions } from "./deletion-sweep.ts";
import { PlaceSweep } from "./place-sweep.ts";
import { latestDueMs, removalCutoff } from "./removal-cutoff.ts";

/** An upload without progress for this time is abandoned. */
const ABANDONED_AFTER_MS = DAY_MS;

const CATCH_UP_RETRY_MS = 1_000;

/** An operator waits for the purge of a place, and most clocks usually reach its time within a round trip. */
const PLACE_RETRY_MS = 250;

/** A member that lacks changes of this age probably can't write its metadata database. */
const STUCK_AFTER_MS = 30_000;

/** Uploads wait for the transaction of one batch. */
const BATCH_COUNT = 200;

/** The hashes of deleted blobs that an idle step forgets. With one each minute, that is 29 million a day. */
const FORGOTTEN_MAX_COUNT = 20_000;

/** Remembers which changes this node had a while ago, so that a peer which is merely a moment behind is not stuck. */
class EarlierChanges {
  private readonly metastore: GarbageCollectorOptions["metastore"];
  private sampledMs = 0;
  private latest: Vector = {};
  private previous: Vector = {};

  constructor(metastore: GarbageCollectorOptions["metastore"]) {
    this.metastore = metastore;
  }

  /** Takes a sample if the last is STUCK_AFTER_MS old. Returns the one before the last, which is at least as old. */
  sample(): Vector {
    const nowMs = this.metastore.clock.wallMs();
    if (Math.abs(nowMs - this.sampledMs) >= STUCK_AFTER_MS) {
      this.previous = this.latest;
      this.latest = this.metastore.table.versionVector();
      this.sampledMs = nowMs;
    }
    return this.previous;
  }
}

export interface GarbageCollectorHooks {
  /** Called after each step that leaves no purged data to remove. */
  onCollected(): void;
}

export interface GarbageCollectorOptions
  extends Uses<"metastore" | "buckets" | "replicator" | "view" | "keepMs" | "log">,
    GarbageCollectorHooks,
    Pick<DeletionSweepOptions, "nextReplica"> {
  /** Deletes this node's replica of a blob, if it has one. */
  readonly removeReplica: (key: Key) => Promise<void>;
  /** How long a row is kept after its data is due. The default is PURGE_AFTER_MS. */
  readonly purgeAfterMs?: number | undefined;
}

/**
 * Expires objects, and removes the data of deleted and overwritten versions.
 *
 * That takes three steps, with different risks:
 *
 * 1. *Ending* an object is a change of metadata, which a rollback can undo. One node does it for the cluster.
 * 2. *Removing* its data is final. Every node does that for its own replicas, once the keep period has passed. It
 *    keeps no reference counts, because each blob of an object has a random id in its footer, and so belongs to one
 *    upload. `withRemovable` covers the few rows that share their blobs.
 * 3. *Purging* its row forgets that it has ended. A member that had missed the end would then send the live row again,
 *    and the object would be back, without its data. So a row is purged only when every member has its end
 *    (`Replicator.stable`).
 *
 * The first two depend on a time and on settings that may be wrong on this node alone. A clock that has jumped ahead
 * would expire everything, so the collector uses only a time that most clocks have reached, and waits if it knows none.
 * A TTL or a keep period may have been changed through a node that this one has not heard from, so it first pulls from
 * a majority. If that fails, it ends nothing, and removes only what has been released already: by an operator's purge,
 * or by the bucket's *horizon*, which is the latest end among the versions whose data any node has removed.
 *
 * The sweeps decide nothing. They remove the replicas of blobs that the metadata lists as banned, collected or purged.
 */
export class GarbageCollector {
  /** The `purgeMark` of the last purge whose data this process has removed, as far as it can. */
  collectedPurgeMark = 0;
  readonly placeSweep: PlaceSweep;
  private readonly options: GarbageCollectorOptions;
  private readonly banSweep: BanSweep;
  private readonly deletionSweep: DeletionSweep;
  private wasClockWrong = false;
  /** The buckets with a TTL or a size limit, as of a value of `MetadataStore.recordChanges`. */
  private limited = { asOf: -1, buckets: [] as readonly string[] };
  /** The time of the last step. */
  private lastMs = Number.POSITIVE_INFINITY;
  private hasCaughtUp = false;
  private readonly earlierChanges: EarlierChanges;

  constructor(options: GarbageCollectorOptions) {
    this.options = options;
    this.earlierChanges = new EarlierChanges(options.metastore);
    const sweepOptions = { ...options, tryRemove: (key: Key) => this.tryRemove(key) };
    this.banSweep = new BanSweep(sweepOptions);
    this.deletionSweep = new DeletionSweep(sweepOptions);
    this.placeSweep = new PlaceSweep({ ...options, finishRemoval: (rows, signal) => this.finishRemoval(rows, signal) });
  }

  async step(signal: AbortSignal): Promise<StepResult> {
    const { metastore, replicator, keepMs, purgeAfterMs = PURGE_AFTER_MS } = this.options;
    if (!(await this.catchUp())) return { afterMs: CATCH_UP_RETRY_MS };
    const purgeMark = metastore.table.purgeMark();
    const areBansDone = await this.banSweep.step(signal);
    // Pull from a majority first: a bucket's TTL or size limit may have been lifted.
    const mayEnd = this.isFirst() && (await replicator.pull("majority")).length === 0;
    this.reportClock();
    const nowMs = metastore.clock.certainMs();
    if (nowMs === null) {
      // A returning node learns the time when it joins, and an operator may be waiting for it to finish a purge.
      const isJoining = metastore.clock.view()?.joined === false;
      return isJoining ? { afterMs: CATCH_UP_RETRY_MS } : "idle";
    }
    await this.deletionSweep.step(signal);
    await metastore.write("correctPast", nowMs < this.lastMs - DIFFERENCE_MAX_MS ? "all" : "regular");
    this.lastMs = nowMs;
    const ended = mayEnd ? await this.endObjects(nowMs) : 0;
    const removed = await this.removeBytes(nowMs, signal);
    const arePlacesDone = await this.placeSweep.step(purgeMark, nowMs, signal);
    if (purgeMark > 0 && areBansDone && arePlacesDone && removed < BATCH_COUNT) {
      this.collectedPurgeMark = purgeMark;
      this.options.onCollected();
    }
    const purged = await metastore.write("purge", nowMs - keepMs - purgeAfterMs, replicator.stable(), BATCH_COUNT);
    const isBusy = Math.max(ended, removed, purged) >= BATCH_COUNT;
    await this.forgetOldDeletions(nowMs, isBusy ? BATCH_COUNT : FORGOTTEN_MAX_COUNT, signal);
    if (isBusy) return "busy";
    return arePlacesDone ? "idle" : { afterMs: PLACE_RETRY_MS };
  }

  /** Collects the versions that ended by a time, except in buckets with their own keep period. Returns how many. */
  async removeEarly(untilMs: number): Promise<number> {
    const nowMs = (await this.catchUp()) ? this.options.metastore.clock.certainMs() : null;
    if (nowMs === null) return 0;
    for (let total = 0; ; total += BATCH_COUNT) {
      const count = await this.removeBytes(nowMs, new AbortController().signal, nowMs - untilMs);
      if (count < BATCH_COUNT) return total + count;
    }
  }

  /**
   * Removes data of at least this age that no rollback can bring back, such as unused parts (see
   * `beginLeftoverRemoval`). Returns false if too few peers respond to decide that safely.
   */
  async removeLeftovers(ageMs: number): Promise<boolean> {
    const { metastore, replicator } = this.options;
    const nowMs = (await this.catchUp()) ? metastore.clock.certainMs() : null;
    if (nowMs === null) return false;
    if (!metastore.table.hasEnded(nowMs - ageMs)) return true;
    if (!(await this.havePeersAnswered())) return false;
    for (;;) {
      const untilMs = Math.min(nowMs - ageMs, new Backups(metastore).heldSinceMs());
      const settled = metastore.table.hasOpenProposal() ? {} : replicator.stable();
      const versions = await metastore.write("beginLeftoverRemoval", untilMs, BATCH_COUNT, settled);
      if ((await this.finishRemoval(versions, new AbortController().signal)) < BATCH_COUNT) return true;
    }
  }

  /**
   * Peers may know of a running backup. It asks all of them, but a majority must do, or one dead node would fill the
   * disks.
   */
  private async havePeersAnswered(): Promise<boolean> {
    const { replicator } = this.options;
    return (await replicator.pull("all")).length === 0 || (await replicator.pull("majority")).length === 0;
  }

  /** Pulls once after the start, because stale metadata may list blobs as deleted that are allowed again. */
  private async catchUp(): Promise<boolean> {
    const { replicator } = this.options;
    this.hasCaughtUp ||= await replicator.catchUpWith("quorum");
    return this.hasCaughtUp;
  }

  /** Expires objects, evicts from full buckets, and aborts abandoned uploads. Returns how many. */
  private async endObjects(nowMs: number): Promise<number> {
    const { metastore, replicator } = this.options;
    // An upload may have completed on a node that does not respond. To end it here would delete the object.
    const hasAll = (await replicator.pull("all")).length === 0;
    await replicator.finishDecisions();
    const isCurrent = hasAll && !metastore.table.hasOpenProposal();
    const expired = (await replicator.canSettle()) ? await this.endExpired(nowMs, isCurrent) : 0;
    // The build cache takes uploads that can't be settled, so its limit must not wait for `canSettle`.
    const count = expired + (await this.shrinkBuckets());
    if (count > 0) await replicator.write({ needs: "nothing", quorum: 1 }); // uploads would wait for nodes that fall behind
    return count;
  }

  private async endExpired(nowMs: number, isCurrent: boolean): Promise<number> {
    const { metastore, replicator, buckets } = this.options;
    await buckets.retainAll();
    await buckets.takeOverOutlived();
    const hasRule = (upload: MetadataRow) =>
      isMultipartUpload(upload) && endOfUpload(buckets.history(upload.bucket).lifecycle?.rules ?? [], upload) !== null;
    const ended = metastore.table.ended(nowMs, isCurrent ? nowMs - ABANDONED_AFTER_MS : 0, BATCH_COUNT, hasRule);
    if (ended.length > 0) await metastore.write("endAll", ended);
    let count = ended.length;
    const pacer = metastore.pacer();
    for (const bucket of await this.limitedBuckets()) {
      if (pacer.mustPause()) await pacer.pause();
      const { ttlSeconds, coversLegacyObjects } = buckets.rule(bucket);
      if (ttlSeconds === null) continue;
      const ids = metastore.table.expired(
        bucket,
        { untilMs: nowMs - 1_000 * ttlSeconds, coversLegacyObjects },
        BATCH_COUNT,
      );
      await metastore.endObjects(ids);
      count += ids.length;
    }
    return count + (await metastore.write("endDeleteMarkers", replicator.stable()));
  }

  private async shrinkBuckets(): Promise<number> {
    const { buckets, metastore } = this.options;
    let ended = 0;
    for await (const bucket of metastore.pacer().each(await this.limitedBuckets())) {
      const { maxBytes } = buckets.settings(bucket);
      if (maxBytes === null || metastore.table.totalsOf(bucket).bytes <= maxBytes) continue;
      ended += await metastore.write("shrink", bucket, maxBytes);
    }
    return ended;
  }

  /** The result is cached, because a step would otherwise spend more time on thousands of buckets than on its batch. */
  private async limitedBuckets(): Promise<readonly string[]> {
    const { buckets, metastore } = this.options;
    const asOf = metastore.recordChanges;
    const isLimited = (bucket: string) => buckets.rule(bucket).ttlSeconds !== null || buckets.evicts(bucket);
    if (this.limited.asOf !== asOf) this.limited = { asOf, buckets: await buckets.listInSteps(isLimited) };
    return this.limited.buckets;
  }

  /** `shortenedKeepMs` takes the place of CASK_FILES_KEEP of all nodes. Returns how many versions lost their data. */
  private async removeBytes(nowMs: number, signal: AbortSignal, shortenedKeepMs?: number): Promise<number> {
    const { metastore, replicator, buckets, keepMs } = this.options;
    const lastPurgeMs = metastore.table.purgedMs(nowMs);
    const knownPeriods = { defaultMs: shortenedKeepMs ?? keepMs, byBucket: buckets.ownKeepMs() };
    const hasNothingDue = !metastore.table.hasEnded(latestDueMs(nowMs, knownPeriods, lastPurgeMs));
    // A removal raises the horizon, which all nodes follow. So this node must know each running backup and each keep
    // period, of which the longest counts. With nothing due, the horizon stays, so it need not ask: it then removes
    // only what an earlier horizon has released, and ended sidecars.
    const mayRaiseHorizon = hasNothingDue || (await this.havePeersAnswered());
    // The peers' answers may have changed the periods, so they are read again.
    const defaultMs = shortenedKeepMs ?? Math.max(keepMs, replicator.othersKeepMs);
    const keep = { defaultMs, byBucket: buckets.ownKeepMs() };
    const cutoff = removalCutoff({ nowMs, keep, heldSinceMs: new Backups(metastore).heldSinceMs(), mayRaiseHorizon });
    // A silent peer may have completed a multipart upload just before it saw the upload's end. The pull does not rule
    // that out. So the parts stay until every member has that end, which `mayReturn` in `metadata/store/gc.ts` reads
    // from this vector.
    const stable = metastore.table.hasOpenProposal() ? {} : replicator.stable();
    const versions = await metastore.write("beginRemoval", cutoff, BATCH_COUNT, lastPurgeMs, stable);
    return this.finishRemoval(versions, signal);
  }

  /** Returns how many of the versions have lost all their replicas on this node. */
  private async finishRemoval(versions: readonly EndedRow[], signal: AbortSignal): Promise<number> {
    const { metastore } = this.options;
    const removed: string[] = [];
    for (const { id, details } of versions) {
      const hashes = details.parts.map(({ key }) => key);
      if (await this.removeReplicas(hashes, signal)) removed.push(id);
    }
    await metastore.write("endRemoval", removed);
    return removed.length;
  }

  /** Returns whether all of them are gone. One that can't be deleted does not stop the others. */
  private async removeReplicas(hashes: Iterable<Key>, signal: AbortSignal): Promise<boolean> {
    const pacer = this.options.metastore.pacer();
    let areGone = true;
    for (const key of hashes) {
      // A replica that is already gone takes no I/O, so nothing else here lets requests pass.
      if (pacer.mustPause()) await pacer.pause();
      if (signal.aborted) return false;
      if (!(await this.tryRemove(key))) areGone = false;
    }
    return areGone;
  }

  private async tryRemove(key: Key): Promise<boolean> {
    const { removeReplica, log } = this.options;
    try {
      await removeReplica(key);
      return true;
    } catch (error) {
      log.warn({ key, err: error }, `could not remove a deleted blob, will try again: ${messageOf(error)}`);
      return false;
    }
  }

  private async forgetOldDeletions(nowMs: number, maxCount: number, signal: AbortSignal): Promise<void> {
    const { metastore } = this.options;
    for (let count = 0; count < maxCount; count += BATCH_COUNT) {
      if (signal.aborted || !metastore.table.hasOldDeletions(nowMs)) return;
      await metastore.write("forgetOldDeletions", nowMs, BATCH_COUNT);
    }
  }

  /**
   * Whether this node expires objects for the cluster, as the first voter that keeps up.
   *
   * Several may believe so, and the choice only saves work. Each ends versions by their ids, after its own pull from a
   * majority, and two ends of one version merge into the earlier one. Two nodes that evict from a full bucket at once
   * both take the least recently used objects that they know, so the bucket may at worst end up somewhat below its
   * limit.
   */
  isFirst(): boolean {
    const { replicator, view } = this.options;
    const changes = this.earlierChanges.sample();
    if (replicator.isLearner) return false;
    const keepingUp = replicator.nodesWith(changes).filter(({ live }) => live);
    return keepingUp.every(({ uuid }) => uuid > view().self);
  }

  private reportClock(): void {
    const isWrong = this.options.metastore.clock.isOwnWrong;
    if (isWrong && !this.wasClockWrong) {
      this.options.log.error(
        {},
        "the clock of this node differs from most others by more than a minute: objects expire by the clocks of the others. Correct it",
      );
    }
    this.wasClockWrong = isWrong;
  }
}

import type { Buckets } from "../../buckets/buckets.ts";
import { endOfUpload } from "../../buckets/lifecycle-rules.ts";
import type { ClusterView } from "../../cluster/cluster-view.ts";
import type { StepResult } from "../../core/async/worker.ts";
import { messageOf } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import type { Logger } from "../../core/log.ts";
import type { FileVersion } from "../../metadata/object-version.ts";
import type { Agreement } from "../../metadata/replication/replicator.ts";
import { DIFFERENCE_MAX_MS } from "../../metadata/store/cluster-clock.ts";
import { PURGE_AFTER_MS } from "../../metadata/store/gc.ts";
import type { Directory } from "../../metadata/store/metadata-store.ts";
import type { Vector } from "../../peer/replication-protocol.ts";
import { Backups } from "./backups.ts";

const DAY_MS = 86_400_000;

/** An upload without progress for this time is abandoned. */
const ABANDONED_AFTER_MS = DAY_MS;

const CATCH_UP_RETRY_MS = 1_000;

/** A member that lacks changes of this age probably can't write its list. */
const STUCK_AFTER_MS = 30_000;

/** Uploads wait for the transaction of one batch. */
const BATCH_COUNT = 200;

export interface RemovalOptions {
  readonly directory: Directory;
  readonly buckets: Buckets;
  readonly agreement: Pick<
    Agreement,
    | "isComplete"
    | "isLearner"
    | "hear"
    | "write"
    | "finishDecisions"
    | "stable"
    | "nodesWith"
    | "canSettle"
    | "othersKeepMs"
  >;
  readonly view: () => ClusterView;
  /** Deletes this node's replica of a blob, if it has one. */
  readonly removeReplica: (key: Key) => Promise<void>;
  /** CASK_FILES_KEEP. */
  readonly keepMs: number;
  /** Default: PURGE_AFTER_MS. */
  readonly purgeAfterMs?: number | undefined;
  readonly log: Logger;
}

/** Ends expired files, and removes the bytes of files that were deleted or replaced. */
export class Removal {
  private readonly options: RemovalOptions;
  private wasClockWrong = false;
  /** `Directory.wholeAnswersCount` when this node last looked for replicas of all deleted blobs. */
  private checkedCount = -1;
  /** The time of the last step. */
  private lastMs = Number.POSITIVE_INFINITY;
  private hasCaughtUp = false;
  /** The changes that this node had at a time, and those that it had at least STUCK_AFTER_MS earlier. */
  private had: { readonly atMs: number; readonly seen: Vector; readonly earlier: Vector } = {
    atMs: 0,
    seen: {},
    earlier: {},
  };

  constructor(options: RemovalOptions) {
    this.options = options;
  }

  async step(signal: AbortSignal): Promise<StepResult> {
    const { directory, agreement, keepMs, purgeAfterMs = PURGE_AFTER_MS } = this.options;
    if (!(await this.catchUp())) return { afterMs: CATCH_UP_RETRY_MS };
    await this.removeReplicas(directory.table.deletedByKey(), signal);
    // A majority must say that a rule of a bucket is still in force.
    const mayEnd = this.isFirst() && (await agreement.hear("majority")).length === 0;
    this.reportClock();
    const nowMs = directory.clock.certainMs();
    if (nowMs === null) return "idle";
    // After damage to its disk, a node may find replicas again that it had deleted.
    const { wholeAnswersCount } = directory;
    if (
      this.checkedCount !== wholeAnswersCount &&
      (await this.removeReplicas(directory.table.deletedBlobs(), signal))
    ) {
      this.checkedCount = wholeAnswersCount;
    }
    await directory.write("correctPast", nowMs < this.lastMs - DIFFERENCE_MAX_MS ? "all" : "regular");
    this.lastMs = nowMs;
    const ended = mayEnd ? await this.endFiles(nowMs) : 0;
    const removed = await this.removeBytes(nowMs, signal);
    const purged = await directory.write("purge", nowMs - keepMs - purgeAfterMs, agreement.stable(), BATCH_COUNT);
    return Math.max(ended, removed, purged) >= BATCH_COUNT ? "busy" : "idle";
  }

  /** Removes files that had ended by a time, except in buckets with a period of their own. Returns how many. */
  async removeEarly(untilMs: number): Promise<number> {
    const nowMs = (await this.catchUp()) ? this.options.directory.clock.certainMs() : null;
    if (nowMs === null) return 0;
    for (let total = 0; ; total += BATCH_COUNT) {
      const count = await this.removeBytes(nowMs, new AbortController().signal, nowMs - untilMs);
      if (count < BATCH_COUNT) return total + count;
    }
  }

  /** An older list may name blobs that are allowed again. */
  private async catchUp(): Promise<boolean> {
    const { agreement } = this.options;
    this.hasCaughtUp ||= agreement.isComplete && (await agreement.hear("quorum")).length === 0;
    return this.hasCaughtUp;
  }

  /** Ends expired files, the oldest of full buckets, and abandoned uploads. Returns how many. */
  private async endFiles(nowMs: number): Promise<number> {
    const { directory, agreement } = this.options;
    // An upload may have completed on a node that does not respond. To end it here would delete the file.
    const hasAll = (await agreement.hear("all")).length === 0;
    await agreement.finishDecisions();
    const isCurrent = hasAll && !directory.table.hasOpenProposal();
    const expired = (await agreement.canSettle()) ? await this.endExpired(nowMs, isCurrent) : 0;
    // The build cache takes uploads without the quorum, so its limit must hold without it.
    const count = expired + (await this.shrinkBuckets());
    if (count > 0) await agreement.write({ needs: "nothing", quorum: 1 }); // uploads would wait for nodes that fall behind
    return count;
  }

  private async endExpired(nowMs: number, isCurrent: boolean): Promise<number> {
    const { directory, agreement, buckets } = this.options;
    const hasRule = (upload: FileVersion) =>
      upload.details.sha1 === "" && endOfUpload(buckets.history(upload.bucket).lifecycle?.rules ?? [], upload) !== null;
    const ended = directory.table.ended(nowMs, isCurrent ? nowMs - ABANDONED_AFTER_MS : 0, BATCH_COUNT, hasRule);
    if (ended.length > 0) await directory.write("endAll", ended);
    let count = ended.length;
    for (const bucket of buckets.list()) {
      const { ttlSeconds, isForAll } = buckets.rule(bucket);
      if (ttlSeconds === null) continue;
      const ids = directory.table.expired(bucket, { untilMs: nowMs - 1_000 * ttlSeconds, isForAll }, BATCH_COUNT);
      await directory.endFiles(ids);
      count += ids.length;
    }
    return count + (await directory.write("endHidden", agreement.stable()));
  }

  private async shrinkBuckets(): Promise<number> {
    const { buckets, directory } = this.options;
    let ended = 0;
    for (const bucket of buckets.list()) {
      const { maxBytes } = buckets.settings(bucket);
      if (maxBytes !== null) ended += await directory.write("shrink", bucket, maxBytes);
    }
    return ended;
  }

  private async removeBytes(nowMs: number, signal: AbortSignal, shortMs?: number): Promise<number> {
    const { directory, agreement, buckets } = this.options;
    const keptMs = nowMs - Math.min(shortMs ?? this.options.keepMs, ...buckets.ownKeepMs().values());
    const purgedMs = directory.table.purgedMs(nowMs);
    // Other nodes may know of a running backup, and may have completed an upload just before they saw its end.
    const hasAll = !directory.table.hasEnded(Math.max(keptMs, purgedMs)) || (await agreement.hear("all")).length === 0;
    // What this node removes, all do. So a majority must say that the periods are still in force, and the longest counts.
    const mayRaise = hasAll || (await agreement.hear("majority")).length === 0;
    const keepMs = shortMs ?? Math.max(this.options.keepMs, agreement.othersKeepMs);
    const heldMs = new Backups(directory).heldSinceMs();
    const untilMs = (periodMs: number) => (mayRaise ? Math.min(nowMs - periodMs, heldMs) : 0);
    const byBucket = new Map([...buckets.ownKeepMs()].map(([bucket, periodMs]) => [bucket, untilMs(periodMs)]));
    const until = byBucket.size === 0 ? untilMs(keepMs) : { ms: untilMs(keepMs), byBucket };
    const stable = directory.table.hasOpenProposal() ? {} : agreement.stable();
    const versions = await directory.write("beginRemoval", until, BATCH_COUNT, purgedMs, stable);
    const removed: string[] = [];
    for (const { id, details } of versions) {
      const keys = details.parts.map(({ key }) => key);
      if (await this.removeReplicas(keys, signal)) removed.push(id);
    }
    await directory.write("endRemoval", removed);
    return removed.length;
  }

  /** Returns whether all of them are gone. One that can't be deleted does not stop the others. */
  private async removeReplicas(keys: Iterable<Key>, signal: AbortSignal): Promise<boolean> {
    const { removeReplica, log } = this.options;
    let areGone = true;
    for (const key of keys) {
      if (signal.aborted) return false;
      try {
        await removeReplica(key);
      } catch (error) {
        areGone = false;
        log.warn({ key, err: error }, `could not remove a deleted blob, will try again: ${messageOf(error)}`);
      }
    }
    return areGone;
  }

  /** The first voter that keeps up with changes ends files for all. If nodes disagree about who that is, several do. */
  isFirst(): boolean {
    const { directory, agreement, view } = this.options;
    const nowMs = directory.clock.wallMs();
    if (Math.abs(nowMs - this.had.atMs) >= STUCK_AFTER_MS) {
      this.had = { atMs: nowMs, seen: directory.table.seen(), earlier: this.had.seen };
    }
    if (agreement.isLearner) return false;
    return agreement.nodesWith(this.had.earlier).every(({ uuid, live }) => !live || uuid > view().self);
  }

  private reportClock(): void {
    const isWrong = this.options.directory.clock.isOwnWrong;
    if (isWrong && !this.wasClockWrong) {
      this.options.log.error(
        {},
        "the clock of this node differs from most others by more than a minute: files expire by the clocks of the others. Correct it",
      );
    }
    this.wasClockWrong = isWrong;
  }
}

import { untilAny } from "../../core/async/deadlines.ts";
import { messageOf } from "../../core/errors.ts";
import { MIB } from "../../core/limits.ts";
import type { WriteState } from "../../replica/write-state.ts";
import type { Uses } from "../services.ts";
import type { History } from "../versions/history.ts";
import type { GarbageCollector } from "./garbage-collector.ts";

/** This much history stays, however full the disk is. */
export const KEPT_MIN_MS = 86_400_000;

/** Room is made this much earlier than it is needed: for replicas from peers, and uploads of unknown size. */
const [AHEAD_SHARE, AHEAD_MAX_BYTES] = [0.05, 1_024 * MIB];

/** Small objects free their space when their segment is compacted, which begins within this time. */
const COMPACTION_MS = 6_000;

const UPLOAD_WAIT_MS = 20_000;

/** After a search that removed nothing, uploads don't repeat it for this time. */
const PAUSE_MS = 1_000;

export interface SpaceReclaimerOptions extends Uses<"metastore" | "buckets" | "clock" | "log"> {
  readonly removal: Pick<GarbageCollector, "removeEarly">;
  readonly history: Pick<History, "reclaimedUntilMs">;
  readonly writes: Pick<WriteState, "lackingBytes" | "look" | "totalBytes">;
}

/** CASK_HISTORY_GIVES_WAY: removes the oldest deleted and replaced objects when the disk is nearly full. */
export class SpaceReclaimer {
  private readonly options: SpaceReclaimerOptions;
  private round: Promise<void> | undefined;
  private compactedMs = Number.NEGATIVE_INFINITY;
  private pausedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(options: SpaceReclaimerOptions) {
    this.options = options;
  }

  /** Waits only while an upload of this size does not fit and deleted versions can be collected. Never rejects. */
  async makeRoom(sizeBytes: number): Promise<void> {
    const { writes, clock } = this.options;
    const wantedBytes = sizeBytes + Math.min(AHEAD_SHARE * (writes.totalBytes ?? 0), AHEAD_MAX_BYTES);
    const endMs = clock.nowMs() + UPLOAD_WAIT_MS;
    await writes.look();
    while (writes.lackingBytes(wantedBytes) > 0 && clock.nowMs() >= this.pausedUntilMs && clock.nowMs() < endMs) {
      if (this.isHopeless(sizeBytes)) return;
      this.round ??= this.giveWay(wantedBytes).finally(() => {
        this.round = undefined;
      });
      if (writes.lackingBytes(sizeBytes) <= 0) return;
      await untilAny(clock, endMs - clock.nowMs(), [this.round], () => false);
    }
  }

  /** Whether the upload would not fit even after reclaiming. It must not cost any history then. */
  private isHopeless(sizeBytes: number): boolean {
    const { metastore, buckets, writes, clock } = this.options;
    const lackingBytes = writes.lackingBytes(sizeBytes) - Math.max(0, writes.lackingBytes(0));
    if (lackingBytes <= MIB || this.round || clock.nowMs() < this.compactedMs) return false;
    const untilMs = (metastore.clock.certainMs() ?? 0) - KEPT_MIN_MS;
    return !metastore.table.mayFree(lackingBytes, untilMs, [...buckets.ownKeepMs().keys()]);
  }

  private async giveWay(wantedBytes: number): Promise<void> {
    const { writes, clock, log } = this.options;
    try {
      // The last round may have removed enough.
      if (clock.nowMs() < this.compactedMs) await clock.sleep(PAUSE_MS);
      else if (await this.removeOldest(wantedBytes)) this.compactedMs = clock.nowMs() + COMPACTION_MS;
      else this.pausedUntilMs = clock.nowMs() + PAUSE_MS;
      await writes.look(0);
    } catch (error) {
      this.pausedUntilMs = clock.nowMs() + PAUSE_MS;
      log.warn({ err: error }, `could not remove deleted objects to make room, will try again: ${messageOf(error)}`);
    }
  }

  /** Returns whether it removed any object. */
  private async removeOldest(wantedBytes: number): Promise<boolean> {
    const { metastore, buckets, removal, history, writes, log } = this.options;
    const [nowMs, sizeBytes] = [metastore.clock.certainMs(), writes.lackingBytes(wantedBytes)];
    if (nowMs === null) return false;
    const untilMs = metastore.table.endOfOldest(sizeBytes, nowMs - KEPT_MIN_MS, [...buckets.ownKeepMs().keys()]);
    if (untilMs === null || (await removal.removeEarly(untilMs)) === 0) return false;
    history.reclaimedUntilMs = Math.max(history.reclaimedUntilMs, untilMs);
    const until = new Date(untilMs).toISOString();
    log.warn({}, `the disk is nearly full: removed objects that were deleted or replaced until ${until}. Add space`);
    return true;
  }
}

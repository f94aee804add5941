import { untilAny } from "../../../core/async/deadlines.ts";
import { messageOf } from "../../../core/errors.ts";
import { MIB } from "../../../core/limits.ts";
import { reserveFor, roomFor } from "../../../core/space-policy.ts";
import { hasWitnesses } from "../../../dht/repair/handover.ts";
import type { WriteState } from "../../../dht/replica/write-state.ts";
import type { Uses } from "../services.ts";
import type { History } from "../versions/history.ts";
import type { GarbageCollector } from "./garbage-collector.ts";

/** This much history stays, however full the disk is. */
export const KEPT_MIN_MS = 86_400_000;

/** While space is short, the search for leftovers is repeated after this time. */
const LEFTOVERS_EVERY_MS = 60_000;

/** Small objects free their space when their segment is compacted, which begins within this time. */
const COMPACTION_MS = 6_000;

const UPLOAD_WAIT_MS = 20_000;

/** After a search that removed nothing, uploads don't repeat it for this time. */
const PAUSE_MS = 1_000;

/** A node that has no room for metadata gets this time to make some by itself. */
export const PEER_PATIENCE_MS = 60_000;

/** A process removes history for a full peer at most this often, because the peer must search all its replicas. */
export const FOR_PEER_EVERY_MS = 3_600_000;

/** A full peer needs only enough room to catch up. It then removes more history itself. */
const FOR_PEER_MAX_BYTES = 1_024 * MIB;

export interface SpaceReclaimerOptions extends Uses<"metastore" | "buckets" | "view" | "clock" | "log"> {
  readonly collector: Pick<GarbageCollector, "removeEarly" | "removeLeftovers" | "isFirst">;
  readonly history: Pick<History, "reclaimedUntilMs">;
  readonly writes: Pick<WriteState, "lackingBytes" | "look" | "volume" | "soonFreeBytes">;
  /** CASK_HISTORY_GIVES_WAY. */
  readonly historyGivesWay: boolean;
}

/**
 * Frees space when the disk is nearly full. It removes the leftovers of uploads and re-encryption first. If these and
 * compaction don't make enough room, it removes the oldest deleted and replaced objects, where that is allowed.
 */
export class SpaceReclaimer {
  private readonly options: SpaceReclaimerOptions;
  private round: Promise<void> | undefined;
  private compactionDueMs = Number.NEGATIVE_INFINITY;
  private leftoversDueMs = Number.NEGATIVE_INFINITY;
  private pausedUntilMs = Number.NEGATIVE_INFINITY;
  /** Set while a peer has no room for metadata, and enough nodes run to tell it of a removal. */
  private peerWaitsSinceMs: number | undefined;
  private forPeerDueMs = Number.NEGATIVE_INFINITY;

  constructor(options: SpaceReclaimerOptions) {
    this.options = options;
  }

  /**
   * Whether repair must stop before history gives way. A drain sends its replicas as repairs, but their blobs are in no
   * danger while the draining node runs. Those of a node that stays down are, and current data comes before history.
   */
  get sparesHistory(): boolean {
    const { historyGivesWay, view } = this.options;
    if (!historyGivesWay) return false;
    const { nodes } = view();
    return nodes.some(({ live, draining }) => live && draining) && nodes.every(({ live, awaited }) => live || awaited);
  }

  /** Waits only while an upload of this size does not fit and deleted versions can be collected. Never rejects. */
  async makeRoom(sizeBytes: number): Promise<void> {
    const { writes, historyGivesWay, clock } = this.options;
    const endMs = clock.nowMs() + UPLOAD_WAIT_MS;
    await writes.look();
    while (this.wantedBytes(sizeBytes) > 0 && clock.nowMs() >= this.pausedUntilMs && clock.nowMs() < endMs) {
      const hasLeftoversDue = clock.nowMs() >= this.leftoversDueMs;
      if (!hasLeftoversDue && (!historyGivesWay || this.isHopeless(sizeBytes))) return;
      const round = this.joinRound(() => (hasLeftoversDue ? this.removeLeftovers() : this.removeHistory(sizeBytes)));
      if (writes.lackingBytes(sizeBytes) <= 0) return;
      await untilAny(clock, endMs - clock.nowMs(), [round], () => false);
    }
  }

  /**
   * Removes the oldest history on behalf of a peer that has no room for metadata. Must be called every few seconds.
   *
   * That peer can't do it. It stores no more changes, so it misses deletions, and would not know of a backup that needs
   * the history. But it does drop the replicas that the others have collected (`dht/repair/handover.ts`). One node of
   * the cluster does this, by its own CASK_HISTORY_GIVES_WAY.
   */
  makeRoomForPeer(): void {
    const { writes, collector, historyGivesWay, clock } = this.options;
    const view = this.options.view();
    const peer = view.nodes.find(({ uuid, live, shortage }) => uuid !== view.self && live && shortage === "metadata");
    const { volume } = writes;
    if (!peer || !hasWitnesses(view) || !volume || !historyGivesWay) {
      this.peerWaitsSinceMs = undefined;
      return;
    }
    this.peerWaitsSinceMs ??= clock.nowMs();
    const dueMs = Math.max(this.peerWaitsSinceMs + PEER_PATIENCE_MS, this.forPeerDueMs);
    if (clock.nowMs() < dueMs || !collector.isFirst()) return;
    const sizeBytes = Math.min(reserveFor("history", volume), FOR_PEER_MAX_BYTES);
    void this.joinRound(async () => {
      this.forPeerDueMs = clock.nowMs() + PEER_PATIENCE_MS;
      const hasRemoved = await this.removeOldest(sizeBytes, `the disk of ${peer.baseUrl}`);
      if (hasRemoved) this.forPeerDueMs = clock.nowMs() + FOR_PEER_EVERY_MS;
    });
  }

  /** Begins a round with `remove`, unless one is running. Never rejects. */
  private joinRound(remove: () => Promise<void>): Promise<void> {
    this.round ??= this.giveWay(remove).finally(() => {
      this.round = undefined;
    });
    return this.round;
  }

  /** What must be freed, so that the volume has room for its history after an upload. */
  private wantedBytes(sizeBytes: number): number {
    const { volume } = this.options.writes;
    return volume ? sizeBytes - roomFor("history", volume) : 0;
  }

  /** Whether the upload would not fit even after reclaiming. It must not cost any history then. */
  private isHopeless(sizeBytes: number): boolean {
    const { metastore, buckets, writes, clock } = this.options;
    const lackingBytes = writes.lackingBytes(sizeBytes) - Math.max(writes.soonFreeBytes, writes.lackingBytes(0));
    if (lackingBytes <= MIB || this.round || clock.nowMs() < this.compactionDueMs) return false;
    const untilMs = (metastore.clock.certainMs() ?? 0) - KEPT_MIN_MS;
    return !metastore.table.mayFree(lackingBytes, untilMs, [...buckets.ownKeepMs().keys()]);
  }

  private async giveWay(remove: () => Promise<void>): Promise<void> {
    const { writes, clock, log } = this.options;
    try {
      await remove();
      await writes.look(0);
    } catch (error) {
      this.pausedUntilMs = clock.nowMs() + PAUSE_MS;
      log.warn({ err: error }, `could not remove deleted objects to make room, will try again: ${messageOf(error)}`);
    }
  }

  private async removeLeftovers(): Promise<void> {
    const { collector, clock } = this.options;
    if (await collector.removeLeftovers(KEPT_MIN_MS)) this.leftoversDueMs = clock.nowMs() + LEFTOVERS_EVERY_MS;
    else this.pausedUntilMs = clock.nowMs() + PAUSE_MS;
  }

  private async removeHistory(uploadBytes: number): Promise<void> {
    const { writes, clock } = this.options;
    const sizeBytes = this.wantedBytes(uploadBytes) - writes.soonFreeBytes;
    // Compaction may free enough, also of what the last round has removed.
    if (sizeBytes <= 0 || clock.nowMs() < this.compactionDueMs) await clock.sleep(PAUSE_MS);
    else if (await this.removeOldest(sizeBytes, "the disk")) this.compactionDueMs = clock.nowMs() + COMPACTION_MS;
    else this.pausedUntilMs = clock.nowMs() + PAUSE_MS;
  }

  /** Returns whether it removed any object. */
  private async removeOldest(sizeBytes: number, disk: string): Promise<boolean> {
    const { metastore, buckets, collector, history, log } = this.options;
    const nowMs = metastore.clock.certainMs();
    if (nowMs === null) return false;
    const untilMs = metastore.table.endOfOldest(sizeBytes, nowMs - KEPT_MIN_MS, [...buckets.ownKeepMs().keys()]);
    if (untilMs === null || (await collector.removeEarly(untilMs)) === 0) return false;
    history.reclaimedUntilMs = Math.max(history.reclaimedUntilMs, untilMs);
    const until = new Date(untilMs).toISOString();
    log.warn({}, `${disk} is nearly full: removed objects that were deleted or replaced until ${until}. Add space`);
    return true;
  }
}

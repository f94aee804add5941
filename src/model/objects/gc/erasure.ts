import type { StepResult } from "../../../core/async/worker.ts";
import type { Key } from "../../../core/key.ts";
import { roomFor } from "../../../core/space-policy.ts";
import type { BlobFates } from "../../../dht/replica/blob-fates.ts";
import type { WriteState } from "../../../dht/replica/write-state.ts";
import type { OpenedBackend } from "../../../dht/storage/open.ts";
import type { Remains } from "../../metadata/store/versions/erasure.ts";
import type { Uses } from "../services.ts";
import type { GarbageCollector } from "./garbage-collector.ts";
import { remainsOfMinio } from "./minio-remains.ts";

const RETRY_MS = 5_000;

const OF_GO_NODE =
  'a node of Go Cask deletes nothing, and serves its replicas on. Stop it, "cask remove" it, and wipe its storage';

export interface ErasureOptions
  extends Uses<"metastore" | "replicator" | "view">,
    Pick<OpenedBackend, "backend" | "segments" | "eraseVersions"> {
  readonly fates: Pick<BlobFates, "tombstoneOf">;
  /** The MinIO volume that this node has taken over, if any. */
  readonly minioVolume: string | undefined;
  readonly collector: Pick<GarbageCollector, "collectedPurgeMark" | "placeSweep">;
  readonly writes: Pick<WriteState, "look" | "volume">;
  /** Called with a corrupt replica, which keeps its segment until it is quarantined. */
  readonly onCorrupt: (key: Key) => void;
}

/** What remains of the last purge. All but `other_nodes` is about this node. */
export interface PurgeStatus {
  readonly finished_here: boolean;
  /** Purged versions that still have their data. Counting stops at 10,000. */
  readonly versions: number;
  /** Segment files that still hold deleted data. */
  readonly segments: number;
  /**
   * The metadata database still holds hashes of purged objects, and is too large to be vacuumed on all nodes at once.
   */
  readonly needs_restart: boolean;
  /** The metadata database holds former hashes, and its vacuum waits for this much more free space. */
  readonly needs_bytes?: number | undefined;
  /** The URLs of the peers that have not finished. */
  readonly other_nodes: readonly string[];
}

/** After a purge, erases what garbage collection leaves in segments, in quarantine and in the metadata database. */
export class Erasure {
  private readonly options: ErasureOptions;
  private readonly purgeMarkAtStart: number;
  private begunTask: string | undefined;
  private left: { versions: number; needs_restart: boolean; needs_bytes?: number | undefined } = {
    versions: 0,
    needs_restart: false,
  };

  constructor(options: ErasureOptions) {
    this.options = options;
    this.purgeMarkAtStart = options.metastore.table.purgeMark();
  }

  async step(signal: AbortSignal): Promise<StepResult> {
    const { metastore, replicator, backend, segments, collector, onCorrupt } = this.options;
    const task = metastore.table.erasureTask();
    const purgeMark = metastore.table.purgeMark();
    if (task === null || collector.collectedPurgeMark !== purgeMark) return "idle";
    if (task !== this.begunTask) segments?.beginErasure();
    this.begunTask = task;
    this.left.versions = metastore.table.countUnremoved() + collector.placeSweep.leftCount;
    let hasMetBacklog = false;
    await backend.deleteQuarantined?.((key) => {
      hasMetBacklog ||= metastore.backlog.isHalfApplied;
      return !hasMetBacklog && metastore.isDeleted(key);
    });
    if (hasMetBacklog) return { afterMs: RETRY_MS };
    while (segments && segments.unerasedCount > 0) {
      signal.throwIfAborted();
      const { segment, corrupt } = await segments.compact(signal);
      for (const key of corrupt) onCorrupt(key);
      if (segment === null) break;
    }
    const database = await metastore.write("vacuum", purgeMark === this.purgeMarkAtStart, await this.vacuumRoomBytes());
    this.left.needs_bytes = typeof database === "object" ? database.lackingBytes : undefined;
    this.left.needs_restart = database === "large";
    if (database === "busy" || this.left.needs_bytes || segments?.unerasedCount) return { afterMs: RETRY_MS };
    if (database === "large" || this.left.versions > 0) return "idle";
    await metastore.write("finishErasure", task, replicator.self, await this.eraseElsewhere());
    await replicator.write({ needs: "nothing", quorum: 1 });
    return "idle";
  }

  /** Returns what remains beside the replicas. It is the operator's to remove, so the node does not wait for that. */
  private async eraseElsewhere(): Promise<Remains[]> {
    const { metastore, fates, eraseVersions, minioVolume } = this.options;
    const inBucket = await eraseVersions?.((key) => metastore.isDeleted(key) || fates.tombstoneOf(key) !== null);
    const ofMinio = minioVolume === undefined ? null : await remainsOfMinio(minioVolume, metastore);
    return [...(inBucket ? [{ why: inBucket }] : []), ...(ofMinio ? [ofMinio] : [])];
  }

  /** What the members could not erase in the last purge that each has finished. */
  remains(): (Remains & { readonly node: string })[] {
    const { metastore, view } = this.options;
    if (metastore.table.purgeMark() === 0) return [];
    return view().nodes.flatMap(({ uuid, baseUrl, peer }) => {
      const remains = peer.isGo ? [{ why: OF_GO_NODE }] : metastore.table.remainsOn(uuid);
      return remains.map((each) => ({ node: baseUrl, ...each }));
    });
  }

  /** A vacuum frees next to nothing, so it must cost neither uploads nor history. */
  private async vacuumRoomBytes(): Promise<number> {
    const { writes } = this.options;
    await writes.look(0);
    return writes.volume ? roomFor("history", writes.volume) : Number.POSITIVE_INFINITY;
  }

  /** Returns undefined if nothing remains on any node. */
  status(): PurgeStatus | undefined {
    const { metastore, segments, view } = this.options;
    const others = view().nodes.filter(({ uuid, peer }) => peer.member && !metastore.table.hasErased(uuid));
    const isFinished = metastore.table.erasureTask() === null;
    if (isFinished && others.length === 0) return undefined;
    const here = { finished_here: isFinished, ...this.left, segments: segments?.unerasedCount ?? 0 };
    return { ...here, other_nodes: others.map(({ baseUrl }) => baseUrl) };
  }
}

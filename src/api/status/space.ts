import { roomFor } from "../../core/space-policy.ts";
import type { BucketTotals } from "../../model/metadata/store/lists.ts";
import type { EndedTotals } from "../../model/metadata/store/versions/space.ts";
import type { NodeSpace } from "../schemas/overview.ts";
import type { StatusContext } from "../serving/context.ts";

/** The sizes of all objects in the cluster, without replicas. */
export interface ObjectSizes {
  readonly currentBytes: number;
  /** Noncurrent versions, and deleted or overwritten objects that are still kept. */
  readonly historyBytes: number;
  /** The number of versions, both current and in the history. */
  readonly versionsCount: number;
}

export function objectSizesOf(buckets: readonly BucketTotals[], ended: EndedTotals | undefined): ObjectSizes {
  return {
    currentBytes: sumOf(buckets, ({ bytes }) => bytes),
    historyBytes: sumOf(buckets, ({ old }) => old?.bytes ?? 0) + (ended?.bytes ?? 0),
    versionsCount: sumOf(buckets, ({ files, old }) => files + (old?.files ?? 0)) + (ended?.files ?? 0),
  };
}

export async function readObjectSizes({ objects: { buckets } }: StatusContext): Promise<ObjectSizes> {
  return objectSizesOf(buckets.totals(), await buckets.endedTotals());
}

export function ownSpace({ writes, antiEntropy }: StatusContext): NodeSpace {
  const { inventory, reconcile, scrub } = antiEntropy.status();
  const { volume } = writes;
  return {
    replicas: inventory.keys,
    // Some may have been trimmed since they were counted.
    extraReplicas: Math.min(reconcile.extraReplicas ?? 0, inventory.keys ?? 0),
    storedBytes: scrub.storedBytes,
    reclaimableBytes: writes.reclaimableBytes ?? 0,
    // The replicas of a retired machine arrive as repairs, which may use all space that costs no history.
    roomBytes: volume && Math.max(0, Math.floor(roomFor("history", volume))),
  };
}

/** Estimates the size of a node's extra replicas. The node counts them, but only samples their sizes. */
export function extraReplicaBytesOf({ replicas, extraReplicas, storedBytes }: NodeSpace): number {
  return replicas && storedBytes ? Math.round((storedBytes * extraReplicas) / replicas) : 0;
}

export function sumOf<T>(items: readonly T[], amountOf: (item: T) => number): number {
  return items.reduce((sum, item) => sum + amountOf(item), 0);
}

/** What it means for a blob that a comparison did not find it on some of its owners. */

import type { Key } from "../../core/key.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import type { Deletion, ReplicaStatus } from "../peer/peer.ts";
import { countFailureDomains } from "../placement/failure-domains.ts";
import type { Refusals } from "./refusals.ts";
import { planFor } from "./repair-plan.ts";

const PRESENT: ReplicaStatus = { state: "present", sizeBytes: null, verifiedAtMs: null, store: "" };
const ABSENT: ReplicaStatus = { state: "absent" };

export interface Shortfall {
  /** The replicas that are missing, or 0 if repair would send none. */
  readonly missingCount: number;
  readonly replicaCount: number;
  /** Repair will probably make another replica, so health waits for it. */
  readonly expectsRepair: boolean;
  /** The blob needs a replica for which no node has room. */
  readonly isPostponed: boolean;
  /** The number of failure domains that hold the blob after repair. Infinite if every owner gets it. */
  readonly spread: number;
}

/** For owners that all take replicas: each one that lacks the blob gets it. */
export function evenShortfall(lacking: readonly ViewNode[], nodeCount: number): Shortfall {
  return {
    missingCount: lacking.length,
    replicaCount: nodeCount - lacking.length,
    expectsRepair: true,
    isPostponed: false,
    spread: Number.POSITIVE_INFINITY,
  };
}

/** For uneven owners: counts only what repair would act on, or every pass would queue the same keys again. */
export function plannedShortfall(
  key: Key,
  { compared, lacking }: { readonly compared: readonly ViewNode[]; readonly lacking: readonly ViewNode[] },
  view: ClusterView,
  refusals: Refusals,
): Shortfall {
  const statuses = new Map(compared.map((node) => [node.uuid, lacking.includes(node) ? ABSENT : PRESENT]));
  const { targets, postponed, holders } = planFor(key, view, statuses, refusals);
  // A node that has refused the blob is offered it again now and then, but nothing may rely on that.
  const likely = targets.map(({ node }) => node).filter((node) => !refusals.hasEver(key, node));
  return {
    missingCount: targets.length > 0 ? Math.max(targets.length, view.replication - holders.length) : 0,
    replicaCount: holders.length,
    expectsRepair: likely.length > 0,
    isPostponed: postponed.length > 0 || likely.length < targets.length,
    spread: countFailureDomains([...holders, ...likely]),
  };
}

/**
 * Whether an owner still needs a replica, given its answer, if any, and what this node knows about the blob.
 *
 * For garbage collection, the owner's word suffices, because `askOwners` has checked it. A ban can be lifted, and an
 * owner that is behind may not know that yet. Its replica therefore counts as missing unless this node considers the
 * blob deleted, too.
 */
export function needsReplica(owner: ReplicaStatus | undefined, ownDeletion: Deletion | null): boolean {
  if (owner?.state === "present" || owner?.deleted === "collected") return false;
  const isBanAgreed = owner?.deleted === "banned" && ownDeletion !== null;
  return !isBanAgreed;
}

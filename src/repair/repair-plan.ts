import type { ViewNode } from "../cluster/cluster-view.ts";
import type { ReplicaStatus } from "../peer/peer.ts";

export interface RepairSituation {
  /** Live nodes and those expected to return, in the order of the key. */
  readonly order: readonly ViewNode[];
  readonly self: string;
  /** Answers by UUID. Missing: the node was not asked or did not respond. */
  readonly statuses: ReadonlyMap<string, ReplicaStatus>;
  readonly replication: number;
  readonly maxReplication: number;
}

export interface RepairPlan {
  /** Writeable owners without a replica. May include this node, which then fetches the blob. */
  readonly lacking: readonly ViewNode[];
  /** Live nodes that have a replica, including draining ones. */
  readonly holders: readonly ViewNode[];
  readonly surplus: boolean;
  /** True if an owner did not respond, so the key must be checked again. */
  readonly unsure: boolean;
}

/**
 * Decides which nodes should get a replica. Walks the nodes in the order of the key until
 * `replication` replicas are counted: a holder counts, whether read-only or not; a writeable node
 * without a replica gets one; draining nodes are skipped. A node that is expected to return counts
 * too, unless replicas of the key are known to be lost and only one is left.
 */
export function planRepair(situation: RepairSituation): RepairPlan {
  const { order, self, maxReplication } = situation;
  const holders = order.filter((node) => holds(situation, node));
  const counting = holders.filter((node) => !node.draining);
  let walk = walkOwners(situation, true);
  if (counting.length <= 1 && walk.lacking.length > 0) walk = walkOwners(situation, false);
  const ownPlace = order.findIndex((node) => node.uuid === self);
  const before = counting.filter((node) => order.indexOf(node) < ownPlace);
  const surplus = holders.some((node) => node.uuid === self) && before.length >= maxReplication;
  return { lacking: walk.lacking, holders, surplus, unsure: walk.unsure };
}

/** The nodes that decide who gets a replica. Both sides of a comparison calculate the same list. */
export function ownersOf(order: readonly ViewNode[], replication: number): ViewNode[] {
  const owners: ViewNode[] = [];
  let able = 0;
  for (const node of order) {
    if (able >= replication) break;
    if (node.draining) continue;
    owners.push(node);
    if (node.writeable || node.awaited) able++;
  }
  return owners;
}

function walkOwners(situation: RepairSituation, awaitedCount: boolean): { lacking: ViewNode[]; unsure: boolean } {
  const { order, replication, statuses } = situation;
  const lacking: ViewNode[] = [];
  let counted = 0;
  let unsure = false;
  for (const node of order) {
    if (counted >= replication) break;
    if (node.draining) continue;
    if (node.awaited) {
      if (awaitedCount) counted++;
      continue;
    }
    if (holds(situation, node)) counted++;
    else if (lacks(statuses.get(node.uuid))) {
      if (!node.writeable) continue;
      lacking.push(node);
      counted++;
    } else {
      unsure = true;
      // it is asked again before an extra replica is made
      if (!statuses.has(node.uuid) && node.writeable) counted++;
    }
  }
  return { lacking, unsure };
}

function holds({ statuses }: RepairSituation, node: ViewNode): boolean {
  return node.live && statuses.get(node.uuid)?.state === "present";
}

function lacks(status: ReplicaStatus | undefined): boolean {
  return status?.state === "absent" || (status?.state === "unknown" && status.lacking === true);
}

import { accepts, type ClusterView, failureDomainOf, type ViewNode } from "../cluster/cluster-view.ts";
import type { Key } from "../core/key.ts";
import { isShortOf, type ReplicaPurpose } from "../core/space-policy.ts";
import type { ReplicaStatus } from "../peer/peer.ts";
import type { Refusals } from "./refusals.ts";

export interface RepairSituation {
  /** Live nodes and those expected to return, in the order of the key. */
  readonly order: readonly ViewNode[];
  readonly self: string;
  /** Answers by UUID. Missing: the node was not asked or did not respond. */
  readonly statuses: ReadonlyMap<string, ReplicaStatus>;
  readonly replication: number;
  /** See `ClusterView.keptReplicas`. */
  readonly keptReplicas: number;
  /** A member has been down for longer than CASK_REPAIR_GRACE, so a new replica may only stand in for one of its own. */
  readonly isMemberAbsent?: boolean;
  /** Whether this blob was too large for a node that is short of space. */
  readonly hasRefused?: (node: ViewNode, purpose: ReplicaPurpose) => boolean;
}

export interface RepairTarget {
  readonly node: ViewNode;
  readonly purpose: ReplicaPurpose;
}

export interface RepairPlan {
  /** Owners that lack a replica and have room for it. May include this node, which then fetches the blob. */
  readonly targets: readonly RepairTarget[];
  /** Owners that have no room for a replica which the blob needs, and for which no other node can stand in. */
  readonly postponed: readonly ViewNode[];
  /** Live nodes that have a replica, including draining ones. */
  readonly holders: readonly ViewNode[];
  readonly surplus: boolean;
  /** True if an owner did not respond, so the key must be checked again. */
  readonly unsure: boolean;
}

/** `planRepair` for a key in a view of the cluster. */
export function planFor(
  key: Key,
  view: ClusterView,
  statuses: RepairSituation["statuses"],
  refusals?: Refusals,
): RepairPlan {
  const { self, replication, keptReplicas } = view;
  const isMemberAbsent = view.nodes.some(({ live, awaited, draining }) => !live && !awaited && !draining);
  const hasRefused = (node: ViewNode, purpose: ReplicaPurpose) => refusals?.has(key, node, purpose) ?? false;
  return planRepair({
    order: view.repairOrder(key),
    self,
    statuses,
    replication,
    keptReplicas,
    isMemberAbsent,
    hasRefused,
  });
}

/**
 * Decides which nodes should get a replica. Walks the nodes in the order of the key until
 * `replication` replicas are counted: a holder counts, whether read-only or not; a node without a
 * replica gets one if it has room; draining nodes are skipped. A node that is expected to return counts
 * too, unless replicas of the key are known to be lost and only one is left.
 */
export function planRepair(situation: RepairSituation): RepairPlan {
  const { order, self, keptReplicas } = situation;
  const holders = order.filter((node) => holds(situation, node));
  const counting = holders.filter((node) => !node.draining);
  let walk = walkOwners(situation, counting, true);
  if (counting.length <= 1 && walk.targets.length > 0) walk = walkOwners(situation, counting, false);
  if (holders.length === 1) walk = withRescue(situation, walk);
  const ownPlace = order.findIndex((node) => node.uuid === self);
  const before = counting.filter((node) => order.indexOf(node) < ownPlace);
  const surplus = holders.some((node) => node.uuid === self) && before.length >= keptReplicas;
  return { targets: walk.targets, postponed: postponedOf(situation, walk), holders, surplus, unsure: walk.unsure };
}

/** The nodes that decide who gets a replica. Both sides of a comparison calculate the same list. */
export function ownersOf(order: readonly ViewNode[], replication: number): ViewNode[] {
  const owners: ViewNode[] = [];
  let able = 0;
  for (const node of order) {
    if (able >= replication) break;
    if (node.draining) continue;
    owners.push(node);
    if (accepts(node, "rebalance") || node.awaited) able++;
  }
  return owners;
}

interface Walk {
  readonly targets: RepairTarget[];
  /** The nodes that have a replica, get one, or are assumed to have one. */
  readonly counted: ViewNode[];
  /** The nodes that lack a replica, and were passed over because they are short of space. */
  readonly short: ViewNode[];
  unsure: boolean;
}

function walkOwners(situation: RepairSituation, holders: readonly ViewNode[], awaitedCount: boolean): Walk {
  const { order, replication, statuses } = situation;
  const walk: Walk = { targets: [], counted: [], short: [], unsure: false };
  for (const node of order) {
    if (walk.counted.length >= replication) break;
    if (node.draining) continue;
    if (node.awaited) {
      if (awaitedCount) walk.counted.push(node);
    } else if (holds(situation, node)) {
      walk.counted.push(node);
    } else if (lacks(statuses.get(node.uuid))) {
      const purpose = purposeAt(node, [...holders, ...walk.counted], situation);
      if (purpose) {
        walk.targets.push({ node, purpose });
        walk.counted.push(node);
      } else if (isShortOf("rebalance", node.shortage)) {
        walk.short.push(node);
      }
    } else {
      walk.unsure = true;
      // it is asked again before an extra replica is made
      if (!statuses.has(node.uuid) && node.writeable) walk.counted.push(node);
    }
  }
  return walk;
}

/**
 * Returns the most modest purpose under which a node takes the replica, or null. While all owners have room, the nodes
 * behind them are not asked, so a blob that only moves would look like one that lacks replicas.
 */
function purposeAt(node: ViewNode, others: readonly ViewNode[], situation: RepairSituation): ReplicaPurpose | null {
  if (accepts(node, "rebalance")) return "rebalance";
  const isRepair = !situation.isMemberAbsent && addsFailureDomain(node, others, situation);
  return isRepair && hasRoom(node, "repair", situation) ? "repair" : null;
}

function hasRoom(node: ViewNode, purpose: ReplicaPurpose, { hasRefused }: RepairSituation): boolean {
  return accepts(node, purpose) && !hasRefused?.(node, purpose);
}

/** Whether a replica on `node` lets the blob survive one more failure of a machine, or of a drive if there is one machine. */
function addsFailureDomain(node: ViewNode, others: readonly ViewNode[], situation: RepairSituation): boolean {
  const isOneMachine = situation.order.every((each) => failureDomainOf(each) === failureDomainOf(node));
  const domainOf = (each: ViewNode) => (isOneMachine ? each.uuid : failureDomainOf(each));
  const domains = new Set(others.map(domainOf));
  return domains.size < situation.replication && !domains.has(domainOf(node));
}

/**
 * A blob with one replica gets a second one, even if that takes the space of uploads. This is the last resort: while the
 * walk finds other places, it may end before a node that has another replica.
 */
function withRescue(situation: RepairSituation, walk: Walk): Walk {
  if (situation.replication === 1 || walk.counted.length > 1) return walk;
  if (walk.targets.length > 0) return walk;
  // A full node that does not respond may have a second replica. Gossip soon tells whether it is down.
  if (situation.order.some((node) => node.live && !node.draining && !situation.statuses.has(node.uuid))) return walk;
  const able = walk.short.filter((node) => hasRoom(node, "rescue", situation));
  const node = able.find((each) => addsFailureDomain(each, walk.counted, situation)) ?? able[0];
  if (!node) return walk;
  return {
    ...walk,
    targets: [{ node, purpose: "rescue" }],
    counted: [...walk.counted, node],
    short: walk.short.filter((each) => each !== node),
  };
}

function postponedOf(situation: RepairSituation, { counted, short }: Walk): ViewNode[] {
  if (counted.length < situation.replication) return short;
  const holders = situation.order.filter((node) => holds(situation, node) && !node.draining);
  return short.filter((node) => addsFailureDomain(node, [...counted, ...holders], situation));
}

function holds({ statuses }: RepairSituation, node: ViewNode): boolean {
  return node.live && statuses.get(node.uuid)?.state === "present";
}

/** Whether a node has no replica, even if it can't tell whether it ever had one. */
export function lacks(status: ReplicaStatus | undefined): boolean {
  return status?.state === "absent" || (status?.state === "unknown" && status.lacking === true);
}

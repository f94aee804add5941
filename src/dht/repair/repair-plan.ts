import type { Key } from "../../core/key.ts";
import { isShortOf, type ReplicaPurpose } from "../../core/space-policy.ts";
import { accepts, type ClusterView, type ViewNode } from "../cluster/cluster-view.ts";
import type { ReplicaStatus } from "../peer/peer.ts";
import { failureDomainOf, spreadReplicas } from "../placement/failure-domains.ts";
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
  /**
   * A member has been down for longer than CASK_REPAIR_GRACE, so a new replica may only stand in for one of its own.
   */
  readonly isMemberAbsent?: boolean;
  /** Whether this blob was too large for a node that is short of space. */
  readonly hasRefused: (node: ViewNode, purpose: ReplicaPurpose) => boolean;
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
  refusals: Refusals,
): RepairPlan {
  const { self, replication, keptReplicas } = view;
  const isMemberAbsent = view.nodes.some(({ live, awaited, draining }) => !live && !awaited && !draining);
  const hasRefused = (node: ViewNode, purpose: ReplicaPurpose) => refusals.has(key, node, purpose);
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
 * Decides which nodes should get a replica. Walks the nodes as `spreadReplicas` does until
 * `replication` replicas are counted: a holder counts, whether read-only or not; a node without a
 * replica gets one if it has room; draining nodes are skipped. A node that is expected to return counts
 * too, unless replicas of the key are known to be lost and only one is left.
 *
 * A node that has deleted the blob counts as well, so neither it nor a substitute gets a replica. It speaks only for
 * itself: its metadata or its clock may be wrong, so the other owners still get theirs.
 */
export function planRepair(situation: RepairSituation): RepairPlan {
  const { order, self, keptReplicas } = situation;
  const holders = order.filter((node) => holds(situation, node));
  const counting = holders.filter((node) => !node.draining);
  let walk = walkOwners(situation, counting, true);
  if (counting.length <= 1 && walk.targets.length > 0) walk = walkOwners(situation, counting, false);
  walk = withRescue(situation, holders, walk);
  const ranked = spreadReplicas(order, (node) => counting.includes(node)).considered;
  const before = nodesBefore(self, ranked).filter((node) => counting.includes(node));
  const surplus = holders.some((node) => node.uuid === self) && before.length >= keptReplicas;
  return { targets: walk.targets, postponed: postponedOf(situation, walk), holders, surplus, unsure: walk.unsure };
}

/** The nodes that decide who gets a replica. Both sides of a comparison calculate the same list. */
export function ownersOf(order: readonly ViewNode[], replication: number): ViewNode[] {
  return spreadReplicas(order, countsAsOwner, replication).considered.filter((node) => !node.draining);
}

/** Whether a node counts toward the `replication` owners of a blob. Otherwise the next one stands in for it. */
export function countsAsOwner(node: ViewNode): boolean {
  return !node.draining && (accepts(node, "rebalance") || node.awaited);
}

/**
 * The live nodes whose replicas may make that of `own` surplus. A drive that stands in for a full one counts only once
 * `own` is short of space.
 */
export function nodesAheadOf(own: ViewNode, order: readonly ViewNode[]): ViewNode[] {
  const mayHold = (node: ViewNode) => node.zone === own.zone || accepts(node, "rebalance");
  const ranked = accepts(own, "rebalance") ? order : spreadReplicas(order, mayHold).considered;
  return nodesBefore(own.uuid, ranked).filter((node) => node.live && !node.draining);
}

function nodesBefore(uuid: string, order: readonly ViewNode[]): ViewNode[] {
  const place = order.findIndex((node) => node.uuid === uuid);
  return order.slice(0, Math.max(0, place));
}

interface Walk {
  readonly targets: RepairTarget[];
  /** The nodes that have a replica, get one, or are assumed to have one. */
  readonly counted: ViewNode[];
  /** The nodes that lack a replica, and were passed over because they are short of space. */
  readonly short: ViewNode[];
  readonly unsure: boolean;
}

function walkOwners(situation: RepairSituation, holders: readonly ViewNode[], awaitedCount: boolean): Walk {
  const { replication, statuses } = situation;
  const targets: RepairTarget[] = [];
  const short: ViewNode[] = [];
  let unsure = false;
  const counts = (node: ViewNode, counted: readonly ViewNode[]): boolean => {
    if (node.draining) return false;
    if (node.awaited) return awaitedCount;
    if (holds(situation, node)) return true;
    if (statuses.get(node.uuid)?.deleted) return true;
    if (!lacks(statuses.get(node.uuid))) {
      unsure = true;
      // it is asked again before an extra replica is made
      return !statuses.has(node.uuid) && node.writeable;
    }
    const purpose = purposeAt(node, { holders, counted }, situation);
    if (purpose) targets.push({ node, purpose });
    else if (isShortOf("rebalance", node.shortage)) short.push(node);
    return purpose !== null;
  };
  const counted = spreadReplicas(candidatesOf(situation), counts, replication).chosen;
  return { targets, counted, short, unsure };
}

/** For each owner whose disk returns errors, repair asks one spare node. Others must not be waited for in its place. */
function candidatesOf({ order, statuses, replication }: RepairSituation): readonly ViewNode[] {
  const failingCount = [...statuses.values()].filter((status) => status.state === "unknown" && !lacks(status)).length;
  if (failingCount === 0) return order;
  const asked = ownersOf(order, replication + failingCount);
  return order.filter((node) => asked.includes(node) || statuses.has(node.uuid));
}

/**
 * Returns the most modest purpose under which a node takes the replica, or null. While all owners have room, the nodes
 * behind them are not asked, so a blob that only moves would look like one that lacks replicas.
 */
function purposeAt(
  node: ViewNode,
  { holders, counted }: { readonly holders: readonly ViewNode[]; readonly counted: readonly ViewNode[] },
  situation: RepairSituation,
): ReplicaPurpose | null {
  if (accepts(node, "rebalance")) return "rebalance";
  if (situation.isMemberAbsent || !hasRoom(node, "repair", situation)) return null;
  const others = [...new Set([...holders, ...counted])];
  if (addsFailureDomain(node, others, situation)) return "repair";

  // A drain ends only with all replicas, even if the remaining machines are so few that two must share one.
  const isForDrain = situation.order.some((each) => each.draining && holds(situation, each));
  const mustShareMachine = counted.some((each) => failureDomainOf(each) === failureDomainOf(node));
  return isForDrain && mustShareMachine && others.length < situation.replication ? "repair" : null;
}

function hasRoom(node: ViewNode, purpose: ReplicaPurpose, { hasRefused }: RepairSituation): boolean {
  return accepts(node, purpose) && !hasRefused(node, purpose);
}

/**
 * Whether a replica on `node` lets the blob survive one more failure of a machine, or of a drive if there is one
 * machine.
 */
function addsFailureDomain(node: ViewNode, others: readonly ViewNode[], situation: RepairSituation): boolean {
  const isOneMachine = situation.order.every((each) => failureDomainOf(each) === failureDomainOf(node));
  const domainOf = (each: ViewNode) => (isOneMachine ? each.uuid : failureDomainOf(each));
  const domains = new Set(others.map(domainOf));
  return domains.size < situation.replication && !domains.has(domainOf(node));
}

/**
 * A blob that is left on one machine gets a replica on another one, even if that takes the space of uploads. Failing
 * that, a single replica gets a second one on any drive. This is the last resort: while the walk finds other places, it
 * may end before a node that has another replica.
 */
function withRescue(situation: RepairSituation, holders: readonly ViewNode[], walk: Walk): Walk {
  const places = new Set([...holders, ...walk.counted]);
  const domains = new Set([...places].map(failureDomainOf));
  if (situation.replication === 1 || holders.length === 0 || domains.size > 1) return walk;
  const isElsewhere = (node: ViewNode) => !domains.has(failureDomainOf(node));
  const helpful = situation.order.filter((node) => !node.draining && (isElsewhere(node) || places.size === 1));
  // A node that does not respond, or is expected to return, may have a replica.
  if (helpful.some((node) => node.awaited || !situation.statuses.has(node.uuid))) return walk;
  const able = walk.short.filter((node) => helpful.includes(node) && hasRoom(node, "rescue", situation));
  const node = able.find(isElsewhere) ?? able[0];
  if (!node) return walk;
  return {
    ...walk,
    targets: [...walk.targets, { node, purpose: "rescue" }],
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

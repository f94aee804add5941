/**
 * Decides whether a machine may stop, and what still works while some are down.
 *
 * An operator acts on a forecast, so it errs in one direction only: a doubt keeps a machine running. The quorums are
 * counted by the same functions that requests use, with the nodes that would remain in place of those that have
 * answered.
 */

import { SMALL_CLUSTER_MAX_COUNT } from "../../core/limits.ts";
import { meetsQuorum, writeQuorumOf } from "../../dht/placement/write-quorum.ts";
import {
  allowsDisjointQuorums,
  canPullWithout,
  countCopies,
  isStrictQuorum,
  majorityOf,
} from "../../model/metadata/quorums.ts";

/** What `impactOf` needs to know about a node. */
export interface NodeState {
  readonly uuid: string;
  /** The node's zone, or "" if it has none. */
  readonly zone: string;
  /** See `failureDomainOf`. */
  readonly domain: string;
  /** The node has just responded. */
  readonly isUp: boolean;
  /** The node lacks access keys, so it serves its peers, but no clients. */
  readonly isClosed?: boolean;
  readonly acceptsBlobs: boolean;
  /** The node's drive refuses all writes. It still serves what it has. */
  readonly isFailing: boolean;
  readonly isRebuilding: boolean;
  readonly hasMetadata: boolean;
  /** Metadata that it must fetch before it can confirm a write. `unknown`: it has not shown that it has caught up. */
  readonly backlog?: "present" | "unknown" | undefined;
  readonly isLearner: boolean;
  readonly isDraining: boolean;
  readonly isDrained: boolean;
  /** The owners have all blobs that this node had when the cluster last changed. */
  readonly isCaughtUp: boolean;
  /** Some of its blobs from before the `Cutoff` may lack replicas. Only running nodes tell this and the next two. */
  readonly isBehindCutoff?: boolean;
  /** Some of its blobs may lack replicas, even if only the latest ones. */
  readonly mayHaveGaps?: boolean;
  /** Some of its blobs may have no replica outside its failure domain yet. */
  readonly mayHoldOnlyReplicas?: boolean;
  /** Set if the `Cutoff` needs an audit of its storage, and it has made none yet. */
  readonly audit?: "due" | "pending" | undefined;
  /** Some owners have no room for this node's blobs, which may thus lack replicas although it has caught up. */
  readonly waitsForSpace?: boolean | undefined;
  /** See `NodeInfo.spread`. Undefined if it is unknown. */
  readonly spread: number | undefined;
}

export interface ClusterState {
  readonly nodes: readonly NodeState[];
  readonly replication: number;
  readonly writeQuorum: number;
  /** Every acknowledged blob has at least so many replicas. */
  readonly leastReplicas: number;
  /** The voters, including those that have resigned or were removed but are still counted. */
  readonly voters: readonly string[];
  /** The number of voters that must confirm a metadata change. */
  readonly quorum: number;
  /** Every acknowledged metadata change is on at least so many voters. */
  readonly leastQuorum: number;
  /** Whether CASK_NAMES_QUORUM is `majority`. */
  readonly needsMajority: boolean;
  /** The value of CASK_STALE_READS. */
  readonly staleReads: "always" | "auto" | "never";
  readonly areVotersChanging: boolean;
}

export interface Impact {
  /** Of objects. */
  readonly uploads: boolean;
  /** They need no metadata, so they outlast those of objects. */
  readonly uploadsByHash: boolean;
  readonly lists: boolean;
  readonly conditionalWrites: boolean;
  /** No object is known to be unreadable. */
  readonly downloads: boolean;
  /** Objects are served even without `lists`, and may then be stale. */
  readonly servesStale: boolean;
  /** What happens to blobs if the missing nodes never return. `lost`: some key ranges have no replica elsewhere. */
  readonly blobs: "safe" | "unknown" | "lost";
  /** Whether acknowledged blobs or metadata may exist only on the missing nodes. */
  readonly mayLoseData: boolean;
  /** The go-ahead: everything works, nothing is lost, and nothing is unknown. */
  readonly isHarmless: boolean;
}

const NO_SERVICE = {
  uploads: false,
  uploadsByHash: false,
  lists: false,
  conditionalWrites: false,
  downloads: false,
  servesStale: false,
  isHarmless: false,
};

export function awaitsAudit({ audit }: NodeState): boolean {
  return audit === "due" || audit === "pending";
}

/** Answers "what still works without these nodes?". Nodes that are down are missing in any case. */
export function impactOf(cluster: ClusterState, without: readonly string[] = []): Impact {
  const left = cluster.nodes.filter(({ uuid, isUp }) => isUp && !without.includes(uuid));
  const { writes, lists, decides, servesStale, isSafe } = metadataOn(left, cluster, without.length > 0);
  const blobs = blobsOn(left, cluster);
  const writers = left.filter(({ acceptsBlobs }) => acceptsBlobs);
  // Nodes that are down count here, so that an outage does not lower the number of zones that an upload needs.
  const staying = cluster.nodes.filter(({ isDraining }) => !isDraining);
  const blobQuorum = writeQuorumOf(staying, { ...cluster, needsTwoZones: cluster.needsMajority });
  const uploads = writes && meetsQuorum(writers, blobQuorum);
  const conditionalWrites = uploads && lists && decides;
  const mayLoseData = blobs !== "safe" || !isSafe;
  if (left.length > 0 && left.every(({ isClosed }) => isClosed)) return { ...NO_SERVICE, blobs, mayLoseData };
  return {
    uploads,
    uploadsByHash: writers.length >= cluster.writeQuorum && !mayLoseHome(staying, left),
    lists,
    conditionalWrites,
    downloads: (lists || servesStale) && blobs !== "lost",
    servesStale,
    blobs,
    mayLoseData,
    isHarmless: conditionalWrites && !mayLoseData && !cluster.areVotersChanging,
  };
}

/** Whether so many nodes are missing that they may be all but one of some blob's home. */
function mayLoseHome(staying: readonly NodeState[], left: readonly NodeState[]): boolean {
  const missingCount = staying.filter((node) => !left.includes(node)).length;
  return staying.length > SMALL_CLUSTER_MAX_COUNT && missingCount >= SMALL_CLUSTER_MAX_COUNT - 1;
}

/**
 * Returns which metadata operations the remaining nodes can serve. `isForecast`: some of the missing nodes still run.
 */
function metadataOn(left: readonly NodeState[], cluster: ClusterState, isForecast: boolean) {
  const { nodes, voters, quorum, leastQuorum, staleReads } = cluster;
  const rule = { voterCount: voters.length, quorum, leastQuorum, isStrict: isStrictQuorum(cluster) };

  // Each acknowledged change is on `leastQuorum` voters, so a group that leaves out fewer than that has every change.
  const includesEveryChange = (group: readonly NodeState[]) =>
    group.length > 0 && canPullWithout(voters.length - group.length, "quorum", rule);
  // So do the remaining nodes, however few, if they leave out nobody who could have confirmed one.
  const allRespond = nodes.every((node) => left.includes(node) || (node.isLearner && !voters.includes(node.uuid)));

  // A voter that has just resigned is still counted. Its copy keeps changes from being lost, but no request accepts its
  // answer.
  const votersWithCopy = left.filter(({ uuid, hasMetadata }) => voters.includes(uuid) && hasMetadata);
  const answeringVoters = votersWithCopy.filter(({ isLearner }) => !isLearner);
  const lists = allRespond || includesEveryChange(answeringVoters);

  // A node confirms a write only after it has stored all earlier ones, which takes minutes with a backlog. If a node
  // has not shown that it has none, that is enough to keep a machine running, but not to report an outage.
  const confirms = ({ isFailing, backlog }: NodeState) =>
    !isFailing && (isForecast ? backlog === undefined : backlog !== "present");
  const confirmingVoterCount = answeringVoters.filter(confirms).length;
  const confirmingNodeCount = left.filter((node) => !node.isLearner && confirms(node)).length;
  const copies = countCopies(
    { count: confirmingNodeCount, completeCount: confirmingVoterCount, haveAllAnswered: allRespond },
    rule,
  );

  // A write normally reads first. With stale reads and a low quorum, the operator has chosen to go on without that.
  const mayGoByClock = staleReads === "always" && !rule.isStrict && allowsDisjointQuorums(rule);
  const writes = copies >= quorum && (lists || mayGoByClock);
  return {
    writes,
    lists,
    decides: confirmingVoterCount >= majorityOf(voters.length),
    servesStale: staleReads === "always" && left.length > 0,
    isSafe: allRespond || includesEveryChange(votersWithCopy),
  };
}

/** Drained nodes are in neither list, because other nodes have vouched for all of their blobs. */
interface Outage {
  /** The nodes that are down, or are about to stop. */
  readonly missing: readonly NodeState[];
  /** Those, and the nodes that are rebuilding: they run, but may lack any replica that they should have. */
  readonly unusable: readonly NodeState[];
}

/**
 * Whether every blob keeps a replica on the nodes that are left.
 *
 * Nobody has a list of where each blob is, so this counts instead: a blob survives if it has more replicas than there
 * are unusable nodes, or is in more failure domains than those nodes are. Each of the three arguments below proves that
 * by itself. If none applies, the blobs may well survive, but the answer is not "safe".
 */
function blobsOn(left: readonly NodeState[], cluster: ClusterState): Impact["blobs"] {
  if (left.length === 0) return "lost";
  const holders = cluster.nodes.filter(({ isDrained }) => !isDrained);
  const missing = holders.filter((node) => !left.includes(node));
  if (missing.length === 0) return "safe";
  const unusable = holders.filter((node) => missing.includes(node) || node.isRebuilding);
  const outage = { missing, unusable };

  if (isSafeByAcknowledgement(outage, cluster) || isSafeByRepair(outage, cluster)) return "safe";
  if (takesAllDomainsOfSomeBlobs(outage)) return "lost";
  return isSafeByFailureDomains(outage, cluster) ? "safe" : "unknown";
}

/**
 * No blob was acknowledged with fewer replicas than `leastReplicas`. This needs no report, so it also holds for dead
 * nodes.
 */
function isSafeByAcknowledgement({ unusable }: Outage, cluster: ClusterState): boolean {
  return unusable.length < cluster.leastReplicas;
}

/**
 * Only the blobs of the missing nodes are at risk. If repair has brought those to all of their owners, each has
 * `replication` replicas, or one on every node that accepts blobs if those are fewer. A node that waits for space has
 * caught up as far as it can, but its blobs have fewer replicas than that.
 */
function isSafeByRepair({ missing, unusable }: Outage, cluster: ClusterState): boolean {
  const writers = cluster.nodes.filter(({ isDrained, isUp, acceptsBlobs }) => !isDrained && isUp && acceptsBlobs);
  const hasAllReplicas = haveCaughtUp(missing) && !missing.some(({ waitsForSpace }) => waitsForSpace);
  return hasAllReplicas && unusable.length < Math.min(cluster.replication, writers.length);
}

/**
 * A missing node has reported blobs that are in no more failure domains than are missing. Some are probably in exactly
 * those.
 */
function takesAllDomainsOfSomeBlobs({ missing }: Outage): boolean {
  return missing.some(({ spread }) => spread !== undefined && spread <= countDomains(missing));
}

/**
 * A machine with many drives takes more nodes with it than a blob has replicas, so only the failure domains can show
 * that it may stop. A node's `spread` dates from its last comparison, which divides its blobs in two:
 *
 * - The older ones are in at least that many domains. A node that has reported no spread proves nothing.
 * - The newer ones are covered too if the node has caught up and no upload has left a gap since. Otherwise they have
 *   only the replicas that an acknowledgement requires: `writeQuorum`, and with a majority quorum in two zones. The
 *   rule of two zones does not hold for blobs that are stored by hash, so nodes report whether they may have the only
 *   replicas of one.
 */
function isSafeByFailureDomains({ missing, unusable }: Outage, cluster: ClusterState): boolean {
  const areOlderSafe = missing.every(({ spread = 0 }) => spread > countDomains(unusable));
  const isOneZone = countDomains(unusable) === 1 && unusable.every(({ zone }) => zone !== "");
  const areInTwoZones = cluster.needsMajority && !missing.some(({ mayHoldOnlyReplicas }) => mayHoldOnlyReplicas);
  const areNewerSafe = haveCaughtUp(missing) || unusable.length < cluster.writeQuorum || (areInTwoZones && isOneZone);
  return areOlderSafe && areNewerSafe;
}

function haveCaughtUp(nodes: readonly NodeState[]): boolean {
  return nodes.every((node) => node.isCaughtUp && !node.mayHaveGaps);
}

function countDomains(nodes: readonly NodeState[]): number {
  return new Set(nodes.map(({ domain }) => domain)).size;
}

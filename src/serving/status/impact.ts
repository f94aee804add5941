import {
  allowsDisjointQuorums,
  canPullWithout,
  countCopies,
  isStrictQuorum,
  majorityOf,
} from "../../metadata/quorums.ts";
import { meetsQuorum, writeQuorumOf } from "../../placement/write-quorum.ts";

/** What `impactOf` needs to know about a node. */
export interface NodeState {
  readonly uuid: string;
  /** The node's zone, or "" if it has none. */
  readonly zone: string;
  /** See `failureDomainOf`. */
  readonly domain: string;
  /** The node has just responded. */
  readonly isUp: boolean;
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
  /** Some of its blobs from before the `Cutoff` may lack replicas. Only running nodes since 0.7 tell this and the next two. */
  readonly isBehindCutoff?: boolean;
  /** Some of its blobs may lack replicas, even if only the latest ones. */
  readonly mayHaveGaps?: boolean;
  /** Some of its blobs may have no replica outside its failure domain yet. */
  readonly mayHoldOnlyReplicas?: boolean;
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
  readonly uploads: boolean;
  readonly lists: boolean;
  readonly conditionalWrites: boolean;
  /** No object is known to be unreadable. Without `lists`, downloads may be stale. */
  readonly downloads: boolean;
  /** What happens to blobs if the missing nodes never return. `lost`: some key ranges have no replica elsewhere. */
  readonly blobs: "safe" | "unknown" | "lost";
  /** Whether acknowledged blobs or metadata may exist only on the missing nodes. */
  readonly mayLoseData: boolean;
  /** The go-ahead: everything works, nothing is lost, and nothing is unknown. */
  readonly isHarmless: boolean;
}

/** Answers "what still works without these nodes?". Nodes that are down are missing in any case. */
export function impactOf(cluster: ClusterState, without: readonly string[] = []): Impact {
  const left = cluster.nodes.filter(({ uuid, isUp }) => isUp && !without.includes(uuid));
  const { writes, lists, decides, staleReads, isSafe } = metadataOn(left, cluster, without.length > 0);
  const blobs = blobsOn(left, cluster);
  const writers = left.filter(({ acceptsBlobs }) => acceptsBlobs);
  const staying = cluster.nodes.filter(({ isDraining }) => !isDraining);
  const blobQuorum = writeQuorumOf(staying, { ...cluster, needsTwoZones: cluster.needsMajority });
  const uploads = writes && meetsQuorum(writers, blobQuorum);
  const conditionalWrites = uploads && lists && decides;
  const mayLoseData = blobs !== "safe" || !isSafe;
  return {
    uploads,
    lists,
    conditionalWrites,
    downloads: (lists || staleReads) && blobs !== "lost",
    blobs,
    mayLoseData,
    isHarmless: conditionalWrites && !mayLoseData && !cluster.areVotersChanging,
  };
}

/** Returns which metadata operations the remaining nodes can serve. */
function metadataOn(left: readonly NodeState[], cluster: ClusterState, isForecast: boolean) {
  // A doubt is enough to keep a machine running, but not to report an outage.
  const confirms = ({ isFailing, backlog }: NodeState) =>
    !isFailing && (isForecast ? backlog === undefined : backlog !== "present");
  const { nodes, voters, quorum, leastQuorum, staleReads } = cluster;
  const rule = { voterCount: voters.length, quorum, leastQuorum, isStrict: isStrictQuorum(cluster) };
  const responding = left.filter(({ uuid }) => voters.includes(uuid));
  const holders = responding.filter(({ hasMetadata }) => hasMetadata);
  const witnesses = holders.filter(({ isLearner }) => !isLearner);
  const confirmingCount = witnesses.filter(confirms).length;
  const allRespond = nodes.every((node) => left.includes(node) || (node.isLearner && !voters.includes(node.uuid)));
  const overlaps = ({ length }: readonly NodeState[]) =>
    length > 0 && canPullWithout(voters.length - length, "quorum", rule);
  const lists = allRespond || overlaps(witnesses);
  const storing = left.filter((node) => !node.isLearner && confirms(node));
  const copies = countCopies(
    { count: storing.length, completeCount: confirmingCount, haveAllAnswered: allRespond },
    rule,
  );
  const isQuorumLow = !rule.isStrict && allowsDisjointQuorums(rule);
  const writes = copies >= quorum && (lists || isQuorumLow);
  return {
    writes,
    lists,
    decides: confirmingCount >= majorityOf(voters.length),
    staleReads: staleReads === "always" ? left.length > 0 : isQuorumLow && writes,
    isSafe: allRespond || overlaps(holders),
  };
}

function blobsOn(left: readonly NodeState[], cluster: ClusterState): Impact["blobs"] {
  const nodes = cluster.nodes.filter(({ isDrained }) => !isDrained);
  const missing = nodes.filter((node) => !left.includes(node));
  const unusable = nodes.filter((node) => missing.includes(node) || node.isRebuilding);
  if (left.length === 0) return "lost";
  if (missing.length === 0 || unusable.length < cluster.leastReplicas) return "safe";
  const isCaughtUp = missing.every((node) => node.isCaughtUp && !node.mayHaveGaps);
  const writersCount = nodes.filter(({ isUp, acceptsBlobs }) => isUp && acceptsBlobs).length;
  const hasAllReplicas = isCaughtUp && !missing.some(({ waitsForSpace }) => waitsForSpace);
  if (hasAllReplicas && unusable.length < Math.min(cluster.replication, writersCount)) return "safe";
  const domainsOf = (some: readonly NodeState[]) => new Set(some.map(({ domain }) => domain)).size;
  if (missing.some(({ spread }) => spread !== undefined && spread <= domainsOf(missing))) return "lost";
  const areOlderSafe = missing.every(({ spread = 0 }) => spread > domainsOf(unusable));
  // Blobs that arrived after a node's last comparison have only the replicas that an acknowledgement requires.
  const isOneZone = domainsOf(unusable) === 1 && unusable.every(({ zone }) => zone !== "");
  // A majority quorum puts objects into two zones, but not the blobs that are stored by hash.
  const areInTwoZones = cluster.needsMajority && !missing.some(({ mayHoldOnlyReplicas }) => mayHoldOnlyReplicas);
  const areNewerSafe = unusable.length < cluster.writeQuorum || (areInTwoZones && isOneZone);
  return areOlderSafe && (isCaughtUp || areNewerSafe) ? "safe" : "unknown";
}

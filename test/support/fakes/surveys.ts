import type { NodeHealth, NodeReport } from "../../../src/api/schemas/overview.ts";
import type { NodeState } from "../../../src/api/status/impact.ts";
import type { Survey } from "../../../src/api/status/survey.ts";

interface Quorums {
  readonly writeQuorum?: number;
  readonly needsMajority?: boolean;
  /** The ids of the nodes that don't vote. */
  readonly learners?: readonly string[];
}

/**
 * A cluster at rest. `zones` has a letter for each node, which names its machine, and is a capital if the node is down.
 * A node's id is its position.
 */
export function surveyOf(zones = "a", { writeQuorum = 1, needsMajority = false, learners = [] }: Quorums = {}): Survey {
  const nodes = [...zones.toLowerCase()].map((zone, i, all) => ({
    uuid: String(i),
    zone,
    domain: zone,
    isUp: zone === zones[i],
    isCaughtUp: zone === zones[i],
    acceptsBlobs: true,
    isFailing: false,
    isRebuilding: false,
    hasMetadata: true,
    isLearner: learners.includes(String(i)),
    isDraining: false,
    isDrained: false,
    spread: Math.min(3, new Set(all).size),
  }));
  const voters = nodes.flatMap(({ uuid, isLearner }) => (isLearner ? [] : uuid));
  const quorum = needsMajority ? Math.max(writeQuorum, Math.floor(voters.length / 2) + 1) : writeQuorum;
  const machines = [...Map.groupBy(nodes, ({ zone }) => zone)].map(([id, own]) => {
    return { id, nodes: own.map(({ uuid }) => uuid), urls: [`http://${id}`] };
  });
  const blobs = { replication: 3, writeQuorum, leastReplicas: writeQuorum };
  const voting = { voters, quorum, leastQuorum: quorum, needsMajority, areVotersChanging: false };
  const replies = { reports: new Map(), overviews: new Map(), driveErrors: new Map() };
  return { nodes, machines, ...blobs, ...voting, staleReads: "auto", ...replies };
}

/** `uuids`: a digit for each node that changes. */
export function changed(survey: Survey, uuids: string, change: Partial<NodeState>): Survey {
  return { ...survey, nodes: survey.nodes.map((node) => (uuids.includes(node.uuid) ? { ...node, ...change } : node)) };
}

/** The report of a healthy node that has compared its replicas just now. */
export function reportOf(health: Partial<NodeHealth> = {}): NodeReport {
  return {
    state: {
      acceptsBlobs: true,
      isFailing: false,
      isRebuilding: false,
      hasMetadata: true,
      isLearner: false,
      isDraining: false,
      isCaughtUp: true,
    },
    ring: "ring",
    voting: { voters: [], quorum: 1, leastQuorum: 1, isChanging: false },
    drain: { state: "no", text: "" },
    removable: [],
    health: {
      unready: [],
      unfinished: null,
      watermarkAgeMs: 0,
      gapAgeMs: 60_000,
      oneDomainGapAgeMs: 60_000,
      audit: { cleanAgeMs: 0, lossAgeMs: null, isPending: false, obstacle: null },
      slowPeers: [],
      ...health,
    },
  };
}

import type { KnownCluster } from "../../../dht/cluster/known-members.ts";
import { knownMember, leastReplicasOf } from "../../../dht/cluster/membership.ts";
import { type Neighbor, type NodeInfo, parseNodeInfo } from "../../../dht/peer/protocol.ts";
import type { Layout } from "../layout/record.ts";
import type { Founder, SurveyAnswer } from "./survey.ts";

/** The cluster that an empty machine joins or founds. */
export interface FoundCluster extends Pick<Layout, "cluster" | "quorums"> {
  readonly known: KnownCluster;
}

/** Returns the cluster that runs already, if any answer shows one. */
export function runningCluster(answers: readonly SurveyAnswer[], proposedId: string): FoundCluster | null {
  const nodes = runningNodes(answers);
  // An empty cluster counts if several machines have founded it. A server that was only tried alone does not.
  const isFounded = ({ machine, neighbors }: NodeInfo) =>
    machine && neighbors.some((other) => other.machine && other.machine !== machine);
  const node = nodes.find(({ has_data }) => has_data) ?? nodes.find(isFounded);
  if (!node) return null;
  return {
    cluster: node.layout?.cluster ?? proposedId,
    quorums: quorumsOf([node]),
    known: knownClusterOf(membersOf(node), node.has_data),
  };
}

/** Returns a cluster of this machine and all that have answered. Machines with the same answers get the same result. */
export function newCluster(answers: readonly SurveyAnswer[], own: Founder): FoundCluster {
  const founders = [own, ...answers.flatMap((answer) => (answer.kind === "waiting" ? answer.founder : []))];
  const running = runningNodes(answers);
  const [cluster = ""] = founders.map((founder) => founder.cluster).sort();
  const members = [...founders.flatMap(({ nodes }) => nodes), ...running.flatMap(membersOf)];
  return { cluster, quorums: quorumsOf(running), known: knownClusterOf(members, false) };
}

function runningNodes(answers: readonly SurveyAnswer[]): NodeInfo[] {
  return answers.flatMap((answer) => (answer.kind === "running" ? answer.node : []));
}

function quorumsOf(nodes: readonly NodeInfo[]): Layout["quorums"] {
  return nodes.every(({ layout }) => layout?.quorums === "majority") ? "majority" : "plain";
}

function membersOf(node: NodeInfo): Neighbor[] {
  return [{ ...node, replication: leastReplicasOf(node) }, ...node.neighbors];
}

function knownClusterOf(nodes: readonly Neighbor[], haveData: boolean): KnownCluster {
  const unique = [...new Map(nodes.map((node) => [node.uuid, node])).values()];
  const members = unique.map((node) => knownMember({ nodeInfo: parseNodeInfo(node), knownStore: node.store }));
  return { members, forgotten: [], leastReplicas: null, haveData };
}

/** Defines when new nodes have *formed* a cluster. Until then, stopping one of them can stop the service of all. */

/** What one node knows of its cluster. Both counts include the node itself. */
export interface Formation {
  readonly memberCount: number;
  readonly liveCount: number;
  readonly hasJoined: boolean;
  /** The node has compared its metadata with all others, and so counts for a quorum. */
  readonly isComplete: boolean;
  readonly quorum: number;
  readonly leastQuorum: number;
}

/** The fields of a node's status that show it. */
interface FormationStatus {
  readonly node: { readonly joined: boolean };
  readonly members: readonly { readonly state: string }[];
  readonly names: { readonly complete: boolean; readonly quorum: number; readonly least_quorum: number };
}

export function formationOf({ node, members, names }: FormationStatus): Formation {
  return {
    memberCount: 1 + members.length,
    liveCount: 1 + members.filter(({ state }) => state === "alive").length,
    hasJoined: node.joined,
    isComplete: names.complete,
    quorum: names.quorum,
    leastQuorum: names.least_quorum,
  };
}

export function hasMet({ hasJoined, liveCount }: Formation, nodeCount: number): boolean {
  return hasJoined && liveCount >= nodeCount;
}

/**
 * Returns the position of a node that keeps these from being formed, or -1. They are formed once they have met, their
 * metadata is complete, and they agree on the quorum.
 *
 * A new node begins with its write quorum, and learns in a further round that all use the majority. If a node stops
 * before that, the others must assume that it holds changes alone, and refuse requests until it is back.
 */
export function indexOfUnformed(nodes: readonly Formation[]): number {
  const lowestQuorum = Math.min(...nodes.map(({ quorum }) => quorum));
  return nodes.findIndex((node) => !hasMet(node, nodes.length) || !node.isComplete || node.leastQuorum < lowestQuorum);
}

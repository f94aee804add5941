/** Which nodes may fail together, and how uploads, repair and trimming spread the replicas of a blob over them. */

export interface LocatedNode {
  readonly uuid: string;
  /** Empty if the node has none. `cask server` gives each machine its own. */
  readonly zone?: string | undefined;
  readonly machine?: string | undefined;
}

/** Nodes of one failure domain may fail together. The result is the name that operators see. */
export function failureDomainOf({ zone, machine, uuid }: LocatedNode): string {
  return zone || machine || uuid;
}

/**
 * The unit that placement and the write quorum count. A node without a zone is its own, even if it shares a machine:
 * every release must compute the same placement, and that knows only zones.
 */
export function zoneOf({ zone, uuid }: LocatedNode): string {
  return zone ? `zone ${zone}` : `node ${uuid}`;
}

export function countFailureDomains(nodes: readonly LocatedNode[]): number {
  return new Set(nodes.map(failureDomainOf)).size;
}

export function countZones(nodes: readonly LocatedNode[]): number {
  return new Set(nodes.map(zoneOf)).size;
}

export interface Spread<Node> {
  /** The nodes that get or keep a replica, the best place first. */
  readonly chosen: Node[];
  /** The chosen nodes and those that were passed over for them, in the order in which they were considered. */
  readonly considered: Node[];
}

/**
 * Chooses up to `count` nodes of a preference list. No zone gets another replica while a zone with fewer still has an
 * eligible node, so the share of a full drive goes to the next drive of the same machine. As on the ring, zones change
 * the order only if all nodes have one.
 *
 * `isEligible` is called once for each considered node, with those that are chosen so far. Making more nodes eligible
 * never causes a further node to be considered. So trimming, which chooses among the holders, can't delete a replica
 * that repair wants, which chooses among the holders and the nodes with room.
 */
export function spreadReplicas<Node extends { readonly zone: string }>(
  order: readonly Node[],
  isEligible: (node: Node, chosen: readonly Node[]) => boolean,
  count = order.length,
): Spread<Node> {
  const hasZones = order.every(({ zone }) => zone !== "");
  const chosen: Node[] = [];
  const considered: Node[] = [];
  let candidates = order;
  while (candidates.length > 0 && chosen.length < count) {
    const servedZones = new Set<string>();
    const nextRound: Node[] = [];
    for (const node of candidates) {
      if (chosen.length >= count) break;
      if (hasZones && servedZones.has(node.zone)) {
        nextRound.push(node);
        continue;
      }
      considered.push(node);
      if (!isEligible(node, chosen)) continue;
      chosen.push(node);
      servedZones.add(node.zone);
    }
    candidates = nextRound;
  }
  return { chosen, considered };
}

/** The rule by which uploads, repair, trimming and admission spread the replicas of a blob over machines. */

export interface LocatedNode {
  /** Empty if the node has none. `cask server` gives each machine its own. */
  readonly zone: string;
}

export interface Spread<Node> {
  /** The nodes that get or keep a replica, the best place first. */
  readonly chosen: Node[];
  /** The chosen nodes and those that were passed over for them, in the order in which they were considered. */
  readonly considered: Node[];
  /** The number of zones among the chosen nodes. A node without a zone is its own. */
  readonly zoneCount: number;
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
export function spreadReplicas<Node extends LocatedNode>(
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
  const zones = new Set(chosen.map((node) => node.zone || node));
  return { chosen, considered, zoneCount: zones.size };
}

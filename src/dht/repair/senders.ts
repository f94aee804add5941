/**
 * Which of the nodes that have a blob sends it to an owner that lacks it.
 *
 * All holders find the same missing replicas at about the same time. If each of them sent those, the owner would get
 * most blobs twice. So the holders share the work by a rule that each can apply alone. The rule only sets the order,
 * and no replica depends on it: the chosen node may be paused, slow or cut off from the owner, or have another view of
 * the cluster. If replicas stay missing, the other holders therefore help once their own work is done.
 */

import type { Key } from "../../core/key.ts";
import type { Random } from "../../core/random.ts";
import type { ViewNode } from "../cluster/cluster-view.ts";

/** How long replicas may stay missing before a node helps with those of other senders. */
export const HELP_AFTER_MS = 5_000;

/** The blobs with which one pass helps. The next one finds the rest. */
export const HELPED_MAX_COUNT = 5_000;

/**
 * `holders`: the peers that this node has compared with, and that have the blob. An owner compares with the other
 * owners, and each blob goes to one of those that have it. Any other node compares with the owners and the nodes ahead
 * of it, and leaves the blob to them.
 */
export function isSender(key: Key, own: ViewNode, isOwner: boolean, holders: readonly ViewNode[]): boolean {
  if (!isOwner) return holders.length === 0;
  const ownRank = holders.filter(({ uuid }) => uuid < own.uuid).length;
  const lot = Number.parseInt(key.slice(-4), 16);
  return lot % (holders.length + 1) === ownRank;
}

/**
 * In the order of their sender, a helper would catch up with it, and from then on both would send the same blobs at
 * once.
 */
export function shuffled(keys: readonly Key[], random: Random): Key[] {
  const drawn = keys.map((key) => ({ key, lot: random.next() }));
  return drawn.sort((a, b) => a.lot - b.lot).map(({ key }) => key);
}

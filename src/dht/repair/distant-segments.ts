import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import type { Segment } from "../placement/placement.ts";
import { countsAsOwner } from "./repair-plan.ts";

/**
 * Returns for each segment whether it is distant: this node is certainly no owner, and is probably too far back in the
 * preference list to keep an extra replica. It computes no preference list, so its time grows only with the ring's
 * length.
 *
 * It walks the ring backward. At each point of this node, nobody is ahead of it, and each step from there puts one more
 * node ahead. Once those are enough, they stay enough until the next point of this node. The walk begins at the last
 * segment as if that had such a point, which can only make fewer segments distant. The first segment wraps around, and
 * is never distant. Neither are the partitions of a placement table.
 */
export function findDistantSegments(segments: readonly Segment[], view: ClusterView): boolean[] {
  const isDistant = segments.map(() => false);
  const onRing = view.nodes.filter((node) => node.live || node.awaited);
  const zonesWithStandIns = new Set(onRing.filter((node) => !countsAsOwner(node)).map((node) => node.zone));
  const ahead = new Set<ViewNode>();
  let areEnoughAhead = false;
  for (let index = segments.length - 1; index > 0; index--) {
    const uuids = segments[index]?.nodesAtEnd;
    if (!uuids || uuids.includes(view.self)) {
      ahead.clear();
      areEnoughAhead = false;
    } else if (!areEnoughAhead) {
      for (const node of uuids.map(view.node)) if (node && countsAsOwner(node)) ahead.add(node);
      areEnoughAhead = ahead.size >= view.maxReplication && excludeThisNode([...ahead], view, zonesWithStandIns);
    }
    isDistant[index] = areEnoughAhead;
  }
  return isDistant;
}

/**
 * Whether `ownersOf` has enough owners before it reaches this node, if these nodes come before it on the ring.
 *
 * A wrong "yes" would hide from a rebuilding node that it lacks blobs, while a wrong "no" only costs time. Without
 * zones, owners are taken in the order of the ring, so `replication` nodes ahead are enough, and both conditions below
 * imply that. With zones, a node can overtake those of other zones, but never one of its own. So `replication` nodes of
 * its own zone are enough. So are nodes in `replication` different zones, because the first node of a zone is never
 * overtaken. But if that first node is full or draining, its stand-in may be overtaken, so a zone that has such a node
 * does not count.
 */
function excludeThisNode(
  ahead: readonly ViewNode[],
  view: ClusterView,
  zonesWithStandIns: ReadonlySet<string>,
): boolean {
  const zones = ahead.map((node) => node.zone);
  const inOwnZoneCount = zones.filter((zone) => zone === view.ownNode.zone).length;
  const reliableZones = new Set(zones.filter((zone) => !zonesWithStandIns.has(zone)));
  return inOwnZoneCount >= view.replication || reliableZones.size >= view.replication;
}

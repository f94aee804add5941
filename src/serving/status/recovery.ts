import { type ClusterState, impactOf } from "./impact.ts";
import type { Machine } from "./machines.ts";
import { describe } from "./outlook.ts";

/**
 * Returns why no machine should stop yet, although no node has unfinished work. A cluster that could not spare a
 * machine even at its best has nothing to wait for.
 */
export function reasonsToWait(cluster: ClusterState, machines: readonly Machine[]): string[] {
  if (cluster.areVotersChanging) return ["the voters are changing"];
  if (cluster.nodes.some(({ isUp, isCaughtUp }) => isUp && !isCaughtUp)) return ["nodes compare their replicas"];
  const now = impactOf(cluster);
  const readOnly = cluster.nodes.filter(({ acceptsBlobs, isDraining }) => !acceptsBlobs && !isDraining);
  if (readOnly.length === 0) return now.isHarmless ? [] : [describe(now)];
  const atBest = {
    ...cluster,
    nodes: cluster.nodes.map((node) => ({ ...node, acceptsBlobs: !node.isDraining, isFailing: false })),
  };
  const isWorse = (without: readonly string[]) => {
    const actual = impactOf(cluster, without);
    const best = impactOf(atBest, without);
    return actual.uploads !== best.uploads || actual.isHarmless !== best.isHarmless;
  };
  if (!isWorse([]) && !machines.some(({ nodes }) => isWorse(nodes))) return [];
  return [`uploads depend on nodes that are read-only: ${readOnly.map(({ uuid }) => uuid).join(", ")}`];
}

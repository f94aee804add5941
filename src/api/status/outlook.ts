import { type ClusterState, type Impact, impactOf } from "./impact.ts";

/** Answers "what happens if this zone fails now?" for each one, in sentences. Equal answers are joined. */
export function outlookOf(cluster: ClusterState): string[] {
  const { nodes } = cluster;
  if (nodes.length === 1) return [];
  const domains = [...new Set(nodes.flatMap(({ isUp, domain }) => (isUp ? domain : [])))].sort();
  const byEffect = Map.groupBy(domains, (failed) => {
    const without = nodes.flatMap(({ uuid, domain }) => (domain === failed ? uuid : []));
    return domains.length === 1 ? "no node is left" : describe(impactOf(cluster, without));
  });
  const any = nodes.every(({ uuid, domain }) => domain === uuid) ? "any one node" : "any one zone";
  const lines = [...byEffect].map(
    ([effect, zones]) => `If ${byEffect.size === 1 ? any : zones.join(" or ")} fails now, ${effect}.`,
  );
  const advice =
    "Set CASK_NAMES_QUORUM=majority on all nodes, so that lists and conditional writes survive the loss of a zone.";
  return wouldMajorityHelp(cluster) ? [...lines, advice] : lines;
}

/** Continues a sentence such as "Without this machine, ". */
export function describe(impact: Impact): string {
  const { uploads, uploadsByHash, lists, conditionalWrites, blobs, mayLoseData } = impact;
  if (impact.isHarmless) return "clients are still served";
  const works = { "some downloads": blobs !== "lost", uploads, lists, "conditional writes": conditionalWrites };
  const failing = Object.entries(works).flatMap(([what, isWorking]) => (isWorking ? [] : what));
  const doubt = blobs === "safe" ? "requests may fail, because the voters are changing" : "some downloads may fail";
  return [
    failing.length > 0 ? `these get 503: ${failing.join(", ")}` : doubt,
    ...(lists ? [] : [impact.servesStale ? "Downloads may be stale" : "Objects can't be downloaded"]),
    ...(uploadsByHash && !uploads ? ["Uploads by hash still succeed"] : []),
    ...(mayLoseData ? [`Data ${blobs === "lost" ? "is" : "may be"} lost if the missing nodes never return`] : []),
  ].join(". ");
}

/**
 * Whether to recommend a majority quorum. With a quorum of 1 or fewer than three zones, it would fail uploads that
 * succeed now.
 */
function wouldMajorityHelp({ nodes, needsMajority, writeQuorum, leastQuorum }: ClusterState): boolean {
  const sizes = [...Map.groupBy(nodes, ({ domain }) => domain).values()].map(({ length }) => length);
  return !needsMajority && writeQuorum > 1 && sizes.length >= 3 && Math.max(...sizes) >= leastQuorum;
}

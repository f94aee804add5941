import { awaitsAudit, type ClusterState, impactOf } from "../impact.ts";
import type { Machine } from "../machines.ts";
import { describe } from "../outlook.ts";
import type { HealthFacts, ShownNode } from "../snapshot.ts";

/** Returns why no machine should stop yet. */
export function recoveryOfAll({ nodes, survey }: HealthFacts): string[] {
  const gone = survey.nodes.flatMap(({ uuid, isUp, isDrained }) => (isDrained && !isUp ? uuid : []));
  const behind = survey.nodes.flatMap(({ uuid, isBehindCutoff }) => (isBehindCutoff ? uuid : []));
  const lagging = survey.nodes.flatMap(({ uuid, backlog }) => (backlog ? uuid : []));
  const unaudited = survey.nodes.filter(awaitsAudit).map(({ uuid }) => uuid);
  const ofNodes = nodes
    .filter(({ uuid }) => !gone.includes(uuid))
    .flatMap((node) => {
      if (survey.driveErrors.has(node.uuid)) return `${node.name} can't read its metadata`;
      const work = unfinishedWorkOf(node);
      if (work !== null) return `${node.name} ${work}`;
      if (unaudited.includes(node.uuid)) return aboutAudit(node);
      if (lagging.includes(node.uuid)) return `${node.name} has not stored the latest metadata`;
      return behind.includes(node.uuid) ? `${node.name} has not confirmed all replicas of its latest blobs` : [];
    });
  return ofNodes.length > 0 ? ofNodes : reasonsToWait(survey, survey.machines);
}

/**
 * Returns why the drives of these drained nodes must not be wiped yet. Other nodes have vouched for their blobs, but
 * that may be long ago. Unlike `recoveryOfAll`, this waits for nothing that does not concern those blobs.
 */
export function reasonsToKeep(drained: readonly string[], { nodes, survey, status }: HealthFacts): string[] {
  return nodes.flatMap((node) => {
    const state = survey.nodes.find(({ uuid }) => uuid === node.uuid);
    if (!state) return [];
    if (!drained.includes(node.uuid)) {
      const isSilent = !state.isUp && status.members.some((each) => each.uuid === node.uuid && each.state === "alive");
      if (isSilent) return `${node.name} does not respond`;
      return awaitsAudit(state) ? aboutAudit(node) : [];
    }
    return state.isBehindCutoff || !state.isUp
      ? `${node.name} has not confirmed that other nodes still have its blobs`
      : [];
  });
}

function aboutAudit({ name, overview }: ShownNode): string {
  const obstacle = overview?.report.health.audit.obstacle;
  return obstacle
    ? `${name} can't check its storage: ${obstacle}`
    : `${name} checks that its replicas are still in its storage`;
}

function unfinishedWorkOf({ overview }: ShownNode): string | null {
  if (!overview) return "does not respond";
  return overview.report.health.unfinished?.reason ?? null;
}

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

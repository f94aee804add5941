import type { HealthFacts } from "../snapshot.ts";
import { nameOf } from "../status.ts";

/**
 * Says what the failure of a disk takes that holds several replicas of a blob, or returns null if no disk is known to.
 * Of several such disks, it names the worst one.
 */
export function sharedDiskRisk({ status, survey }: HealthFacts): string | null {
  const { wanted } = status.replication;
  const diskOf = ({ uuid }: { readonly uuid: string }) => survey.reports.get(uuid)?.disk;
  const domainCountOf = (nodes: typeof survey.nodes) => new Set(nodes.map(({ domain }) => domain)).size;
  // With enough failure domains, each of them gets at most one replica of a blob.
  const hasEnoughDomains = domainCountOf(survey.nodes) >= wanted;
  const disks = [...Map.groupBy(survey.nodes.filter(diskOf), diskOf).values()].map((nodes) => ({
    names: nodes.map(({ uuid }) => nameOf(uuid)).sort(),
    replicaCount: Math.min(wanted, hasEnoughDomains ? domainCountOf(nodes) : nodes.length),
  }));
  const [worst] = disks.sort((a, b) => b.replicaCount - a.replicaCount);
  if (!worst || worst.replicaCount < 2) return null;
  if (worst.names.length === survey.nodes.length) return "all nodes are on one disk, whose failure loses every replica";
  const loss = worst.replicaCount === wanted ? "all" : `${worst.replicaCount} of the ${wanted}`;
  return `${worst.names.join(", ")} are on one disk, whose failure can take ${loss} replicas of a blob`;
}

import type { ClusterView } from "../cluster/cluster-view.ts";
import { CaskError } from "../core/errors.ts";
import type { Replicator } from "../metadata/replication/replicator.ts";

interface Nodes {
  readonly replicator: Pick<Replicator, "exchange" | "status">;
  readonly view: () => ClusterView;
}

/** Returns the nodes whose version writes no stamps. */
export function nodesWithoutEvents({ replicator, view }: Nodes): string[] {
  const older = replicator.exchange.everyone.filter(({ answer }) => answer && !answer.header?.hasEvents);
  const urls = older.map(({ uuid }) => view().node(uuid)?.baseUrl ?? uuid);
  // These are also known while they are down.
  const byVersion = view().nodes.flatMap(({ version, baseUrl }) => (/^0\.[0-3]\./.test(version) ? baseUrl : []));
  return [...new Set([...urls, ...byVersion, ...replicator.status().older_nodes])];
}

export function assertAllHaveEvents(nodes: Nodes): void {
  const older = nodesWithoutEvents(nodes).join(", ");
  if (older !== "") throw new CaskError("NOT_BUILT", `these nodes would make no events: upgrade them first: ${older}`);
}

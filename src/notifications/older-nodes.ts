import type { ClusterView } from "../cluster/cluster-view.ts";
import { CaskError } from "../core/errors.ts";
import type { Agreement } from "../metadata/replication/replicator.ts";

interface Nodes {
  readonly agreement: Pick<Agreement, "exchange" | "status">;
  readonly view: () => ClusterView;
}

/** Returns the nodes whose version writes no stamps. */
export function nodesWithoutEvents({ agreement, view }: Nodes): string[] {
  const older = agreement.exchange.everyone.filter(({ answer }) => answer && !answer.header?.hasEvents);
  const urls = older.map(({ uuid }) => view().node(uuid)?.baseUrl ?? uuid);
  // These are also known while they are down.
  const byVersion = view().nodes.flatMap(({ version, baseUrl }) => (/^0\.[0-3]\./.test(version) ? baseUrl : []));
  return [...new Set([...urls, ...byVersion, ...agreement.status().older_nodes])];
}

export function assertAllHaveEvents(nodes: Nodes): void {
  const older = nodesWithoutEvents(nodes).join(", ");
  if (older !== "") throw new CaskError("NOT_BUILT", `these nodes would make no events: upgrade them first: ${older}`);
}

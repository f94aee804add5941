import type { ClusterView } from "../cluster/cluster-view.ts";

/** Returns why a drain of these nodes could never move their blobs, or null. */
export function drainRefusal(view: ClusterView, leaving: readonly string[]): string | null {
  const go = view.nodes.find((node) => node.live && node.peer.isGo);
  if (go) {
    return `no drain can end while ${go.baseUrl} is in the cluster, because a Go Cask node can't confirm its replicas. Replace that node first`;
  }
  const staying = view.nodes.filter(({ uuid, draining }) => !leaving.includes(uuid) && !draining);
  const count = staying.filter(({ writeable }) => writeable).length;
  const beginning = leaving.filter((uuid) => !view.node(uuid)?.draining);
  const needed = view.isEverywhere ? Math.max(1, view.replication - beginning.length) : view.replication;
  if (count >= needed) return null;
  return `${count} other nodes accept blobs, but ${needed} replicas are required (CASK_REPLICATION). Add a node first`;
}

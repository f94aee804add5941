import { ALL_NODES, GO_POINTS, isGoNode, type NodeInfo } from "../peer/protocol.ts";
import { isLive, type Member } from "./membership.ts";

/** What an operator must correct, a line each. Until then no node deletes over-replicated blobs. */
export function disagreementsOf(own: NodeInfo, members: readonly Member[]): string[] {
  const live = members.filter(isLive).map(({ nodeInfo }) => nodeInfo);
  const away = members.filter((member) => !isLive(member)).map(({ nodeInfo }) => nodeInfo);
  return [
    ...live.flatMap((nodeInfo) => [...differing(own, nodeInfo), ...otherPlacement(own, nodeInfo)]),
    ...away.flatMap((nodeInfo) => replicationWarnings(own, nodeInfo)),
    ...clonedVolumeWarnings(own, live),
  ].sort();
}

function differing(own: NodeInfo, nodeInfo: NodeInfo): string[] {
  const { base_url: url, points, replication, max_replication: max } = nodeInfo;
  if (isGoNode(nodeInfo)) {
    if (own.points === GO_POINTS && points === GO_POINTS) return [];
    return [
      `${url} is a Go node, which has ${GO_POINTS} virtual nodes on the ring: set ` +
        `CASK_VNODES=${GO_POINTS} on all nodes`,
    ];
  }
  if (replication === own.replication && max === own.max_replication) return [];
  return [
    `${url} keeps ${shown(replication, `${replication} to ${max}`)}, ` +
      `this node ${shown(own.replication, `${own.replication} to ${own.max_replication}`)}: ` +
      "set CASK_REPLICATION and CASK_MAX_REPLICATION to the same values on all nodes",
  ];
}

function otherPlacement(own: NodeInfo, { base_url: url, placement }: NodeInfo): string[] {
  const nameOf = (id: string) => (id === "" ? "ring" : "table");
  if (nameOf(placement) === nameOf(own.placement)) return [];
  return [
    `${url} places blobs by the ${nameOf(placement)}, this node by the ${nameOf(own.placement)}: ` +
      "set CASK_PLACEMENT to the same value on all nodes (Go nodes have only the ring)",
  ];
}

function shown(replication: number, range: string | number): string {
  return replication === ALL_NODES ? "a replica on every node" : `${range} replicas`;
}

/** Returns a warning if a member that is down has guaranteed more replicas than this node would keep. */
function replicationWarnings(
  { max_replication: maxReplication }: NodeInfo,
  { base_url: url, replication }: NodeInfo,
): string[] {
  if (replication <= maxReplication) return [];
  return [
    `${url} is down and guaranteed ${shown(replication, replication)}, this node keeps only ` +
      `${maxReplication}: start it with the same settings, or remove it`,
  ];
}

/** Returns a warning for each node that shares its volume id with another, as clones of one disk image do. */
function clonedVolumeWarnings(own: NodeInfo, live: readonly NodeInfo[]): string[] {
  const urls = new Map([[own.store, own.base_url]]);
  return live.flatMap(({ store, base_url: url }) => {
    if (store === "") return []; // a Go node
    const other = urls.get(store);
    urls.set(store, url);
    if (other === undefined) return [];
    return [
      `${other} and ${url} have copies of one data folder, so their replicas count as one: stop ` +
        "one of them, delete cask.json in its data folder, and start it",
    ];
  });
}

import { WHOLE_RANGE } from "../../core/key-range.ts";
import { idOf, movesBetween, type PlacementTable, uuidsIn } from "../../dht/placement/table.ts";
import type { LocalPeer } from "../../dht/replica/local-peer.ts";
import type { OperatorContext } from "../serving/context.ts";

/** The number of replicas whose sizes are read for an estimate. */
const SAMPLE_COUNT = 100;

/**
 * The response of `GET /placement/`: what each node and zone has, and would have with the next
 * table. With the ring, the first table that would be made. `bytes` is null if this node has
 * nothing to estimate it from.
 */
export async function placementJson(context: OperatorContext) {
  const { cluster, coordinator, placements } = context;
  const { current, next } = await coordinator.tables();
  const bytes = await bytesPerReplica(context, copiesOf(current, (uuid) => uuid).get(cluster.uuid) ?? 0);
  const share = (partitions: number) => ({ partitions, bytes: bytes === null ? null : Math.round(partitions * bytes) });
  const zones = new Map([...current.nodes, ...next.nodes].map(({ uuid, zone }) => [uuid, zone ?? null]));
  const compared = <T>(groupOf: (uuid: string) => T) => {
    const before = copiesOf(current, groupOf);
    const after = copiesOf(next, groupOf);
    return [...new Set([...zones.keys()].map(groupOf))].map(
      (group) => [group, { now: share(before.get(group) ?? 0), next: share(after.get(group) ?? 0) }] as const,
    );
  };
  return {
    placement: placements.usesTable ? "table" : "ring",
    id: placements.table && idOf(placements.table),
    note: "bytes are estimated from the replicas of this node",
    nodes: compared((uuid) => uuid).map(([uuid, shares]) => ({ uuid, zone: zones.get(uuid) ?? null, ...shares })),
    zones: compared((uuid) => zones.get(uuid) ?? null).map(([zone, shares]) => ({ zone, ...shares })),
    moves: share(movesBetween(current, next)),
    table: current,
  };
}

export type ShownPlacement = Awaited<ReturnType<typeof placementJson>>;

/** Returns how many copies of partitions each node, or group of nodes, has. */
function copiesOf<T>(table: PlacementTable, groupOf: (uuid: string) => T): Map<T, number> {
  const counts = new Map<T, number>();
  for (const uuid of uuidsIn(table).flat()) counts.set(groupOf(uuid), (counts.get(groupOf(uuid)) ?? 0) + 1);
  return counts;
}

/**
 * Estimates the bytes of a partition on a node from its first blobs, which are a fair sample because hashes are random.
 */
async function bytesPerReplica(
  { antiEntropy, localPeer }: OperatorContext,
  ownPartitions: number,
): Promise<number | null> {
  const { keys: count } = antiEntropy.status().inventory;
  if (count === null || count === 0 || ownPartitions === 0) return null;
  const size = await meanSize(localPeer);
  return size === null ? null : (size * count) / ownPartitions;
}

async function meanSize(localPeer: LocalPeer): Promise<number | null> {
  const { keys } = await localPeer.keysIn(WHOLE_RANGE);
  const sizes = (await localPeer.has(keys.slice(0, SAMPLE_COUNT))).flatMap((replica) =>
    replica.state === "present" && replica.sizeBytes !== null ? [replica.sizeBytes] : [],
  );
  return sizes.length === 0 ? null : sizes.reduce((sum, size) => sum + size, 0) / sizes.length;
}

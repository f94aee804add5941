import type { ClusterSpace } from "../schemas/status.ts";
import { extraReplicaBytesOf, type ObjectSizes, sumOf } from "./space.ts";
import type { Survey } from "./survey.ts";

/** Where the space of the cluster is, and whether it could absorb the loss of any machine. */
export function clusterSpaceOf(survey: Survey, sizes: ObjectSizes): ClusterSpace {
  const spaces = [...survey.reports.values()].flatMap(({ space }) => space ?? []);
  // What a lone machine can lose is a drive.
  const losses =
    survey.machines.length > 1 ? survey.machines.map(({ nodes }) => nodes) : survey.nodes.map(({ uuid }) => [uuid]);
  // While a machine is down, losing no further one may be what needs the most room.
  const shortfalls = [[], ...losses].flatMap((lost) => shortfallWithout(lost, survey, sizes) ?? []);
  return {
    current_bytes: sizes.currentBytes,
    history_bytes: sizes.historyBytes,
    extra_replica_bytes: sumOf(spaces, extraReplicaBytesOf),
    reclaimable_bytes: sumOf(spaces, ({ reclaimableBytes }) => reclaimableBytes),
    repair_waits: survey.nodes.some(({ waitsForSpace }) => waitsForSpace),
    shortfall_bytes: shortfalls.length === 0 ? null : Math.max(...shortfalls),
  };
}

/**
 * Estimates how many bytes of replicas would find no room if these nodes left, together with those that are down or
 * draining. Returns null if a running node does not report its space.
 */
export function shortfallWithout(leaving: readonly string[], survey: Survey, sizes: ObjectSizes): number | null {
  // Every node has every blob already.
  if (survey.nodes.length <= survey.replication) return 0;
  const nodes = [];
  for (const { uuid, isDraining } of survey.nodes.filter(({ isUp }) => isUp)) {
    const space = survey.reports.get(uuid)?.space;
    if (!space || space.replicas === null) return null;
    nodes.push({ ...space, replicas: space.replicas, isStaying: !isDraining && !leaving.includes(uuid) });
  }
  const ownedCount = sumOf(nodes, ({ replicas, extraReplicas }) => replicas - extraReplicas);
  if (ownedCount === 0) return 0;
  const blobsCount = Math.max(sizes.versionsCount, ownedCount / Math.min(survey.replication, nodes.length));
  const sampledBytes = sumOf(nodes, ({ storedBytes }) => storedBytes ?? 0) / sumOf(nodes, ({ replicas }) => replicas);
  const dataBytes = dataBytesOf(sizes, blobsCount, sampledBytes);
  const blobBytes = dataBytes / blobsCount;

  const staying = nodes.filter(({ isStaying }) => isStaying);
  const capacityBytes = sumOf(staying, ({ replicas, reclaimableBytes, roomBytes }) => {
    const usableBytes = replicas * blobBytes + reclaimableBytes + (roomBytes ?? Number.POSITIVE_INFINITY);
    // However large a drive is, it holds each blob only once.
    return Math.min(usableBytes, dataBytes);
  });
  const neededBytes = Math.min(survey.replication, staying.length) * dataBytes;
  return Math.max(0, Math.round(neededBytes - capacityBytes));
}

/**
 * The size of all blobs, without replicas. The metadata has the exact size of objects. The scrub's average,
 * `sampledBytes`, can be far off, so it only serves for blobs that were stored by hash.
 */
function dataBytesOf(sizes: ObjectSizes, blobsCount: number, sampledBytes: number): number {
  const objectBytes = sizes.currentBytes + sizes.historyBytes;
  const otherBytes = (blobsCount - sizes.versionsCount) * sampledBytes;
  // The other blobs may just as well be the parts of multipart objects, which must not count twice.
  const unexplainedBytes = Math.max(0, blobsCount * sampledBytes - objectBytes);
  return objectBytes + Math.min(otherBytes, unexplainedBytes);
}

/**
 * How much data fits with all its replicas. However large a drive is, it holds only one, and the others need room for
 * the rest.
 */
export function usableBytesOf(driveBytes: readonly number[], replication: number): number {
  if (driveBytes.length === 0) return 0;
  const largestFirst = driveBytes.toSorted((a, b) => b - a);
  const replicaCount = Math.min(replication, driveBytes.length);
  let usableBytes = Number.POSITIVE_INFINITY;
  for (let skipped = 0; skipped < replicaCount; skipped++) {
    usableBytes = Math.min(usableBytes, sumOf(largestFirst.slice(skipped), Number) / (replicaCount - skipped));
  }
  return Math.floor(usableBytes);
}

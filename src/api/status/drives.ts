/** The sizes of the drives, and what data takes on them. */

import type { DriveUsage } from "../schemas/usage.ts";
import type { StatusContext } from "../serving/context.ts";
import { extraReplicaBytesOf, sumOf } from "./space.ts";
import { type Survey, takeSurvey } from "./survey.ts";

export interface DriveSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
}

/** Returns the space of each node's disk, by UUID. It leaves out nodes that are down, or have no disk. */
export function spaceByNode({ cluster, writes }: StatusContext, { overviews }: Survey): Map<string, DriveSpace> {
  const spaces = new Map<string, DriveSpace>();
  for (const [uuid, { freeBytes, totalBytes }] of [[cluster.uuid, writes] as const, ...overviews]) {
    if (freeBytes !== null && totalBytes !== null) spaces.set(uuid, { freeBytes, totalBytes });
  }
  return spaces;
}

/** Counts a disk that several nodes share once. Returns null if there is no disk. */
export function sumOfDisks(spaces: ReadonlyMap<string, DriveSpace>, { reports }: Survey): DriveSpace | null {
  const byDisk = new Map([...spaces].map(([uuid, space]) => [reports.get(uuid)?.disk ?? uuid, space]));
  const disks = [...byDisk.values()];
  if (disks.length === 0) return null;
  return {
    freeBytes: sumOf(disks, ({ freeBytes }) => freeBytes),
    totalBytes: sumOf(disks, ({ totalBytes }) => totalBytes),
  };
}

/**
 * Estimates what so many bytes take with their replicas. If they are all that the cluster has, the estimate includes
 * extra replicas and deleted data that compaction has not freed, which belong to no bucket.
 */
export async function driveUsageOf(context: StatusContext, bytes: number, isEverything: boolean): Promise<DriveUsage> {
  const survey = await takeSurvey(context);
  const replicas = Math.min(survey.replication, survey.nodes.length);
  const reported = [...survey.reports.values()].flatMap(({ space }) => space ?? []);
  const surplusBytes = sumOf(reported, (space) => extraReplicaBytesOf(space) + space.reclaimableBytes);
  const disks = sumOfDisks(spaceByNode(context, survey), survey);
  return {
    bytes: bytes * replicas + (isEverything ? surplusBytes : 0),
    estimated: true,
    replicas,
    free_bytes: disks?.freeBytes ?? null,
    total_bytes: disks?.totalBytes ?? null,
  };
}

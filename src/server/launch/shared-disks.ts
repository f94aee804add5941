import { diskIdOf } from "../../core/system/disk-id.ts";

/**
 * Returns a warning for each disk that holds several drives. Placement and quorums count drives, so they would take
 * replicas on one disk for independent ones.
 */
export function sharedDiskWarnings(folders: readonly string[], diskOf = diskIdOf): string[] {
  const byDisk = Map.groupBy(folders, (folder) => diskOf(folder));
  byDisk.delete(undefined);
  const sharing = [...byDisk.values()].filter((group) => group.length > 1);
  return sharing.map(
    (group) =>
      `the drives ${group.join(", ")} are on one disk, whose failure takes the replicas of all of them. ` +
      "Mount a disk of its own for each drive, unless this server is only a trial",
  );
}

import { MIB } from "./limits.ts";

/**
 * The space policy: what a volume's free space may be used for. Every writer asks it, so that all of them give way in
 * one order. docs/disk-space.md states that order for operators.
 */

/**
 * - `garbage`: deleted data that waits in segments until compacting them is cheap.
 * - `extra-replica`: a replica beyond CASK_REPLICATION, which the default of CASK_MAX_REPLICATION tolerates.
 * - `rebalance`: a replica that moves to its owner, or stands in for one on a node that is down or short of space.
 * - `history`: deleted and overwritten objects, with CASK_HISTORY_GIVES_WAY.
 * - `repair`: a replica that a blob lacks although no node is missing, or that a drain needs.
 * - `upload`: a replica of a client's upload.
 * - `rescue`: another replica of a blob that is left on one machine.
 * - `stage`: a large upload on its way through this node.
 * - `reclaim`: what deletions and compaction write in order to free space.
 */
export type SpaceUse = ReplicaUse | "garbage" | "history" | "stage" | "reclaim";

/** Why a replica is written, from the least to the most important reason. */
export const REPLICA_PURPOSES = ["rebalance", "repair", "upload", "rescue"] as const;
export type ReplicaPurpose = (typeof REPLICA_PURPOSES)[number];

const REPLICA_USES = ["extra-replica", ...REPLICA_PURPOSES] as const;
type ReplicaUse = (typeof REPLICA_USES)[number];

/** The most important thing for which a volume has no room. It has none for the earlier ones either. */
export const SHORTAGES = [...REPLICA_USES, "metadata"] as const;
export type Shortage = (typeof SHORTAGES)[number];

export interface VolumeSize {
  readonly totalBytes: number;
  /** CASK_KEEP_FREE. */
  readonly keepFreeBytes: number;
  /** Repair stops before history gives way. */
  readonly sparesHistory?: boolean;
}

export interface VolumeSpace extends VolumeSize {
  readonly freeBytes: number;
}

const GIB = 1_024 * MIB;

/** A volume that has refused uploads accepts them again with this many times CASK_KEEP_FREE. */
export const RESUME_FACTOR = 1.1;

/** The bytes that a use may still take. If they are negative, that much must be freed first. */
export function roomFor(use: SpaceUse, volume: VolumeSpace): number {
  return volume.freeBytes - reserveFor(use, volume);
}

/** The free bytes that a use must leave for more important ones. */
export function reserveFor(use: SpaceUse, volume: VolumeSize): number {
  switch (use) {
    case "garbage":
    case "extra-replica":
      return reserveForAllUploads(volume) + 3 * headroomOf(volume);
    case "rebalance":
      return reserveForAllUploads(volume) + headroomOf(volume);
    case "history":
      return reserveForAllUploads(volume) + historyMarginOf(volume);
    case "repair":
      if (volume.sparesHistory) return reserveFor("history", volume) + historyMarginOf(volume) / 2;
      // Less than for history, or a volume that history keeps full could never catch up after a restart.
      return reserveForAllUploads(volume) + historyMarginOf(volume) / 2;
    case "upload":
      return volume.keepFreeBytes;
    case "rescue":
      return volume.keepFreeBytes / 2;
    case "stage":
      return stageReserveOf(volume.totalBytes);
    case "reclaim":
      return 0;
  }
}

/** The reserve for "stage", for callers that don't know CASK_KEEP_FREE. */
export function stageReserveOf(totalBytes: number): number {
  return Math.min(64 * MIB, Math.floor(totalBytes / 16));
}

/** What compaction or a checkpoint may write before it frees anything. The other half is for concurrent deletions. */
export function copyRoomOf(volume: VolumeSpace): number {
  return Math.floor(roomFor("reclaim", volume) / 2);
}

/** The ballast file counts as free space, so it must lie within the reserve of every use but "reclaim". */
export function ballastBytesOf(volume: VolumeSize): number {
  return Math.floor(Math.min(reserveFor("rescue", volume), reserveFor("stage", volume) / 2));
}

/**
 * What the metadata of new objects leaves free beside the ballast. It is more than the ballast releases at a time, so
 * that such rows can't take the space that was released for a deletion.
 */
export function metadataMarginOf(totalBytes: number): number {
  return Math.min(2 * MIB, Math.floor(totalBytes / 32));
}

/**
 * How much a volume should move to others, so that its metadata can grow. It then still has less room than repair needs
 * to send replicas back.
 */
export function handoverBytesOf(volume: VolumeSpace): number {
  const metadataReserveBytes = ballastBytesOf(volume) + 1.5 * metadataMarginOf(volume.totalBytes);
  return Math.max(reserveFor("rescue", volume), metadataReserveBytes) - volume.freeBytes;
}

/** Even the ballast is used up, or the volume never had one. */
export function isExhausted(volume: VolumeSpace): boolean {
  return roomFor("reclaim", volume) < MIB;
}

/**
 * The size of a segment. Smaller ones need less room to be compacted, but a volume has only 2^24 segment ids. At this
 * size, they last until a volume of up to 16 GiB has been overwritten 262,144 times.
 */
export function segmentBytesOf(totalBytes: number): number {
  return Math.min(256 * MIB, Math.max(MIB, Math.floor(totalBytes / 64)));
}

/** With more free space than this, a volume accepts large uploads too, even if it was full before. */
export function reserveForAllUploads(volume: VolumeSize): number {
  return Math.max(RESUME_FACTOR * volume.keepFreeBytes, reserveFor("stage", volume));
}

/**
 * The space that rebalancing leaves for uploads: a tenth of the volume. It is capped in proportion to CASK_KEEP_FREE,
 * so that operators can lower it where cask shares a large disk with other data.
 */
export function headroomOf({ totalBytes, keepFreeBytes }: VolumeSize): number {
  const usableBytes = Math.max(0, totalBytes - keepFreeBytes);
  return Math.min(usableBytes / 10, Math.max(GIB, 100 * keepFreeBytes));
}

/** History gives way this much earlier than it must, for replicas from peers and uploads of unknown size. */
function historyMarginOf(volume: VolumeSize): number {
  return Math.min(headroomOf(volume) / 2, GIB);
}

/** Whether a volume with this shortage has no room for `use`. */
export function isShortOf(use: Shortage, shortage: Shortage | undefined): boolean {
  return shortage !== undefined && SHORTAGES.indexOf(use) <= SHORTAGES.indexOf(shortage);
}

/**
 * Whether a replica may be written. The last one may cross the limit of its purpose, because a volume that refused it
 * would report no shortage, and peers would keep trying. Background work must not cross the next limit too.
 */
export function admitsReplica(purpose: ReplicaPurpose, sizeBytes: number, volume: VolumeSpace): boolean {
  if (roomFor(purpose, volume) < 0) return false;
  if (purpose === "rebalance") return sizeBytes <= roomFor("history", volume);
  if (purpose === "repair" && volume.sparesHistory && sizeBytes > roomFor("history", volume)) return false;
  // With a small CASK_KEEP_FREE, handover begins before uploads stop, and would send the replica away again.
  if (purpose === "repair") return sizeBytes <= Math.min(roomFor("upload", volume), -handoverBytesOf(volume));
  if (purpose === "rescue") return sizeBytes <= roomFor("reclaim", volume) - ballastBytesOf(volume);
  return true;
}

/** A shortage ends a little later than it begins, because each change makes all nodes compare their replicas. */
export function shortageOf(volume: VolumeSpace, before: Shortage | undefined): Shortage | undefined {
  return REPLICA_USES.findLast((use) => {
    const hysteresisBytes = Math.abs(reserveFor(use, volume) - volume.keepFreeBytes) / 10;
    return roomFor(use, volume) < (isShortOf(use, before) ? hysteresisBytes : 0);
  });
}

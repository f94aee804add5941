/**
 * A blob, or one replica of it, can end in several ways. Each leaves its own trace in its own place, because their
 * lifetimes differ. This file says what each trace means. To confuse two of them loses data: a trace that wrongly
 * refuses repair lets the last replica rot, and one that wrongly excuses a loss lets the backup drop its copy.
 */

import type { Key } from "../../core/key.ts";
import type { ReplicaPurpose } from "../../core/space-policy.ts";
import type { Deletion, Tombstone } from "../peer/peer.ts";

interface Effects {
  readonly refusesUpload: boolean;
  /** The node takes no replica from repair, a drain or a handover. */
  readonly refusesRepair: boolean;
  /** If no node has the blob, nobody is alerted, and the next snapshot drops it. */
  readonly excusesLoss: boolean;
}

export const FATES = {
  /** An operator has deleted a standalone blob for good. A replicated record, until the ban is lifted. */
  banned: { refusesUpload: true, refusesRepair: true, excusesLoss: true },
  /** The data of an ended object was garbage-collected. Each node's table `deleted_blobs`, for 90 days. */
  collected: { refusesUpload: true, refusesRepair: true, excusesLoss: true },
  /** The list of a clean-up lacks a standalone blob, which is still served. Each node's table `clean_up_marks`. */
  marked: { refusesUpload: false, refusesRepair: false, excusesLoss: false },
  /**
   * A clean-up has deleted a standalone blob. Each node's table `tombstones`, for 90 days. The blob may have been
   * stored again on other nodes, so it takes the tombstones of nearly all members to excuse its loss.
   */
  tombstone: { refusesUpload: false, refusesRepair: false, excusesLoss: true },
  /** A backup or a quarantine names a standalone blob that no node has. A replicated record, until it is back. */
  missing: { refusesUpload: false, refusesRepair: false, excusesLoss: false },
  /** An operator has given a missing blob up, or lifted its ban. A replicated record, until the blob is back. */
  acceptedLoss: { refusesUpload: false, refusesRepair: false, excusesLoss: true },
  /** An upload has failed, and may have left other bytes with the same SHA-1. See `blobs/rejected-uploads.ts`. */
  rejectedUpload: { refusesUpload: false, refusesRepair: false, excusesLoss: false },
  /** This node is about to delete an extra replica. A new replica cancels that. See `trim-marks.ts`. */
  trimming: { refusesUpload: false, refusesRepair: false, excusesLoss: false },
  /** This node's replica was damaged. The backend keeps its bytes apart. */
  quarantined: { refusesUpload: false, refusesRepair: false, excusesLoss: false },
  /** Something other than cask has deleted this node's replica. See `storage/inventory.ts`. */
  vanished: { refusesUpload: false, refusesRepair: false, excusesLoss: false },
} as const satisfies Record<string, Effects>;

export type Fate = keyof typeof FATES;

/**
 * `store`: the blob was uploaded or repaired, or another node relies on the replica here. `read`: a download relies on
 * it. `answer`: this node answers a download, for which any node may have the replica.
 */
export type BlobUse = "store" | "read" | "answer";

/**
 * The fates that the metadata database holds, which is all that this folder knows of it. The last four of the table
 * have no effect on other parts, and stay with the files that it names. Each method throws if the answer is unknown.
 */
export interface BlobFates {
  deletionOf(key: Key): Deletion | null;
  tombstoneOf(key: Key): Tombstone | null;
  isLossAccepted(key: Key): boolean;
  /** Whether the blob has a mark or a tombstone here. A clean-up may then delete it, or be doing so elsewhere. */
  isEndangered(key: Key): boolean;
  /**
   * Durably removes the mark and the tombstone. The caller must know of a replica that no clean-up is about to delete,
   * because this node then serves the blob without asking.
   */
  noteUse(key: Key, use: BlobUse): Promise<void>;
}

/** Whether this node refuses a replica that comes for this purpose. */
export function refusesReplica(fates: BlobFates, key: Key, purpose: ReplicaPurpose): boolean {
  const deletion = fates.deletionOf(key);
  return deletion !== null && FATES[deletion][purpose === "upload" ? "refusesUpload" : "refusesRepair"];
}

/** Whether this node alone can tell that nobody misses the blob. Its own tombstone is not enough for that. */
export function excusesLoss(fates: BlobFates, key: Key): boolean {
  const fate = fates.deletionOf(key) ?? (fates.isLossAccepted(key) ? "acceptedLoss" : "missing");
  return FATES[fate].excusesLoss;
}

/** Like `isLossAccepted`, for a shortcut that can do without an answer. It counts "unknown" as true. */
export function mayBeAcceptedLoss(fates: Pick<BlobFates, "isLossAccepted">, key: Key): boolean {
  try {
    return fates.isLossAccepted(key);
  } catch (_reportedWithoutTheShortcut) {
    return true;
  }
}

/** Like `isEndangered`, for a shortcut that can do without an answer. It counts "unknown" as true. */
export function mayBeEndangered(fates: Pick<BlobFates, "isEndangered">, key: Key): boolean {
  try {
    return fates.isEndangered(key);
  } catch (_reportedWithoutTheShortcut) {
    return true;
  }
}

/** How much space the rows of a peer need, and whether the disk has it. */

import { CaskError } from "../../../core/errors.ts";
import { KIB, MIB } from "../../../core/limits.ts";
import { metadataMarginOf } from "../../../core/space-policy.ts";
import type { VersionRecord } from "../protocol/replication-protocol.ts";
import type { SqliteFile } from "./sqlite-file.ts";

/** Rows up to this size are *few*: they fit into one step of the ballast, together with their log. */
export const FEW_ROWS_BYTES = 256 * KIB;

/** A transaction writes its pages to the log, and later to the database. */
export const WITH_LOG_FACTOR = 2;

/** With this much to spare, the pages that wait in the log are not worth counting. */
const PLENTY_BYTES = 256 * MIB;

/** Estimates the space of a row with its index entries. The factors are measured. */
export function storedBytesOf({ bucket, name, details }: VersionRecord): number {
  const keyBytes = bucket.length + Buffer.byteLength(name);
  const textBytes = keyBytes + Buffer.byteLength(details);
  const overflowPageBytes = textBytes > 950 ? 4_096 : 0;
  return Math.ceil(1.15 * textBytes) + 4 * keyBytes + overflowPageBytes + 320;
}

/** The most space that one transaction with these rows takes. */
export function writtenBytesOf(versions: readonly VersionRecord[]): number {
  return WITH_LOG_FACTOR * versions.reduce((sum, version) => sum + storedBytesOf(version), 0);
}

/** Throws NO_SPACE unless the database can grow by this much, and still leave the space for deletions. */
export function requireRoom(db: SqliteFile, neededBytes: number): void {
  const { freeBytes, totalBytes } = db.diskSpace();
  if (freeBytes > neededBytes + PLENTY_BYTES) return;
  if (Math.min(freeBytes, db.freeBytes() - neededBytes) >= metadataMarginOf(totalBytes)) return;
  throw diskIsFull();
}

/**
 * Makes a write throw NO_SPACE if its new pages fit into the log, but not into the database as well. That log could
 * never start over, and would take all space that is released for deletions.
 */
export function leavingRoomForCheckpoint<Args extends unknown[], Result>(
  write: (db: SqliteFile, ...args: Args) => Result,
): typeof write {
  return (db, ...args) => {
    if (db.diskSpace().freeBytes > PLENTY_BYTES) return write(db, ...args);
    const beforeBytes = db.freeBytes();
    const result = write(db, ...args);
    const afterBytes = db.freeBytes();
    const growthBytes = beforeBytes - afterBytes;
    if (growthBytes > 0 && afterBytes < growthBytes) throw diskIsFull();
    return result;
  };
}

function diskIsFull(): CaskError {
  return new CaskError("NO_SPACE", "the disk is full, and its last space is kept for deletions");
}

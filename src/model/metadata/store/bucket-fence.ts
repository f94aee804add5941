/**
 * Keeps new versions and settings out of a bucket that is being deleted. `buckets/bucket-deletion.ts` puts up the
 * fence, and has the argument. The transaction that publishes a version looks for the fence, so on each node a version
 * comes either before the fence or not at all.
 */

import { CaskError } from "../../../core/errors.ts";
import { collection } from "../collection.ts";
import { SYSTEM_BUCKET } from "../object-version.ts";
import { deletionsOf, hasMissedDeletion, SETTINGS_CHANGES } from "./bucket-deletions.ts";
import { DIFFERENCE_MAX_MS } from "./cluster-clock.ts";
import { detailsOf, isMarkerRow } from "./format/codec.ts";
import { LIVE, type NewVersion } from "./format/stored-row.ts";
import { after } from "./lists.ts";
import { timeOfId } from "./order.ts";
import type { SqliteFile } from "./sqlite-file.ts";

/** A key is the bucket, a slash, and a version id that identifies the request. */
export const FENCES = collection("bucket-fences/", {});

/** A fence that a crashed node has left behind stops counting after this time. */
export const FENCE_MS = 30_000;

const FENCE_ROWS = `SELECT id, name, changed_ms FROM versions INDEXED BY live
  WHERE state = ${LIVE} AND bucket = '${SYSTEM_BUCKET}' AND name >= ? AND name < ?`;

/**
 * Returns the keys of a bucket's fences that count at this time. Each node measures a fence from when it learned of it,
 * so clock skew does not shorten it. The time in the id rules out old fences, of which a new node learns much later.
 */
export function standingFences(db: SqliteFile, bucket: string, nowMs: number): string[] {
  const prefix = `${FENCES.prefix}${bucket}/`;
  const rows = db.all<{ id: string; name: string; changed_ms: number }>(FENCE_ROWS, prefix, after(prefix) as string);
  return rows
    .filter((row) => nowMs < row.changed_ms + FENCE_MS)
    .filter((row) => nowMs < timeOfId(row.id) + FENCE_MS + 2 * DIFFERENCE_MAX_MS)
    .map((row) => row.name.slice(FENCES.prefix.length));
}

/**
 * Whether the bucket of an unpublished version is being deleted, or was deleted after its upload began. The id alone
 * does not show that: an upload may begin after the deleting node has chosen the deletion's id, and before it hears of
 * it.
 */
export function isFencedOff(db: SqliteFile, upload: Pick<NewVersion, "bucket" | "id" | "details">, nowMs = db.nowMs) {
  const { bucket, id } = upload;
  if (bucket === SYSTEM_BUCKET) return false;
  if (standingFences(db, bucket, nowMs).length > 0) return true;
  const deletions = deletionsOf(db, bucket);
  return deletions.some((deleted) => id < deleted.id) || hasMissedDeletion(deletions, upload);
}

/**
 * Like `isFencedOff`, for the record that comes with each change of a bucket's settings. The caller has looked at the
 * fence already. But its cached settings may be older than the database, and a deletion may arrive before its write.
 */
export function isChangeFencedOff(db: SqliteFile, { name, sizeBytes, details }: NewVersion): boolean {
  // A delete marker comes from the deletion itself.
  if (!name.startsWith(SETTINGS_CHANGES.prefix) || isMarkerRow({ size: sizeBytes })) return false;
  const bucket = name.slice(SETTINGS_CHANGES.prefix.length);
  if (standingFences(db, bucket, db.nowMs).length > 0) return true;
  const { follows } = detailsOf(details).metadata;
  return (follows ?? "") < (deletionsOf(db, bucket).at(-1)?.id ?? "");
}

export function fencedOff(bucket: string): CaskError {
  return new CaskError("DONT_KNOW", `nothing was changed, because another request is deleting ${bucket}: try again`);
}

/** Restores from a backup: puts a version back at its former position, or replaces its lost blobs. */

import type { ObjectPart } from "../../object-version.ts";
import { publishOrdered } from "../changes.ts";
import { newStamp } from "../events/stamps.ts";
import { isIntact } from "../format/checksum.ts";
import { decodeObject, decodePublication, detailsOf } from "../format/codec.ts";
import { publishedDetails, republishedDetails } from "../format/details-updates.ts";
import { IS_NULL_VERSION } from "../format/predicates.ts";
import { LIVE, type NewVersion, NONCURRENT, OPEN, type StoredDetails } from "../format/stored-row.ts";
import { compareOrders, idAt, LOWEST_ORDER } from "../order.ts";
import { liveRowOf, rowOf, update } from "../rows.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { latestVersionOf } from "./current-version.ts";
import { newNonce } from "./nonces.ts";

/** A version's position among those of its object. Snapshots and restore requests carry it in the stored spelling. */
export interface Placement extends Pick<StoredDetails, "isVersioned" | "timesMs" | "foreignId" | "order"> {
  readonly shownMs: number;
}

/** Returns false if the id has ended, or if one null version would supersede another. */
export function place(db: SqliteFile, row: NewVersion, placement: Placement): boolean {
  const { id, bucket, name } = row;
  const { isVersioned, foreignId } = placement;
  const state = rowOf(db, id)?.state ?? OPEN;
  if (state !== OPEN) return state === LIVE || state === NONCURRENT;
  if (!isVersioned && hasNullVersion(db, bucket, name)) return false;
  const latest = latestVersionOf(db, bucket, name);
  const saved = decodePublication(id, placement);
  const hidesNewer =
    latest && latest.publication.atMs > saved.atMs && compareOrders({ id, publication: saved }, latest) > 0;
  // A delete marker has no blob, and so no nonce yet. It needs one to win against a former row that is not purged.
  const nonce = detailsOf(row.details).nonce === undefined ? newNonce(db, id, idAt(db.nowMs)) : undefined;
  const details = publishedDetails(row, {
    atMs: saved.atMs,
    order: hidesNewer ? LOWEST_ORDER : placement.order && saved.order,
    // With `isVersioned` set, all nodes recompute the current version, even for a lone delete marker.
    isVersioned: isVersioned ?? false,
    foreignId,
    clockReadingsMs: placement.timesMs,
    restoreReadingsMs: db.timesMs,
    nonce,
    eventStamp: newStamp(db, bucket),
  });
  publishOrdered(db, { ...row, details });
  return true;
}

export function hasNullVersion(db: SqliteFile, bucket: string, name: string): boolean {
  return [`live WHERE state = ${LIVE}`, `kept_null WHERE state = ${NONCURRENT}`].some((set) =>
    db.get(`SELECT 1 FROM versions INDEXED BY ${set} AND bucket = ? AND name = ? AND ${IS_NULL_VERSION}`, bucket, name),
  );
}

/**
 * Gives a version other blobs with the same content, unless its parts differ from `former`. It is republished a
 * millisecond later with its former order, so it wins on all nodes, except against a change of its lock.
 */
export function replaceParts(db: SqliteFile, id: string, former: readonly ObjectPart[], parts: readonly ObjectPart[]) {
  const row = liveRowOf(db, id);
  if (!row || !isIntact(row)) return false;
  const version = decodeObject(row);
  if (JSON.stringify(version.details.parts) !== JSON.stringify(former)) return false;
  return update(db, id, { details: republishedDetails(row, parts) });
}

/** Restores from a backup: puts a version back at its former position, or replaces its lost blobs. */

import type { ObjectDetails, ObjectPart } from "../../object-version.ts";
import { publishOrdered } from "../changes.ts";
import { isIntact, publishedDetails, timesOf, updatedDetails } from "../codec.ts";
import { newStamp } from "../events/stamps.ts";
import { compareOrders, idAt, type Order, orderOf, publishedMsOf } from "../order.ts";
import { detailsOf, liveRowOf, rowOf, update } from "../rows.ts";
import { IS_NULL_VERSION, LIVE, type NewVersion, NONCURRENT, OPEN, versionOf } from "../schema.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { topOf } from "./current-version.ts";

/** The details that determine a version's position among those of its object. */
export interface Placement extends Pick<ObjectDetails, "isVersioned" | "timesMs" | "foreignId"> {
  readonly shownMs: number;
  readonly order?: Order | undefined;
}

/** Sorts before all rows, even one that a conditional write created under an unused key. */
const FIRST: Order = [0, "", 0];

/** Returns false if the id has ended, or if one null version would supersede another. */
export function place(
  db: SqliteFile,
  row: NewVersion,
  { shownMs, timesMs, order, isVersioned, foreignId }: Placement,
): boolean {
  const { id, bucket, name } = row;
  const state = rowOf(db, id)?.state ?? OPEN;
  if (state !== OPEN) return state === LIVE || state === NONCURRENT;
  if (!isVersioned && hasNullVersion(db, bucket, name)) return false;
  const latest = topOf(db, bucket, name);
  const own = { id, details: { shownMs, ...(order && { order }) } };
  const hidesNewer = latest && publishedMsOf(latest) > shownMs && compareOrders(own, latest) > 0;
  // With `isVersioned` set, all nodes recompute the current version, even for a lone delete marker.
  const place = { order: hidesNewer ? FIRST : order, isVersioned: isVersioned ?? false };
  // A delete marker has no blob, and so no nonce yet. It needs one to win against a former row that is not purged.
  const nonce = detailsOf(row.details).nonce === undefined ? idAt(db.nowMs) : undefined;
  const fixed = { ...place, foreignId, timesMs, restoredMs: db.timesMs, nonce, born: newStamp(db, bucket) };
  publishOrdered(db, { ...row, details: publishedDetails(row, shownMs, fixed) });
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
  const version = versionOf(row);
  if (JSON.stringify(version.details.parts) !== JSON.stringify(former)) return false;
  const republished = { order: orderOf(version), shownMs: publishedMsOf(version) + 1, timesMs: timesOf(version) };
  return update(db, id, { details: updatedDetails(row, { parts, ...republished }) });
}

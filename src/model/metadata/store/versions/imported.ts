/**
 * The reads and writes of `cask import`. Its writes have no event stamps, and its changes of attributes have no real
 * time. So they cause no notifications, and whatever has a stamp or a time was done in cask.
 */

import { type Lock, lockOf, type ObjectAttributes, type Version } from "../../object-version.ts";
import type { ObjectLocation } from "../../protocol/metadata-protocol.ts";
import type { Vector } from "../../protocol/replication-protocol.ts";
import { publishOrdered } from "../changes.ts";
import { countEvents } from "../events/pages.ts";
import { hasPurgedEvents } from "../events/purged-events.ts";
import { hasStamp } from "../events/stamps.ts";
import { isIntact } from "../format/checksum.ts";
import { decodePublication, decodeVersion, detailsOf, kindOfSize, withoutParts } from "../format/codec.ts";
import { publishedDetails, withAttributes } from "../format/details-updates.ts";
import { hasEvent, IS_NULL_VERSION, STAMPS, stampIn } from "../format/predicates.ts";
import { GONE, LIVE, type NewVersion, NONCURRENT, OPEN, type VersionRow } from "../format/stored-row.ts";
import { lastRows } from "../lists.ts";
import { compareOrders, idAt, orderAfter } from "../order.ts";
import { end, liveRowOf, rowOf, update } from "../rows.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { expanded } from "../version-vectors.ts";
import { arrange, isOfHistory } from "./current-version.ts";
import { refusalByLock } from "./locks.ts";
import { newNonce } from "./nonces.ts";
import type { Placement } from "./placing.ts";
import { versioningOf } from "./versioning.ts";

/**
 * An import counts its changes of attributes from 1. Any clock shows more than this, so a client's change always wins.
 */
const COUNTED_CHANGES_MAX = 2 ** 32;

/** The versions of one object are compared in memory. */
export const IMPORTED_VERSIONS_MAX_COUNT = 50_000;

const SCANNED_EVENTS_MAX_COUNT = 2_000;

export const CHANGED_IN_CASK = "it was changed in cask, and stays as it is";

const rowsIn = (sets: readonly string[]) =>
  sets.map((set) => `SELECT * FROM versions INDEXED BY ${set} AND bucket = ?1 AND name = ?2`).join(" UNION ALL ");

const ALL_OF_KEY = rowsIn([
  `live WHERE state = ${LIVE}`,
  `kept WHERE state = ${NONCURRENT}`,
  `deleted_names WHERE state = ${GONE} AND removed = 0`,
]);

const NULL_OF_KEY = rowsIn([
  `live WHERE state = ${LIVE} AND ${IS_NULL_VERSION}`,
  `kept_null WHERE state = ${NONCURRENT} AND ${IS_NULL_VERSION}`,
]);

/** The reason why nothing was changed, or null after a change. */
export type Refusal = string | null;

/**
 * Returns an object's imported versions, including those that were deleted in cask, and the delete markers of lifecycle
 * rules. Returns null if a client has written the object. `since`, here and below, is the version vector from before
 * the bucket's first import.
 */
export function importedVersions(db: SqliteFile, { bucket, name }: ObjectLocation, since: Vector): Version[] | null {
  const limit = 2 * IMPORTED_VERSIONS_MAX_COUNT;
  const rows = db.all<VersionRow>(`${ALL_OF_KEY} LIMIT ?3`, bucket, name, limit);
  if (rows.length === limit || rows.some((row) => isOfClient(db, row, since))) return null;
  return rows
    .filter(wasPublished)
    .map(versionOf)
    .filter((version) => version.details.foreignId !== undefined || isExpiryMarker(version))
    .filter(({ state, ending }) => state === "live" || isAfter(db, ending?.eventStamp, since));
}

/** Whether something may have been deleted in cask that `importedVersions` no longer finds. */
export function hasForgottenDeletions(db: SqliteFile, bucket: string, since: Vector): boolean {
  const hasCollectedRows = STAMPS.some((name) => {
    const sql = `SELECT ${stampIn(name)} AS stamp, removed FROM versions INDEXED BY ${name}
      WHERE ${hasEvent(name)} AND bucket = ? LIMIT ${SCANNED_EVENTS_MAX_COUNT}`;
    const events = db.all<{ stamp: string; removed: number }>(sql, bucket);
    if (events.length === SCANNED_EVENTS_MAX_COUNT) return countEvents(db, bucket, since, 1) > 0;
    return events.some(({ stamp, removed }) => removed !== 0 && isAfter(db, stamp, since));
  });
  return hasCollectedRows || hasPurgedEvents(db, bucket, since);
}

/**
 * Whether a client or a lifecycle rule has deleted the version with this id. A delete marker that a rule has removed
 * does not count: it must return if the versions that it hides arrive later.
 */
export function wasDeletedInCask(db: SqliteFile, id: string, since: Vector): boolean {
  const row = rowOf(db, id);
  if (row?.state !== GONE || !wasPublished(row)) return false;
  const { kind, ending } = versionOf(row);
  if (kind === "deleteMarker" && ending?.deletedBy === undefined) return false;
  return isAfter(db, ending?.eventStamp, since);
}

/** Publishes a version at its position. A null version replaces the one that was imported before. */
export function placeImported(db: SqliteFile, row: NewVersion, placement: Placement, since: Vector): Refusal {
  const { id, bucket, name } = row;
  if (liveRowOf(db, id)) return null;
  const nullRows = db.all<VersionRow>(NULL_OF_KEY, bucket, name);
  const isTouched = [...lastRows(db, bucket, name), ...nullRows].some((each) => isOfClient(db, each, since));
  if (isTouched || wasDeletedInCask(db, id, since)) return CHANGED_IN_CASK;
  const isMarker = kindOfSize(row.sizeBytes) === "deleteMarker";
  if (!isMarker && rowOf(db, id)?.state !== OPEN) return "its upload was aborted";

  const publication = decodePublication(id, placement);
  let { order } = publication;
  for (const former of nullRows.map(versionOf)) {
    // Beside a version with an id, only a delete marker from before the import must go.
    if (placement.isVersioned && former.details.foreignId !== undefined) continue;
    if (!end(db, former.id, "replaced")) return "the null version that it replaces is locked";
    // A peer may see both rows at once, and keeps the later one.
    const isFormerLater = compareOrders(former, { id, publication }) > 0;
    if (placement.isVersioned === undefined && isFormerLater) order = orderAfter(former.publication.order);
  }
  const details = publishedDetails(row, {
    atMs: publication.atMs,
    order,
    isVersioned: placement.isVersioned,
    foreignId: placement.foreignId,
    restoreReadingsMs: db.timesMs,
    // A delete marker needs a nonce to win against a former row with its id.
    nonce: isMarker ? newNonce(db, id, idAt(db.nowMs)) : undefined,
  });
  publishOrdered(db, { ...row, details });
  return null;
}

/** Identifies an imported version. `certainMs` is a time that most clocks have certainly reached. */
export interface ImportedRow {
  readonly id: string;
  readonly bucket: string;
  readonly since: Vector;
  readonly certainMs: number;
}

/** Replaces the tags, ACL and lock. Like any administrator, an import can't weaken a retention in compliance mode. */
export function amendImported(db: SqliteFile, target: ImportedRow, attributes: ObjectAttributes & Lock): Refusal {
  const row = liveRowOf(db, target.id);
  if (!row || !isUntouched(db, row, target)) return CHANGED_IN_CASK;
  const { acl, tags, retention, legalHold } = attributes;
  const change = { kind: "retention", retention: retention ?? null, mayBypass: true } as const;
  const refusal = refusalByLock(lockOf(versionOf(row)), change, target.certainMs);
  if (refusal === null) update(db, row.id, { details: withAttributes(row, { acl, tags, retention, legalHold }, 0) });
  return refusal;
}

/**
 * Deletes a version that the source has deleted, which shows that its legal hold was lifted there. This needs no
 * consensus: if a client locks the version through another node at the same time, the merge keeps it.
 */
export function removeImported(db: SqliteFile, target: ImportedRow): Refusal {
  const row = liveRowOf(db, target.id);
  if (!row) return null;
  if (!isUntouched(db, row, target)) return CHANGED_IN_CASK;
  const { retention } = lockOf(versionOf(row));
  const refusal = refusalByLock({ retention }, { kind: "destroy", mayBypass: true }, target.certainMs);
  if (refusal !== null) return refusal;
  const ending = { atMs: db.earliestMs, clockReadingsMs: db.disagreeingMs, eventStamp: undefined };
  end(db, row.id, "destroyed", { ending });
  if (isOfHistory(row.details) || versioningOf(db, row.bucket).versioning) arrange(db, row.bucket, row.name);
  return null;
}

function isUntouched(db: SqliteFile, row: VersionRow, { bucket, since }: ImportedRow): boolean {
  if (row.bucket !== bucket || detailsOf(row.details).foreignId === undefined) return false;
  return ![row, ...lastRows(db, bucket, row.name)].some((each) => isOfClient(db, each, since));
}

/** Whether a client may have published the row, or changed its attributes. */
function isOfClient(db: SqliteFile, row: VersionRow, since: Vector): boolean {
  if (!wasPublished(row)) return false;
  if (row.state !== GONE && !isIntact(row)) return true;
  const version = versionOf(row);
  const { eventStamp } = version.publication;
  const isForeign = version.details.foreignId !== undefined;
  if (isExpiryMarker(version)) return false;
  if (eventStamp !== undefined) return isAfter(db, eventStamp, since);
  if (version.state !== "live") return false;
  return !isForeign || hasClientAttributes(version);
}

/** Whether a client has changed the tags, the ACL or the lock of a version. */
export function hasClientAttributes(version: Version): boolean {
  const timesMs = version.kind === "object" ? Object.values(version.attributeTimesMs ?? {}) : [];
  return timesMs.some((ms) => ms > COUNTED_CHANGES_MAX);
}

export function isExpiryMarker({ kind, id, details }: Version): boolean {
  return kind === "deleteMarker" && details.foreignId === undefined && id < idAt(1);
}

function isAfter(db: SqliteFile, stamp: string | undefined, since: Vector): boolean {
  return stamp !== undefined && !hasStamp(expanded(db, since), stamp);
}

function wasPublished(row: VersionRow): boolean {
  return kindOfSize(row.size) !== "abortedUpload";
}

function versionOf(row: VersionRow): Version {
  return decodeVersion(row, withoutParts(row.details));
}

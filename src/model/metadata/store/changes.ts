/** Metadata writes that originate on this node. `merge.ts` applies those of peers. */

import { hash } from "node:crypto";
import { partsOf } from "../internal-objects.ts";
import {
  exactVersionCondition,
  type ObjectAttributes,
  type ObjectVersion,
  type Order,
  SYSTEM_BUCKET,
} from "../object-version.ts";
import type { ObjectLocation } from "../protocol/metadata-protocol.ts";
import { dueMark, SETTINGS_CHANGES } from "./bucket-deletions.ts";
import { isChangeFencedOff, isFencedOff } from "./bucket-fence.ts";
import { newStamp } from "./events/stamps.ts";
import { isIntact } from "./format/checksum.ts";
import {
  decodeDetails,
  decodeHistory,
  decodeObject,
  isMarkerRow,
  isObjectSize,
  kindOfSize,
  markerOf,
  newVersionOf,
  publishedIn,
  withoutParts,
} from "./format/codec.ts";
import { publishedDetails, readingsToStore, withAccessTime, withAttributes } from "./format/details-updates.ts";
import { COUNTED, IS_OBJECT, LAST_USE, LIVE_OF_KEY } from "./format/predicates.ts";
import { NONCURRENT_TOTALS, SCHEMA } from "./format/schema.ts";
import {
  type CheckedColumns,
  GONE,
  LIVE,
  type NewVersion,
  NONCURRENT,
  OPEN,
  type VersionRow,
} from "./format/stored-row.ts";
import { after, find, knownDeletion, lastRows, version } from "./lists.ts";
import { beginEpoch } from "./local-state.ts";
import { compareOrders, idAt, orderAfter } from "./order.ts";
import { end, liveRowOf, put, rowOf, update } from "./rows.ts";
import type { SqliteFile } from "./sqlite-file.ts";
import { nextChange } from "./version-vectors.ts";
import { arrange, isOfHistory, latestNoncurrent } from "./versions/current-version.ts";
import { applyInheritance } from "./versions/inheritance.ts";
import { isVersioned, versioningDetailsFor, versioningOf } from "./versions/versioning.ts";

/** Changes that share one transaction. */
const BATCH_COUNT = 1_000;

/** Records a pending version, so that its data is garbage-collected if the upload does not complete. */
export function begin(db: SqliteFile, version: NewVersion): void {
  put(db, version, OPEN);
}

export interface Published {
  readonly row: NewVersion;
  readonly changedMs: number;
  /** The previous current version, without its parts. */
  readonly replaced: ObjectVersion | null;
}

/**
 * Makes a pending version current. Without versioning, this ends all other versions that this node knows. Returns null
 * if the upload is unknown, has ended, or is fenced off. `deferred`: its row, if `begin` was skipped.
 */
export function publish(db: SqliteFile, id: string, deferred?: NewVersion, order?: Order): Published | null {
  const isNew = deferred && isUnclaimed(rowOf(db, id));
  const upload = isNew
    ? mayPublish(db, deferred.bucket, deferred.name, { size: deferred.sizeBytes, details: deferred.details }) &&
      deferred
    : publishable(db, id);
  if (!upload || isFencedOff(db, upload)) return null;
  const { bucket, name } = upload;
  const earlier = lastRows(db, bucket, name);
  const fixed = versioningDetailsFor(db, upload);
  const atMs = Math.max(db.nowMs, latestMs(earlier) + 1); // clocks may be wrong
  if (earlier.length > 0 && !fixed.isVersioned) remove(db, bucket, name);
  const change = nextChange(db);
  const details = publishedDetails(upload, {
    atMs,
    order,
    isVersioned: fixed.isVersioned,
    retention: fixed.retention,
    clockReadingsMs: readingsToStore(db, atMs),
    eventStamp: newStamp(db, bucket, change),
  });
  if (isNew) put(db, { ...upload, details }, LIVE, change);
  else update(db, id, { state: LIVE, details }, "TRUE", change);
  if (earlier.length > 0 || isOfHistory(details)) keepLatest(db, bucket, name);
  if (earlier.length > 0) applyInheritance(db, { id, details });
  const current = earlier.find(({ state }) => state === LIVE);
  const replaced = current && !isMarkerRow(current) ? decodeObject(current, withoutParts(current.details)) : null;
  return { row: { ...upload, details }, changedMs: db.changedMs, replaced };
}

/**
 * Publishes a copy of an object onto itself without a decider, if this node still has the version that was copied as
 * the current one. `expected` is its `exactVersionCondition`.
 *
 * The copy takes the order of its source, and only its greater id places it after that. So every write that this node
 * has not seen yet supersedes the copy, even a conditional one, as if it had come second.
 */
export function publishEdit(db: SqliteFile, id: string, expected: string): Published | "overtaken" | null {
  const upload = publishable(db, id);
  if (!upload) return null;
  const source = find(db, upload.bucket, upload.name);
  if (!source || exactVersionCondition(source) !== expected) return "overtaken";
  const { order } = source.publication;
  return publish(db, id, undefined, id > source.id ? order : orderAfter(order));
}

/** Whether a deferred upload may write its row. An orphan scan may have found its blob and written one meanwhile. */
function isUnclaimed(row: VersionRow | undefined): boolean {
  if (!row) return true;
  const hasData = row.state !== OPEN && isObjectSize(row.size) && row.removed === 0;
  return hasData && !decodeHistory(row).publication.isRecorded;
}

/** Returns an upload that is complete and has not ended, or null. */
export function publishable(db: SqliteFile, id: string): NewVersion | null {
  const row = rowOf(db, id);
  if (row?.state !== OPEN || kindOfSize(row.size) === "unfinishedUpload") return null;
  return mayPublish(db, row.bucket, row.name, row) ? newVersionOf(row) : null;
}

/** Publishes a row that has its order already. */
export function publishOrdered(db: SqliteFile, row: NewVersion): void {
  put(db, row, LIVE);
  keepLatest(db, row.bucket, row.name);
  applyInheritance(db, row);
}

/** In the Cockatiel bucket, a deletion wins against any upload that did not know of it. */
function mayPublish(db: SqliteFile, bucket: string, name: string, row: Pick<VersionRow, "size" | "details">): boolean {
  if (isMarkerRow(row)) return true;
  const known = knownDeletion(db, bucket, name);
  return known === undefined || known === decodeDetails(row.details).deletion;
}

/** Returns the publication time of an object's latest version, which may have been deleted. */
export function lastPublishedMs(db: SqliteFile, bucket: string, name: string): number {
  return latestMs(lastRows(db, bucket, name));
}

function latestMs(rows: readonly VersionRow[]): number {
  return Math.max(0, ...rows.map((row) => publishedIn(row).publication.atMs));
}

/**
 * Adds the row of an orphaned version. It becomes current unless a later version exists or was deleted. Returns whether
 * it is now a current or noncurrent version.
 */
export function restore(db: SqliteFile, found: NewVersion): boolean {
  const { id, bucket, name } = found;
  if (version(db, id)) return false;
  begin(db, found);
  if (isOfHistory(found.details) || hasHistory(db, bucket, name)) {
    update(db, id, { state: LIVE });
    arrange(db, bucket, name);
    return version(db, id)?.state === "live";
  }
  const isLatest = lastRows(db, bucket, name).every((other) => other.id < id);
  if (isLatest) remove(db, bucket, name);
  update(db, id, { state: LIVE }); // without a publication time, it stays older than unknown versions
  if (!isLatest) end(db, id, "replaced");
  return isLatest;
}

/** Records an orphaned version as aborted, for garbage collection. Returns false if it has a row by now. */
export function discardFound(db: SqliteFile, found: NewVersion): boolean {
  return !rowOf(db, found.id) && put(db, found, OPEN) && abandon(db, found.id);
}

/** Ends an object's live rows, except protected ones. Returns how many. */
export function remove(db: SqliteFile, bucket: string, name: string): number {
  const ids = db.all<{ id: string }>(`SELECT id FROM versions WHERE ${LIVE_OF_KEY}`, bucket, name);
  return ids.filter(({ id }) => end(db, id, "replaced")).length;
}

/**
 * Publishes a delete marker, which also supersedes earlier versions that this node has not seen. Without versioning,
 * the marker ends when all members have it. Returns false if it is fenced off.
 */
export function putDeleteMarker(db: SqliteFile, bucket: string, name: string, id: string, by?: string): boolean {
  return publish(db, id, markerOf({ id, bucket, name }, by)) !== null;
}

/**
 * Publishes records or their delete markers, and drops the corrupt rows that they replace. Returns false and stores
 * nothing if they change the settings of a bucket that is fenced off.
 */
export function putRecord(
  db: SqliteFile,
  given: NewVersion | NewVersion[],
  corruptIds: readonly string[] = [],
): boolean {
  const rows = [given].flat();
  if (rows.some((row) => isChangeFencedOff(db, row))) return false;
  if (corruptIds.length > 0) dropCorrupt(db, corruptIds);
  for (const row of rows) {
    // A bucket's deletion ends only the changes of its settings that it has seen. A delete marker would also supersede
    // the others if its order is ahead of the clock, and nothing would show that they have outlived the deletion.
    if (row.name.startsWith(SETTINGS_CHANGES.prefix) && isMarkerRow({ size: row.sizeBytes })) {
      remove(db, SYSTEM_BUCKET, row.name);
      continue;
    }
    begin(db, row);
    publish(db, row.id);
  }
  return true;
}

/**
 * Stores a mark if this object, or this record of a deletion or a change, shows that a bucket has outlived it. Returns
 * whether it did.
 */
export function markIfOutlived(db: SqliteFile, location: ObjectLocation): boolean {
  const mark = dueMark(db, location);
  if (mark) putRecord(db, mark);
  return mark !== undefined;
}

/** SQLite deletes a row only if it can compute and find all its index entries, so the indexes are rebuilt. */
function dropCorrupt(db: SqliteFile, ids: readonly string[]): void {
  db.exec("DROP INDEX by_age; DROP INDEX least_used; REINDEX versions");
  for (const id of ids) db.run("DELETE FROM versions WHERE id = ?", id);
  // No index can be built over malformed JSON. Other such records stay corrupt, but become well-formed.
  const isMalformed = `bucket = '${SYSTEM_BUCKET}' AND size = 0 AND NOT json_valid(details)`;
  db.run(`UPDATE versions SET details = '{"parts":[],"modifiedMs":0,"sum":"00000000"}' WHERE ${isMalformed}`);
  db.exec(SCHEMA);
  beginEpoch(db);
  recount(db);
}

/** Ends an abandoned upload or an expired version. With versioning, it adds a delete marker right after the version. */
export function expire(db: SqliteFile, id: string): void {
  const row = rowOf(db, id);
  if (row?.state !== LIVE || row.bucket === SYSTEM_BUCKET || !isIntact(row)) {
    end(db, id, row?.state === LIVE ? "obsolete" : "abandoned");
    return;
  }
  const { bucket, name, details } = row;
  const versioned = isVersioned(versioningOf(db, bucket)) ?? (isOfHistory(details) || undefined);
  if (versioned === undefined) {
    end(db, id, "expired");
    keepLatest(db, bucket, name);
    return;
  }
  const marker = markerOf({ id: expiryMarkerId(db, id), bucket, name });
  const formerRow = rowOf(db, marker.id);
  const former = formerRow && publishedIn(formerRow).publication;
  const formerMs = former?.isRecorded ? former.atMs : 0;
  const atMs = Math.max(db.nowMs, lastPublishedMs(db, bucket, name) + 1, formerMs + 1);
  const publication = {
    atMs,
    order: orderAfter(publishedIn(row).publication.order),
    isVersioned: versioned,
    clockReadingsMs: readingsToStore(db, atMs),
    eventStamp: newStamp(db, bucket),
  };
  publishOrdered(db, { ...marker, details: publishedDetails(marker, publication) });
}

/**
 * All nodes derive the same id. It is low, so that a conditional write with the same order wins. The id of a deleted
 * marker is skipped, because its row holds two events.
 */
function expiryMarkerId(db: SqliteFile, versionId: string): string {
  for (let id = versionId; ;) {
    id = (idAt(0) + hash("sha1", id)).slice(0, id.length);
    if (rowOf(db, id)?.state !== GONE) return id;
  }
}

function hasHistory(db: SqliteFile, bucket: string, name: string, live = liveRows(db, bucket, name)): boolean {
  return live.some((row) => isOfHistory(row.details)) || latestNoncurrent(db, bucket, name) !== undefined;
}

type LiveRow = Omit<CheckedColumns, "bucket" | "name">;

function liveRows(db: SqliteFile, bucket: string, name: string): LiveRow[] {
  return db.all<LiveRow>(`SELECT id, expires_ms, size, details FROM versions WHERE ${LIVE_OF_KEY}`, bucket, name);
}

/**
 * Resolves concurrent writes of an object, leaving one current version. A corrupt row neither wins nor ends, because it
 * may belong to another object.
 */
export function keepLatest(db: SqliteFile, bucket: string, name: string): void {
  const live = liveRows(db, bucket, name);
  if (hasHistory(db, bucket, name, live)) {
    arrange(db, bucket, name);
    return;
  }
  const rows = live.length > 1 ? live.filter((row) => isIntact({ ...row, bucket, name })) : live;
  const latest = rows
    .filter((row) => mayPublish(db, bucket, name, row))
    .toSorted((a, b) => compareOrders(publishedIn(a), publishedIn(b)))
    .at(-1);
  for (const row of rows) if (row !== latest) end(db, row.id, "replaced");
}

/** Records access times, given by version id. */
export function use(db: SqliteFile, uses: ReadonlyMap<string, number>): void {
  for (const [id, accessMs] of uses) updateDetails(db, id, (row) => withAccessTime(row, accessMs));
}

/**
 * Changes a version's ACL or tags. Returns false if the version has ended, or its row is corrupt. With `mustBeCurrent`,
 * it also does so if an upload or a delete marker has made the version noncurrent.
 */
export function setAttributes(
  db: SqliteFile,
  id: string,
  attributes: ObjectAttributes,
  mustBeCurrent = false,
): boolean {
  const isCurrent = rowOf(db, id)?.state === LIVE;
  if (mustBeCurrent && !isCurrent) return false;
  return updateDetails(db, id, (row) => withAttributes(row, attributes, db.nowMs, isCurrent));
}

function updateDetails(db: SqliteFile, id: string, newDetailsOf: (row: VersionRow) => string): boolean {
  const row = liveRowOf(db, id);
  if (!row || !isIntact(row)) return false; // a new checksum would hide the damage
  return update(db, id, { details: newDetailsOf(row) });
}

/**
 * Evicts a bucket's least recently used objects until the rest fits, and returns how many. On a tie, Bazel's `cas/`
 * entries go last, because its other entries refer to them.
 */
export function shrink(db: SqliteFile, bucket: string, maxBytes: number): number {
  correctTotals(db);
  let excess = (db.get<{ bytes: number }>("SELECT bytes FROM totals WHERE bucket = ?", bucket)?.bytes ?? 0) - maxBytes;
  const oldest = `SELECT id, size FROM versions INDEXED BY least_used
    WHERE ${COUNTED} AND bucket = ? ORDER BY ${LAST_USE}, name GLOB 'cas/*', id LIMIT ${BATCH_COUNT}`;
  const ended: string[] = [];
  for (const { id, size } of excess > 0 ? db.all<{ id: string; size: number }>(oldest, bucket) : []) {
    if (excess <= 0) break;
    excess -= size;
    ended.push(id);
  }
  return ended.filter((id) => end(db, id, "evicted")).length;
}

/** Recounts the bucket totals if they differ from their copy, which means that one is corrupt. */
export function correctTotals(db: SqliteFile): void {
  const onlyIn = (a: string, b: string) => `EXISTS (SELECT * FROM ${a} EXCEPT SELECT * FROM ${b})`;
  if (db.get(`SELECT 1 WHERE ${onlyIn("totals", "totals_copy")} OR ${onlyIn("totals_copy", "totals")}`)) recount(db);
}

export function recount(db: SqliteFile): void {
  db.exec(`DELETE FROM totals; DELETE FROM totals_copy;
    INSERT INTO totals SELECT bucket, count(*), sum(size) FROM versions WHERE ${COUNTED} GROUP BY bucket;
    INSERT INTO totals SELECT '${NONCURRENT_TOTALS}' || bucket, count(*), sum(size) FROM versions
      WHERE state = ${NONCURRENT} AND ${IS_OBJECT} GROUP BY bucket;
    INSERT INTO totals_copy SELECT * FROM totals`);
}

/** Replaces the content of a pending version. A multipart upload can then be published, or completed again. */
export function finish(
  db: SqliteFile,
  id: string,
  { sizeBytes, expiresMs, details }: Pick<NewVersion, "sizeBytes" | "expiresMs" | "details">,
): boolean {
  return update(db, id, { state: OPEN, size: sizeBytes, expires_ms: expiresMs, details }, `state = ${OPEN}`);
}

/**
 * Ends one batch of a multipart upload's parts. Returns false if there are more. `beginRemoval` spares the blobs that
 * the completed object uses.
 */
export function endParts(db: SqliteFile, uploadId: string): boolean {
  const { prefix } = partsOf(uploadId);
  const select = `SELECT id FROM versions WHERE state = ${LIVE} AND bucket = ? AND name >= ? AND name < ?
    LIMIT ${BATCH_COUNT}`;
  const parts = db.all<{ id: string }>(select, SYSTEM_BUCKET, prefix, after(prefix));
  for (const { id } of parts) end(db, id);
  return parts.length < BATCH_COUNT;
}

/** Aborts a pending version. Returns false if it was published, or has ended. */
export function abandon(db: SqliteFile, id: string): boolean {
  return end(db, id, "abandoned");
}

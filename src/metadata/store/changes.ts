/** Metadata writes that originate on this node. `merge.ts` applies those of peers. */

import { hash } from "node:crypto";
import { partsOf } from "../internal-objects.ts";
import {
  MARKER_SIZE,
  type ObjectAttributes,
  type ObjectDetails,
  type ObjectVersion,
  SYSTEM_BUCKET,
  UNFINISHED,
} from "../object-version.ts";
import { isIntact, publishedDetails, timesFor, updatedDetails, withTimes } from "./codec.ts";
import { newStamp } from "./events/stamps.ts";
import { after, knownDeletion, lastRows, version, withoutParts } from "./lists.ts";
import { compareOrders, idAt, orderOf, publishedIn, publishedMsOf } from "./order.ts";
import { detailsOf, end, liveRowOf, put, rowOf, update, type VersionRow } from "./rows.ts";
import {
  COUNTED,
  GONE,
  LAST_USE,
  LIVE,
  LIVE_OF_KEY,
  type NewVersion,
  NONCURRENT,
  NONCURRENT_TOTALS,
  OPEN,
  SCHEMA,
  versionOf,
  wireRowOf,
} from "./schema.ts";
import type { Row, SqliteFile } from "./sqlite-file.ts";
import { nextChange } from "./version-vectors.ts";
import { arrange, isOfHistory, latestNoncurrent } from "./versions/current-version.ts";
import { fixedFor, isVersioned, versioningOf } from "./versions/versioning.ts";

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
 * if the upload is unknown or has ended. `deferred`: its row, if `begin` was skipped.
 */
export function publish(db: SqliteFile, id: string, deferred?: NewVersion): Published | null {
  const isNew = deferred && isUnclaimed(rowOf(db, id));
  const upload = isNew ? mayPublish(db, deferred.bucket, deferred.name, deferred) && deferred : publishable(db, id);
  if (!upload) return null;
  const { bucket, name } = upload;
  const earlier = lastRows(db, bucket, name);
  const fixed = fixedFor(db, upload);
  const shownMs = Math.max(db.nowMs, latestMs(earlier) + 1); // clocks may be wrong
  if (earlier.length > 0 && !fixed.isVersioned) remove(db, bucket, name);
  const change = nextChange(db);
  const details = publishedDetails(upload, shownMs, {
    ...fixed,
    ...timesFor(db, shownMs),
    born: newStamp(db, bucket, change),
  });
  if (isNew) put(db, { ...upload, details }, LIVE, change);
  else update(db, id, { state: LIVE, details }, "TRUE", change);
  if (earlier.length > 0 || isOfHistory(details)) keepLatest(db, bucket, name);
  const current = earlier.find(({ state }) => state === LIVE);
  const replaced =
    current && current["size"] !== MARKER_SIZE ? versionOf(current, withoutParts(current["details"] as string)) : null;
  return { row: { ...upload, details }, changedMs: db.changedMs, replaced };
}

/** Whether a deferred upload may write its row. An orphan scan may have found its blob and written one meanwhile. */
function isUnclaimed(row: VersionRow | undefined): boolean {
  return (
    !row || (row.state !== OPEN && row.size >= 0 && row.removed === 0 && detailsOf(row.details).shownMs === undefined)
  );
}

/** Returns an upload that is complete and has not ended, or null. */
export function publishable(db: SqliteFile, id: string): NewVersion | null {
  const row = rowOf(db, id);
  if (row?.state !== OPEN || row.size === UNFINISHED) return null;
  const { bucket, name, expiresMs, sizeBytes, details } = wireRowOf(row);
  const isAllowed = sizeBytes === MARKER_SIZE || mayPublish(db, bucket, name, row);
  return isAllowed ? { id, bucket, name, expiresMs, sizeBytes, details } : null;
}

/** Publishes a row that has its order already. */
export function publishOrdered(db: SqliteFile, row: NewVersion): void {
  put(db, row, LIVE);
  keepLatest(db, row.bucket, row.name);
}

/** In the Cockatiel bucket, a deletion wins against any upload that did not know of it. */
function mayPublish(db: SqliteFile, bucket: string, name: string, row: Row): boolean {
  const known = knownDeletion(db, bucket, name);
  return known === undefined || known === (JSON.parse(row["details"] as string) as Partial<ObjectDetails>).deletion;
}

/** Returns the publication time of an object's latest version, which may have been deleted. */
export function lastPublishedMs(db: SqliteFile, bucket: string, name: string): number {
  return latestMs(lastRows(db, bucket, name));
}

function latestMs(rows: readonly Row[]): number {
  return Math.max(0, ...rows.map((row) => publishedMsOf(publishedIn(row))));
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
  const isLatest = lastRows(db, bucket, name).every((other) => (other["id"] as string) < id);
  if (isLatest) remove(db, bucket, name);
  update(db, id, { state: LIVE }); // without `shownMs`, it stays older than unknown versions
  if (!isLatest) end(db, id, "replaced");
  return isLatest;
}

/** Records an orphaned version as aborted, for garbage collection. Returns false if it has a row by now. */
export function discardFound(db: SqliteFile, found: NewVersion): boolean {
  return !rowOf(db, found.id) && put(db, found, OPEN) && abandon(db, found.id);
}

/** Ends an object's live rows, except protected ones. Returns how many. */
export function remove(db: SqliteFile, bucket: string, name: string): number {
  const ids = db.all(`SELECT id FROM versions WHERE ${LIVE_OF_KEY}`, bucket, name);
  return ids.filter(({ id }) => end(db, id as string, "replaced")).length;
}

/**
 * Publishes a delete marker, which also supersedes earlier versions that this node has not seen. Without versioning,
 * the marker ends when all members have it.
 */
export function putDeleteMarker(db: SqliteFile, bucket: string, name: string, id: string, by?: string): void {
  begin(db, markerOf({ id, bucket, name }, by));
  publish(db, id);
}

/** Publishes records or their delete markers, and drops the corrupt rows that they replace. */
export function putRecord(db: SqliteFile, rows: NewVersion | NewVersion[], corruptIds: readonly string[] = []): void {
  if (corruptIds.length > 0) dropCorrupt(db, corruptIds);
  for (const row of [rows].flat()) {
    begin(db, row);
    publish(db, row.id);
  }
}

/** SQLite deletes a row only if it can compute and find all its index entries, so the indexes are rebuilt. */
function dropCorrupt(db: SqliteFile, ids: readonly string[]): void {
  db.exec("DROP INDEX by_age; DROP INDEX least_used; REINDEX versions");
  for (const id of ids) db.run("DELETE FROM versions WHERE id = ?", id);
  // No index can be built over malformed JSON. Other such records stay corrupt, but become well-formed.
  const isMalformed = `bucket = '${SYSTEM_BUCKET}' AND state = ${LIVE} AND size = 0 AND NOT json_valid(details)`;
  db.run(`UPDATE versions SET details = '{"parts":[],"modifiedMs":0,"sum":"00000000"}' WHERE ${isMalformed}`);
  db.exec(SCHEMA);
  recount(db);
}

export function markerOf({ id, bucket, name }: Pick<NewVersion, "id" | "bucket" | "name">, by?: string): NewVersion {
  const details = JSON.stringify({ parts: [], uploader: by });
  return { id, bucket, name, expiresMs: null, sizeBytes: MARKER_SIZE, details };
}

/** Ends an abandoned upload or an expired version. With versioning, it adds a delete marker right after the version. */
export function expire(db: SqliteFile, id: string): void {
  const row = rowOf(db, id);
  if (row?.state !== LIVE || row.bucket === SYSTEM_BUCKET || !isIntact(row)) {
    end(db, id, row?.state === LIVE ? "obsolete" : "abandoned");
    return;
  }
  const { bucket, name, details } = wireRowOf(row);
  const versioned = isVersioned(versioningOf(db, bucket)) ?? (isOfHistory(details) || undefined);
  if (versioned === undefined) {
    end(db, id, "expired");
    keepLatest(db, bucket, name);
    return;
  }
  const marker = markerOf({ id: expiryMarkerId(db, id), bucket, name });
  const [ms, tie, step] = orderOf(publishedIn(row));
  const formerMs = version(db, marker.id)?.details.shownMs ?? 0;
  const shownMs = Math.max(db.nowMs, lastPublishedMs(db, bucket, name) + 1, formerMs + 1);
  const fixed = { order: [ms, tie, step + 1], isVersioned: versioned, ...timesFor(db, shownMs) };
  publishOrdered(db, {
    ...marker,
    details: publishedDetails(marker, shownMs, { ...fixed, born: newStamp(db, bucket) }),
  });
}

/**
 * All nodes derive the same id. It is low, so that a conditional write with the same order wins. The id of a deleted
 * marker is skipped, because its row holds two events.
 */
function expiryMarkerId(db: SqliteFile, versionId: string): string {
  for (let id = versionId; ; ) {
    id = (idAt(0) + hash("sha1", id)).slice(0, id.length);
    if (rowOf(db, id)?.state !== GONE) return id;
  }
}

function hasHistory(db: SqliteFile, bucket: string, name: string, live = liveRows(db, bucket, name)): boolean {
  return live.some((row) => isOfHistory(row["details"] as string)) || latestNoncurrent(db, bucket, name) !== undefined;
}

function liveRows(db: SqliteFile, bucket: string, name: string): Row[] {
  return db.all(`SELECT id, expires_ms, size, details FROM versions WHERE ${LIVE_OF_KEY}`, bucket, name);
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
    .filter((row) => row["size"] === MARKER_SIZE || mayPublish(db, bucket, name, row))
    .toSorted((a, b) => compareOrders(publishedIn(a), publishedIn(b)))
    .at(-1);
  for (const row of rows) if (row !== latest) end(db, row["id"] as string, "replaced");
}

/** Records access times, given by version id. */
export function use(db: SqliteFile, uses: ReadonlyMap<string, number>): void {
  for (const [id, usedMs] of uses) updateDetails(db, id, () => ({ usedMs }));
}

/** Changes a version's ACL or tags. Returns false if the version has ended, or its row is corrupt. */
export function setAttributes(db: SqliteFile, id: string, attributes: ObjectAttributes): boolean {
  return updateDetails(db, id, (details) => withTimes(attributes, details, db.nowMs));
}

function updateDetails(
  db: SqliteFile,
  id: string,
  changeOf: (details: ObjectDetails) => Partial<ObjectDetails>,
): boolean {
  const row = liveRowOf(db, id);
  if (!row || !isIntact(row)) return false; // a new checksum would hide the damage
  return update(db, id, { details: updatedDetails(row, changeOf(JSON.parse(row["details"] as string))) });
}

/**
 * Evicts a bucket's least recently used objects until the rest fits, and returns how many. On a tie, Bazel's `cas/`
 * entries go last, because its other entries refer to them.
 */
export function shrink(db: SqliteFile, bucket: string, maxBytes: number): number {
  correctTotals(db);
  let excess = ((db.get("SELECT bytes FROM totals WHERE bucket = ?", bucket)?.["bytes"] ?? 0) as number) - maxBytes;
  const oldest = `SELECT id, size FROM versions INDEXED BY least_used
    WHERE ${COUNTED} AND bucket = ? ORDER BY ${LAST_USE}, name GLOB 'cas/*', id LIMIT ${BATCH_COUNT}`;
  const ended: string[] = [];
  for (const { id, size } of excess > 0 ? db.all(oldest, bucket) : []) {
    if (excess <= 0) break;
    excess -= size as number;
    ended.push(id as string);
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
      WHERE state = ${NONCURRENT} AND size >= 0 GROUP BY bucket;
    INSERT INTO totals_copy SELECT * FROM totals`);
}

/** Records the content of a multipart upload, which can then be published or completed again. */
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
  const parts = db.all(select, SYSTEM_BUCKET, prefix, after(prefix));
  for (const { id } of parts) end(db, id as string);
  return parts.length < BATCH_COUNT;
}

/** Aborts a pending version. Returns false if it was published, or has ended. */
export function abandon(db: SqliteFile, id: string): boolean {
  return end(db, id, "abandoned");
}

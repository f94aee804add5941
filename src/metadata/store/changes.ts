/** Changes that begin on this node. */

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

/** Notes an upload, so that its bytes are removed if it does not complete. */
export function begin(db: SqliteFile, version: NewVersion): void {
  put(db, version, OPEN);
}

export interface Published {
  readonly row: NewVersion;
  readonly changedMs: number;
  /** The file that the name showed before, without its parts. */
  readonly replaced: ObjectVersion | null;
}

/**
 * Makes an upload what its name shows. Without versioning, all other versions that this node knows are gone.
 * Returns null if the upload is unknown or has ended. `deferred`: its row, if `begin` was left out.
 */
export function publish(db: SqliteFile, id: string, deferred?: NewVersion): Published | null {
  const isNew = deferred && isUnclaimed(rowOf(db, id));
  const upload = isNew ? mayPublish(db, deferred.bucket, deferred.name, deferred) && deferred : publishable(db, id);
  if (!upload) return null;
  const { bucket, name } = upload;
  const [earlier, fixed] = [lastRows(db, bucket, name), fixedFor(db, upload)];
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

/** While an upload without a row runs, `restore` may find its bytes. The upload then replaces what that has written. */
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

/** Where names are used once, an upload that did not know of a deletion is never shown. */
function mayPublish(db: SqliteFile, bucket: string, name: string, row: Row): boolean {
  const known = knownDeletion(db, bucket, name);
  return known === undefined || known === (JSON.parse(row["details"] as string) as Partial<ObjectDetails>).deletion;
}

/** Returns when the name began to show its latest version, which may have ended. */
export function lastPublishedMs(db: SqliteFile, bucket: string, name: string): number {
  return latestMs(lastRows(db, bucket, name));
}

function latestMs(rows: readonly Row[]): number {
  return Math.max(0, ...rows.map((row) => publishedMsOf(publishedIn(row))));
}

/**
 * Adds a version that was found without its row. Its name shows it, unless a later version exists
 * or was deleted. Returns whether it does, or keeps it as an old version.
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
  update(db, id, { state: LIVE }); // without a stamp, it stays older than unknown versions
  if (!isLatest) end(db, id, "replaced");
  return isLatest;
}

/** Makes a version that was found without its row a failed upload. Returns false if it has a row by now. */
export function discardFound(db: SqliteFile, found: NewVersion): boolean {
  return !rowOf(db, found.id) && put(db, found, OPEN) && abandon(db, found.id);
}

/** Ends the live versions of a name, except protected ones. Returns how many. */
export function remove(db: SqliteFile, bucket: string, name: string): number {
  const ids = db.all(`SELECT id FROM versions WHERE ${LIVE_OF_KEY}`, bucket, name);
  return ids.filter(({ id }) => end(db, id as string, "replaced")).length;
}

/**
 * Publishes a delete marker. It hides the versions before it that this node does not know. Without versioning,
 * it ends when all members have seen it.
 */
export function putDeleteMarker(db: SqliteFile, bucket: string, name: string, id: string, by?: string): void {
  begin(db, markerOf({ id, bucket, name }, by));
  publish(db, id);
}

/** Publishes a record or its delete marker, and drops the corrupt rows that it replaces. */
export function putRecord(db: SqliteFile, row: NewVersion, corruptIds: readonly string[] = []): void {
  if (corruptIds.length > 0) dropCorrupt(db, corruptIds);
  begin(db, row);
  publish(db, row.id);
}

/** SQLite deletes a row only if it can compute and find all its index entries, so the indexes are rebuilt. */
function dropCorrupt(db: SqliteFile, ids: readonly string[]): void {
  db.exec("DROP INDEX by_age; DROP INDEX least_used; REINDEX versions");
  for (const id of ids) db.run("DELETE FROM versions WHERE id = ?", id);
  db.exec(SCHEMA);
  recount(db);
}

export function markerOf({ id, bucket, name }: Pick<NewVersion, "id" | "bucket" | "name">, by?: string): NewVersion {
  const details = JSON.stringify({ parts: [], uploader: by });
  return { id, bucket, name, expiresMs: null, sizeBytes: MARKER_SIZE, details };
}

/** Ends an upload, or a file whose time is over. With versioning, a marker directly behind the file hides it. */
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
  // All nodes choose the same id, which is below that of any upload that a condition puts in the same place.
  const marker = markerOf({ id: (idAt(0) + hash("sha1", id)).slice(0, id.length), bucket, name });
  const [ms, tie, step] = orderOf(publishedIn(row));
  const formerMs = version(db, marker.id)?.details.shownMs ?? 0;
  const shownMs = Math.max(db.nowMs, lastPublishedMs(db, bucket, name) + 1, formerMs + 1);
  const fixed = { order: [ms, tie, step + 1], isVersioned: versioned, ...timesFor(db, shownMs) };
  publishOrdered(db, {
    ...marker,
    details: publishedDetails(marker, shownMs, { ...fixed, born: newStamp(db, bucket) }),
  });
}

function hasHistory(db: SqliteFile, bucket: string, name: string, live = liveRows(db, bucket, name)): boolean {
  return live.some((row) => isOfHistory(row["details"] as string)) || latestNoncurrent(db, bucket, name) !== undefined;
}

function liveRows(db: SqliteFile, bucket: string, name: string): Row[] {
  return db.all(`SELECT id, expires_ms, size, details FROM versions WHERE ${LIVE_OF_KEY}`, bucket, name);
}

/**
 * Leaves one live version of a name. Changes that did not know of each other make several. A damaged
 * row neither wins nor ends, because it may belong to another name.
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

/** Notes when files were used, by their ids. */
export function use(db: SqliteFile, uses: ReadonlyMap<string, number>): void {
  for (const [id, usedMs] of uses) updateDetails(db, id, () => ({ usedMs }));
}

/** Changes facts about a file. Returns false if it has ended, or its row is damaged. */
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
 * Ends the files of a bucket that were not used for longest until the others fit. Of files that
 * were used together, the blobs of Bazel's cache stay longest. Returns how many ended.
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

/** Reads all names only if the totals differ from their copy. */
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

/** Notes the content of an upload in parts. It can then be published, or get another content. */
export function finish(
  db: SqliteFile,
  id: string,
  { sizeBytes, expiresMs, details }: Pick<NewVersion, "sizeBytes" | "expiresMs" | "details">,
): boolean {
  return update(db, id, { state: OPEN, size: sizeBytes, expires_ms: expiresMs, details }, `state = ${OPEN}`);
}

/**
 * Ends the first parts of an upload. Returns false if there are more. `beginRemoval` keeps the bytes
 * that the upload uses.
 */
export function endParts(db: SqliteFile, uploadId: string): boolean {
  const { prefix } = partsOf(uploadId);
  const select = `SELECT id FROM versions WHERE state = ${LIVE} AND bucket = ? AND name >= ? AND name < ?
    LIMIT ${BATCH_COUNT}`;
  const parts = db.all(select, SYSTEM_BUCKET, prefix, after(prefix));
  for (const { id } of parts) end(db, id as string);
  return parts.length < BATCH_COUNT;
}

/** Ends an upload. Returns false if it was published, or has ended. */
export function abandon(db: SqliteFile, id: string): boolean {
  return end(db, id, "abandoned");
}

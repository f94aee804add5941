/** Garbage collection in the metadata: expires versions, selects the blobs to remove, and purges rows. */

import { isKey, type Key } from "../../../core/key.ts";
import type { Deletion } from "../../../dht/peer/peer.ts";
import { collection } from "../collection.ts";
import { FORMER_CONTENTS, NEW_CONTENTS, partsOf, uploadOf } from "../internal-objects.ts";
import { type MetadataRow, type ObjectDetails, type ObjectVersion, SYSTEM_BUCKET } from "../object-version.ts";
import { isRewritten } from "../protocol/encryption-protocol.ts";
import type { ObjectLocation } from "../protocol/metadata-protocol.ts";
import type { Vector } from "../protocol/replication-protocol.ts";
import { correctTotals, endParts, expire, keepLatest } from "./changes.ts";
import { hasOpenProposal } from "./decisions.ts";
import { unneededRows } from "./events/purging.ts";
import { isIntact, isIntactWireRow } from "./format/checksum.ts";
import { blobsOf, decodeDetails, decodeObject, decodeRow, isMarkerRow, newVersionOf } from "./format/codec.ts";
import { withoutContentHashes } from "./format/details-updates.ts";
import {
  FOLLOWS_RULE,
  HAS_NO_CONTENT,
  IS_ABORTED,
  IS_NOT_MARKER,
  MODIFIED,
  PARTS,
  PUBLISHED_MS,
  SIDECARS,
  WAS_ABORTED,
} from "./format/predicates.ts";
import { GONE, LIVE, OPEN, STATES, type VersionRow } from "./format/stored-row.ts";
import { after, isExactly, list, version } from "./lists.ts";
import { indexOr } from "./optional-indexes.ts";
import { idAt } from "./order.ts";
import { readRecord } from "./record-rows.ts";
import { end, rowOf } from "./rows.ts";
import type { SqliteFile } from "./sqlite-file.ts";
import { hasTombstonesBefore, removeTombstonesBefore } from "./tombstones.ts";
import { expanded, joinVector, vectorsFor } from "./version-vectors.ts";
import { noteRemoval } from "./versions/erasure.ts";
import { horizonMs, raiseHorizon } from "./versions/horizons.ts";
import { notePurgedNonces } from "./versions/nonces.ts";
import type { EndedEntry } from "./versions/purged-places.ts";

/** A row is purged this long after its data is due, so that every node has removed the data by then. */
export const PURGE_AFTER_MS = 86_400_000;

/** The blobs that an operator has banned, by their hashes. */
export const BANS = collection("blobs/", {});

/**
 * Leftovers have a horizon, like a bucket of this name, so that all nodes follow the first one that removes them. A
 * node that kept its replicas would try again and again to repair those of the others.
 */
const LEFTOVERS = "(leftovers)";

/** Deleted replicas may reappear after disk corruption or on an old disk, so their hashes are remembered this long. */
const DELETED_BLOBS_KEEP_MS = 90 * 86_400_000;
const OLD_DELETIONS = "SELECT key FROM deleted_blobs WHERE since_ms < ? LIMIT ?";

/** We assume that no client repeats the completion of a multipart upload later than this. */
const COMPLETION_RETRY_MAX_MS = 86_400_000;

/** Matches a row whose last change no member can undo. Takes the version vector of such changes. */
const isSettled = (row: string) => `EXISTS (SELECT 1 FROM json_each(?) JOIN series ON series.name = key
  WHERE series.id = ${row}.series AND value >= ${row}.number)`;

/**
 * Matches an ended multipart upload that may need its data again: a peer that does not know of the end may have
 * completed it before the abort, or may complete it a second time. Takes two parameters: since when a completion may be
 * repeated, and the changes that no member can undo.
 */
const mayReturn = (row: string) => `(${row}.state = ${GONE} AND ${row}.details ->> '$.sha1' IS ''
  AND (${row}.${IS_ABORTED} OR (${row}.size > 0 AND ifnull(${row}.${PUBLISHED_MS}, 0) > ?))
  AND NOT ${isSettled(row)})`;

/** A part of an upload that may still become an object. Takes the values of `mayReturn`. */
const IS_NEEDED_PART = `(bucket = '${SYSTEM_BUCKET}' AND name GLOB '${PARTS}*' AND EXISTS (SELECT 1 FROM versions AS upload
  WHERE upload.id = substr(versions.name, ${PARTS.length + 1}, 32)
    AND (upload.state = ${OPEN} OR (upload.${IS_ABORTED} AND ${mayReturn("upload")}))))`;

/** Sidecars get no grace period: a rebuild would bring back a delete marker that a user has removed. */
const ENDED_SIDECARS = `SELECT * FROM versions INDEXED BY deleted_names WHERE state = ${GONE} AND removed = 0
  AND bucket = '${SYSTEM_BUCKET}' AND name >= '${SIDECARS}' AND name < '${after(SIDECARS)}' AND changed_ms > ? LIMIT ?`;

/** An ended row of any kind, with the blobs that are removed for it. */
export interface EndedRow extends ObjectLocation {
  readonly id: string;
  readonly details: Pick<ObjectDetails, "parts">;
}

/**
 * Returns a row with the blobs to remove. A corrupt row gets none, because a damaged entry may name the blob of a live
 * object. Its real blobs stay on disk, which only wastes space.
 */
function withIntactParts(row: VersionRow): EndedRow {
  const { id, bucket, name } = row;
  const isVerified = isIntactWireRow({ ...newVersionOf(row), state: STATES[row.state] });
  return { id, bucket, name, details: isVerified ? decodeDetails(row.details) : { parts: [] } };
}

/** Markers that end in one transaction, and changes that one query searches. */
const BATCH_COUNT = 1_000;

/**
 * Returns live versions that have expired, uploads without progress since `abandonedMs`, and
 * parts that a crash left when their upload ended. `isSpared`: a lifecycle rule says when the upload ends.
 */
export function ended(
  db: SqliteFile,
  nowMs: number,
  abandonedMs: number,
  limit: number,
  isSpared: (upload: MetadataRow) => boolean,
): string[] {
  const expired = `SELECT * FROM versions WHERE state = ${LIVE} AND expires_ms <= ?`;
  const abandoned = `SELECT * FROM versions WHERE state = ${OPEN} AND changed_ms <= ?`;
  const ids = (rows: { id: string }[]) => rows.map(({ id }) => id);
  const isIdle = (id: string) => !partRows(db, id, LIVE).some(({ changedMs }) => changedMs > abandonedMs);
  const left = `SELECT id FROM versions AS part WHERE state = ${LIVE} AND bucket = ? AND name >= ? AND name < ?
    AND changed_ms <= ? AND EXISTS (SELECT 1 FROM versions WHERE id = substr(part.name, ${PARTS.length + 1}, 32) AND state <> ${OPEN}) LIMIT ?`;
  return [
    ...idsOf(db, expired, [nowMs], limit, isIntact), // a damaged time would end the object on all nodes
    ...idsOf(db, abandoned, [abandonedMs], limit, (row) => !isSpared(decodeRow(row))).filter(isIdle),
    ...ids(db.all<{ id: string }>(left, SYSTEM_BUCKET, PARTS, after(PARTS), abandonedMs, limit)),
  ];
}

/** Returns the versions without their own expiry that were modified by `untilMs`. `coversLegacyObjects`: see `Rule`. */
export function expired(
  db: SqliteFile,
  bucket: string,
  { untilMs, coversLegacyObjects }: { readonly untilMs: number; readonly coversLegacyObjects: boolean },
  limit: number,
): string[] {
  const isIncluded = coversLegacyObjects ? "TRUE" : `${PUBLISHED_MS} IS NOT NULL`;
  const sql = `SELECT * FROM versions WHERE ${FOLLOWS_RULE} AND bucket = ? AND ${MODIFIED} <= ? AND ${isIncluded}
    ORDER BY ${MODIFIED}`;
  // The time in the id confirms the age, except after a restore or clock skew.
  const firstNewer = idAt(untilMs + 1);
  return idsOf(db, sql, [bucket, untilMs], limit, (row) => row.id < firstNewer || isIntact(row));
}

/** Reads one row at a time, because each may have 10,000 parts. */
function idsOf(
  db: SqliteFile,
  sql: string,
  values: readonly (string | number)[],
  limit: number,
  isWanted: (row: VersionRow) => boolean,
): string[] {
  const ids: string[] = [];
  db.checked(() => {
    for (const row of db.iterate<VersionRow>(sql, ...values)) {
      if (ids.length === limit) break;
      if (isWanted(row)) ids.push(row.id);
    }
  });
  return ids;
}

/**
 * Expires versions, and aborts uploads together with their parts. `conditions` has the `exactVersionCondition` of those
 * that were chosen by their attributes. Such a version stays if a client has changed it since.
 */
export function endAll(db: SqliteFile, ids: readonly string[], conditions?: ReadonlyMap<string, string>): void {
  for (const id of ids) {
    const expected = conditions?.get(id);
    if (expected !== undefined && !isExactly(db, id, expected)) continue;
    expire(db, id);
    while (!endParts(db, id));
  }
}

/** Returns the rows of a completed upload's parts, which are kept for as long as deleted versions are. */
export function endedParts(db: SqliteFile, uploadId: string): ObjectVersion[] {
  return partRows(db, uploadId, GONE);
}

function partRows(db: SqliteFile, uploadId: string, state: number): ObjectVersion[] {
  const { prefix } = partsOf(uploadId);
  const select = `SELECT * FROM versions WHERE state = ${state} AND removed = 0 AND bucket = ? AND name >= ? AND name < ?`;
  return db.all<VersionRow>(select, SYSTEM_BUCKET, prefix, after(prefix)).map((row) => decodeObject(row));
}

/**
 * Returns the versions whose data this node must remove; from then on, `isDeleted` is true for their blobs. A version
 * is due if it ended by `until`, by its bucket's horizon, or by `purgedMs`. Delete markers always wait for `until`,
 * because they supersede late uploads. `settled`: the changes that no member can undo.
 */
export function beginRemoval(
  db: SqliteFile,
  until: number | { readonly ms: number; readonly byBucket: ReadonlyMap<string, number> },
  limit: number,
  purgedMs = 0,
  settled: Vector = {},
): EndedRow[] {
  const { nowMs } = db;
  const unremoved = `state = ${GONE} AND removed = 0`;
  const limits = [nowMs - COMPLETION_RETRY_MAX_MS, JSON.stringify(expanded(db, settled))];
  const select = (index: string, isDue: string) => `SELECT * FROM versions INDEXED BY ${index}
    WHERE ${unremoved} AND bucket = ? AND ${isDue} AND NOT ${IS_NEEDED_PART} AND NOT ${mayReturn("versions")} LIMIT ?`;
  const selectExpired = select("unremoved", "changed_ms <= ?");
  const selectEarly = select(
    indexOr(db, "ended_data", "unremoved"),
    `changed_ms > ? AND changed_ms <= ? AND ${IS_NOT_MARKER}`,
  );
  const next = (after: string) =>
    `SELECT min(bucket) AS bucket FROM versions INDEXED BY unremoved WHERE ${unremoved} AND ${after}`;
  const rows: VersionRow[] = [];
  let bucket = db.get<{ bucket: string | null }>(next("TRUE"))?.bucket;
  while (typeof bucket === "string" && rows.length < limit) {
    const untilMs = typeof until === "number" ? until : (until.byBucket.get(bucket) ?? until.ms);
    const objectsMs = Math.max(untilMs, purgedMs, horizonMs(db, bucket, db.earliestMs));
    const room = limit - rows.length;
    const due = db.all<VersionRow>(selectExpired, bucket, untilMs, ...limits, ...limits, room);
    if (objectsMs > untilMs) {
      due.push(...db.all<VersionRow>(selectEarly, bucket, untilMs, objectsMs, ...limits, ...limits, room - due.length));
    }
    raiseHorizon(db, bucket, lastEndMs(due));
    rows.push(...due);
    if (bucket === SYSTEM_BUCKET) rows.push(...db.all<VersionRow>(ENDED_SIDECARS, objectsMs, limit - rows.length));
    bucket = db.get<{ bucket: string | null }>(next("bucket > ?"), bucket)?.bucket;
  }
  const dueIds = new Set(rows.map(({ id }) => id));
  const leftovers = leftoverRows(db, horizonMs(db, LEFTOVERS, db.earliestMs), limit, settled);
  return beginRemovalOf(db, [...rows, ...leftovers.filter(({ id }) => !dueIds.has(id))].slice(0, limit));
}

/**
 * Like `beginRemoval`, for *leftovers*: data that no rollback can bring back. These are the unused parts of multipart
 * uploads that have ended, the replicas of refused uploads, and the blobs that re-encryption has replaced or given up.
 */
export function beginLeftoverRemoval(db: SqliteFile, untilMs: number, limit: number, settled: Vector): EndedRow[] {
  const rows = leftoverRows(db, untilMs, limit, settled);
  raiseHorizon(db, LEFTOVERS, lastEndMs(rows));
  return beginRemovalOf(db, rows);
}

/** Like `beginRemoval`, for ended rows that an operator has purged. It leaves out those that may still be needed. */
export function beginRemovalByIds(db: SqliteFile, ids: readonly string[], settled: Vector): EndedRow[] {
  const limits = [db.nowMs - COMPLETION_RETRY_MAX_MS, JSON.stringify(expanded(db, settled))];
  const select = `SELECT * FROM versions WHERE id = ? AND state = ${GONE} AND removed = 0
    AND NOT ${IS_NEEDED_PART} AND NOT ${mayReturn("versions")}`;
  const rows = ids.flatMap((id) => db.all<VersionRow>(select, id, ...limits, ...limits));
  return beginRemovalOf(db, rows);
}

function leftoverRows(db: SqliteFile, untilMs: number, limit: number, settled: Vector): VersionRow[] {
  const settledJson = JSON.stringify(expanded(db, settled));
  const selectRefused = `SELECT * FROM versions INDEXED BY aborted WHERE ${WAS_ABORTED} AND changed_ms <= ?
    AND bucket <> '${SYSTEM_BUCKET}' AND ${isSettled("versions")} LIMIT ?`;
  const refused = db.all<VersionRow>(selectRefused, untilMs, settledJson, limit);

  const isContent = [PARTS, NEW_CONTENTS.prefix, FORMER_CONTENTS.prefix]
    .map((prefix) => `name GLOB '${prefix}*'`)
    .join(" OR ");
  const selectUnused = `SELECT * FROM versions INDEXED BY unremoved WHERE state = ${GONE} AND removed = 0
    AND bucket = '${SYSTEM_BUCKET}' AND changed_ms <= ? AND (${isContent}) AND ${IS_NOT_MARKER}
    AND NOT ${IS_NEEDED_PART} AND NOT ${mayReturn("versions")} LIMIT ?`;
  const limits = [db.nowMs - COMPLETION_RETRY_MAX_MS, settledJson];
  return [...refused, ...db.all<VersionRow>(selectUnused, untilMs, ...limits, ...limits, limit - refused.length)];
}

function beginRemovalOf(db: SqliteFile, rows: readonly VersionRow[]): EndedRow[] {
  const versions = rows.flatMap((row) => withRemovable(db, withIntactParts(row)));
  for (const version of versions) noteBlobsOf(db, version);
  return versions;
}

function lastEndMs(rows: readonly VersionRow[]): number {
  return Math.max(0, ...rows.map((row) => row.changed_ms));
}

/** Marks a row's blobs as deleted. Call it before dropping or overwriting a row whose data may still exist. */
export function noteCollectedBlobs(db: SqliteFile, id: string): void {
  const row = rowOf(db, id);
  if (row && row.removed === 0) noteBlobsOf(db, withIntactParts(row));
}

function noteBlobsOf(db: SqliteFile, { details }: EndedRow): void {
  for (const { key } of details.parts ?? []) db.run("INSERT OR IGNORE INTO deleted_blobs VALUES (?, ?)", key, db.nowMs);
}

/**
 * Leaves out the blobs of a part or a former content that another row has taken over. They are removed with that row.
 */
function withRemovable(db: SqliteFile, ended: EndedRow): EndedRow[] {
  const uploadId = uploadOf(ended);
  const ownerId = uploadId ?? FORMER_CONTENTS.keyOf(ended);
  if (ownerId === null) return [ended];
  const owner = version(db, ownerId);
  if (uploadId !== null && (!owner || owner.state === "open")) return [];
  const formerParts = uploadId === null ? [] : formerContents(db, uploadId).flatMap(({ details }) => details.parts);
  const ownerParts = owner ? blobsOf(owner) : [];
  const used = new Set([...ownerParts, ...formerParts].map(({ key }) => key));
  const parts = ended.details.parts.filter(({ key }) => !used.has(key));
  return [{ ...ended, details: { ...ended.details, parts } }];
}

function formerContents(db: SqliteFile, id: string): EndedRow[] {
  const select = `SELECT * FROM versions INDEXED BY deleted_names WHERE state = ${GONE} AND removed = 0 AND bucket = ? AND name = ?`;
  return db.all<VersionRow>(select, SYSTEM_BUCKET, FORMER_CONTENTS.prefix + id).map(withIntactParts);
}

export function endRemoval(db: SqliteFile, ids: readonly string[]): void {
  const removed: EndedEntry[] = [];
  for (const id of ids) {
    const row = rowOf(db, id);
    // A peer's rewrite may have given the row other blobs since `beginRemoval`.
    if (!row || (isRewritten(row.details) && withIntactParts(row).details.parts.some(({ key }) => !isDeleted(db, key))))
      continue;
    db.run("UPDATE versions SET removed = 1 WHERE id = ?", id);
    if (!isMarkerRow(row)) removed.push({ id, bucket: row.bucket, name: row.name, changed_ms: row.changed_ms });
    if (uploadOf(row) !== null && row.size > 0 && isIntact(row)) dropHashes(db, row);
  }
  noteRemoval(db, removed);
}

/** The row of a part would reveal hashes of the plaintext after its object was encrypted. */
function dropHashes(db: SqliteFile, part: VersionRow): void {
  db.run("UPDATE versions SET details = ? WHERE id = ?", withoutContentHashes(part), part.id);
}

/** Returns the first hash of a garbage-collected blob from `from` on. It skips those that the disk has garbled. */
export function nextCollectedBlob(db: SqliteFile, from: string): Key | undefined {
  const next = "SELECT key FROM deleted_blobs WHERE key >= ? ORDER BY key LIMIT 1";
  const found = db.getColumns<[string]>(next, from)?.[0];
  if (found === undefined || isKey(found)) return found;
  return found >= from ? nextCollectedBlob(db, `${found}\0`) : undefined;
}

/** False if `isDeleted` is false for all blobs. */
export function hasDeletedBlobs(db: SqliteFile): boolean {
  return db.get("SELECT key FROM deleted_blobs WHERE key > '' LIMIT 1") !== undefined || !bannedBlobs(db).next().done;
}

/** Whether `forgetOldDeletions` has anything to do. */
export function hasOldDeletions(db: SqliteFile, nowMs: number): boolean {
  const beforeMs = nowMs - DELETED_BLOBS_KEEP_MS;
  return db.get(OLD_DELETIONS, beforeMs, 1) !== undefined || hasTombstonesBefore(db, beforeMs);
}

export function forgetOldDeletions(db: SqliteFile, nowMs: number, limit: number): void {
  const beforeMs = nowMs - DELETED_BLOBS_KEEP_MS;
  db.run(`DELETE FROM deleted_blobs WHERE key IN (${OLD_DELETIONS})`, beforeMs, limit);
  removeTombstonesBefore(db, beforeMs, limit);
}

/** Yields those of `bannedBlobs` that have changed after a position, and null after each batch of changes. */
export function* bansSince(db: SqliteFile, position: Vector): Generator<Key | null> {
  for (const rows of changedBanRows(db, position)) {
    yield* bansAmong(db, rows);
    yield null;
  }
}

/** Yields the records of bans that were written or lifted after a position, for one batch of changes at a time. */
export function* changedBanRows(db: SqliteFile, position: Vector): Generator<{ readonly name: string }[]> {
  const changedBans = `SELECT name FROM versions INDEXED BY changes
    WHERE series = (SELECT id FROM series WHERE name = ?) AND number > ? AND number <= ?
      AND bucket = '${SYSTEM_BUCKET}' AND name GLOB '${BANS.prefix}*'`;
  const { since, seen } = vectorsFor(db, position);
  for (const [series, newest] of Object.entries(seen)) {
    for (let last = since[series] ?? 0; last < newest; last += BATCH_COUNT) {
      yield db.all<{ name: string }>(changedBans, series, last, last + BATCH_COUNT);
    }
  }
}

function* bansAmong(db: SqliteFile, rows: readonly { readonly name: string }[]): Generator<Key> {
  const hashes = rows.map(({ name }) => name.slice(BANS.prefix.length) as Key);
  for (const blobHash of hashes) if (readRecord(db, BANS, blobHash).state === "present") yield blobHash;
}

/** The blobs that an operator has banned. The pages are small, because `hasDeletedBlobs` only looks for the first. */
export function* bannedBlobs(db: SqliteFile): Generator<Key> {
  for (let next: string | null = ""; next !== null;) {
    const page = list(db, SYSTEM_BUCKET, { prefix: BANS.prefix, from: next, limit: 20 });
    yield* bansAmong(db, page.files);
    next = page.next;
  }
}

export function isDeleted(db: SqliteFile, blobHash: Key): boolean {
  return deletionOf(db, blobHash) !== null;
}

export function deletionOf(db: SqliteFile, blobHash: Key): Deletion | null {
  if (db.getColumns("SELECT 1 FROM deleted_blobs WHERE key = ?", blobHash) !== undefined) return "collected";
  return readRecord(db, BANS, blobHash).state === "present" ? "banned" : null;
}

/** Ends the unversioned delete markers that all members have. Returns how many. */
export function endDeleteMarkers(db: SqliteFile, stable: Vector): number {
  const seenByAll = expanded(db, stable);
  if (hasOpenProposal(db)) return 0; // it may still put a row behind one that a marker has replaced
  const markers = db.all<{ id: string; bucket: string; name: string; number: number; series_name: string }>(
    `SELECT versions.id, bucket, versions.name, number, series.name AS series_name
     FROM versions JOIN series ON series.id = series WHERE state = ${LIVE} AND ${HAS_NO_CONTENT} LIMIT ${BATCH_COUNT}`,
  );
  const seen = markers.filter(({ series_name, number }) => (seenByAll[series_name] ?? 0) >= number);
  for (const { id, bucket, name } of seen) {
    keepLatest(db, bucket, name);
    if (rowOf(db, id)?.state === LIVE) end(db, id); // otherwise it has become a version
  }
  return seen.length;
}

/** Whether any row that ended by this time is not purged yet. */
export function hasEnded(db: SqliteFile, untilMs: number): boolean {
  const gone = `SELECT 1 FROM versions WHERE state = ${GONE} AND removed IN (0, 1) AND changed_ms <= ? LIMIT 1`;
  return db.get(gone, untilMs) !== undefined;
}

/**
 * Deletes versions that were gone by `untilMs`, whose bytes this node has removed, whose events are sent, and which
 * every member has seen. `stable`: the changes that all members have. Returns their number.
 */
export function purge(db: SqliteFile, untilMs: number, stable: Vector, limit: number): number {
  const seenByAll = expanded(db, stable);
  correctTotals(db); // for quotas: each node purges regularly, but only one shrinks buckets
  const rows = unneededRows(db, untilMs, limit);
  const known = rows.filter(({ id, name, number }) => {
    const isSeen = (seenByAll[name] ?? 0) >= number;
    return isSeen && partRows(db, id, GONE).length === 0; // parts need the row to tell which blobs to remove
  });
  notePurgedNonces(db, known);
  const purged: Record<string, number> = {};
  for (const { id, name, number } of known) {
    db.run("DELETE FROM versions WHERE id = ?", id);
    purged[name] = Math.max(number, purged[name] ?? 0);
  }
  joinVector(db, "purged", purged);
  return known.length;
}

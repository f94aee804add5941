/** Looks up and lists current versions. */

import { CaskError } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import {
  COCKATIEL_BUCKET,
  exactVersionCondition,
  type MetadataRow,
  type ObjectVersion,
  SYSTEM_BUCKET,
  type Version,
} from "../object-version.ts";
import {
  decodeDetails,
  decodeObject,
  decodeRow,
  decodeVersion,
  isMarkerRow,
  isObjectSize,
  withoutParts,
} from "./format/codec.ts";
import {
  COUNTED,
  HAS_ENDED,
  IS_CLAIM,
  IS_MARKER,
  IS_NOT_MARKER,
  IS_OBJECT,
  IS_PENDING,
  LAST_USE,
  LIVE_OF_KEY,
  PARTS,
} from "./format/predicates.ts";
import { NONCURRENT_TOTALS } from "./format/schema.ts";
import { GONE, LIVE, NONCURRENT, OPEN, type RankedRow, type VersionRow } from "./format/stored-row.ts";
import { indexOr } from "./optional-indexes.ts";
import { ENDED_RANK, RANK } from "./order.ts";
import type { ScanBudget } from "./scan-budget.ts";
import type { SqliteFile } from "./sqlite-file.ts";

export interface ListOptions {
  readonly prefix?: string;
  /** Keys that contain it after the prefix are rolled up into a common prefix. */
  readonly delimiter?: string;
  /** The first object key to consider, inclusive. */
  readonly from?: string;
  /** Listings of the past end before this object key. */
  readonly end?: string | undefined;
  /** Whether to fill `details.parts`. It is empty by default, because an object may have 10,000 parts. */
  readonly withParts?: boolean;
  /** Selects the objects to leave out. It is only called for objects with an expiry, unless `hasRule` is true. */
  readonly isExpired?: (object: ObjectVersion) => boolean;
  /** Listings of the past leave such versions out. */
  readonly isHidden?: ((version: Version) => boolean) | undefined;
  /** Whether the bucket has a TTL. */
  readonly hasRule?: boolean;
  /** Stop early after a few milliseconds of work, which many expired objects or parts can take. */
  readonly inSteps?: boolean;
  /** `Pacer.mustPause`. True stops the listing early. */
  readonly mustPause?: () => boolean;
  /** Cancels a listing between its steps. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Allows a listing of the past to return a short page. S3 requests get none, because some clients would stop there.
   */
  readonly budget?: ScanBudget | undefined;
  readonly limit: number;
}

export interface Listing<Entry = ObjectVersion> {
  readonly files: readonly Entry[];
  /** Common prefixes, up to and including the delimiter. */
  readonly folders: readonly string[];
  /** `from` for the rest of the list, or null at its end. */
  readonly next: string | null;
  /** The last object key or common prefix in the page, or "". */
  readonly last: string;
  /**
   * The budget is spent. The page may even be empty, and `last` is the position that it has reached: see `resumeAfter`.
   */
  readonly isShort?: true;
}

export interface ListStep<Entry = ObjectVersion> extends Listing<Entry> {
  /** Set if `mustPause` has interrupted the step, which has no entries yet. Call it after the pause. */
  readonly resume?: () => ListStep<Entry>;
}

interface Listed {
  readonly files: ObjectVersion[];
  readonly folders: string[];
  last: string;
  charsLeft: number;
}

export interface BucketTotals {
  readonly bucket: string;
  readonly files: number;
  readonly bytes: number;
  /** Noncurrent versions. Missing if there are none. */
  readonly old?: { readonly files: number; readonly bytes: number };
}

export type SavedVersion = Version & { readonly isOld?: true };

/** Lookups and listings read rows as arrays, which SQLite builds faster than objects. */
type FoundColumns = [id: string, changedMs: number, expiresMs: number | null, size: number, details: string];
type ListedColumns = [
  id: string,
  name: string,
  changedMs: number,
  expiresMs: number | null,
  size: number,
  details: string,
];

export function find(db: SqliteFile, bucket: string, name: string): ObjectVersion | null {
  const found = top(db, bucket, name);
  return found?.kind === "deleteMarker" ? null : found;
}

/** Returns an object's live row, which may be a delete marker. */
export function top(db: SqliteFile, bucket: string, name: string): Version | null {
  const columns = db.getColumns<FoundColumns>(FIND, bucket, name);
  if (!columns) return null;
  const [id, changed_ms, expires_ms, size, details] = columns;
  return db.checked(() => decodeVersion({ id, bucket, name, state: LIVE, changed_ms, expires_ms, size, details }));
}

export function version(db: SqliteFile, id: string): MetadataRow | null {
  const row = db.get<VersionRow>("SELECT * FROM versions WHERE id = ?", id);
  return row ? db.checked(() => decodeRow(row)) : null;
}

/** Whether a version still meets an `exactVersionCondition` that was taken from it. */
export function isExactly(db: SqliteFile, id: string, expected: string): boolean {
  const found = version(db, id);
  return found?.kind === "object" && exactVersionCondition(found) === expected;
}

/** Returns an object's live rows in the order of `find`, its last ended row, and its latest noncurrent version. */
export function lastRows(db: SqliteFile, bucket: string, name: string): VersionRow[] {
  return db.all<VersionRow>(LAST_ROWS, bucket, name, bucket, name, bucket, name);
}

/** Returns the access time of a bucket's least recently used object, or null. */
export function leastUsedMs(db: SqliteFile, bucket: string): number | null {
  const sql = `SELECT ${LAST_USE} AS ms FROM versions WHERE ${COUNTED} AND bucket = ? ORDER BY ${LAST_USE} LIMIT 1`;
  return db.get<{ ms: number }>(sql, bucket)?.ms ?? null;
}

/** Returns a page of the ids of current versions. It reads all other rows between them too, but none after `last`. */
export function liveIds(db: SqliteFile, after: string, limit: number, last = "z"): string[] {
  const sql = `SELECT id FROM versions WHERE ${CURRENT} AND id > ? AND id <= ? ORDER BY id LIMIT ?`;
  return db.all<{ id: string }>(sql, after, last, limit).map(({ id }) => id);
}

/** Returns the id that follows after skipping so many rows of any kind. */
export function idAhead(db: SqliteFile, after: string, count: number): string | undefined {
  return db.get<{ id: string }>("SELECT id FROM versions WHERE id > ? ORDER BY id LIMIT 1 OFFSET ?", after, count)?.id;
}

/** Returns null unless `liveIds` has the id. */
export function currentById(db: SqliteFile, id: string): ObjectVersion | null {
  const row = db.get<VersionRow>(`SELECT * FROM versions WHERE ${CURRENT} AND id = ?`, id);
  return row ? db.checked(() => decodeObject(row)) : null;
}

/** Seeks past each common prefix, so the cost does not depend on how many objects are under it. */
export function list(db: SqliteFile, bucket: string, options: ListOptions): Listing {
  const { prefix = "", from = "", inSteps = false, limit } = options;
  const charsLeft = inSteps ? STEP_CHARS : Number.POSITIVE_INFINITY;
  const listed: Listed = { files: [], folders: [], last: "", charsLeft };
  const { files, folders } = listed;
  let next: string | null = compareKeys(from, prefix) > 0 ? from : prefix;
  db.checked(() => {
    while (next !== null && files.length + folders.length < limit && listed.charsLeft > 0) {
      next = listSome(db, bucket, next, options, listed);
    }
  });
  // If the page ends with a common prefix, it is not known yet whether more follows.
  if (next !== null && nextObjectKey(db, bucket, prefix, next) === null) next = null;
  return { files, folders, next, last: listed.last };
}

/** Seeks past any number of delete markers. */
function nextObjectKey(db: SqliteFile, bucket: string, prefix: string, from: string): string | null {
  const sql = `SELECT name FROM versions INDEXED BY ${indexOr(db, "live_objects", "live")}
    WHERE ${COUNTED} AND bucket = ? AND name >= ? AND name < ? ORDER BY name LIMIT 1`;
  return db.get<{ name: string }>(sql, bucket, from, after(prefix) ?? new Uint8Array())?.name ?? null;
}

/**
 * Lists up to the next common prefix or run of delete markers, or until the page is full. Returns where to continue.
 * It reads the index `live`, because anti-entropy verifies that one.
 */
function listSome(db: SqliteFile, bucket: string, from: string, options: ListOptions, into: Listed): string | null {
  const { prefix = "", delimiter = "", isExpired, hasRule = false, withParts = false, limit } = options;
  const end = after(prefix) ?? new Uint8Array(); // greater than any text
  const rows = db.iterateColumns<ListedColumns>(LIST, bucket, from, end);
  let last: string | undefined;
  let markerCount = 0;
  for (const [id, name, changed_ms, expires_ms, size, details] of rows) {
    if (name === last) continue; // an older version, left by a concurrent write
    last = name;
    const isFull = into.files.length + into.folders.length === limit;
    if (!isFull && options.mustPause?.()) into.charsLeft = 0;
    if (into.charsLeft <= 0) return name;
    into.charsLeft -= details.length + ROW_CHARS;
    const row = { id, bucket, name, state: LIVE, changed_ms, expires_ms, size, details };
    markerCount = isMarkerRow(row) ? markerCount + 1 : 0;
    if (markerCount === MARKERS_BEFORE_SEEK) return nextObjectKey(db, bucket, prefix, `${name}\0`);
    if (isMarkerRow(row)) continue;
    const object = () => decodeObject(row, withParts ? details : withoutParts(details));
    if ((hasRule || expires_ms !== null) && isExpired?.(object())) continue;
    if (isFull) return name;
    const at = delimiter === "" ? -1 : name.indexOf(delimiter, prefix.length);
    if (at >= 0) {
      const folder = name.slice(0, at + delimiter.length);
      into.folders.push(folder);
      into.last = folder;
      return after(folder);
    }
    into.files.push(object());
    into.last = name;
  }
  return null;
}

/** Returns the last version of a deleted object, unless it was garbage-collected. */
export function deletedVersion(db: SqliteFile, bucket: string, name: string): ObjectVersion | null {
  const sql = `SELECT * FROM versions INDEXED BY ${indexOr(db, "ended_ranks", "deleted_names")}
    WHERE ${HAS_ENDED} AND ${IS_OBJECT} AND bucket = ? AND name = ? ORDER BY ${ENDED_RANK} DESC LIMIT 1`;
  const noncurrent = `SELECT * FROM versions WHERE state = ${NONCURRENT} AND bucket = ? AND name = ? AND ${IS_OBJECT} ORDER BY ${RANK} DESC`;
  const row = db.get<VersionRow>(noncurrent, bucket, name) ?? db.get<VersionRow>(sql, bucket, name);
  return row ? db.checked(() => decodeObject(row)) : null;
}

/** Returns the version of a bucket that was deleted or overwritten last, unless it is garbage-collected. */
export function lastEnded(db: SqliteFile, bucket: string): ObjectVersion | null {
  const sql = `SELECT * FROM versions INDEXED BY ${indexOr(db, "ended_data", "unremoved")}
    WHERE state = ${GONE} AND removed = 0 AND ${IS_NOT_MARKER} AND ${IS_OBJECT} AND bucket = ?
    ORDER BY changed_ms DESC LIMIT 1`;
  const row = db.get<VersionRow>(sql, bucket);
  return row ? db.checked(() => decodeObject(row)) : null;
}

/** Yields the blob hashes of noncurrent versions, and of deleted ones that are not garbage-collected yet. */
export function* endedBlobs(db: SqliteFile): Generator<Key[]> {
  const sets = [
    { order: "id", set: `deleted_names WHERE state = ${GONE} AND removed = 0` },
    { order: RANK, set: `kept WHERE state = ${NONCURRENT}` },
  ];
  for (const { order, set } of sets) {
    // With the rank inside a row value, SQLite would begin each page at the first version of its key.
    const select = `SELECT *, ${order} AS rank FROM versions INDEXED BY ${set}`;
    const ofSameKey = `${select} AND bucket = ? AND name = ? AND ${order} > ? ORDER BY ${order} LIMIT 20`;
    const ofLaterKeys = `${select} AND (bucket, name) >= (?, ?) ORDER BY bucket, name, ${order} LIMIT 20`;
    let last: Pick<RankedRow, "bucket" | "name" | "rank"> | undefined = { bucket: "", name: "", rank: "" };
    while (last) {
      const rows: RankedRow[] = db.all<RankedRow>(ofSameKey, last.bucket, last.name, last.rank);
      if (rows.length === 0) rows.push(...db.all<RankedRow>(ofLaterKeys, last.bucket, `${last.name}\0`));
      for (const row of rows) yield db.checked(() => decodeDetails(row.details)).parts.map(({ key }) => key);
      last = rows.at(-1);
    }
  }
}

/** Whether an object is deleted, and its delete marker is not garbage-collected yet. */
export function hasDeleteMarker(db: SqliteFile, bucket: string, name: string): boolean {
  return find(db, bucket, name) === null && deletionOf(db, bucket, name) !== undefined;
}

/** Returns `ObjectDetails.deletion` for a new upload. */
export function knownDeletion(db: SqliteFile, bucket: string, name: string): string | undefined {
  return bucket === COCKATIEL_BUCKET ? deletionOf(db, bucket, name) : undefined;
}

/** Returns the id of an object's latest delete marker that is not garbage-collected yet. */
function deletionOf(db: SqliteFile, bucket: string, name: string): string | undefined {
  const states = [`state = ${LIVE}`, `state = ${GONE} AND removed = 0`];
  const ids = states.flatMap((state) => {
    const select = `SELECT max(id) AS id FROM versions WHERE ${state} AND ${IS_MARKER} AND bucket = ? AND name = ?`;
    return db.get<{ id: string | null }>(select, bucket, name)?.id ?? [];
  });
  return ids.sort().at(-1);
}

export type UploadCursor = Pick<MetadataRow, "name" | "id">;

/**
 * Returns the first pending versions of a bucket after a cursor, including multipart uploads. They are sorted by object
 * key and id. The result is empty only at the end.
 */
export function uploads(db: SqliteFile, bucket: string, cursor: UploadCursor = { name: "", id: "" }): MetadataRow[] {
  const sql = `SELECT * FROM versions INDEXED BY ${indexOr(db, "pending", "open")}
    WHERE ${IS_PENDING} AND state = ${OPEN} AND bucket = ? AND (name, id) > (?, ?) ORDER BY name, id LIMIT 20`;
  return db.all<VersionRow>(sql, bucket, cursor.name, cursor.id).map((row) => db.checked(() => decodeRow(row)));
}

/** Returns the names of all claims of `UploadClaims`. An upload has one only while it is being completed. */
export function claimNames(db: SqliteFile): string[] {
  const sql = `SELECT name FROM versions INDEXED BY ${indexOr(db, "pending", "live")}
    WHERE ${IS_PENDING} AND ${IS_CLAIM} AND ${IS_OBJECT} AND bucket = ?`;
  return db.all<{ name: string }>(sql, SYSTEM_BUCKET).map(({ name }) => name);
}

/**
 * Returns the greatest id, which begins with the latest time that any node has used. Ids without a time don't count.
 */
export function greatestId(db: SqliteFile): string | null {
  return db.getColumns<[string | null]>("SELECT max(id) FROM versions WHERE id >= '000000000001'")?.[0] ?? null;
}

/** Returns the names of all buckets with objects or versions. */
export function buckets(db: SqliteFile): string[] {
  return [...new Set(usedBuckets(db))].sort();
}

/** Yields what `buckets` returns, unsorted and with duplicates. The caller may pause between them. */
export function* usedBuckets(db: SqliteFile): Generator<string> {
  for (const set of [`${indexOr(db, "live_objects", "live")} WHERE ${COUNTED}`, `kept WHERE state = ${NONCURRENT}`]) {
    const next = `SELECT bucket FROM versions INDEXED BY ${set} AND bucket > ? ORDER BY bucket LIMIT 1`;
    for (let row = db.get<{ bucket: string }>(next, ""); row; row = db.get<{ bucket: string }>(next, row.bucket))
      yield row.bucket;
  }
}

/**
 * Yields all current versions in key order, within the caller's transaction. Throws CORRUPT if rows are missing.
 * `withNoncurrent`: each object's noncurrent versions and delete markers follow it, latest first.
 */
export function* currentVersions(db: SqliteFile, withNoncurrent: boolean): Generator<SavedVersion | null> {
  let count = 0;
  let last: VersionRow | undefined;
  for (const row of liveAndNoncurrentRows(db)) {
    if (isObjectSize(row.size)) count++;
    const isOlder = row.bucket === last?.bucket && row.name === last?.name;
    last = row;
    if (row.state === NONCURRENT) yield withNoncurrent ? { ...decodeVersion(row), isOld: true } : null;
    else if (!isOlder && row.bucket !== SYSTEM_BUCKET && !isMarkerRow(row)) yield decodeVersion(row);
    else yield null; // lets the caller pause within a long run of records or delete markers
  }
  if (count !== countObjects(db)) throw new CaskError("CORRUPT", "the metadata database is damaged");
}

/** Merges two indexes by key. In a single query, SQLite would sort all versions of a key at once. */
function* liveAndNoncurrentRows(db: SqliteFile): Generator<VersionRow> {
  type Location = Pick<VersionRow, "bucket" | "name">;
  const isBefore = (a: Location, b: Location) =>
    a.bucket === b.bucket ? Buffer.compare(Buffer.from(a.name), Buffer.from(b.name)) < 0 : a.bucket < b.bucket;
  let next = db.get<Location>(NEXT_WITH_NONCURRENT, "", "");
  function* noncurrentBefore(end?: Location): Generator<VersionRow> {
    while (next && (!end || isBefore(next, end))) {
      const key: Location = next;
      yield* db.iterate<VersionRow>(NONCURRENT_OF_KEY, key.bucket, key.name);
      next = db.get<Location>(NEXT_WITH_NONCURRENT, key.bucket, `${key.name}\0`);
      if (next && !isBefore(key, next)) throw new CaskError("CORRUPT", "the metadata database is damaged");
    }
  }
  for (const row of db.iterate<VersionRow>(ALL)) {
    if (next) yield* noncurrentBefore(row);
    yield row;
  }
  yield* noncurrentBefore();
}

/** Returns the number of versions that the triggers have counted, including internal ones. */
export function countObjects(db: SqliteFile): number {
  return db.get<{ files: number }>("SELECT ifnull(sum(files), 0) AS files FROM totals")?.files ?? 0;
}

/** Returns the number and size of the objects in each bucket. */
export function totals(db: SqliteFile): BucketTotals[] {
  return joinTotals(db.all<BucketTotals>("SELECT * FROM totals WHERE files > 0 AND bucket != ?", SYSTEM_BUCKET));
}

export function totalsOf(db: SqliteFile, bucket: string): BucketTotals {
  const sql = "SELECT * FROM totals WHERE files > 0 AND bucket IN (?, ?)";
  return joinTotals(db.all<BucketTotals>(sql, bucket, NONCURRENT_TOTALS + bucket))[0] ?? { bucket, files: 0, bytes: 0 };
}

function joinTotals(rows: readonly BucketTotals[]): BucketTotals[] {
  const found = new Map<string, BucketTotals>();
  for (const { bucket: key, files, bytes } of rows) {
    const isOld = key.startsWith(NONCURRENT_TOTALS);
    const bucket = isOld ? key.slice(NONCURRENT_TOTALS.length) : key;
    const known = found.get(bucket) ?? { bucket, files: 0, bytes: 0 };
    found.set(bucket, isOld ? { ...known, old: { files, bytes } } : { ...known, files, bytes });
  }
  return [...found.keys()].sort().map((bucket) => found.get(bucket) as BucketTotals);
}

/** Excludes delete markers and internal rows. */
const CURRENT = `state = ${LIVE} AND ${IS_OBJECT} AND bucket != '${SYSTEM_BUCKET}'`;
const FIND = `SELECT id, changed_ms, expires_ms, size, details FROM versions WHERE ${LIVE_OF_KEY} ORDER BY id DESC LIMIT 1`;

const LAST_ROWS = [
  `live WHERE ${LIVE_OF_KEY} ORDER BY id DESC`,
  `deleted_names WHERE ${HAS_ENDED} AND bucket = ? AND name = ? ORDER BY id DESC LIMIT 1`,
  `kept WHERE state = ${NONCURRENT} AND bucket = ? AND name = ? ORDER BY ${RANK} DESC LIMIT 1`,
]
  .map((rows) => `SELECT * FROM (SELECT * FROM versions INDEXED BY ${rows})`)
  .join(" UNION ALL ");

const ALL = `SELECT * FROM versions INDEXED BY live WHERE state = ${LIVE} ORDER BY bucket, name, id DESC`;

const NEXT_WITH_NONCURRENT = `SELECT bucket, name FROM versions INDEXED BY kept
  WHERE state = ${NONCURRENT} AND (bucket, name) >= (?, ?) ORDER BY bucket, name LIMIT 1`;

export const NONCURRENT_OF_KEY = `SELECT * FROM versions INDEXED BY kept
  WHERE state = ${NONCURRENT} AND bucket = ? AND name = ? ORDER BY ${RANK} DESC`;

const LIST = `SELECT id, name, changed_ms, expires_ms, size, details FROM versions
  WHERE state = ${LIVE} AND bucket = ? AND name >= ? AND name < ? ORDER BY name, id DESC`;

/** The work limit of one listing step, in characters of details. Each row costs `ROW_CHARS` extra. */
export const STEP_CHARS = 750_000;
export const ROW_CHARS = 1_000;

/** A seek costs about as much as reading so many delete markers. */
const MARKERS_BEFORE_SEEK = 8;

/** Compares object keys as SQLite and S3 do, by their UTF-8 bytes. */
export function compareKeys(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}

/** Returns the least string that sorts after all strings with this prefix, in SQLite's order. */
export function after(prefix: string): string | null {
  const points = [...prefix];
  while (points.length > 0) {
    const last = (points.pop() as string).codePointAt(0) as number;
    if (last === 0x10ffff) continue;
    return points.join("") + String.fromCodePoint(last === 0xd7ff ? 0xe000 : last + 1);
  }
  return null;
}

/** Sums the parts of a bucket's multipart uploads by object key, leaving out the part named `except`. */
export function unfinishedBytes(db: SqliteFile, bucket: string, except: string): Map<string, number> {
  const pending = `SELECT id, name FROM versions INDEXED BY ${indexOr(db, "pending", "open")}
    WHERE ${IS_PENDING} AND state = ${OPEN} AND bucket = ?`;
  const sql = `SELECT upload.name AS name, total(part.size) AS bytes
    FROM (${pending}) AS upload CROSS JOIN versions AS part INDEXED BY live
    WHERE part.state = ${LIVE} AND part.bucket = '${SYSTEM_BUCKET}'
      AND part.name > '${PARTS}' || upload.id || '/' AND part.name < '${PARTS}' || upload.id || '0' AND part.name <> ?
    GROUP BY upload.name`;
  return new Map(db.all<{ name: string; bytes: number }>(sql, bucket, except).map(({ name, bytes }) => [name, bytes]));
}

/** Looks up and lists current versions. */
import { CaskError } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { COCKATIEL_BUCKET, MARKER_SIZE, type ObjectVersion, SYSTEM_BUCKET } from "../object-version.ts";
import { RANK } from "./order.ts";
import {
  COUNTED,
  GONE,
  HAS_ENDED,
  LAST_USE,
  LIVE,
  LIVE_OF_KEY,
  NONCURRENT,
  NONCURRENT_TOTALS,
  OPEN,
  PARTS,
  versionOf,
} from "./schema.ts";
import type { Row, SqliteFile } from "./sqlite-file.ts";

export interface ListOptions {
  readonly prefix?: string;
  /** Keys that contain it after the prefix are rolled up into a common prefix. */
  readonly delimiter?: string;
  /** The first object key to consider, inclusive. */
  readonly from?: string;
  /** Without it, `details.parts` is empty, because an object may have 10,000. */
  readonly withParts?: boolean;
  /** Such objects are left out. It is only called for objects with an expiry, unless `hasRule` is true. */
  readonly isExpired?: (object: ObjectVersion) => boolean;
  /** Listings of the past leave such versions out. */
  readonly isHidden?: ((version: ObjectVersion) => boolean) | undefined;
  /** Whether the bucket has a TTL. */
  readonly hasRule?: boolean;
  /** Stop early after a few milliseconds of work, which many expired objects or parts can take. */
  readonly inSteps?: boolean;
  /** Called before each key until the page is full. True stops the listing early. See `beginSlice`. */
  readonly mustPause?: () => boolean;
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

export interface SavedVersion extends ObjectVersion {
  readonly isOld?: true;
}

export function find(db: SqliteFile, bucket: string, name: string): ObjectVersion | null {
  const found = top(db, bucket, name);
  return found?.sizeBytes === MARKER_SIZE ? null : found;
}

/** Like `find`, but it may be a delete marker. */
export function top(db: SqliteFile, bucket: string, name: string): ObjectVersion | null {
  const columns = db.getColumns(FIND, bucket, name);
  if (!columns) return null;
  const [id, changed_ms, expires_ms, size, details] = columns;
  return parsed(db, { id, bucket, name, state: LIVE, changed_ms, expires_ms, size, details } as Row);
}

export function version(db: SqliteFile, id: string): ObjectVersion | null {
  const row = db.get("SELECT * FROM versions WHERE id = ?", id);
  return row ? parsed(db, row) : null;
}

/** Returns an object's live rows in the order of `find`, its last ended row, and its latest noncurrent version. */
export function lastRows(db: SqliteFile, bucket: string, name: string): Row[] {
  return db.all(LAST_ROWS, bucket, name, bucket, name, bucket, name);
}

function parsed(db: SqliteFile, row: Row): ObjectVersion {
  return db.checked(() => versionOf(row));
}

/** Returns the access time of a bucket's least recently used object, or null. */
export function leastUsedMs(db: SqliteFile, bucket: string): number | null {
  const sql = `SELECT ${LAST_USE} AS ms FROM versions WHERE ${COUNTED} AND bucket = ? ORDER BY ${LAST_USE} LIMIT 1`;
  return (db.get(sql, bucket)?.["ms"] ?? null) as number | null;
}

/** Returns a page of the ids of current versions. */
export function liveIds(db: SqliteFile, after: string, limit: number): string[] {
  const sql = `SELECT id FROM versions WHERE ${CURRENT} AND id > ? ORDER BY id LIMIT ?`;
  return db.all(sql, after, limit).map(({ id }) => id as string);
}

/** Seeks past each common prefix, so the cost does not depend on how many objects are under it. */
export function list(db: SqliteFile, bucket: string, options: ListOptions): Listing {
  const { prefix = "", from = "", inSteps = false, limit } = options;
  const charsLeft = inSteps ? STEP_CHARS : Number.POSITIVE_INFINITY;
  const listed: Listed = { files: [], folders: [], last: "", charsLeft };
  const { files, folders } = listed;
  let next: string | null = Buffer.compare(Buffer.from(from), Buffer.from(prefix)) > 0 ? from : prefix;
  db.checked(() => {
    while (next !== null && files.length + folders.length < limit && listed.charsLeft > 0) {
      next = listSome(db, bucket, next, options, listed);
    }
  });
  // If the page ends with a common prefix, it is not known yet whether more follows.
  if (next !== null && !hasMore(db, bucket, prefix, next)) next = null;
  return { files, folders, next, last: listed.last };
}

function hasMore(db: SqliteFile, bucket: string, prefix: string, from: string): boolean {
  const sql = `SELECT 1 FROM versions WHERE state = ${LIVE} AND bucket = ? AND name >= ? AND name < ? AND size != ${MARKER_SIZE} LIMIT 1`;
  return db.all(sql, bucket, from, after(prefix) ?? new Uint8Array()).length > 0;
}

/** Lists up to the next common prefix, or until the page is full. Returns where to continue. */
function listSome(db: SqliteFile, bucket: string, from: string, options: ListOptions, into: Listed): string | null {
  const { prefix = "", delimiter = "", isExpired, hasRule = false, withParts = false, limit } = options;
  const end = after(prefix) ?? new Uint8Array(); // greater than any text
  const rows = db.iterateColumns(LIST, bucket, from, end) as Iterable<[string, string, ...unknown[]]>;
  let last: string | undefined;
  for (const [id, name, changed_ms, expires_ms, size, details] of rows) {
    if (name === last) continue; // an older version, left by a concurrent write
    last = name;
    const isFull = into.files.length + into.folders.length === limit;
    if (!isFull && options.mustPause?.()) into.charsLeft = 0;
    if (into.charsLeft <= 0) return name;
    into.charsLeft -= (details as string).length + ROW_CHARS;
    if (size === MARKER_SIZE) continue;
    const object = () => {
      const row = { id, bucket, name, state: LIVE, changed_ms, expires_ms, size } as Row;
      return versionOf(row, withParts ? (details as string) : withoutParts(details as string));
    };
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
  const deleted = `state = ${GONE} AND removed = 0 AND size >= 0`;
  const sql = `SELECT * FROM versions WHERE ${deleted} AND bucket = ? AND name = ? ORDER BY ${PUBLISHED_AT} DESC LIMIT 1`;
  const noncurrent = `SELECT * FROM versions WHERE state = ${NONCURRENT} AND bucket = ? AND name = ? AND size >= 0 ORDER BY ${RANK} DESC`;
  const row = db.get(noncurrent, bucket, name) ?? db.get(sql, bucket, name);
  return row ? parsed(db, row) : null;
}

/** Returns the version of a bucket that was deleted or overwritten last, unless it is garbage-collected. */
export function lastEnded(db: SqliteFile, bucket: string): ObjectVersion | null {
  const sql = `SELECT * FROM versions INDEXED BY unremoved
    WHERE state = ${GONE} AND removed = 0 AND size >= 0 AND bucket = ? ORDER BY changed_ms DESC LIMIT 1`;
  const row = db.get(sql, bucket);
  return row ? parsed(db, row) : null;
}

/** Yields the blob hashes of noncurrent versions, and of deleted ones that are not garbage-collected yet. */
export function* endedBlobs(db: SqliteFile): Generator<Key[]> {
  const sets = [
    ["id", `deleted_names WHERE state = ${GONE} AND removed = 0`],
    [RANK, `kept WHERE state = ${NONCURRENT}`],
  ];
  for (const [order, set] of sets) {
    const sql = `SELECT *, ${order} AS place FROM versions INDEXED BY ${set}
      AND (bucket, name, ${order}) > (?, ?, ?) ORDER BY bucket, name, ${order} LIMIT 20`;
    for (let last: Row | undefined = { bucket: "", name: "", place: "" }; last; ) {
      const rows: Row[] = db.all(sql, last["bucket"] as string, last["name"] as string, last["place"] as string);
      for (const row of rows) yield parsed(db, row).details.parts.map(({ key }) => key);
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
    const select = `SELECT max(id) AS id FROM versions WHERE ${state} AND size = ${MARKER_SIZE} AND bucket = ? AND name = ?`;
    return (db.get(select, bucket, name)?.["id"] ?? []) as string | [];
  });
  return ids.sort().at(-1);
}

/** Returns a bucket's pending versions, including multipart uploads, oldest first. */
export function uploads(db: SqliteFile, bucket: string): ObjectVersion[] {
  const sql = `SELECT * FROM versions WHERE state = ${OPEN} AND bucket = ? ORDER BY id`;
  return db.all(sql, bucket).map((row) => parsed(db, row));
}

/** Returns the greatest id, which begins with the latest time that any node has used. Ids without a time don't count. */
export function greatestId(db: SqliteFile): string | null {
  return (db.getColumns("SELECT max(id) FROM versions WHERE id >= '000000000001'")?.[0] ?? null) as string | null;
}

/** Returns the names of all buckets with objects or versions. */
export function buckets(db: SqliteFile): string[] {
  const names = new Set<string>();
  for (const set of [`live WHERE ${COUNTED}`, `kept WHERE state = ${NONCURRENT}`]) {
    const next = `SELECT bucket FROM versions INDEXED BY ${set} AND bucket > ? ORDER BY bucket LIMIT 1`;
    for (let row = db.get(next, ""); row; row = db.get(next, row["bucket"] as string))
      names.add(row["bucket"] as string);
  }
  return [...names].sort();
}

/**
 * Yields all current versions in key order, from a snapshot taken at the first `next`. Nothing else may use the table
 * meanwhile. Throws CORRUPT if rows are missing. `withNoncurrent`: each object's noncurrent versions and delete markers
 * follow it, latest first.
 */
export function allCurrent(db: SqliteFile, withNoncurrent = false): Generator<SavedVersion> {
  return db.atOneMoment(currentVersions(db, withNoncurrent));
}

function* currentVersions(db: SqliteFile, withNoncurrent: boolean): Generator<SavedVersion> {
  let count = 0;
  let last: Row = {};
  for (const row of db.iterate(withNoncurrent ? ALL_WITH_NONCURRENT : ALL)) {
    if ((row["size"] as number) >= 0) count++;
    const isOlder = row["bucket"] === last["bucket"] && row["name"] === last["name"];
    last = row;
    if (row["state"] === NONCURRENT) yield { ...versionOf(row), isOld: true };
    else if (!isOlder && row["bucket"] !== SYSTEM_BUCKET && row["size"] !== MARKER_SIZE) yield versionOf(row);
  }
  const noncurrent = `SELECT count(*) AS count FROM versions WHERE state = ${NONCURRENT} AND size >= 0`;
  if (!withNoncurrent) count += db.get(noncurrent)?.["count"] as number;
  if (count !== countObjects(db)) throw new CaskError("CORRUPT", "the metadata database is damaged");
}

/** Returns the number of versions that the triggers have counted, including internal ones. */
export function countObjects(db: SqliteFile): number {
  return (db.get("SELECT ifnull(sum(files), 0) AS files FROM totals") as Row)["files"] as number;
}

/** Returns the number and size of the objects in each bucket. */
export function totals(db: SqliteFile): BucketTotals[] {
  const rows = db.all("SELECT * FROM totals WHERE files > 0 AND bucket != ?", SYSTEM_BUCKET);
  const found = new Map<string, BucketTotals>();
  for (const { bucket: key, files, bytes } of rows as unknown as BucketTotals[]) {
    const isOld = key.startsWith(NONCURRENT_TOTALS);
    const bucket = isOld ? key.slice(NONCURRENT_TOTALS.length) : key;
    const known = found.get(bucket) ?? { bucket, files: 0, bytes: 0 };
    found.set(bucket, isOld ? { ...known, old: { files, bytes } } : { ...known, files, bytes });
  }
  return [...found.keys()].sort().map((bucket) => found.get(bucket) as BucketTotals);
}

/** Excludes delete markers and internal rows. */
const CURRENT = `state = ${LIVE} AND size >= 0 AND bucket != '${SYSTEM_BUCKET}'`;
const FIND = `SELECT id, changed_ms, expires_ms, size, details FROM versions WHERE ${LIVE_OF_KEY} ORDER BY id DESC LIMIT 1`;

const LAST_ROWS = [
  `live WHERE ${LIVE_OF_KEY} ORDER BY id DESC`,
  `deleted_names WHERE ${HAS_ENDED} AND bucket = ? AND name = ? ORDER BY id DESC LIMIT 1`,
  `kept WHERE state = ${NONCURRENT} AND bucket = ? AND name = ? ORDER BY ${RANK} DESC LIMIT 1`,
]
  .map((rows) => `SELECT * FROM (SELECT * FROM versions INDEXED BY ${rows})`)
  .join(" UNION ALL ");

/** Orders an object's ended versions by publication time. */
const PUBLISHED_AT = "printf('%015d', ifnull(details ->> '$.shownMs', 0)) || id";

const ALL = `SELECT * FROM versions INDEXED BY live WHERE state = ${LIVE} ORDER BY bucket, name, id DESC`;

const ALL_WITH_NONCURRENT = `SELECT *, '~' || id AS rank FROM versions INDEXED BY live WHERE state = ${LIVE} UNION ALL
  SELECT *, ${RANK} AS rank FROM versions INDEXED BY kept WHERE state = ${NONCURRENT} ORDER BY bucket, name, rank DESC`;

const LIST = `SELECT id, name, changed_ms, expires_ms, size, details FROM versions
  WHERE state = ${LIVE} AND bucket = ? AND name >= ? AND name < ? ORDER BY name, id DESC`;

/** The work limit of one listing step, in characters of details. Each row costs `ROW_CHARS` extra. */
export const STEP_CHARS = 750_000;
export const ROW_CHARS = 1_000;

/** Empties `parts` without parsing the JSON. Parts contain no brackets, and no other array has this name. */
export function withoutParts(details: string): string {
  const begin = details.indexOf(PARTS_BEGIN) + PARTS_BEGIN.length;
  if (begin < PARTS_BEGIN.length) return details;
  return details.slice(0, begin) + details.slice(details.indexOf("]", begin));
}

const PARTS_BEGIN = '"parts":[';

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
  const sql = `SELECT upload.name AS name, total(part.size) AS bytes
    FROM versions AS upload INDEXED BY open CROSS JOIN versions AS part INDEXED BY live
    WHERE upload.state = ${OPEN} AND upload.bucket = ? AND part.state = ${LIVE} AND part.bucket = '${SYSTEM_BUCKET}'
      AND part.name > '${PARTS}' || upload.id || '/' AND part.name < '${PARTS}' || upload.id || '0' AND part.name <> ?
    GROUP BY upload.name`;
  return new Map(db.all(sql, bucket, except).map(({ name, bytes }) => [name as string, bytes as number]));
}

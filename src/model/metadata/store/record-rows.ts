/** How records are stored: each is a row of the system bucket without data, whose fields are in `details.metadata`. */

import * as v from "valibot";
import { KIB } from "../../../core/limits.ts";
import type { Collection, Reading } from "../collection.ts";
import { SYSTEM_BUCKET } from "../object-version.ts";
import { hasChecksum, isIntact } from "./format/checksum.ts";
import { decodeObject, isMarkerRow } from "./format/codec.ts";
import { FOLLOWS_RULE, LIVE_OF_KEY, MODIFIED, PARTS, SIDECARS } from "./format/predicates.ts";
import { LIVE, type NewVersion, type VersionRow } from "./format/stored-row.ts";
import { after } from "./lists.ts";
import type { SqliteFile } from "./sqlite-file.ts";

const CORRUPT = { state: "unknown", reason: "corrupt" } as const;

export function encodeRecord(id: string, name: string, value: object, more = {}): NewVersion {
  const textOf = (field: unknown) => (typeof field === "string" ? field : JSON.stringify(field));
  const metadata = Object.fromEntries(Object.entries(value).map(([field, each]) => [field, textOf(each)]));
  const details = JSON.stringify({ parts: [], sha1: "", type: null, headers: {}, metadata, modifiedMs: 0, ...more });
  return { id, bucket: SYSTEM_BUCKET, name, expiresMs: null, sizeBytes: 0, details };
}

/** A live row of a record, or of its delete marker. `row` is null if it is corrupt. */
export interface Entry {
  readonly id: string;
  readonly name: string;
  readonly row: VersionRow | null;
  /** The row can't be found or taken apart. That damages the structure of the file, which no update repairs. */
  readonly isLost?: true;
}

/** Returns a value that changes with each write of a record, given the entries of its name. */
export function revisionOf(entries: readonly Entry[]): string {
  return `revision ${entries.at(-1)?.id ?? "none"}`;
}

export function decodeRecord<T>({ schema }: Collection<T>, entry: Entry | undefined): Reading<T> {
  if (!entry || (entry.row && isMarkerRow(entry.row))) return { state: "absent" };
  if (!entry.row) return CORRUPT;
  const version = decodeObject(entry.row);
  const { success, output } = v.safeParse(schema, version.details.metadata);
  const timesMs = version.publication.isRecorded ? version.publication.clockReadingsMs : [];
  return success ? { state: "present", value: output, timesMs } : CORRUPT;
}

/** Reads a record within a transaction. All other code uses `Records`, which also detects damaged names. */
export function readRecord<T>(db: SqliteFile, kind: Collection<T>, key: string): Reading<T> {
  const exists = db.getColumns(LOOKUP, SYSTEM_BUCKET, kind.prefix + key); // faster, and each upload asks
  return decodeRecord(kind, exists && recordEntries(db, kind.prefix + key).at(-1));
}

type JoinedRow = VersionRow & { entry_id: string; entry_name: string };

/** The join reads the index and the table separately, so that each can reveal damage to the other. */
const BY_NAME = `SELECT entry.id AS entry_id, entry.name AS entry_name, row.*
  FROM versions AS entry INDEXED BY live LEFT JOIN versions AS row ON row.id = entry.id
  WHERE entry.state = ${LIVE} AND entry.bucket = '${SYSTEM_BUCKET}' AND entry.name >= ? AND entry.name < ?`;

const LOOKUP = `SELECT id FROM versions INDEXED BY live WHERE ${LIVE_OF_KEY}`;

/** Records have no modification time, so the index `by_age` is a second, independent list of them. */
const BY_AGE = `SELECT * FROM versions WHERE id IN (SELECT id FROM versions INDEXED BY by_age
  WHERE ${FOLLOWS_RULE} AND bucket = '${SYSTEM_BUCKET}' AND ${MODIFIED} = 0)`;

/**
 * Returns the entries in a range of names, by default those of one name. Of several for a name, the last one counts.
 */
export function recordEntries(db: SqliteFile, from: string, end: string | null = `${from}\0`): Entry[] {
  const rows = db.all<JoinedRow>(BY_NAME, from, end ?? new Uint8Array());
  return rows.map((row) => entryOf(row, row.entry_id, row.entry_name)).sort(byNameAndId);
}

const PAGE_MAX_COUNT = 100;
const PAGE_MAX_BYTES = 256 * KIB;

/** Returns where to end a range of names so that it is quick to read. It has at least one name. */
export function recordPageEnd(db: SqliteFile, from: string, end: string): string {
  const sql = `SELECT name, octet_length(details) AS bytes FROM versions INDEXED BY live
    WHERE state = ${LIVE} AND bucket = '${SYSTEM_BUCKET}' AND name > ? AND name < ? ORDER BY name LIMIT ${PAGE_MAX_COUNT + 1}`;
  let pageBytes = 0;
  let count = 0;
  // One by one, because SQLite reads the whole of each long row that it passes.
  return db.checked(() => {
    for (const { name, bytes } of db.iterate<{ name: string; bytes: number }>(sql, from, end)) {
      pageBytes += bytes;
      if (count++ === PAGE_MAX_COUNT || pageBytes > PAGE_MAX_BYTES) return name;
    }
    return end;
  });
}

function entryOf(row: VersionRow, id = row.id, name = row.name): Entry {
  const address = { id: String(id), name: String(name) };
  if (row.state !== LIVE || typeof row.details !== "string") return { ...address, row: null, isLost: true };
  if (row.name === name && isIntact(row)) return { ...address, row };
  return { ...address, name: checksummedName(row) ?? address.name, row: null };
}

/**
 * Returns the name that matches the checksum of a row, if at most one character differs. Without this search, a flipped
 * bit in a name would make its record look absent.
 */
function checksummedName(row: VersionRow): string | undefined {
  if (!hasChecksum(row.details)) return undefined;
  const stored = String(row.name);
  for (let at = 0; at < Math.min(stored.length, 256); at++) {
    for (let code = 0x20; code < 0x7f; code++) {
      const name = stored.slice(0, at) + String.fromCharCode(code) + stored.slice(at + 1);
      if (isIntact({ ...row, name })) return name;
    }
  }
  return undefined;
}

/** The names in the system bucket, except those of parts and sidecars. */
function recordRanges(): { from: string; end: string | null }[] {
  return [
    { from: "", end: PARTS },
    { from: after(PARTS) as string, end: SIDECARS },
    { from: after(SIDECARS) as string, end: null },
  ];
}

/** Makes the checks of `verifyRecords` one by one, and keeps nothing in memory. Yields false for any sign of damage. */
export function* checkRecords(db: SqliteFile): Generator<boolean> {
  const isFound = ({ id, name }: Pick<VersionRow, "id" | "name">) =>
    db.getColumns(`${LOOKUP} AND id = ?`, SYSTEM_BUCKET, name, id) !== undefined;
  for (const { from, end } of recordRanges()) {
    for (const row of db.iterate<JoinedRow>(BY_NAME, from, end ?? new Uint8Array())) {
      const entry = entryOf(row, row.entry_id, row.entry_name);
      yield entry.row !== null && db.getColumns(LOOKUP, SYSTEM_BUCKET, entry.name) !== undefined;
    }
  }
  for (const row of db.iterate<VersionRow>(BY_AGE)) yield String(row.name).startsWith(PARTS) || isFound(row);
}

/** Reads all records. One that a lookup by name would miss counts as corrupt. */
export function verifyRecords(db: SqliteFile): Entry[] {
  function* read() {
    const named: Entry[] = [];
    for (const { from, end } of recordRanges()) {
      for (const row of db.iterate<JoinedRow>(BY_NAME, from, end ?? new Uint8Array())) {
        named.push(withoutLongRow(db, entryOf(row, row.entry_id, row.entry_name)));
      }
    }
    const ids = new Set(named.map(({ id }) => id));
    const isMissed = ({ id, name }: VersionRow) => !ids.has(id) && !String(name).startsWith(PARTS);
    const others: VersionRow[] = [];
    for (const row of db.iterate<VersionRow>(BY_AGE)) if (isMissed(row)) others.push(row);
    const isFound = ({ name }: Entry) => db.getColumns(LOOKUP, SYSTEM_BUCKET, name) !== undefined;
    yield named.map((entry) => (isFound(entry) ? entry : { ...entry, row: null }));
    yield others.map((row) => ({ ...entryOf(row), row: null }));
  }
  return [...db.atOneMoment(read())].flat().sort(byNameAndId);
}

const KEPT_ROW_MAX_CHARS = 8 * KIB;

/**
 * The entries of a verification are kept for as long as any record is corrupt, and all long rows together may not fit
 * into memory. So such a row is read again at each use, by its id, which needs no index.
 */
function withoutLongRow(db: SqliteFile, entry: Entry): Entry {
  const { id, name, row } = entry;
  if (!row || row.details.length <= KEPT_ROW_MAX_CHARS) return entry;
  return rereadEntry(db, id, name);
}

function rereadEntry(db: SqliteFile, id: string, name: string): Entry {
  return {
    id,
    name,
    get row() {
      const stored = db.get<VersionRow>("SELECT * FROM versions WHERE id = ?", id);
      return stored ? entryOf(stored, id, name).row : null;
    },
  };
}

function byNameAndId(a: Entry, b: Entry): number {
  return (a.name === b.name ? a.id < b.id : a.name < b.name) ? -1 : 1;
}

/**
 * Version vectors, and the numbers of changes.
 *
 * Each start of a node adds a series. So that vectors stay short, series that all members have are *retired*: they
 * leave the vector, and a *mark* stands for them. A mark is an entry like any other, so it can be retired, too.
 */
import { hash } from "node:crypto";
import { below, type ChangesEnd, covers, type Vector, type VersionRecord } from "../protocol/replication-protocol.ts";
import { IS_OBJECT, IS_VERSION, LIVE_OF_KEY } from "./format/predicates.ts";
import { LIVE, OPEN } from "./format/stored-row.ts";
import { after } from "./lists.ts";
import { recall, remember } from "./local-state.ts";
import type { SqliteFile } from "./sqlite-file.ts";

/** The name of a mark begins with this text. */
export const MARK = "retired-";

/**
 * Returns the text with which the series of a node begin, so that it recognises them in an older copy of its folder.
 */
export function ownerOf(uuid: string): string {
  return `${hash("sha1", uuid).slice(0, 8)}.`;
}

/** The rows that one step of `countChanges` reads. */
const STEP_COUNT = 200;

type Column = "seen" | "purged";

/** One object key, or a prefix. `hasHistory`: the result also depends on noncurrent and deleted versions. */
export type KeyScope = { readonly bucket: string; readonly hasHistory?: (bucket: string) => boolean } & (
  | { readonly name: string }
  | { readonly prefix: string }
);

/** The newest change of each series that this node has. */
export function versionVector(db: SqliteFile): Vector {
  return vectorOf(db, "seen");
}

export function purged(db: SqliteFile): Vector {
  return vectorOf(db, "purged");
}

function vectorOf(db: SqliteFile, column: Column, isShort = db.defines("unretired")): Vector {
  const series = isShort ? "series INDEXED BY unretired WHERE seen <> retired AND" : "series WHERE";
  const sql = `SELECT json_group_object(name, ${column}) FROM ${series} ${column} > 0`;
  return JSON.parse(db.getColumns<[string]>(sql)?.[0] ?? "{}");
}

/** The newest change of one series, which may be retired. */
export function seenOf(db: SqliteFile, name: string): number {
  return db.getColumns<[number]>("SELECT seen FROM series WHERE name = ?", name)?.[0] ?? 0;
}

/** All members have the changes of a series up to this number. */
function retiredOf(db: SqliteFile, name: string): number {
  if (!db.defines("unretired")) return 0;
  return db.getColumns<[number]>("SELECT retired FROM series WHERE name = ?", name)?.[0] ?? 0;
}

/** Whether this node has all changes of a vector, which may name retired series. */
export function has(db: SqliteFile, vector: Vector): boolean {
  const own = versionVector(db);
  return Object.entries(vector).every(([name, number]) => number <= (own[name] ?? seenOf(db, name)));
}

export function joinVector(db: SqliteFile, column: Column, vector: Vector): void {
  const sql = `INSERT INTO series (name, ${column}) VALUES (?, ?)
    ON CONFLICT DO UPDATE SET ${column} = excluded.${column} WHERE excluded.${column} > ${column}`;
  const own = vectorOf(db, column);
  for (const [name, number] of Object.entries(vector)) if (number > (own[name] ?? 0)) db.run(sql, name, number);
}

/** Lets a mark stand for changes that this node has. */
export function retire(db: SqliteFile, mark: string, vector: Vector): void {
  remember(db, mark, vector);
  joinVector(db, "seen", { [mark]: 1 });
  for (const [name, number] of Object.entries(vector)) {
    db.run("UPDATE series SET retired = max(retired, ?) WHERE name = ?", number, name);
  }
}

/** Release 0.2 stored a mark without the series it stands for. Dropping such a mark makes this node pull both. */
export function dropBareMarks(db: SqliteFile): void {
  for (const mark of marksIn(versionVector(db))) {
    if (!recall(db, mark)) db.run("DELETE FROM series WHERE name = ?", mark);
  }
}

export function marksIn(vector: Vector): string[] {
  return Object.keys(vector).filter((name) => name.startsWith(MARK) && vector[name] !== 0);
}

/** Returns a vector with the series for which its marks stand. */
export function expanded(db: SqliteFile, vector: Vector): Vector {
  const all = { ...vector };
  const marks = new Set(marksIn(vector));
  for (const mark of marks) {
    const retired = recall<Vector>(db, mark) ?? {};
    for (const earlier of marksIn(retired)) marks.add(earlier);
    for (const [name, number] of Object.entries(retired)) all[name] = Math.max(number, all[name] ?? 0);
  }
  return all;
}

/**
 * Returns the vectors for an answer, and `since`: what the peer has. They include retired series only if the peer lacks
 * a mark, or gets a full copy.
 */
export function vectorsFor(db: SqliteFile, asked: Vector): Pick<ChangesEnd, Column | "retired"> & { since: Vector } {
  const short = { seen: versionVector(db), purged: purged(db) };
  const isNear = Object.keys(short.seen).every((name) => asked[name]) && covers(asked, short.purged);
  if (isNear || !db.defines("unretired")) return { ...short, since: asked };
  const since = expanded(db, asked);
  const long = { seen: vectorOf(db, "seen", false), purged: vectorOf(db, "purged", false) };
  const lacking = marksIn(long.seen).filter((mark) => !since[mark]);
  if (lacking.length === 0 && covers(since, long.purged)) return { ...short, since };
  const retired = lacking.map((mark) => [mark, recall<Vector>(db, mark)]).filter(([, vector]) => vector);
  return { ...long, since, retired: Object.fromEntries(retired) };
}

/** The number of a change, as rows have it. */
export interface Change {
  /** The local id of the series in the table `series`. */
  readonly seriesId: number;
  readonly number: number;
}

export function changeOf(db: SqliteFile, { series, number }: VersionRecord): Change {
  const known = db.get<{ id: number }>("SELECT id FROM series WHERE name = ?", series);
  const seriesId = known?.id ?? Number(db.run("INSERT INTO series (name) VALUES (?)", series).lastInsertRowid);
  return { seriesId, number };
}

/** Numbers a change that begins on this node. */
export function nextChange(db: SqliteFile): Change {
  // Faster than one statement with RETURNING, which needs a temporary table.
  db.run("INSERT INTO series (name, seen) VALUES (?, 1) ON CONFLICT DO UPDATE SET seen = seen + 1", db.series);
  const [seriesId, number] = db.getColumns("SELECT id, seen FROM series WHERE name = ?", db.series) as [number, number];
  return { seriesId, number };
}

/** Whether a vector includes the last change of each version and delete marker in scope. Retired changes count. */
export function areCovered(db: SqliteFile, scope: KeyScope, vector: Vector): boolean {
  const hasHistory = scope.hasHistory?.(scope.bucket);
  if ("name" in scope && !hasHistory) {
    const sql = `SELECT (SELECT name FROM series WHERE id = series) AS series, number FROM versions WHERE ${LIVE_OF_KEY}`;
    const rows = db.all<{ series: string; number: number }>(sql, scope.bucket, scope.name);
    return rows.every(({ series, number }) => number <= (vector[series] ?? 0) || number <= retiredOf(db, series));
  }
  const sql = `SELECT 1 FROM versions INDEXED BY changes WHERE series = (SELECT id FROM series WHERE name = ?) AND number > ?
    AND ${hasHistory ? `state > ${OPEN} AND ${IS_VERSION}` : `state = ${LIVE}`} AND bucket = ? AND name >= ? AND name < ? LIMIT 1`;
  const from = "name" in scope ? scope.name : scope.prefix;
  const end = "name" in scope ? `${scope.name}\0` : after(scope.prefix);
  const range = [scope.bucket, from, end ?? new Uint8Array()];
  const lacking = Object.entries(below(versionVector(db), vector));
  return lacking.every(([series, number]) => !db.get(sql, series, Math.max(number, retiredOf(db, series)), ...range));
}

/** Returns how many changes `areCovered` may have to search. */
export function countSearched(db: SqliteFile, vector: Vector, scope?: KeyScope): number {
  if (scope && "name" in scope && !scope.hasHistory?.(scope.bucket)) return 0;
  const own = versionVector(db);
  const lacking = Object.entries(below(own, vector));
  return lacking.reduce(
    (sum, [name, number]) => sum + (own[name] as number) - Math.max(number, retiredOf(db, name)),
    0,
  );
}

/** Counts a bucket's versions that changed after a vector, yielding one count per step. Writes may run in between. */
export function* countChanges(db: SqliteFile, bucket: string, vector: Vector): Generator<number> {
  const known = expanded(db, vector);
  const sql = `SELECT max(number), total(bucket = ? AND state > ${OPEN} AND ${IS_OBJECT}) FROM (
    SELECT number, bucket, state, size FROM versions INDEXED BY changes
    WHERE series = (SELECT id FROM series WHERE name = ?) AND number > ? AND number <= ? ORDER BY number LIMIT ${STEP_COUNT})`;
  for (const [series, newest] of Object.entries(vectorOf(db, "seen", false))) {
    for (let since = known[series] ?? 0; since < newest;) {
      const [last, count] = db.getColumns(sql, bucket, series, since, newest) as [number | null, number];
      yield count;
      since = last ?? newest;
    }
  }
}

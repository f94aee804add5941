/** Version vectors, and the numbers of changes. */
import { below, type Vector } from "../../peer/directory-protocol.ts";
import { after } from "./lists.ts";
import { HIDDEN, LIVE, NAMED, OPEN } from "./schema.ts";
import type { SqliteFile } from "./sqlite-file.ts";

const VECTORS = {
  seen: "SELECT json_group_object(name, seen) FROM series WHERE seen > 0",
  purged: "SELECT json_group_object(name, purged) FROM series WHERE purged > 0",
};

/** One name, or all that begin with a text. `hasHistory`: the answer also rests on old and destroyed versions. */
export type Names = { readonly bucket: string; readonly hasHistory?: (bucket: string) => boolean } & (
  | { readonly name: string }
  | { readonly prefix: string }
);

/** The newest change of each series that this node has. */
export function seen(db: SqliteFile): Vector {
  return vectorOf(db, "seen");
}

export function purged(db: SqliteFile): Vector {
  return vectorOf(db, "purged");
}

function vectorOf(db: SqliteFile, column: "seen" | "purged"): Vector {
  return JSON.parse(db.getColumns(VECTORS[column])?.[0] as string);
}

export function joinVector(db: SqliteFile, column: "seen" | "purged", vector: Vector): void {
  const sql = `INSERT INTO series (name, ${column}) VALUES (?, ?) ON CONFLICT DO UPDATE SET ${column} = excluded.${column}`;
  const own = vectorOf(db, column);
  for (const [name, number] of Object.entries(vector)) if (number > (own[name] ?? 0)) db.run(sql, name, number);
}

export function seriesId(db: SqliteFile, name: string): number {
  const known = db.get("SELECT id FROM series WHERE name = ?", name);
  return (known ?? db.get("INSERT INTO series (name) VALUES (?) RETURNING id", name))?.["id"] as number;
}

export function nextChange(db: SqliteFile): [series: number, number: number] {
  // Faster than one statement with RETURNING, which needs a temporary table.
  db.run("INSERT INTO series (name, seen) VALUES (?, 1) ON CONFLICT DO UPDATE SET seen = seen + 1", db.series);
  return db.getColumns("SELECT id, seen FROM series WHERE name = ?", db.series) as [number, number];
}

/** Whether a vector has the last change of each row that these names show, and of their delete markers. */
export function areCovered(db: SqliteFile, names: Names, vector: Vector): boolean {
  const hasHistory = names.hasHistory?.(names.bucket);
  if ("name" in names && !hasHistory) {
    const sql = `SELECT (SELECT name FROM series WHERE id = series) AS series, number FROM versions WHERE ${NAMED}`;
    const rows = db.all(sql, names.bucket, names.name) as { series: string; number: number }[];
    return rows.every(({ series, number }) => number <= (vector[series] ?? 0));
  }
  const sql = `SELECT 1 FROM versions INDEXED BY changes WHERE series = (SELECT id FROM series WHERE name = ?) AND number > ?
    AND ${hasHistory ? `state > ${OPEN} AND size >= ${HIDDEN}` : `state = ${LIVE}`} AND bucket = ? AND name >= ? AND name < ? LIMIT 1`;
  const [from, end] = "name" in names ? [names.name, `${names.name}\0`] : [names.prefix, after(names.prefix)];
  const range = [names.bucket, from, end ?? new Uint8Array()];
  return Object.entries(below(seen(db), vector)).every((since) => !db.get(sql, ...since, ...range));
}

/** Returns how many files of a bucket changed after `seen`. */
export function countChanges(db: SqliteFile, bucket: string, seen: Vector): number {
  const count = `SELECT count(*) AS count FROM versions WHERE series = ? AND number > ? AND bucket = ? AND state > ${OPEN} AND size >= 0`;
  return db.all("SELECT id, name FROM series").reduce((sum, { id, name }) => {
    const row = db.get(count, id as number, seen[name as string] ?? 0, bucket);
    return sum + Number(row?.["count"]);
  }, 0);
}

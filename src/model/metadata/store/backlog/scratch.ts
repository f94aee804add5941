/** The sets that a backlog needs while it is applied. They may hold every object key, so they are in a table. */
import type { SqliteFile } from "../sqlite-file.ts";

export function addTo(db: SqliteFile, set: number, value: string): void {
  db.run("INSERT OR IGNORE INTO scratch VALUES (?, ?)", set, value);
}

export function removeFrom(db: SqliteFile, set: number, value: string): void {
  db.run("DELETE FROM scratch WHERE kind = ? AND value = ?", set, value);
}

export function isEmpty(db: SqliteFile, set: number): boolean {
  return !db.get("SELECT 1 FROM scratch WHERE kind = ? LIMIT 1", set);
}

/** Removes and returns some values. */
export function takeFrom(db: SqliteFile, set: number, limit: number): string[] {
  const rows = db.all<{ value: string }>("SELECT value FROM scratch WHERE kind = ? LIMIT ?", set, limit);
  for (const { value } of rows) removeFrom(db, set, value);
  return rows.map(({ value }) => value);
}

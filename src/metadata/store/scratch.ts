/** Temporary sets of one transaction. They may hold every object key, so they are in a table, not in memory. */
import type { ObjectLocation } from "../../peer/metadata-protocol.ts";
import type { SqliteFile } from "./sqlite-file.ts";

/** The values of the column `kind`. Each set is empty again before its transaction ends. */
export const HELD_IDS = 1;
export const DROPPED_IDS = 2;
export const CHANGED_KEYS = 3;

const IN_MEMORY_MAX_COUNT = 1_000;

export function addTo(db: SqliteFile, kind: number, value: string): void {
  db.run("INSERT OR IGNORE INTO scratch VALUES (?, ?)", kind, value);
}

/** Returns the values of a set, and then clears it. */
export function* takeAll(db: SqliteFile, kind: number): Generator<string> {
  for (const { value } of db.iterate<{ value: string }>("SELECT value FROM scratch WHERE kind = ?", kind)) yield value;
  clear(db, kind);
}

/** Empties a set in batches, because a statement keeps in memory what it would need to undo itself. */
export function clear(db: SqliteFile, kind: number): void {
  const some = `SELECT value FROM scratch WHERE kind = ? LIMIT ${IN_MEMORY_MAX_COUNT}`;
  while (db.run(`DELETE FROM scratch WHERE kind = ? AND value IN (${some})`, kind, kind).changes > 0);
}

/** The object keys that a peer's answer has changed. They spill to the table only if there are many. */
export class ChangedKeys {
  private readonly db: SqliteFile;
  private readonly first = new Map<string, ObjectLocation>();

  constructor(db: SqliteFile) {
    this.db = db;
  }

  add({ bucket, name }: ObjectLocation): void {
    if (this.first.size < IN_MEMORY_MAX_COUNT) this.first.set(`${bucket}/${name}`, { bucket, name });
    else addTo(this.db, CHANGED_KEYS, JSON.stringify({ bucket, name }));
  }

  /** May yield a key twice. */
  *takeAll(): Generator<ObjectLocation> {
    yield* this.first.values();
    if (this.first.size < IN_MEMORY_MAX_COUNT) return;
    for (const location of takeAll(this.db, CHANGED_KEYS)) yield JSON.parse(location);
  }
}

/** State in the metadata database that is not replicated. */
import { crc32 } from "node:zlib";
import type { Vector } from "../protocol/replication-protocol.ts";
import type { SqliteFile } from "./sqlite-file.ts";

/** False until this table was compared with all members: it may lack what was on a lost disk. */
export function isComplete(db: SqliteFile): boolean {
  return db.get("SELECT 1 FROM state") !== undefined;
}

export function markComplete(db: SqliteFile): void {
  if (isComplete(db)) return;
  db.run("INSERT INTO state VALUES (1)");
  beginEpoch(db);
}

/**
 * Within an *epoch*, a row appears only with a change that is new to this node. An answer can then be resumed, because
 * no row appears in the part that was sent. A database that is refilled or repaired begins a new epoch.
 */
export function epochOf(db: SqliteFile): string {
  return recall<string>(db, "epoch") ?? "";
}

export function beginEpoch(db: SqliteFile): void {
  remember(db, "epoch", `${db.series} ${db.nowMs}`);
}

/** Records that the database may lack acknowledged changes, because it was restored from an older copy. */
export function markIncomplete(db: SqliteFile): void {
  db.run("DELETE FROM state");
}

/** Returns the generation tokens. The node stores one outside the database, to detect an older copy of it. */
export function tokens(db: SqliteFile): string[] {
  return db.all<{ value: string }>("SELECT value FROM tokens").map(({ value }) => value);
}

/** Adds a generation token. `former` stays valid, because `token` is not saved outside the database yet. */
export function renewToken(db: SqliteFile, token: string, former: string | null): void {
  db.run("DELETE FROM tokens WHERE value IS NOT ?", former);
  db.run("INSERT INTO tokens VALUES (?)", token);
}

/** Stores a local value with a checksum, such as a promise to peers. */
export function remember(db: SqliteFile, name: string, value: unknown): void {
  const text = JSON.stringify(value);
  db.run("INSERT OR REPLACE INTO agreement VALUES (?, ?, ?)", name, text, crc32(text));
}

/** Stores the vector of settled changes. The write is not synced, so a power cut may undo it. */
export function noteSettled(db: SqliteFile, vector: Vector): void {
  remember(db, "settled", vector);
}

/** Returns undefined if nothing was remembered, or it is damaged. */
export function recall<T>(db: SqliteFile, name: string): T | undefined {
  if (!db.defines("agreement")) return undefined;
  const { value, sum } = db.get("SELECT * FROM agreement WHERE name = ?", name) ?? {};
  return typeof value === "string" && crc32(value) === sum ? JSON.parse(value) : undefined;
}

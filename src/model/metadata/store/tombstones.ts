/**
 * The standalone blobs that a clean-up has deleted. Each node writes its own tombstones, and never replicates them.
 * They refuse no replica: they tell a blob that was deleted from one that was lost.
 */

import { hexOf, type Key } from "../../../core/key.ts";
import type { Tombstone } from "../../../dht/peer/peer.ts";
import type { SqliteFile } from "./sqlite-file.ts";

/** The first clean-up creates the table, so that an upgrade needs no room for it. */
const SCHEMA = `
  CREATE TABLE IF NOT EXISTS tombstones (
    hash BLOB PRIMARY KEY,
    run INTEGER NOT NULL,
    members INTEGER NOT NULL,
    since_ms INTEGER NOT NULL
  ) STRICT, WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS tombstones_since ON tombstones (since_ms);
`;

const OLD_TOMBSTONES = "SELECT hash FROM tombstones WHERE since_ms < ? LIMIT ?";

export function hasTombstones(db: SqliteFile): boolean {
  return db.defines("tombstones") && db.getColumns("SELECT 1 FROM tombstones LIMIT 1") !== undefined;
}

export function storedTombstoneOf(db: SqliteFile, blobHash: Key): Tombstone | null {
  if (!db.defines("tombstones")) return null;
  const select = "SELECT run, members FROM tombstones WHERE hash = unhex(?)";
  const row = db.getColumns<[run: number, members: number]>(select, hexOf(blobHash));
  return row ? { run: row[0], memberCount: row[1] } : null;
}

export function createTombstones(db: SqliteFile): void {
  db.exec(SCHEMA);
}

export function addTombstone(db: SqliteFile, blobHash: Key, { run, memberCount }: Tombstone): void {
  db.run("INSERT OR REPLACE INTO tombstones VALUES (unhex(?), ?, ?, ?)", hexOf(blobHash), run, memberCount, db.nowMs);
}

export function removeTombstone(db: SqliteFile, blobHash: Key): void {
  if (db.defines("tombstones")) db.run("DELETE FROM tombstones WHERE hash = unhex(?)", hexOf(blobHash));
}

export function hasTombstonesBefore(db: SqliteFile, timeMs: number): boolean {
  return hasTombstones(db) && db.get(OLD_TOMBSTONES, timeMs, 1) !== undefined;
}

export function removeTombstonesBefore(db: SqliteFile, timeMs: number, limit: number): void {
  if (hasTombstones(db)) db.run(`DELETE FROM tombstones WHERE hash IN (${OLD_TOMBSTONES})`, timeMs, limit);
}

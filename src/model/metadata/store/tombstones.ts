/**
 * The standalone blobs that a clean-up has deleted. Each node writes its own tombstones, and never replicates them.
 * They refuse no upload: they only tell a blob that was collected from one that was lost.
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
  const hasTable = db.getColumns("SELECT 1 FROM sqlite_schema WHERE name = 'tombstones'") !== undefined;
  return hasTable && db.getColumns("SELECT 1 FROM tombstones LIMIT 1") !== undefined;
}

/** Call it only if `hasTombstones`. */
export function tombstoneOf(db: SqliteFile, blobHash: Key): Tombstone | null {
  const select = "SELECT run, members FROM tombstones WHERE hash = unhex(?)";
  const row = db.getColumns<[run: number, members: number]>(select, hexOf(blobHash));
  return row ? { run: row[0], memberCount: row[1] } : null;
}

/** The tombstone of a later clean-up stays. */
export function addTombstones(db: SqliteFile, blobHashes: readonly Key[], { run, memberCount }: Tombstone): void {
  db.exec(SCHEMA);
  const insert = `INSERT INTO tombstones VALUES (unhex(?), ?, ?, ?) ON CONFLICT DO UPDATE
    SET run = excluded.run, members = excluded.members, since_ms = excluded.since_ms WHERE excluded.run >= run`;
  for (const blobHash of blobHashes) db.run(insert, hexOf(blobHash), run, memberCount, db.nowMs);
}

export function removeTombstones(db: SqliteFile, blobHashes: readonly Key[]): void {
  if (!hasTombstones(db)) return;
  for (const blobHash of blobHashes) db.run("DELETE FROM tombstones WHERE hash = unhex(?)", hexOf(blobHash));
}

export function hasTombstonesBefore(db: SqliteFile, timeMs: number): boolean {
  return hasTombstones(db) && db.get(OLD_TOMBSTONES, timeMs, 1) !== undefined;
}

export function removeTombstonesBefore(db: SqliteFile, timeMs: number, limit: number): void {
  if (hasTombstones(db)) db.run(`DELETE FROM tombstones WHERE hash IN (${OLD_TOMBSTONES})`, timeMs, limit);
}

/** Lists versions for a backup: all of them, or those of the object keys that have changed. */

import { CaskError } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { SYSTEM_BUCKET } from "../object-version.ts";
import type { ObjectLocation } from "../protocol/metadata-protocol.ts";
import { covers, type Vector } from "../protocol/replication-protocol.ts";
import { decodeVersion } from "./format/codec.ts";
import { IS_VERSION } from "./format/predicates.ts";
import { OPEN, type VersionRow } from "./format/stored-row.ts";
import { BANS, bannedBlobs, changedBanRows } from "./gc.ts";
import { currentVersions, find, NONCURRENT_OF_KEY, type SavedVersion } from "./lists.ts";
import { readRecord } from "./record-rows.ts";
import type { SqliteFile } from "./sqlite-file.ts";
import { has, vectorsFor, versionVector } from "./version-vectors.ts";

/** The changes that one step examines. Requests wait for each step. */
const STEP_COUNT = 500;

/** Sorts the changed keys and removes duplicates, on disk if they are many. It ends with the transaction. */
const CREATE_CHANGED =
  "CREATE TEMP TABLE changed_keys (bucket TEXT, name TEXT, PRIMARY KEY (bucket, name)) WITHOUT ROWID";

const ADD_CHANGED = `INSERT OR IGNORE INTO changed_keys SELECT bucket, name FROM versions INDEXED BY changes
  WHERE series = (SELECT id FROM series WHERE name = ?) AND number > ? AND number <= ?
    AND bucket <> '${SYSTEM_BUCKET}' AND state <> ${OPEN} AND ${IS_VERSION}`;

export interface BackupQuery {
  /** Whether a full listing has noncurrent versions and delete markers. A listing of changes always has them. */
  readonly withNoncurrent: boolean;
  /** Whether the bans of blobs follow the versions. */
  readonly withBans?: boolean;
  /** List only the object keys and bans that have changed after this position. */
  readonly since?: Vector | undefined;
}

export type BackupItem =
  /** The version vector of the listing. It comes first. */
  | { readonly position: Vector }
  /** All present versions of this object key follow. If none do, it was deleted. */
  | { readonly changedKey: ObjectLocation }
  | { readonly version: SavedVersion }
  /** Only a listing of changes has lifted bans. It may repeat a hash. */
  | { readonly ban: Key; readonly isLifted?: true }
  /** A step has ended without a result, and other work may have its turn. */
  | null;

/**
 * Yields items in key order, from one transaction. Nothing else may use the connection meanwhile. Throws as
 * `assertKnowsChangesSince` does.
 */
export function listForBackup(db: SqliteFile, query: BackupQuery): Generator<BackupItem> {
  const { since, withNoncurrent, withBans } = query;
  function* items(): Generator<BackupItem> {
    yield { position: versionVector(db) };
    if (since) yield* changedObjects(db, since);
    else for (const version of currentVersions(db, withNoncurrent)) yield version && { version };
    if (!withBans) return;
    if (since) yield* changedBans(db, since);
    else for (const ban of bannedBlobs(db)) yield { ban };
  }
  return db.atOneMoment(items());
}

/** Throws CURSOR_EXPIRED unless the rows of this node show everything that differs from the state at a position. */
export function assertKnowsChangesSince(db: SqliteFile, position: Vector): void {
  if (!has(db, position)) {
    throw new CaskError("CURSOR_EXPIRED", "the backup has changes that this node lacks, so it needs a new snapshot");
  }
  const { since, purged } = vectorsFor(db, position);
  if (!covers(since, purged)) {
    throw new CaskError("CURSOR_EXPIRED", "deletions since the backup have been purged, so it needs a new snapshot");
  }
}

/**
 * Lists whole keys rather than changed rows, because deleting the current version promotes a row that has not changed.
 */
function* changedObjects(db: SqliteFile, position: Vector): Generator<BackupItem> {
  assertKnowsChangesSince(db, position);
  const { since, seen } = vectorsFor(db, position);
  db.exec(CREATE_CHANGED);
  for (const [series, newest] of Object.entries(seen)) {
    for (let after = since[series] ?? 0; after < newest; after += STEP_COUNT) {
      db.run(ADD_CHANGED, series, after, after + STEP_COUNT);
      yield null;
    }
  }
  for (const { bucket, name } of db.iterate<ObjectLocation>("SELECT * FROM changed_keys ORDER BY bucket, name")) {
    yield { changedKey: { bucket, name } };
    const current = find(db, bucket, name);
    if (current) yield { version: current };
    for (const row of db.iterate<VersionRow>(NONCURRENT_OF_KEY, bucket, name)) {
      yield { version: { ...decodeVersion(row), isOld: true } };
    }
  }
}

/** A damaged record is left out, so that the backup keeps what it knew. */
function* changedBans(db: SqliteFile, position: Vector): Generator<BackupItem> {
  for (const rows of changedBanRows(db, position)) {
    for (const { name } of rows) {
      const ban = name.slice(BANS.prefix.length) as Key;
      const { state } = readRecord(db, BANS, ban);
      if (state === "present") yield { ban };
      if (state === "absent") yield { ban, isLifted: true };
    }
    yield null;
  }
}

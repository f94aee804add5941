/**
 * Applies a staged backlog in bounded transactions. Together they do what `apply` does for a short answer:
 *
 * 1. For a full copy, list the local rows that the sender has seen. Those that it doesn't send, it has purged.
 * 2. Merge the rows.
 * 3. Drop the purged ones.
 * 4. Choose the current version of each changed object.
 * 5. In one transaction, do the same for the settings, and adopt the version vectors.
 */

import { CaskError } from "../../../../core/errors.ts";
import { ALL_PARTS, ALL_SIDECARS, FORMER_CONTENTS, NEW_CONTENTS } from "../../internal-objects.ts";
import { SYSTEM_BUCKET } from "../../object-version.ts";
import type { ObjectLocation } from "../../protocol/metadata-protocol.ts";
import type { ChangesEnd, Vector, VersionRecord } from "../../protocol/replication-protocol.ts";
import { adoptVectors, mergeAll } from "../apply-answer.ts";
import { keepLatest, markIfOutlived } from "../changes.ts";
import { mergePurgedEvents } from "../events/purged-events.ts";
import { FORMAT, HALF_APPLIED_FORMAT } from "../format/schema.ts";
import { GONE, type NumberedRow, OPEN } from "../format/stored-row.ts";
import { BANS, noteCollectedBlobs } from "../gc.ts";
import { countObjects } from "../lists.ts";
import { FEW_ROWS_BYTES, WITH_LOG_FACTOR } from "../row-space.ts";
import { rowOf } from "../rows.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { isOfHistory } from "../versions/current-version.ts";
import { addTo, isEmpty, removeFrom, takeFrom } from "./scratch.ts";
import {
  backlogState,
  clearStaged,
  downloadOf,
  type Progress,
  postpone,
  saveState,
  takeBatch,
  takePostponed,
} from "./staged.ts";

const LISTED_ID_BYTES = 50;

/** The scratch sets of a group of rows. */
interface Group {
  /** The ids of rows that a full copy has not contained so far. */
  readonly missingIds: number;
  readonly changedKeys: number;
}

/** Every request reads settings, so they can't be hidden. They stay as they are until the last transaction. */
const SETTINGS: Group = { missingIds: 4, changedKeys: 5 };
const OBJECTS: Group = { missingIds: 6, changedKeys: 7 };

function groupOf({ bucket, name }: ObjectLocation): Group {
  if (bucket !== SYSTEM_BUCKET) return OBJECTS;
  // These grow with the store, so they would not fit into one transaction.
  const numerous = [ALL_PARTS, ALL_SIDECARS, NEW_CONTENTS, FORMER_CONTENTS, BANS];
  return numerous.some(({ prefix }) => name.startsWith(prefix)) ? OBJECTS : SETTINGS;
}

/**
 * Records that all of a backlog has arrived. If it concerns at most `atOnceCount` rows and the log has room for them,
 * it is applied right away. Otherwise `stepBacklog` must follow, and until that has finished, nothing else may read or
 * change rows.
 */
export function endBacklog(db: SqliteFile, end: ChangesEnd, atOnceCount: number): void {
  const download = downloadOf(db);
  const neededBytes = download.neededBytes + (end.isComplete ? LISTED_ID_BYTES * countObjects(db) : 0);
  saveState(db, { ...download, neededBytes, end });
  const countRows = "SELECT count(*) FROM (SELECT 1 FROM versions LIMIT ?)";
  const [comparedCount] = end.isComplete ? (db.getColumns(countRows, atOnceCount + 1) as [number]) : [0];
  const fitsWithLog = neededBytes <= FEW_ROWS_BYTES || WITH_LOG_FACTOR * neededBytes <= db.roomBytes();
  if (download.rowCount + comparedCount <= atOnceCount && fitsWithLog) {
    while (!stepBacklog(db, atOnceCount));
  } else if (db.freeBytes() < neededBytes) {
    // A node that got stuck halfway could not even read its rows.
    throw new CaskError("NO_SPACE", `the disk lacks room for a backlog of ${download.rowCount} rows`);
  }
}

/** Handles one staged batch, or `limit` local rows. Returns true when the backlog is finished. */
export function stepBacklog(db: SqliteFile, limit: number): boolean {
  return db.despiteBacklog(() => {
    const state = backlogState(db);
    if (!state?.end) return true;
    const { end, batchCount, progress = firstProgress(db, end) } = state;

    if (progress.listedId !== null) progress.listedId = listSeenRows(db, end.seen, progress.listedId, limit);
    else if (progress.mergedCount < batchCount) mergeNextBatch(db, progress);
    else if (!tidy(db, OBJECTS, limit)) {
      finish(db, end, progress, limit);
      db.exec(`PRAGMA user_version = ${FORMAT}`);
      return true;
    }

    saveState(db, { ...state, progress });
    db.exec(`PRAGMA user_version = ${HALF_APPLIED_FORMAT}`);
    return false;
  });
}

function firstProgress(db: SqliteFile, end: ChangesEnd): Progress {
  const wasEmpty = !db.get(`SELECT 1 FROM versions WHERE state <> ${OPEN} LIMIT 1`);
  return { listedId: end.isComplete ? "" : null, mergedCount: 0, postponedCount: 0, wasEmpty };
}

type ListedRow = Pick<NumberedRow, "id" | "bucket" | "name" | "state" | "removed" | "number" | "series_name">;

/** Ended rows are left out until this node has removed their data. Returns where to go on, or null at the end. */
function listSeenRows(db: SqliteFile, seen: Vector, afterId: string, limit: number): string | null {
  const sql = `SELECT id, bucket, name, state, removed, number, (SELECT name FROM series WHERE id = series) AS series_name
    FROM versions WHERE id > ? ORDER BY id LIMIT ?`;
  const rows = db.all<ListedRow>(sql, afterId, limit);
  for (const row of rows) {
    const isSeen = row.number <= (seen[row.series_name] ?? 0);
    const awaitsRemoval = row.state === GONE && row.removed === 0;
    if (isSeen && !awaitsRemoval) addTo(db, groupOf(row).missingIds, row.id);
  }
  return rows.at(-1)?.id ?? null;
}

function mergeNextBatch(db: SqliteFile, progress: Progress): void {
  const batch = takeBatch(db, progress.mergedCount++);
  // The local copy of a row may have a damaged name, and so be in the other group.
  for (const { missingIds } of [OBJECTS, SETTINGS]) {
    if (!isEmpty(db, missingIds)) for (const { id } of batch) removeFrom(db, missingIds, id);
  }
  const groups = Map.groupBy(batch, groupOf);
  const settings = groups.get(SETTINGS);
  if (settings) postpone(db, progress.postponedCount++, settings);
  mergeRows(db, groups.get(OBJECTS) ?? [], progress);
}

function mergeRows(db: SqliteFile, versions: readonly VersionRecord[], { wasEmpty }: Progress): void {
  for (const version of mergeAll(db, versions)) {
    // An empty database has no conflicts to resolve. It only has to compute which versions are noncurrent.
    if (version.state !== "open" && (!wasEmpty || isOfHistory(version.details))) noteChanged(db, version);
  }
}

function noteChanged(db: SqliteFile, location: ObjectLocation): void {
  addTo(db, groupOf(location).changedKeys, JSON.stringify([location.bucket, location.name]));
}

/** Drops some purged rows, or else chooses some current versions. Returns false if nothing was left to do. */
function tidy(db: SqliteFile, group: Group, limit: number): boolean {
  const purgedIds = takeFrom(db, group.missingIds, limit);
  for (const id of purgedIds) dropPurged(db, id);
  if (purgedIds.length > 0) return true;

  const keys = takeFrom(db, group.changedKeys, limit);
  for (const key of keys) {
    const [bucket, name] = db.checked((): [bucket: string, name: string] => JSON.parse(key));
    keepLatest(db, bucket, name);
    markIfOutlived(db, { bucket, name });
  }
  return keys.length > 0;
}

/**
 * Drops a row that the sender has seen but no longer holds: it purged it while this node was away or had an older disk.
 */
function dropPurged(db: SqliteFile, id: string): void {
  const row = rowOf(db, id);
  if (!row) return; // its id is damaged
  // The blobs of a part may belong to an object by now.
  if (row.bucket !== SYSTEM_BUCKET) noteCollectedBlobs(db, id);
  db.run(`UPDATE versions SET state = ${GONE}, removed = 1 WHERE id = ?`, id); // for the totals
  db.run("DELETE FROM versions WHERE id = ?", id);
  noteChanged(db, row);
}

function finish(db: SqliteFile, end: ChangesEnd, progress: Progress, limit: number): void {
  for (let index = 0; index < progress.postponedCount; index++) mergeRows(db, takePostponed(db, index), progress);
  while (tidy(db, SETTINGS, limit));
  if (end.isComplete) mergePurgedEvents(db, end);
  adoptVectors(db, end);
  clearStaged(db);
}

/** Applies a peer's answer to a pull, with its rows and its version vectors, in one transaction. */

import type { ObjectLocation } from "../../peer/metadata-protocol.ts";
import type { ChangesEnd, Vector, VersionRecord } from "../../peer/replication-protocol.ts";
import { SYSTEM_BUCKET } from "../object-version.ts";
import { keepLatest } from "./changes.ts";
import { mergePurgedEvents } from "./events/purged-events.ts";
import { noteDeletedBlobs } from "./gc.ts";
import { markIncomplete } from "./local-state.ts";
import { merge } from "./merge.ts";
import { raise, valueIn } from "./registers.ts";
import { rowOf } from "./rows.ts";
import { addTo, ChangedKeys, clear, DROPPED_IDS, HELD_IDS, takeAll } from "./scratch.ts";
import type { SqliteFile } from "./sqlite-file.ts";
import { stage, stagedVersions } from "./staged.ts";
import { GONE, OPEN } from "./stored-row.ts";
import { dropBareMarks, joinVector, marksIn, retire, seenOf, versionVector } from "./version-vectors.ts";
import { isOfHistory } from "./versions/current-version.ts";

/** Applies an answer: the staged parts and the last one. Returns how many versions changed. */
export function apply(db: SqliteFile, answer: number, versions: readonly VersionRecord[], end: ChangesEnd): number {
  const had: Record<string, number> = { ...versionVector(db) };
  // An empty database has no conflicts to resolve. It only has to compute which versions are noncurrent.
  const wasEmpty = !db.get(`SELECT 1 FROM versions WHERE state <> ${OPEN} LIMIT 1`);
  let changed = 0;
  const changedKeys = new ChangedKeys(db);
  const take = (version: VersionRecord) => {
    // A late answer must not bring back what was purged. But a new node may have bytes of deleted objects, and needs
    // their rows to remove these.
    const seen = had[version.series] ?? seenOf(db, version.series);
    had[version.series] = seen;
    const isLate = version.number <= seen && version.state !== "gone";
    if (isLostOwn(db, version, seen)) markIncomplete(db);
    if (isLate || !merge(db, version)) return;
    changed++;
    if (version.state !== "open" && (!wasEmpty || isOfHistory(version.details))) changedKeys.add(version);
  };
  if (end.isComplete) {
    stage(db, answer, versions);
    mergePurgedEvents(db, end);
    for (const location of dropPurged(db, answer, end.seen)) {
      changed++;
      changedKeys.add(location);
    }
  } else versions.forEach(take);
  for (const version of stagedVersions(db, answer, "take")) take(version);
  joinVector(db, "seen", end.seen);
  joinVector(db, "purged", end.purged);
  for (const [mark, vector] of Object.entries(end.retired ?? {})) retire(db, mark, vector);
  dropBareMarks(
    db,
    marksIn(end.seen).filter((mark) => !(mark in had)),
  );
  // Current versions are chosen last, because a later row of the same answer may have ended a candidate.
  for (const { bucket, name } of changedKeys.takeAll()) keepLatest(db, bucket, name);
  return changed;
}

/**
 * Whether this node made a change that it no longer has. Its data folder is then an older copy, and may also lack what
 * it acknowledged to peers. Pending rows don't count, because a power cut can undo them.
 */
function isLostOwn(db: SqliteFile, { series, number, state }: VersionRecord, seen: number): boolean {
  return db.owner !== "" && series.startsWith(db.owner) && state !== "open" && number > seen;
}

/** Makes a change whose only purpose is `isLostOwn`, for a node that only stores the changes of others. */
export function leaveTrace(db: SqliteFile): void {
  const name = `trace/${db.owner}`;
  raise(db, name, (valueIn(db, name) ?? 0) + 1);
}

/**
 * Drops the rows that a peer has seen but no longer holds: it purged them while this node was away or had an older
 * disk. Ended rows stay until this node has removed their data.
 */
function* dropPurged(db: SqliteFile, answer: number, seen: Vector): Generator<ObjectLocation> {
  const seenRows = `json_each(?) AS theirs CROSS JOIN series ON series.name = theirs.key
    CROSS JOIN versions INDEXED BY changes ON versions.series = series.id AND number <= theirs.value
    WHERE NOT (state = ${GONE} AND removed = 0)`;
  if (!db.get(`SELECT 1 FROM ${seenRows}`, JSON.stringify(seen))) return;
  for (const { id } of stagedVersions(db, answer, "keep")) addTo(db, HELD_IDS, id);
  const missing = `SELECT versions.id FROM ${seenRows}
    AND NOT EXISTS (SELECT 1 FROM scratch WHERE kind = ${HELD_IDS} AND scratch.value = versions.id)`;
  for (const { id } of db.iterate<{ id: string }>(missing, JSON.stringify(seen))) addTo(db, DROPPED_IDS, id);
  clear(db, HELD_IDS);
  for (const id of takeAll(db, DROPPED_IDS)) {
    const row = rowOf(db, id);
    if (!row) continue; // a damaged index may name a row that does not exist
    // The blobs of a part may belong to an object by now.
    if (row.bucket !== SYSTEM_BUCKET) noteDeletedBlobs(db, id);
    db.run(`UPDATE versions SET state = ${GONE}, removed = 1 WHERE id = ?`, id); // for the totals
    db.run("DELETE FROM versions WHERE id = ?", id);
    yield row;
  }
}

/** Sends rows to peers, and merges theirs. */

import type { ObjectLocation } from "../../peer/metadata-protocol.ts";
import {
  CHANGES_PART_CHARS,
  CHANGES_PART_COUNT,
  type ChangesEnd,
  type ChangesPart,
  covers,
  type Vector,
  type VersionRecord,
} from "../../peer/replication-protocol.ts";
import { ABORTED, SYSTEM_BUCKET } from "../object-version.ts";
import { keepLatest, recount } from "./changes.ts";
import { columnsOf, hasChecksum, isIntact, isIntactWireRow, isPlausible, mergedDetails } from "./codec.ts";
import { mergeProposal, PROPOSAL_ID } from "./decisions.ts";
import { mergePurgedEvents, purgedEvents } from "./events/purged-events.ts";
import { noteDeletedBlobs } from "./gc.ts";
import { countObjects } from "./lists.ts";
import { isComplete, markIncomplete } from "./local-state.ts";
import { publishedIn, publishedMsOf, RANK } from "./order.ts";
import { raise, valueIn } from "./registers.ts";
import { detailsOf, end, isProtected, liveRowOf, put, rowOf, update } from "./rows.ts";
import { GONE, LIVE, LIVE_OF_KEY, NONCURRENT, OPEN, STATES, wireRowOf } from "./schema.ts";
import { addTo, ChangedKeys, clear, DROPPED_IDS, HELD_IDS, takeAll } from "./scratch.ts";
import type { Row, SqliteFile } from "./sqlite-file.ts";
import { stage, stagedVersions } from "./staged.ts";
import {
  type Change,
  changeOf,
  dropBareMarks,
  joinVector,
  marksIn,
  retire,
  seenOf,
  vectorsFor,
  versionVector,
} from "./version-vectors.ts";
import { isOfHistory } from "./versions/current-version.ts";
import { mergeContent } from "./versions/rewrites.ts";

/**
 * Yields the changes that a peer with the vector `asked` lacks, from a snapshot taken at the first `next`. Nothing else
 * may use the table meanwhile. If rows are missing through corruption, no part has `end`.
 */
export function answer(db: SqliteFile, asked: Vector, wallMs: number): Generator<ChangesPart> {
  return db.atOneMoment(partsFor(db, asked, wallMs));
}

function* partsFor(db: SqliteFile, asked: Vector, wallMs: number): Generator<ChangesPart> {
  const { since, ...own } = vectorsFor(db, asked);
  const isWhole = !covers(since, own.purged);
  let versions: VersionRecord[] = [];
  let chars = 0;
  let objectCount = 0;
  for (const version of changes(db, isWhole ? {} : since, own.seen)) {
    if (version.state === "live" && version.sizeBytes >= 0) objectCount++;
    if (versions.length === CHANGES_PART_COUNT || chars > CHANGES_PART_CHARS) {
      yield { versions };
      versions = [];
      chars = 0;
    }
    versions.push(version);
    chars += version.details.length;
  }
  // The peer deletes whatever a full answer lacks, so it must not get one from which corruption has dropped rows.
  if (isWhole && objectCount !== countObjects(db)) return;
  const events = isWhole && { purgedEvents: purgedEvents(db) };
  yield { versions, end: { ...own, ...events, isComplete: isWhole, wallMs, lacksNames: !isComplete(db) } };
}

/** Returns the versions that changed after `since`. */
export function* changes(db: SqliteFile, since: Vector, own = versionVector(db)): Generator<VersionRecord> {
  const select = `SELECT *, ? AS series_name FROM versions
    WHERE series = (SELECT id FROM series WHERE name = ?) AND number > ? ORDER BY number`;
  for (const [name, newest] of Object.entries(own)) {
    const known = since[name] ?? 0;
    if (known >= newest) continue;
    // Peers would refuse the whole answer for one damaged state.
    for (const row of db.iterate(select, name, name, known)) {
      if (STATES[row["state"] as number]) yield wireRowOf(row);
    }
  }
}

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
    had[version.series] ??= seenOf(db, version.series);
    const isLate = version.number <= (had[version.series] as number) && version.state !== "gone";
    if (isLostOwn(db, version, had[version.series] as number)) markIncomplete(db);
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
  // Only now, because an earlier version may have been ended by the same answer.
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
  for (const { id } of db.iterate(missing, JSON.stringify(seen))) addTo(db, DROPPED_IDS, id as string);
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

/** Merges a peer's row. Returns whether the table has changed. */
function merge(db: SqliteFile, version: VersionRecord): boolean {
  const { id, state, sizeBytes } = version;
  const change = changeOf(db, version);
  if (id === PROPOSAL_ID) return isIntactWireRow(version) && mergeProposal(db, version, change);
  if (!isIntactWireRow(version)) {
    // A corrupt row never replaces a published one, but its deletion still counts. If there is no published row, a
    // corrupt one is better than "absent" until anti-entropy repairs it.
    if (db.get(`SELECT 1 FROM versions WHERE id = ? AND state <> ${OPEN}`, id)) {
      const isDeletion = state === "gone" && sizeBytes !== ABORTED;
      return isDeletion && end(db, id, "reported", { change });
    }
    return isPlausible(version) && mergeState(db, version, change);
  }
  return mergeContent(db, version, (row) => mergeState(db, row, change));
}

function mergeState(db: SqliteFile, version: VersionRecord, change: Change): boolean {
  const { state, sizeBytes, details } = version;
  const parsed = detailsOf(details);
  // A node from before versioning ends all noncurrent versions when it joins. Only a dated end passes their protection.
  const isFalseEnd = state === "gone" && sizeBytes !== ABORTED && isProtected(parsed) && parsed.endedMs === undefined;
  const believed = isFalseEnd ? "live" : state;
  if (believed === "live" && parsed.setMs && mergeAttributes(db, version)) return true;
  if (parsed.nonce) removeFormerIncarnation(db, version);
  return put(db, version, STATES.indexOf(believed), change, believed === "gone" ? version.goneMs : undefined);
}

/** A restored version takes the place of its former row, which this node may still need to remove the bytes. */
function removeFormerIncarnation(db: SqliteFile, { id, details }: VersionRecord): void {
  const former = rowOf(db, id);
  if (former?.state !== GONE || former.removed === 1) return;
  if ((detailsOf(details).nonce ?? "") > (detailsOf(former.details).nonce ?? "")) noteDeletedBlobs(db, id);
}

/** Merges the attributes of two copies of the same publication. Returns whether that changes the local row. */
function mergeAttributes(db: SqliteFile, version: VersionRecord): boolean {
  const { id, details: theirs } = version;
  const row = liveRowOf(db, id);
  if (!row || !isIntact(row)) return false; // a new checksum would hide the damage
  if (publishedMsOf(publishedIn(row)) !== publishedMsOf(publishedIn({ id, details: theirs }))) return false;
  if (detailsOf(row.details).nonce !== detailsOf(theirs).nonce) return false;
  if (detailsOf(row.details).born !== detailsOf(theirs).born) return false;
  const details = mergedDetails(row, theirs);
  if (details === row["details"]) return false;
  // If both nodes have changed attributes, the result is a change of its own.
  return update(db, id, { details }, "TRUE", details === theirs ? changeOf(db, version) : undefined);
}

/** Returns rows in key order for anti-entropy, through the indexes that lookups use. Pauses only between keys. */
export function page(
  db: SqliteFile,
  after: ObjectLocation,
  limit: number,
  until: ObjectLocation | null = null,
  mustPause = () => false,
) {
  const range = `(bucket, name) > (:bucket, :name) ${until ? "AND (bucket, name) <= (:lastBucket, :lastName)" : ""}`;
  const select = (index: string, state: number, rank: string) =>
    `SELECT *, (SELECT name FROM series WHERE id = series) AS series_name, ${rank} AS rank
     FROM versions INDEXED BY ${index} WHERE state = ${state} AND ${range}`;
  const sql = `${select("live", LIVE, "''")} UNION ALL ${select("kept", NONCURRENT, RANK)} ORDER BY bucket, name, rank LIMIT :limit`;
  const upperBound = until && { lastBucket: until.bucket, lastName: until.name };
  const values = { bucket: after.bucket, name: after.name, limit, ...upperBound };
  return db.checked(() => {
    const versions: VersionRecord[] = [];
    for (const row of db.iterate(sql, values)) {
      const last = versions.at(-1);
      if (last && last.name !== row["name"] && mustPause()) return { versions, pausedAfter: last };
      versions.push(wireRowOf(row));
    }
    return { versions, pausedAfter: null };
  });
}

/** Whether a peer's live version is missing or corrupt here, or can't be found by its object key. */
export function isDamaged(db: SqliteFile, theirs: VersionRecord): boolean {
  const { id, bucket, name, details } = theirs;
  const other = columnsOf(theirs);
  const row: Row | undefined = rowOf(db, id);
  if (row?.["state"] === GONE && row["size"] !== ABORTED) return false;
  // Only a version that was published has a checksum.
  if (row && STATES[row["state"] as number] !== "live") return hasChecksum(details) && isIntact(other);
  const isSame = Object.entries(other).every(([column, value]) => row?.[column] === value);
  const index =
    row?.["state"] === NONCURRENT
      ? `kept WHERE state = ${NONCURRENT} AND bucket = ? AND name = ?`
      : `live WHERE ${LIVE_OF_KEY}`;
  if (isSame) return db.get(`SELECT 1 FROM versions INDEXED BY ${index}`, bucket, name) === undefined;
  return (!row || !isIntact(row)) && isIntact(other);
}

/** Replaces damaged versions by those of a peer. */
export function restoreDamaged(db: SqliteFile, versions: readonly VersionRecord[]): void {
  db.exec("REINDEX versions"); // a row can't be deleted while an index lacks it
  for (const version of versions) {
    db.run("DELETE FROM versions WHERE id = ?", version.id);
    // The same row under a damaged id. If it ended, the data of the object would be removed.
    const { bucket, name, details } = version;
    if (hasChecksum(details))
      db.run(`DELETE FROM versions WHERE ${LIVE_OF_KEY} AND details = ?`, bucket, name, details);
    merge(db, version);
    keepLatest(db, bucket, name);
  }
  recount(db); // the triggers did not see what the disk changed
}

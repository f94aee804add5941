/**
 * The standalone blobs that the list of a clean-up has lacked. Each node writes its own marks, and never replicates
 * them. `model/objects/standalone/clean-up/coordinator.ts` has the protocol.
 *
 * A program knows only the blobs that its list lacks. So each run renews the marks of these, and a mark that the last
 * list has not renewed has *lapsed*. A run that breaks off can therefore only delay a deletion.
 */

import { hexOf, type Key, keyOfHex } from "../../../core/key.ts";
import type { CleanUpRun, Finding, UnlistedBlob } from "../../../dht/peer/clean-up-protocol.ts";
import type { Tombstone } from "../../../dht/peer/peer.ts";
import type { BlobUse } from "../../../dht/replica/blob-fates.ts";
import { markIncomplete, recall, remember, renewToken, tokens } from "./local-state.ts";
import type { SqliteFile } from "./sqlite-file.ts";
import { addTombstone, createTombstones, hasTombstones, removeTombstone, storedTombstoneOf } from "./tombstones.ts";

/**
 * The first clean-up creates the table, so that an upgrade needs no room for it. A download sets `since_ms` to NULL.
 */
const SCHEMA = `
  CREATE TABLE IF NOT EXISTS clean_up_marks (
    hash BLOB PRIMARY KEY,
    run INTEGER NOT NULL,
    since_ms INTEGER
  ) STRICT, WITHOUT ROWID;
`;

const LAST_RUN = "clean-up";

/** Stands in the column `run` of a mark that has lapsed because a list has named its blob. */
const NO_RUN = -1;

/** Keeps one transaction, and the log that it needs on a full disk, small. */
const SWEEP_COUNT = 10_000;

/** A run as one node sees it. */
export interface LocalRun extends CleanUpRun {
  /** Changes when a member is removed. That member may have been the only one to know that a marked blob was used. */
  readonly removals: string;
}

/** The last run that has marked here, and what its list has lacked so far. */
interface LastRun extends Pick<LocalRun, "id" | "begunMs" | "removals"> {
  /** See `renewTokenAndRun`. */
  readonly tokens: string;
  /** The earliest time that any run has given for the list. Clocks may have jumped since the first one. */
  readonly listMadeMs?: number;
  readonly count: number;
  readonly bytes: number;
  readonly isOverLimit: boolean;
}

function hasMarks(db: SqliteFile): boolean {
  return db.defines("clean_up_marks") && db.getColumns("SELECT 1 FROM clean_up_marks LIMIT 1") !== undefined;
}

/** False if no blob has a mark or a tombstone. */
export function hasCleanedUp(db: SqliteFile): boolean {
  return hasMarks(db) || hasTombstones(db);
}

function rowOf(db: SqliteFile, blobHash: Key) {
  if (!db.defines("clean_up_marks")) return undefined;
  const select = "SELECT run, since_ms FROM clean_up_marks WHERE hash = unhex(?)";
  return db.get<{ run: number; since_ms: number | null }>(select, hexOf(blobHash));
}

/** Another thread may replace the mark by a tombstone between the two queries, so the mark must be read first. */
export function isEndangered(db: SqliteFile, blobHash: Key): boolean {
  return typeof rowOf(db, blobHash)?.since_ms === "number" || storedTombstoneOf(db, blobHash) !== null;
}

/** A tombstone is partial until `finishBlobs` removes the mark beside it. */
export function tombstoneOf(db: SqliteFile, blobHash: Key): Tombstone | null {
  const tombstone = storedTombstoneOf(db, blobHash);
  return tombstone && rowOf(db, blobHash) ? { ...tombstone, isPartial: true } : tombstone;
}

/** Returns undefined if all marks have lapsed. */
function lastRunFor(db: SqliteFile, run: LocalRun): LastRun | undefined {
  const last = recall<LastRun>(db, LAST_RUN);
  const isValid = last && !last.isOverLimit && last.removals === run.removals;
  return isValid ? last : undefined;
}

function tokensOf(db: SqliteFile): string {
  return tokens(db).sort().join();
}

/**
 * An earlier release leaves the marks alone when it serves or stores their blobs, so they must lapse if it has run here
 * in between. It renews the generation tokens at its start, and only this release takes the last run along.
 */
export function renewTokenAndRun(db: SqliteFile, token: string, former: string | null): void {
  const last = lastRunOfThisRelease(db);
  renewToken(db, token, former);
  if (last) remember(db, LAST_RUN, { ...last, tokens: tokensOf(db) } satisfies LastRun);
}

/** An older copy of the database lacks the uses that have removed marks since. */
export function markIncompleteAndLapse(db: SqliteFile): void {
  markIncomplete(db);
  remember(db, LAST_RUN, null);
}

/** Forgets the last run if the tokens have changed without it. Only the writer sees both at one moment. */
function lastRunOfThisRelease(db: SqliteFile): LastRun | undefined {
  const last = recall<LastRun>(db, LAST_RUN);
  if (!last) return undefined;
  if (last.tokens === tokensOf(db)) return last;
  remember(db, LAST_RUN, null);
  return undefined;
}

/** Returns a test for whether a mark still counts in this run, given the run that has last renewed it. */
function validityIn(db: SqliteFile, run: LocalRun): (renewedBy: number) => boolean {
  const last = lastRunFor(db, run);
  // The same list again names no further blob. So a run that broke off can be repeated without losing its marks.
  return (renewedBy) => last !== undefined && renewedBy !== NO_RUN && (last.id === run.id || renewedBy === last.id);
}

export function knownListMadeMs(db: SqliteFile, run: LocalRun): number | undefined {
  const last = lastRunFor(db, run);
  return last?.id === run.id ? last.listMadeMs : undefined;
}

export function marksOf(db: SqliteFile, run: LocalRun, blobHashes: readonly Key[]): Finding["mark"][] {
  const isValid = validityIn(db, run);
  return blobHashes.map((blobHash) => {
    const row = rowOf(db, blobHash);
    return row && isValid(row.run) ? (row.since_ms ?? "read") : null;
  });
}

/**
 * Makes a run the last one, in steps that drop the lapsed marks. Begin with "", and pass each result to the next call
 * until it is null.
 */
export function enterRun(db: SqliteFile, run: LocalRun, afterHex: string): string | null {
  const former = lastRunOfThisRelease(db);
  const wasStopped = former?.isOverLimit && former.id === run.id && former.begunMs === run.begunMs;
  if (wasStopped || lastRunFor(db, run)?.id === run.id) return null;
  db.exec(SCHEMA);
  createTombstones(db);
  const isValid = validityIn(db, run);
  const select = "SELECT lower(hex(hash)) AS hex, run FROM clean_up_marks WHERE hash > unhex(?) ORDER BY hash LIMIT ?";
  const rows = db.all<{ hex: string; run: number }>(select, afterHex, SWEEP_COUNT);
  for (const row of rows) if (!isValid(row.run)) removeMark(db, keyOfHex(row.hex));
  const last = rows[SWEEP_COUNT - 1];
  if (last) return last.hex;
  const { id, begunMs, removals } = run;
  const entered = { id, begunMs, removals, tokens: tokensOf(db), count: 0, bytes: 0, isOverLimit: false };
  remember(db, LAST_RUN, entered satisfies LastRun);
  return null;
}

/**
 * Marks blobs, or renews their marks, for the run that was entered last. Returns false if its list has lacked more than
 * it may. All marks then lapse, so that a job which repeats such a list never gets further.
 */
export function markBlobs(db: SqliteFile, run: LocalRun, blobs: readonly UnlistedBlob[], madeMs: number): boolean {
  const last = lastRunFor(db, run);
  if (last?.id !== run.id) return false;
  let { count, bytes } = last;
  // If the clock has stepped back since the run began, the list would otherwise be newer than its own marks.
  const nowMs = Math.max(db.nowMs, madeMs);
  for (const { key, sizeBytes, isNew } of blobs) {
    const row = rowOf(db, key);
    if (row?.run !== run.id) {
      count++;
      bytes += sizeBytes;
    }
    const sinceMs = isNew || row?.run === NO_RUN ? nowMs : (row?.since_ms ?? nowMs);
    db.run("INSERT OR REPLACE INTO clean_up_marks VALUES (unhex(?), ?, ?)", hexOf(key), run.id, sinceMs);
  }
  const isOverLimit = run.limit !== undefined && (count > run.limit.count || bytes > run.limit.bytes);
  const listMadeMs = Math.min(madeMs, last.listMadeMs ?? madeMs);
  remember(db, LAST_RUN, { ...last, begunMs: run.begunMs, listMadeMs, count, bytes, isOverLimit } satisfies LastRun);
  return !isOverLimit;
}

/** Lets the marks of listed blobs lapse. Returns false if this node has no marks at all. */
export function lapseMarks(db: SqliteFile, blobHashes: readonly Key[]): boolean {
  if (!hasMarks(db)) return false;
  const update = "UPDATE clean_up_marks SET run = ? WHERE hash = unhex(?)";
  for (const blobHash of blobHashes) db.run(update, NO_RUN, hexOf(blobHash));
  return true;
}

/** Writes tombstones beside the marks that this run has renewed, and that are old enough. Returns their blobs. */
export function condemnBlobs(
  db: SqliteFile,
  run: LocalRun,
  blobHashes: readonly Key[],
  { markedByMs, memberCount }: { readonly markedByMs: number; readonly memberCount: number },
): Key[] {
  if (lastRunFor(db, run)?.id !== run.id) return [];
  const condemned = blobHashes.filter((blobHash) => {
    const row = rowOf(db, blobHash);
    return row?.run === run.id && row.since_ms !== null && row.since_ms <= markedByMs;
  });
  for (const blobHash of condemned) addTombstone(db, blobHash, { run: run.begunMs, memberCount });
  return condemned;
}

/** Removes the marks of blobs that all members have deleted. */
export function finishBlobs(db: SqliteFile, run: LocalRun, blobHashes: readonly Key[]): void {
  for (const blobHash of blobHashes) if (rowOf(db, blobHash)?.run === run.id) removeMark(db, blobHash);
}

/** After a download, the row stays without its mark, so that the next run can report it. */
export function noteBlobUse(db: SqliteFile, blobHash: Key, use: BlobUse): void {
  // This node has just deleted its replica. Until repair replaces that, its "absent" must not count toward a 404.
  if (use === "answer" && tombstoneOf(db, blobHash)?.isPartial) return;
  removeTombstone(db, blobHash);
  if (!db.defines("clean_up_marks")) return;
  if (use === "store") removeMark(db, blobHash);
  else db.run("UPDATE clean_up_marks SET since_ms = NULL WHERE hash = unhex(?)", hexOf(blobHash));
}

function removeMark(db: SqliteFile, blobHash: Key): void {
  db.run("DELETE FROM clean_up_marks WHERE hash = unhex(?)", hexOf(blobHash));
}

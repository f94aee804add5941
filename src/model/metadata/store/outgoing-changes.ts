/** Reads the rows that a peer lacks. */

import {
  type Bookmark,
  CHANGES_PART_CHARS,
  CHANGES_PART_COUNT,
  type ChangesPart,
  covers,
  joinVectors,
  type Vector,
  type VersionRecord,
} from "../protocol/replication-protocol.ts";
import { purgedEvents } from "./events/purged-events.ts";
import { isObjectSize, wireRowOf } from "./format/codec.ts";
import { IS_OBJECT } from "./format/predicates.ts";
import { LIVE, NONCURRENT, type NumberedRow, STATES } from "./format/stored-row.ts";
import { countObjects } from "./lists.ts";
import { epochOf, isComplete } from "./local-state.ts";
import type { SqliteFile } from "./sqlite-file.ts";
import { has, vectorsFor, versionVector } from "./version-vectors.ts";

/** The rows that are counted between two parts. */
const COUNT_STEP = 1_000;

export interface AnswerOptions {
  readonly bookmark?: Bookmark | undefined;
  /** The most rows in a part. */
  readonly partCount?: number;
}

/**
 * Yields the changes that a peer with the vector `asked` lacks, from a snapshot taken at the first `next`. Nothing else
 * may use the table meanwhile. If rows are missing through corruption, no part has `end`.
 */
export function answer(
  db: SqliteFile,
  asked: Vector,
  wallMs: number,
  options: AnswerOptions = {},
): Generator<ChangesPart> {
  return db.atOneMoment(partsFor(db, asked, wallMs, options));
}

function* partsFor(db: SqliteFile, asked: Vector, wallMs: number, options: AnswerOptions): Generator<ChangesPart> {
  const { bookmark, partCount = CHANGES_PART_COUNT } = options;
  const { since, ...own } = vectorsFor(db, asked);
  const isWhole = !covers(since, own.purged);
  const isResumed = bookmark?.isWhole === isWhole && canResume(db, bookmark);
  const sent = isResumed ? bookmark.reached : {};
  if (isResumed) yield { versions: [], isResumed };

  let objectCount = isWhole ? yield* countSent(db, sent) : 0;
  let needsBookmark = !isResumed;
  let versions: VersionRecord[] = [];
  let chars = 0;
  for (const version of changes(db, isWhole ? sent : joinVectors(since, sent), own.seen)) {
    if (version.state === "live" && isObjectSize(version.sizeBytes)) objectCount++;
    if (versions.length === partCount || chars > CHANGES_PART_CHARS) {
      yield needsBookmark && isComplete(db) ? { versions, bookmark: newBookmark(db, isWhole) } : { versions };
      needsBookmark = false;
      versions = [];
      chars = 0;
    }
    versions.push(version);
    chars += version.details.length;
  }
  // The peer takes any row that a full answer lacks for purged, and deletes it with its data. If corruption has dropped
  // rows here, the answer must therefore not end, so that the peer discards it. The totals reveal such a loss.
  if (isWhole && objectCount !== countObjects(db)) return;
  const events = isWhole && { purgedEvents: purgedEvents(db) };
  yield { versions, end: { ...own, ...events, isComplete: isWhole, wallMs, lacksNames: !isComplete(db) } };
}

function newBookmark(db: SqliteFile, isWhole: boolean): Bookmark {
  return { epoch: epochOf(db), seen: versionVector(db), isWhole, reached: {} };
}

/**
 * Whether the rows that the peer has, and those after its bookmark, add up to the present state. A row that has changed
 * since it was sent has a later number, so it is sent again, unless it is purged by now.
 */
function canResume(db: SqliteFile, { epoch, seen, reached }: Bookmark): boolean {
  if (!isComplete(db) || epoch !== epochOf(db) || !has(db, joinVectors(seen, reached))) return false;
  const then = vectorsFor(db, seen);
  return covers(then.since, then.purged);
}

/**
 * Counts the objects among the rows that the peer has. It yields an empty part after each step, to let requests pass.
 */
function* countSent(db: SqliteFile, sent: Vector): Generator<ChangesPart, number> {
  const sql = `SELECT max(number), total(state IN (${LIVE}, ${NONCURRENT}) AND ${IS_OBJECT}) FROM (
    SELECT number, state, size FROM versions INDEXED BY changes
    WHERE series = (SELECT id FROM series WHERE name = ?) AND number > ? AND number <= ? ORDER BY number LIMIT ${COUNT_STEP})`;
  let total = 0;
  for (const [series, last] of Object.entries(sent)) {
    for (let counted = 0; counted < last;) {
      const [reached, count] = db.getColumns(sql, series, counted, last) as [number | null, number];
      total += count;
      counted = reached ?? last;
      yield { versions: [] };
    }
  }
  return total;
}

/** Returns the versions that changed after `since`. */
export function* changes(db: SqliteFile, since: Vector, own = versionVector(db)): Generator<VersionRecord> {
  const select = `SELECT *, ? AS series_name FROM versions
    WHERE series = (SELECT id FROM series WHERE name = ?) AND number > ? ORDER BY number`;
  for (const [name, newest] of Object.entries(own)) {
    const known = since[name] ?? 0;
    if (known >= newest) continue;
    // Peers would refuse the whole answer for one damaged state.
    for (const row of db.iterate<NumberedRow>(select, name, name, known)) {
      if (STATES[row.state]) yield wireRowOf(row);
    }
  }
}

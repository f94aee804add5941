/** Reads the rows that a peer lacks. */

import {
  CHANGES_PART_CHARS,
  CHANGES_PART_COUNT,
  type ChangesPart,
  covers,
  type Vector,
  type VersionRecord,
} from "../../peer/replication-protocol.ts";
import { isObjectSize, wireRowOf } from "./codec.ts";
import { purgedEvents } from "./events/purged-events.ts";
import { countObjects } from "./lists.ts";
import { isComplete } from "./local-state.ts";
import type { SqliteFile } from "./sqlite-file.ts";
import { type NumberedRow, STATES } from "./stored-row.ts";
import { vectorsFor, versionVector } from "./version-vectors.ts";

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
    if (version.state === "live" && isObjectSize(version.sizeBytes)) objectCount++;
    if (versions.length === CHANGES_PART_COUNT || chars > CHANGES_PART_CHARS) {
      yield { versions };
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

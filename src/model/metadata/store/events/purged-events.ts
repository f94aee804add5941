/** Remembers which events were purged with their rows: the last stamp and the latest time, per bucket and series. */
import {
  type ChangesEnd,
  PURGED_EVENTS_MAX_COUNT,
  type PurgedEvents,
  type Vector,
} from "../../protocol/replication-protocol.ts";
import { STAMPS, type StampName } from "../format/predicates.ts";
import { GONE } from "../format/stored-row.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { expanded, seenOf } from "../version-vectors.ts";
import { knownSinceMs } from "../versions/horizons.ts";
import { NUMBER_CHARS, parseStamp, stampAt } from "./stamps.ts";

const ANY_BUCKET = "";

/** `correctPast` replaces it by the present. */
const UNKNOWN_MS = 2 ** 48;

const KEEP_LATEST =
  "ON CONFLICT DO UPDATE SET stamp = max(stamp, excluded.stamp), time_ms = max(time_ms, excluded.time_ms)";

/** The fields from which `eventOf` takes the time. */
const TIMES = { born: ["restoredMs[#-1]", "timesMs[#-1]", "shownMs"], ended: ["endTimesMs[#-1]", "endedMs"] };

const field = (name: string, row = "old") => `iif(json_valid(${row}.details), ${row}.details ->> '$.${name}', NULL)`;

const noting = (name: StampName) => `INSERT INTO purged_events
  SELECT old.bucket, substr(stamp, 1, length(stamp) - ${NUMBER_CHARS + 1}), stamp,
    CAST(coalesce(${TIMES[name].map((time) => field(time))}, ${UNKNOWN_MS}) AS INTEGER)
  FROM (SELECT ${field(name)} AS stamp) WHERE stamp IS NOT NULL ${KEEP_LATEST};`;

/** A peer that has purged a row may reuse its id. */
const SCHEMA = `
  CREATE TABLE purged_events (
    bucket TEXT, series TEXT, stamp TEXT NOT NULL, time_ms INTEGER NOT NULL, PRIMARY KEY (bucket, series)
  ) STRICT, WITHOUT ROWID;
  CREATE TRIGGER events_purged AFTER DELETE ON versions WHEN old.state = ${GONE}
    BEGIN ${STAMPS.map(noting).join("")} END;
  CREATE TRIGGER events_overwritten AFTER UPDATE OF removed ON versions
    WHEN old.removed = 1 AND ${field("born")} IS NOT ${field("born", "new")}
    BEGIN ${STAMPS.map(noting).join("")} END;`;

export function trackPurgedEvents(db: SqliteFile): void {
  if (db.defines("purged_events")) return;
  db.exec(SCHEMA);
  store(db, untracked(db));
}

/** What to assume if only the purged changes are known: any of them may have been an event of any bucket. */
function assumedFrom(purged: Vector): PurgedEvents[] {
  return Object.entries(purged).map(([series, number]) => [ANY_BUCKET, stampAt(series, number), UNKNOWN_MS]);
}

function untracked(db: SqliteFile): PurgedEvents[] {
  const all = db.getColumns<[string]>("SELECT json_group_object(name, purged) FROM series WHERE purged > 0");
  return assumedFrom(JSON.parse(all?.[0] ?? "{}"));
}

function store(db: SqliteFile, all: readonly PurgedEvents[]): void {
  for (const [bucket, stamp, timeMs] of all) {
    db.run(
      `INSERT INTO purged_events VALUES (?, ?, ?, ?) ${KEEP_LATEST}`,
      bucket,
      parseStamp(stamp).series,
      stamp,
      timeMs,
    );
  }
}

function select(db: SqliteFile, sql: string, ...values: string[]): PurgedEvents[] {
  if (!db.defines("purged_events")) return untracked(db); // the disk is too full to add the table
  return db.all(sql, ...values).map((row) => Object.values(row) as [string, string, number]);
}

/**
 * Returns the purged events for a peer that gets a full copy, and so never sees their rows. If there are too many
 * entries, they are merged across buckets.
 */
export function purgedEvents(db: SqliteFile): PurgedEvents[] {
  const all = select(db, `SELECT bucket, stamp, time_ms FROM purged_events LIMIT ${PURGED_EVENTS_MAX_COUNT + 1}`);
  if (all.length <= PURGED_EVENTS_MAX_COUNT) return all;
  return select(db, "SELECT ? AS bucket, max(stamp), max(time_ms) FROM purged_events GROUP BY series", ANY_BUCKET);
}

/** Records the events that a peer has purged. It must be called for each full copy from a peer. */
export function mergePurgedEvents(db: SqliteFile, end: ChangesEnd): void {
  store(db, end.purgedEvents ?? assumedFrom(end.purged));
}

/** Whether an event after a cursor may be purged. With `fromMs`, earlier events don't count. */
export function hasPurgedEvents(db: SqliteFile, bucket: string, cursor: Vector, fromMs?: number): boolean {
  const passed = expanded(db, cursor);
  const sql = "SELECT bucket, stamp, time_ms FROM purged_events WHERE bucket IN (?, ?)";
  // A row is purged only after its data, so the bucket's horizon limits what an entry for any bucket can mean.
  const isAfterHorizon = fromMs !== undefined && fromMs > knownSinceMs(db, bucket, UNKNOWN_MS);
  return select(db, sql, bucket, isAfterHorizon ? bucket : ANY_BUCKET).some(([, stamp, timeMs]) => {
    const { series, number } = parseStamp(stamp);
    const reached = passed[series] ?? 0;
    const isAheadOfCursor = number > reached && timeMs >= (fromMs ?? 0);
    if (!isAheadOfCursor) return false;
    // A cursor advances only as far as this node's version vector. A row that was rebuilt after a loss of metadata may
    // have a stamp beyond that, which would otherwise count as a missed event for ever.
    return seenOf(db, series) > reached;
  });
}

/** The number of a bucket's last purged event in a series, or 0. */
export function lastPurgedEvent(db: SqliteFile, bucket: string, series: string): number {
  const sql = "SELECT stamp FROM purged_events WHERE bucket = ? AND series = ?";
  const row = db.defines("purged_events") && db.get<{ stamp: string }>(sql, bucket, series);
  return row ? parseStamp(row.stamp).number : 0;
}

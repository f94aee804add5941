/** Keeps rows with undelivered events from being purged. Their data is garbage-collected as usual. */
import type { Vector } from "../../../peer/replication-protocol.ts";
import { GONE, stampIn } from "../schema.ts";
import type { Row, SqliteFile } from "../sqlite-file.ts";
import { expanded, versionVector } from "../version-vectors.ts";
import { bucketOf, eventSources, isFinished, queuesOf } from "./queues.ts";
import { hasStamp } from "./stamps.ts";

/** Uploads wait during the scan, so one call skips at most this many rows with undelivered events. */
const SPARED_MAX_COUNT = 5_000;

type Place = readonly [changedMs: number, id: string];

/** Where the next scan resumes. */
const places = new WeakMap<SqliteFile, Place>();

const REMOVED = `SELECT id, bucket, changed_ms, number, (SELECT name FROM series WHERE id = series) AS name,
    ${stampIn("born")} AS born, ${stampIn("ended")} AS ended
  FROM versions WHERE state = ${GONE} AND removed = 1 AND changed_ms <= ? AND (changed_ms, id) > (?, ?)
  ORDER BY changed_ms, id`;

/** Returns rows that ended by `untilMs`, whose data is removed, and that no queue needs. `name` is their series. */
export function unneededRows(db: SqliteFile, untilMs: number, limit: number): Row[] {
  const cursors = cursorsByBucket(db);
  const own = expanded(db, versionVector(db));
  const isNeeded = ({ bucket, born, ended }: Row) => {
    // A rebuilt row may have a stamp of a lost series, which no cursor ever passes.
    const stamps = [born, ended].filter((stamp) => typeof stamp === "string" && hasStamp(own, stamp)) as string[];
    return cursors.get(bucket as string)?.some((cursor) => stamps.some((stamp) => !hasStamp(cursor, stamp)));
  };
  const rows: Row[] = [];
  let sparedCount = 0;
  db.checked(() => {
    for (const row of db.iterate(REMOVED, untilMs, ...(places.get(db) ?? [Number.MIN_SAFE_INTEGER, ""]))) {
      if (rows.length === limit || sparedCount === SPARED_MAX_COUNT) return;
      if (isNeeded(row)) sparedCount++;
      else rows.push(row);
      if (sparedCount > 0 || places.has(db)) places.set(db, [row["changed_ms"] as number, row["id"] as string]);
    }
    places.delete(db);
  });
  return rows;
}

/** Corrupt rules get an empty cursor, because they may need every row of their bucket. */
function cursorsByBucket(db: SqliteFile): Map<string, Vector[]> {
  const cursorsOf = (source: string) =>
    queuesOf(db, source)?.flatMap((queue) => (isFinished(db, queue) ? [] : [expanded(db, queue.cursor)])) ?? [{}];
  return new Map([...Map.groupBy(eventSources(db), bucketOf)].map(([bucket, all]) => [bucket, all.flatMap(cursorsOf)]));
}

/** Keeps rows with undelivered events from being purged. Their data is garbage-collected as usual. */
import type { Vector } from "../../protocol/replication-protocol.ts";
import { stampIn } from "../format/predicates.ts";
import { GONE, type NumberedRow } from "../format/stored-row.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { expanded, versionVector } from "../version-vectors.ts";
import { eventSourcesOf, isFinished, queuesOf } from "./queues.ts";
import { hasStamp } from "./stamps.ts";

/** Uploads wait during the scan, so one call skips at most this many rows with undelivered events. */
const SPARED_MAX_COUNT = 5_000;

interface RemovedRow extends Pick<NumberedRow, "id" | "bucket" | "changed_ms" | "number"> {
  /** The name of the series. */
  readonly name: string;
  readonly publicationStamp: string | null;
  readonly endingStamp: string | null;
}

/** The row after which the next scan resumes. */
const lastScanned = new WeakMap<SqliteFile, RemovedRow>();

const REMOVED = `SELECT id, bucket, changed_ms, number, (SELECT name FROM series WHERE id = series) AS name,
    ${stampIn("born")} AS publicationStamp, ${stampIn("ended")} AS endingStamp
  FROM versions WHERE state = ${GONE} AND removed = 1 AND changed_ms <= ? AND (changed_ms, id) > (?, ?)
  ORDER BY changed_ms, id`;

/** Returns rows that ended by `untilMs`, whose data is removed, and that no queue needs. `name` is their series. */
export function unneededRows(db: SqliteFile, untilMs: number, limit: number): RemovedRow[] {
  const cursors = new Map<string, Vector[]>();
  const own = expanded(db, versionVector(db));
  const isNeeded = ({ bucket, publicationStamp, endingStamp }: RemovedRow) => {
    // A rebuilt row may have a stamp of a lost series, which no cursor ever passes.
    const stamps = [publicationStamp, endingStamp]
      .filter((stamp) => typeof stamp === "string")
      .filter((stamp) => hasStamp(own, stamp));
    if (!cursors.has(bucket)) cursors.set(bucket, cursorsOfBucket(db, bucket));
    return cursors.get(bucket)?.some((cursor) => stamps.some((stamp) => !hasStamp(cursor, stamp)));
  };
  const rows: RemovedRow[] = [];
  const start = lastScanned.get(db) ?? { changed_ms: Number.MIN_SAFE_INTEGER, id: "" };
  let sparedCount = 0;
  db.checked(() => {
    for (const row of db.iterate<RemovedRow>(REMOVED, untilMs, start.changed_ms, start.id)) {
      if (rows.length === limit || sparedCount === SPARED_MAX_COUNT) return;
      if (isNeeded(row)) sparedCount++;
      else rows.push(row);
      if (sparedCount > 0 || lastScanned.has(db)) lastScanned.set(db, row);
    }
    lastScanned.delete(db);
  });
  return rows;
}

/** Corrupt rules get an empty cursor, because they may need every row of their bucket. */
function cursorsOfBucket(db: SqliteFile, bucket: string): Vector[] {
  const cursorsOf = (source: string) =>
    queuesOf(db, source)?.flatMap((queue) => (isFinished(db, queue) ? [] : [expanded(db, queue.cursor)])) ?? [{}];
  return eventSourcesOf(db, bucket).flatMap(cursorsOf);
}

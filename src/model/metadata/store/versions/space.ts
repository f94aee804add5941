import { SYSTEM_BUCKET } from "../../object-version.ts";
import { IS_ABORTED, IS_OBJECT } from "../format/predicates.ts";
import { GONE } from "../format/stored-row.ts";
import type { LogSize, SqliteFile } from "../sqlite-file.ts";

/** The sample size for all buckets together, and the minimum per bucket. */
const SAMPLE_COUNT = 5_000;
const SAMPLE_MIN_COUNT = 20;

/** The rows that are counted at most, in all and by one statement. */
const COUNTED_MAX_COUNT = 200_000;
const BATCH_COUNT = 5_000;

const ENDED = `FROM versions INDEXED BY deleted_names WHERE state = ${GONE} AND removed = 0`;

export interface EndedTotals {
  readonly files: number;
  readonly bytes: number;
  /** False if the figures are extrapolated from the first keys of large buckets. */
  readonly isExact: boolean;
  /** There are too many to count: the figures are those of the first ones. */
  readonly hasMore?: boolean;
}

/** Counts the overwritten and deleted versions that are not garbage-collected yet. It yields where it can be paused. */
export function* endedTotals(db: SqliteFile): Generator<void, EndedTotals> {
  const { counts, hasMore } = yield* countEnded(db);
  const limit = Math.max(SAMPLE_MIN_COUNT, Math.ceil(SAMPLE_COUNT / Math.max(1, counts.size)));
  const sql = `SELECT total(${IS_OBJECT}) AS files, total(max(size, 0)) AS bytes FROM (SELECT size ${ENDED} AND bucket = ? LIMIT ?)`;
  const totals = { files: 0, bytes: 0, isExact: true };
  for (const [bucket, count] of counts) {
    const sample = db.get<{ files: number; bytes: number }>(sql, bucket, Math.min(limit, count));
    const factor = Math.max(1, count / limit);
    totals.files += Math.round((sample?.files ?? 0) * factor);
    totals.bytes += Math.round((sample?.bytes ?? 0) * factor);
    totals.isExact &&= factor === 1;
    yield;
  }
  return hasMore ? { ...totals, isExact: false, hasMore } : totals;
}

/** Counts the ended rows of each bucket, up to COUNTED_MAX_COUNT in all. */
function* countEnded(db: SqliteFile): Generator<void, { counts: Map<string, number>; hasMore: boolean }> {
  const bucketAfter = (bucket: string) =>
    db.get<{ bucket: string }>(`SELECT bucket ${ENDED} AND bucket > ? ORDER BY bucket LIMIT 1`, bucket)?.bucket;
  const counts = new Map<string, number>();
  let leftCount = COUNTED_MAX_COUNT;
  for (let bucket = bucketAfter(SYSTEM_BUCKET); bucket && !counts.has(bucket); bucket = bucketAfter(bucket)) {
    const count = yield* countEndedIn(db, bucket, leftCount);
    counts.set(bucket, Math.min(count, leftCount));
    leftCount -= count;
    yield;
    if (leftCount < 0) break;
  }
  return { counts, hasMore: leftCount < 0 };
}

/** Counts the ended rows of a bucket in batches. It stops once it has found more than `maxCount`. */
function* countEndedIn(db: SqliteFile, bucket: string, maxCount: number): Generator<void, number> {
  const rest = `${ENDED} AND bucket = ? AND (name, id) > (?, ?)`;
  const selectBatchEnd = `SELECT name, id ${rest} ORDER BY name, id LIMIT 1 OFFSET ?`;
  const countRest = `SELECT count(*) AS count FROM (SELECT 1 ${rest} LIMIT ${BATCH_COUNT})`;
  let last = { name: "", id: "" };
  let count = 0;
  while (count <= maxCount) {
    const batchEnd = db.get<typeof last>(selectBatchEnd, bucket, last.name, last.id, BATCH_COUNT - 1);
    if (!batchEnd) return count + (db.get<{ count: number }>(countRest, bucket, last.name, last.id)?.count ?? 0);
    last = batchEnd;
    count += BATCH_COUNT;
    yield;
  }
  return count;
}

/** Rows that `endOfOldest` reads at most. */
const OLDEST_MAX_COUNT = 20_000;

/** Returns up to which time ended versions must be collected to free `sizeBytes`. Null if none ended by `untilMs`. */
export function endOfOldest(
  db: SqliteFile,
  sizeBytes: number,
  untilMs: number,
  spared: readonly string[],
): number | null {
  const rows = oldestEnded(db, untilMs, spared);
  let foundBytes = 0;
  for (const row of rows) {
    foundBytes += row.bytes;
    if (foundBytes >= sizeBytes || row === rows.at(-1)) return row.changed_ms;
  }
  return null;
}

/** False if collecting all versions that ended by `untilMs` certainly frees less than `sizeBytes`. */
export function mayFree(db: SqliteFile, sizeBytes: number, untilMs: number, spared: readonly string[]): boolean {
  const rows = oldestEnded(db, untilMs, spared);
  return rows.length === OLDEST_MAX_COUNT || rows.reduce((sum, row) => sum + row.bytes, 0) >= sizeBytes;
}

/** The row of a failed upload has no size of its own. That of a multipart upload leaves the data to its parts. */
const DATA_BYTES = `CASE WHEN ${IS_ABORTED} AND json_valid(details) AND details ->> '$.sha1' IS NOT ''
  THEN (SELECT sum(value ->> '$.sizeBytes') FROM json_each(details, '$.parts')) ELSE size END`;

function oldestEnded(db: SqliteFile, untilMs: number, spared: readonly string[]) {
  const oldest = `SELECT changed_ms, ${DATA_BYTES} AS bytes FROM versions INDEXED BY gone WHERE state = ${GONE} AND removed = 0
    AND changed_ms <= ? AND bytes > 0 AND bucket NOT IN (SELECT value FROM json_each(?)) ORDER BY changed_ms LIMIT ?`;
  return db.all<{ changed_ms: number; bytes: number }>(
    oldest,
    untilMs,
    JSON.stringify([SYSTEM_BUCKET, ...spared]),
    OLDEST_MAX_COUNT,
  );
}

/** A small write-ahead log makes writes slower, but leaves a few MiB of a full disk to compaction. */
export function resizeLog(db: SqliteFile, size: LogSize): void {
  db.limitLog(size);
  if (size === "small") db.truncateLog();
}

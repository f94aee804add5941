/** Reads the sizes of all versions under a prefix, for `cask du`. */

import { GONE, LIVE, NONCURRENT } from "./format/stored-row.ts";
import { after } from "./lists.ts";
import { RANK } from "./order.ts";
import type { SqliteFile } from "./sqlite-file.ts";

/** The rows that one statement reads. Each takes a lookup in the table, because no index has the size. */
export const SIZES_BATCH_COUNT = 100;

const ENDED_ROWS = `deleted_names WHERE state = ${GONE} AND removed = 0`;

/** The index of each kind of version, and how it sorts the versions of one object key. */
const KINDS = {
  current: { rows: `live WHERE state = ${LIVE}`, order: "id", isDescending: true },
  noncurrent: { rows: `kept WHERE state = ${NONCURRENT}`, order: RANK, isDescending: false },
  /** Deleted or overwritten, and not garbage-collected yet. */
  ended: { rows: ENDED_ROWS, order: "id", isDescending: false },
};

export type VersionKind = keyof typeof KINDS;

export interface SizeRow {
  readonly name: string;
  /** Negative for a row without content, such as a delete marker. */
  readonly size: number;
  readonly rank: string;
}

/**
 * Yields rows in the order of their object keys. The caller may pause between them. Rows without content are included,
 * because a statement that skipped them could run through a million delete markers.
 */
export function* sizeRows(db: SqliteFile, kind: VersionKind, bucket: string, prefix: string): Generator<SizeRow, void> {
  const { rows, order, isDescending } = KINDS[kind];
  const select = `SELECT name, size, ${order} AS rank FROM versions INDEXED BY ${rows}`;
  const sorted = `${order} ${isDescending ? "DESC" : "ASC"} LIMIT ${SIZES_BATCH_COUNT}`;
  // With the rank inside a row value, SQLite would begin each batch at the first version of its key.
  const ofSameKey = `${select} AND bucket = ? AND name = ? AND ${order} ${isDescending ? "<" : ">"} ? ORDER BY ${sorted}`;
  const ofLaterKeys = `${select} AND bucket = ? AND name >= ? AND name < ? ORDER BY name, ${sorted}`;
  const end = after(prefix) ?? new Uint8Array(); // greater than any text
  let batch = db.all<SizeRow>(ofLaterKeys, bucket, prefix, end);
  for (let last = batch.at(-1); last; last = batch.at(-1)) {
    yield* batch;
    batch = db.all<SizeRow>(ofSameKey, bucket, last.name, last.rank);
    if (batch.length === 0) batch = db.all<SizeRow>(ofLaterKeys, bucket, `${last.name}\0`, end);
  }
}

/** Yields the buckets that have ended versions, which includes deleted buckets. The caller may pause between them. */
export function* bucketsWithEnded(db: SqliteFile): Generator<string> {
  const next = `SELECT bucket FROM versions INDEXED BY ${ENDED_ROWS} AND bucket > ? ORDER BY bucket LIMIT 1`;
  for (let row = db.get<{ bucket: string }>(next, ""); row; row = db.get<{ bucket: string }>(next, row.bucket)) {
    yield row.bucket;
  }
}

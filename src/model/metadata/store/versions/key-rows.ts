/** Reads the history of one object key, which may have millions of rows. */

import type { ObjectLocation } from "../../protocol/metadata-protocol.ts";
import { COUNTED, HAS_ENDED } from "../format/predicates.ts";
import { GONE, LIVE, NONCURRENT, type RankedRow } from "../format/stored-row.ts";
import { STEP_CHARS } from "../lists.ts";
import { indexOr } from "../optional-indexes.ts";
import { ENDED_RANK, RANK } from "../order.ts";
import type { SqliteFile } from "../sqlite-file.ts";

/** Sorts after every rank. */
export const TOP = "~";

/** The most rows that one statement passes over. That takes well under a millisecond if they are cached. */
export const SKIP_COUNT = 100;

const BATCH_MAX_COUNT = 32;

/** Yielded between rows wherever no statement is running, so that the reader may let other requests run. */
export const MAY_PAUSE = Symbol("may pause");
export type MayPause = typeof MAY_PAUSE;

/** Rows of one state, with an index that sorts them by bucket and object key. */
export interface RowSet {
  readonly state: number;
  readonly where: string;
  readonly indexIn: (db: SqliteFile) => string;
}

export const CURRENT: RowSet = { state: LIVE, where: `state = ${LIVE}`, indexIn: () => "live" };
export const CURRENT_OBJECTS: RowSet = {
  state: LIVE,
  where: COUNTED,
  indexIn: (db) => indexOr(db, "live_objects", "live"),
};
export const OLD: RowSet = { state: NONCURRENT, where: `state = ${NONCURRENT}`, indexIn: () => "kept" };
export const ENDED: RowSet = {
  state: GONE,
  where: HAS_ENDED,
  indexIn: (db) => indexOr(db, "ended_ranks", "deleted_names"),
};

/** The rank of a row among sets that include `ENDED`. Noncurrent versions keep the order of their index. */
export const PAST_RANK = `iif(state = ${NONCURRENT}, ${RANK}, ${ENDED_RANK})`;

/** An SQL condition, with the values of its named parameters. */
export interface RowCondition {
  readonly sql: string;
  readonly values?: Readonly<Record<string, number>>;
}

interface RowsOptions {
  /** Only rows with a lower rank are read. */
  readonly below?: string;
  /** Rows that the caller ignores. Long runs of them are left out, which is much faster than decoding them. */
  readonly skippable?: RowCondition;
}

/** Yields an object's rows, latest first. The batches start small, because most callers need only the first rows. */
export function* rowsOf(
  db: SqliteFile,
  sets: readonly RowSet[],
  location: ObjectLocation,
  { below = TOP, skippable }: RowsOptions = {},
): Generator<RankedRow | MayPause> {
  for (let limit = 2; ; limit = Math.min(2 * limit, BATCH_MAX_COUNT)) {
    const { rows, lastRank } = readBatch(db, sets, { ...location, below }, limit);
    yield* rows;
    if (lastRank === null) return;
    yield MAY_PAUSE;
    below = skippable ? yield* skipRows(db, sets, { ...location, below: lastRank }, skippable) : lastRank;
  }
}

export function latestRow(db: SqliteFile, sets: readonly RowSet[], location: ObjectLocation): RankedRow | undefined {
  return readBatch(db, sets, { ...location, below: TOP }, 1).rows[0];
}

/**
 * Yields the other rows of a row's object on one side of it, the nearest first. Nothing may be written until it has
 * ended.
 */
export function neighborsOf(
  db: SqliteFile,
  sets: readonly RowSet[],
  { bucket, name, rank }: RankedRow,
  side: "earlier" | "later",
): Iterable<RankedRow> {
  return db.iterate<RankedRow>(selectRows(db, sets, "*", side), { bucket, name, from: rank });
}

interface RowCursor extends ObjectLocation {
  readonly below: string;
}

/** `lastRank` is null if no rows are left. */
function readBatch(db: SqliteFile, sets: readonly RowSet[], { bucket, name, below }: RowCursor, limit: number) {
  const rows: RankedRow[] = [];
  let chars = 0;
  for (const row of db.iterate<RankedRow>(selectRows(db, sets, "*"), { bucket, name, from: below })) {
    rows.push(row);
    chars += row.details.length;
    if (rows.length === limit || chars > STEP_CHARS) return { rows, lastRank: row.rank };
  }
  return { rows, lastRank: null };
}

/** Passes over rows for as long as they meet a condition. Returns the rank below which the others begin. */
function* skipRows(
  db: SqliteFile,
  sets: readonly RowSet[],
  { bucket, name, below }: RowCursor,
  condition: RowCondition,
): Generator<MayPause, string> {
  const sql = selectRows(db, sets, condition.sql);
  for (;;) {
    const values = { ...condition.values, bucket, name, from: below };
    let count = 0;
    for (const [isMet, rank] of db.iterateColumns<[isMet: number | null, rank: string]>(sql, values)) {
      if (!isMet) break;
      below = rank;
      if (++count === SKIP_COUNT) break;
    }
    if (count < SKIP_COUNT) return below;
    yield MAY_PAUSE;
  }
}

function selectRows(db: SqliteFile, sets: readonly RowSet[], columns: string, side = "earlier"): string {
  const comparison = side === "earlier" ? "<" : ">";
  const direction = side === "earlier" ? "DESC" : "ASC";
  const hasEnded = sets.some(({ state }) => state === GONE);
  const selects = sets.map(({ state, where, indexIn }) => {
    const rank = hasEnded && state !== NONCURRENT ? ENDED_RANK : RANK;
    return `SELECT ${columns}, ${rank} AS rank FROM versions INDEXED BY ${indexIn(db)}
      WHERE ${where} AND bucket = :bucket AND name = :name AND ${rank} ${comparison} :from`;
  });
  return `${selects.join(" UNION ALL ")} ORDER BY rank ${direction}`;
}

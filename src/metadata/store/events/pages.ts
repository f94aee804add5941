/** Reads the events of a bucket between two version vectors. The first one is the reader's *cursor*. */
import { below, joinVectors, type Vector } from "../../../peer/replication-protocol.ts";
import { withoutParts } from "../lists.ts";
import { recall } from "../local-state.ts";
import { rowOf } from "../rows.ts";
import { hasEvent, OPEN, STAMPS, type StampName, stampIn, versionOf } from "../schema.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { expanded, marksIn, versionVector } from "../version-vectors.ts";
import { eventOf, type ObjectEvent } from "./event.ts";
import { placeOf, stampAt } from "./stamps.ts";

/** `changedBuckets` reads at most so many rows of a series. */
const CHANGES_MAX_COUNT = 2_000;

export interface EventPage {
  /** Those of one series are in the order of their numbers, so a cursor can stop after any of them. */
  readonly events: readonly ObjectEvent[];
  readonly cursor: Vector;
  readonly hasMore: boolean;
}

type Range = readonly [bucket: string, after: string, last: string];

const inRange = (name: StampName) => `FROM versions INDEXED BY ${name}
  WHERE ${hasEvent(name)} AND bucket = ?1 AND ${stampIn(name)} > ?2 AND ${stampIn(name)} <= ?3`;

const NEXT = `${STAMPS.map((name) => `SELECT ${stampIn(name)} AS stamp, id ${inRange(name)}`).join(" UNION ALL ")}
  ORDER BY stamp LIMIT ?4`;

const COUNT = `SELECT count(*) AS count FROM (${STAMPS.map((name) => `SELECT 1 ${inRange(name)}`).join(" UNION ALL ")} LIMIT ?4)`;

function rangesOf(db: SqliteFile, bucket: string, cursor: Vector, end: Vector): Range[] {
  const [from, to] = [expanded(db, cursor), expanded(db, end)];
  return Object.entries(below(to, from)).map(([series, number]) => [
    bucket,
    stampAt(series, number),
    stampAt(series, to[series] as number),
  ]);
}

/** Counts up to `limit` events after a cursor, also those that are not settled. */
export function countEvents(
  db: SqliteFile,
  bucket: string,
  cursor: Vector,
  limit: number,
  end = versionVector(db),
): number {
  const ranges = rangesOf(db, bucket, cursor, end);
  return ranges.reduce((sum, range) => sum + Number(db.get(COUNT, ...range, limit - sum)?.["count"]), 0);
}

/** Merges the series by time. This node must have all changes of `end`. */
export function eventPage(db: SqliteFile, bucket: string, cursor: Vector, end: Vector, limit: number): EventPage {
  const heads = rangesOf(db, bucket, cursor, end).flatMap((range) => {
    const rest = eventsIn(db, range);
    const { value: event } = rest.next();
    return event ? [{ event, rest }] : [];
  });
  const events: ObjectEvent[] = [];
  while (heads.length > 0 && events.length < limit) {
    const first = heads.reduce((a, b) => (b.event.orderMs < a.event.orderMs ? b : a));
    events.push(first.event);
    const { value: next } = first.rest.next();
    if (next) first.event = next;
    else heads.splice(heads.indexOf(first), 1);
  }
  const hasMore = heads.length > 0;
  // A cursor takes a mark only when it has passed all that the mark stands for.
  return { events, hasMore, cursor: hasMore ? cursorAfter(cursor, events) : joinCursors(db, cursor, end) };
}

/** Stamps that one query reads. A page may need few of each of many series. */
const STEP_COUNT = 64;

function* eventsIn(db: SqliteFile, [bucket, begin, last]: Range): Generator<ObjectEvent, undefined> {
  for (let after: string | undefined = begin; after !== undefined; ) {
    const found = db.all(NEXT, bucket, after, last, STEP_COUNT) as { stamp: string; id: string }[];
    for (const { stamp, id } of found) {
      const row = rowOf(db, id);
      const version = row && db.checked(() => versionOf(row, withoutParts(row.details)));
      // The writer thread may have replaced the row meanwhile. Its new stamp is after `last`.
      if (version && STAMPS.some((name) => version.details[name] === stamp)) yield eventOf(version, stamp);
    }
    after = found[STEP_COUNT - 1]?.stamp;
  }
}

/** Advances a cursor past `events`, which must be the first ones of its page. */
export function cursorAfter(cursor: Vector, events: readonly Pick<ObjectEvent, "stamp">[]): Vector {
  return joinVectors(cursor, Object.fromEntries(events.map(({ stamp }) => placeOf(stamp))));
}

/** Returns a cursor that has passed what any of these has, without the entries for which its marks stand. */
export function joinCursors(db: SqliteFile, ...cursors: Vector[]): Vector {
  const all = cursors.reduce(joinVectors, {});
  const retired = marksIn(all).map((mark) => recall<Vector>(db, mark) ?? {});
  const implied = expanded(db, retired.reduce(joinVectors, {}));
  return Object.fromEntries(Object.entries(all).filter(([series, number]) => number > (implied[series] ?? 0)));
}

/** Returns the buckets whose rows have changed between two vectors of this node, or null if that may be any. */
export function changedBuckets(db: SqliteFile, before: Vector, now: Vector): string[] | null {
  const sql = `SELECT DISTINCT bucket FROM versions INDEXED BY changes
    WHERE series = (SELECT id FROM series WHERE name = ?) AND number > ? AND state <> ${OPEN}`;
  const news = Object.entries(below(now, before));
  const areMany = news.some(([series, number]) => (now[series] as number) - number > CHANGES_MAX_COUNT);
  if (areMany || marksIn(now).some((mark) => !before[mark])) return null;
  return news.flatMap((change) => db.all(sql, ...change).map(({ bucket }) => bucket as string));
}

/** Reads the events of a bucket between two version vectors. The first one is the reader's *cursor*. */

import type { Version } from "../../object-version.ts";
import { below, covers, joinVectors, type Vector } from "../../protocol/replication-protocol.ts";
import { decodeVersion, withoutParts } from "../format/codec.ts";
import { hasEvent, STAMPS, type StampName, stampIn } from "../format/predicates.ts";
import { OPEN } from "../format/stored-row.ts";
import { recall } from "../local-state.ts";
import { compareOrders } from "../order.ts";
import { rowOf } from "../rows.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { expanded, marksIn, versionVector } from "../version-vectors.ts";
import { latestVersionOf } from "../versions/current-version.ts";
import { eventOf, type ObjectEvent } from "./event.ts";
import { lastPurgedEvent } from "./purged-events.ts";
import { parseStamp, stampAt } from "./stamps.ts";

/** `changedBuckets` reads at most so many rows of a series. */
const CHANGES_MAX_COUNT = 2_000;

export interface EventPage {
  /** The events of one series are in the order of their numbers, so a cursor can stop after any of them. */
  readonly events: readonly ObjectEvent[];
  readonly cursor: Vector;
  readonly hasMore: boolean;
}

/** The stamps of one series that follow `after`, up to and including `last`. */
interface Range {
  readonly bucket: string;
  readonly after: string;
  readonly last: string;
}

const inRange = (name: StampName) => `FROM versions INDEXED BY ${name}
  WHERE ${hasEvent(name)} AND bucket = ?1 AND ${stampIn(name)} > ?2 AND ${stampIn(name)} <= ?3`;

const NEXT = `${STAMPS.map((name) => `SELECT ${stampIn(name)} AS stamp, id ${inRange(name)}`).join(" UNION ALL ")}
  ORDER BY stamp LIMIT ?4`;

const COUNT = `SELECT count(*) AS count FROM (${STAMPS.map((name) => `SELECT 1 ${inRange(name)}`).join(" UNION ALL ")} LIMIT ?4)`;

function rangesOf(db: SqliteFile, bucket: string, cursor: Vector, end: Vector): Range[] {
  const from = expanded(db, cursor);
  const to = expanded(db, end);
  return Object.entries(below(to, from)).map(([series, number]) => ({
    bucket,
    after: stampAt(series, number),
    last: stampAt(series, to[series] ?? 0),
  }));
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
  return ranges.reduce(
    (sum, { after, last }) => sum + Number(db.get<{ count: number }>(COUNT, bucket, after, last, limit - sum)?.count),
    0,
  );
}

/** The number of a bucket's last event in a series, up to the change `until`. 0 if there is none. */
export function lastEvent(db: SqliteFile, bucket: string, series: string, until: number): number {
  const numbers = STAMPS.map((name) => {
    const sql = `SELECT ${stampIn(name)} AS stamp ${inRange(name)} ORDER BY stamp DESC LIMIT 1`;
    const row = db.get<{ stamp: string }>(sql, bucket, stampAt(series, 0), stampAt(series, until));
    return row ? parseStamp(row.stamp).number : 0;
  });
  return Math.max(...numbers, Math.min(until, lastPurgedEvent(db, bucket, series)));
}

/** Reads a short page in one step. */
export function eventPage(db: SqliteFile, bucket: string, cursor: Vector, end: Vector, limit: number): EventPage {
  const steps = eventPageSteps(db, bucket, cursor, end, limit);
  let step = steps.next();
  while (!step.done) step = steps.next();
  return step.value;
}

/**
 * Merges the series by time, and yields after each event, where the caller may pause. This node must have all changes
 * of `end`.
 */
export function* eventPageSteps(
  db: SqliteFile,
  bucket: string,
  cursor: Vector,
  end: Vector,
  limit: number,
): Generator<void, EventPage> {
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
    yield;
  }
  const hasMore = heads.length > 0;
  const unread = heads.map(({ event }) => event);
  const reached = hasMore ? partWay(db, cursorAfter({}, events), unread, end) : end;
  return { events, hasMore, cursor: joinCursors(db, cursor, reached) };
}

/**
 * Moves the series that a page has read on to their first unread events, and adds each mark that stands for no unread
 * event. Without marks, a cursor would get an entry for each start of a node.
 */
function partWay(db: SqliteFile, read: Vector, unread: readonly ObjectEvent[], end: Vector): Vector {
  const limits: Record<string, number> = { ...expanded(db, end) };
  for (const { series, number } of unread.map(({ stamp }) => parseStamp(stamp))) limits[series] = number - 1;
  const marks = marksIn(limits).reverse(); // a mark then follows the earlier ones for which it stands
  for (const mark of marks) limits[mark] = 0;
  for (const mark of marks) {
    const retired = recall<Vector>(db, mark);
    if (retired && covers(limits, retired)) limits[mark] = 1;
  }
  return Object.fromEntries([...Object.keys(read), ...marksIn(limits)].map((name) => [name, limits[name] as number]));
}

/** Stamps that one query reads. A page may need few of each of many series. */
const STEP_COUNT = 64;

interface StampedId {
  readonly stamp: string;
  readonly id: string;
}

function* eventsIn(db: SqliteFile, { bucket, after: begin, last }: Range): Generator<ObjectEvent, undefined> {
  for (let after: string | undefined = begin; after !== undefined;) {
    const found: StampedId[] = db.all<StampedId>(NEXT, bucket, after, last, STEP_COUNT);
    for (const { stamp, id } of found) {
      const row = rowOf(db, id);
      const version = row && db.checked(() => decodeVersion(row, withoutParts(row.details)));
      // The writer thread may have replaced the row meanwhile. Its new stamp is after `last`.
      if (!version || (stamp !== version.publication.eventStamp && stamp !== version.ending?.eventStamp)) continue;
      const isNoncurrent = stamp === version.ending?.eventStamp && wasNoncurrent(db, version);
      yield { ...eventOf(version, stamp), ...(isNoncurrent && { isNoncurrent }) };
    }
    after = found[STEP_COUNT - 1]?.stamp;
  }
}

/** Older releases don't record whether a deleted version was noncurrent. It was if the current one existed by then. */
function wasNoncurrent(db: SqliteFile, ended: Version): boolean {
  const { bucket, name, ending } = ended;
  if (ending?.wasNoncurrent !== undefined) return ending.wasNoncurrent;
  const top = latestVersionOf(db, bucket, name);
  return top !== null && compareOrders(top, ended) > 0 && top.publication.atMs < (ending?.atMs ?? 0);
}

/** Advances a cursor past `events`, which must be the first ones of its page. */
export function cursorAfter(cursor: Vector, events: readonly Pick<ObjectEvent, "stamp">[]): Vector {
  const changes = events.map(({ stamp }) => parseStamp(stamp));
  return joinVectors(cursor, Object.fromEntries(changes.map(({ series, number }) => [series, number])));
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
  return news.flatMap((change) => db.all<{ bucket: string }>(sql, ...change).map(({ bucket }) => bucket));
}

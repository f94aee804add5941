/** The cursor that a client of the change feed keeps. It travels in URLs, so it must stay short. */
import * as v from "valibot";
import { CaskError } from "../../core/errors.ts";
import { integer, type Parsed, text } from "../../core/json.ts";
import { joinVectors, type Vector, vector } from "../metadata/protocol/replication-protocol.ts";
import type { MetadataStore } from "../metadata/store/metadata-store.ts";
import { MARK, marksIn } from "../metadata/store/version-vectors.ts";

/** A cursor with more series than this lists the retired ones as bits. */
const NAMED_MAX_COUNT = 16;

const CURSOR = v.object({
  bucket: text,
  passed: vector,
  /** For each series of `passed`, sorted by name: the last event of the bucket. Older releases leave it out. */
  last: v.optional(v.array(integer)),
  /** One bit for each of the `count` series for which `mark` stands, sorted by name: whether it is passed, too. */
  retired: v.optional(v.object({ mark: text, count: integer, bits: text })),
  /** The cursor has passed all events before this time. */
  completeMs: integer,
  /** Events before this time are left out. */
  fromMs: v.optional(integer),
});

export type FeedCursor = Parsed<typeof CURSOR>;

type Table = MetadataStore["table"];
type Position = Pick<FeedCursor, "bucket" | "passed" | "last" | "retired">;

/** Moves a cursor on to the end of a page. */
export function advanced(table: Table, former: Position, end: Vector): Position {
  const { bucket } = former;
  const packed = pack(table, end);
  const required = requiredBy(former);
  const last = sorted(packed.passed).map(([series, number]) => {
    const known = former.last && required[series];
    if (known !== undefined && number === former.passed[series]) return known;
    return Math.max(known ?? 0, table.lastEvent(bucket, series, number));
  });
  return { bucket, ...packed, last };
}

/**
 * The changes that the cluster must still have, or else the client knows of events that were undone. Other changes in
 * `passed` need not be settled, so a power cut or the loss of one disk may undo them.
 */
export function requiredBy({ passed, last, retired }: Position): Vector {
  const all = sorted(passed).map(([name, number], i) => [name, name.startsWith(MARK) ? number : (last?.[i] ?? number)]);
  return { ...Object.fromEntries(all), ...(retired && { [retired.mark]: 1 }) };
}

function pack(table: Table, all: Vector): Pick<Position, "passed" | "retired"> {
  const isLong = Object.keys(all).length > NAMED_MAX_COUNT;
  const mark = isLong && marksIn(table.versionVector()).find((each) => !all[each]);
  if (!mark) return { passed: all };
  const series = sorted(table.expanded({ [mark]: 1 }));
  const passed = { ...all };
  const bits = Buffer.alloc(Math.ceil(series.length / 8));
  for (const [i, [name, number]] of series.entries()) {
    if (all[name] !== number || name.startsWith(MARK)) continue;
    bits[i >> 3] = (bits[i >> 3] as number) | (1 << (i & 7));
    delete passed[name];
  }
  const packed = { passed, retired: { mark, count: series.length, bits: bits.toString("base64url") } };
  return JSON.stringify(packed).length < JSON.stringify(all).length ? packed : { passed: all };
}

/** All changes that a cursor has passed. */
export function passedBy(table: Table, { passed, retired }: Position): Vector {
  if (!retired) return passed;
  const series = sorted(table.expanded({ [retired.mark]: 1 }));
  const bits = Buffer.from(retired.bits, "base64url");
  if (series.length !== retired.count) throw cursorExpired("it does not match the metadata database");
  return joinVectors(passed, Object.fromEntries(series.filter((_, i) => (bits[i >> 3] ?? 0) & (1 << (i & 7)))));
}

function sorted(all: Vector): [series: string, number: number][] {
  return Object.entries(all).sort(([a], [b]) => (a < b ? -1 : 1));
}

export function cursorExpired(why: string): CaskError {
  return new CaskError(
    "CURSOR_EXPIRED",
    `the cursor can't be used, because ${why}: take a new one, then list the bucket`,
  );
}

export function textOfCursor(cursor: FeedCursor): string {
  return Buffer.from(JSON.stringify(cursor)).toString("base64url");
}

export function cursorIn(given: string): FeedCursor | null {
  try {
    return v.parse(CURSOR, JSON.parse(Buffer.from(given, "base64url").toString()));
  } catch (_malformed) {
    return null;
  }
}

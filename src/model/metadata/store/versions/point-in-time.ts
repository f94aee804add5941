/** Finds the versions that were current at an earlier time. */

import { etagOf, isDeleteMarker, type ObjectVersion, type Version } from "../../object-version.ts";
import type { ObjectLocation } from "../../protocol/metadata-protocol.ts";
import { lastPublishedMs } from "../changes.ts";
import { DIFFERENCE_MAX_MS } from "../cluster-clock.ts";
import { IS_MARKER, MODIFIED, PUBLISHED_MS } from "../format/predicates.ts";
import { find, type ListOptions, type ListStep } from "../lists.ts";
import { stemOf } from "../order.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { horizonMs } from "./horizons.ts";
import { CURRENT, ENDED, MAY_PAUSE, type MayPause, OLD, type RowCondition, type RowSet, rowsOf } from "./key-rows.ts";
import { hasPurgedPlaces, purgeTimesOf } from "./purged-places.ts";
import { type KeySource, listKeys, type Parse } from "./walk.ts";

const ALL = [CURRENT, OLD, ENDED];

/**
 * The only clock reading of a publication. It is NULL if there are several or none, or if a backup restored the row.
 */
const CERTAIN_MS = `iif(details ->> '$.timesMs[1]' IS NULL AND details ->> '$.restoredMs' IS NULL,
  ifnull(details ->> '$.timesMs[0]', ${PUBLISHED_MS}), NULL)`;

const WAS_PUBLISHED = `${CERTAIN_MS} <= :atMs`;

const HAD_ENDED = `${WAS_PUBLISHED} AND changed_ms <= :atMs
  AND ifnull(details ->> '$.endedMs', 0) <= :atMs AND details ->> '$.endTimesMs' IS NULL`;

const HAD_ITS_ACL = "ifnull(details ->> '$.setMs.acl', 0) <= :atMs";

/** Work on the history of one key, which may pause before it returns. */
type Search<Result> = Generator<MayPause, Result>;

export interface AtOptions extends ListOptions {
  readonly atMs: number;
  /** The present. Default: after all changes. */
  readonly nowMs?: number;
  /** Whether the history is complete back to `atMs`. */
  readonly isKept?: boolean;
  /** The TTL of the bucket. It must be given if `isExpired` applies it. */
  readonly ttlSeconds?: number | null;
}

export interface EarlierObject extends ObjectVersion {
  /** Because of clock skew, another version may have been current, or none. */
  readonly isUncertain?: true;
}

/** Lists the versions that were current at a time, unless they were garbage-collected. */
export function listAt(db: SqliteFile, bucket: string, options: AtOptions): ListStep<EarlierObject> {
  const past = new Past(db, bucket, options);
  return listKeys<EarlierObject>(db, bucket, past.keySources({ sql: IS_MARKER }), options, function* (name, parse) {
    const then = yield* past.objectOf(name, parse);
    if (then) yield then;
  });
}

/** The version of that time, or the current one if there was none. `unknown`: the earlier state can't be determined. */
export interface ChangedObject extends ObjectVersion {
  /** `acl`: nothing has changed, except that the object was made public. */
  readonly change: "deleted" | "replaced" | "added" | "unknown" | "acl";
  /** Its ACL has become public since that time. A rollback does not undo that. */
  readonly isMadePublic?: true;
  /** The ETag of the current version. */
  readonly etag: string | null;
}

/** Lists the objects that have changed since a time, or may have. */
export function listChanges(db: SqliteFile, bucket: string, options: AtOptions) {
  const origin = ({ id, details }: ObjectVersion) => stemOf(details.copyOf ?? id);
  const past = new Past(db, bucket, options);
  function* changeOf(name: string, parse: Parse): Search<ChangedObject | null> {
    const then = yield* past.objectOf(name, parse);
    const found = find(db, bucket, name);
    const now = found && !options.isExpired?.(found) ? found : null;
    const etag = now && etagOf(now);
    if (then?.isUncertain) return { ...then, etag, change: "unknown" };
    if (then && now && origin(now) === origin(then)) {
      return isMadePublic(now, then, options.atMs) ? { ...then, etag, change: "acl", isMadePublic: true } : null;
    }
    if (then) {
      const publicity = isMadePublic(then, then, options.atMs) && ({ isMadePublic: true } as const);
      return { ...then, etag, change: now ? "replaced" : "deleted", ...publicity };
    }
    const change = past.historyOf(name).isKept ? "added" : "unknown";
    return now && { ...now, details: { ...now.details, parts: [] }, etag, change };
  }
  // Undoing a rollback needs the present state, which is uncertain while a skewed timestamp is about to be reached.
  const { nowMs = Number.MAX_SAFE_INTEGER } = options;
  const present = new Past(db, bucket, {
    atMs: nowMs,
    nowMs: nowMs + DIFFERENCE_MAX_MS,
    isKept: true,
    countsFutureEnds: true,
  });
  const unexpired = isUnexpired(options);
  const unchanged = { ...unexpired, sql: `${unexpired.sql} AND ${HAD_ITS_ACL}` };
  return listKeys<ChangedObject>(db, bucket, past.keySources(unchanged), options, function* (name, parse) {
    const changed = yield* changeOf(name, parse);
    if (!changed) return;
    const current = yield* present.objectOf(name, parse);
    yield current?.isUncertain ? { ...changed, change: "unknown" } : changed;
  });
}

/** Whether `kept` is public, although it is not known that `then` was public at `atMs`. */
function isMadePublic(kept: ObjectVersion, then: ObjectVersion, atMs: number): boolean {
  const wasPublic = then.details.acl === "public-read" && (then.attributeTimesMs?.acl ?? 0) <= atMs;
  return kept.details.acl === "public-read" && !wasPublic;
}

/** An object that has expired counts as deleted, although its row has not changed yet. */
function isUnexpired({ nowMs = Number.MAX_SAFE_INTEGER, ttlSeconds = null }: AtOptions): RowCondition {
  const soonMs = nowMs + DIFFERENCE_MAX_MS;
  if (ttlSeconds === null) return { sql: "(expires_ms IS NULL OR expires_ms > :soonMs)", values: { soonMs } };
  return { sql: `ifnull(expires_ms, ${MODIFIED} + :ttlMs) > :soonMs`, values: { soonMs, ttlMs: 1_000 * ttlSeconds } };
}

interface PastOptions extends Pick<AtOptions, "atMs" | "nowMs" | "isKept"> {
  /**
   * Whether a clock reading in the future counts among several of one end. It becomes plausible once its time arrives,
   * unless `correctPast` has ruled it out. A rollback that had ignored it could then not be undone.
   */
  readonly countsFutureEnds?: boolean;
}

/** One bucket at one time. */
class Past {
  private readonly db: SqliteFile;
  private readonly bucket: string;
  private readonly atMs: number;
  private readonly nowMs: number;
  private readonly isKept: boolean;
  private readonly countsFutureEnds: boolean;
  private readonly removedUntilMs: number;
  private readonly hasPurgedPlaces: boolean;

  constructor(db: SqliteFile, bucket: string, options: PastOptions) {
    const { atMs, nowMs = Number.MAX_SAFE_INTEGER, isKept = false, countsFutureEnds = false } = options;
    this.db = db;
    this.bucket = bucket;
    this.atMs = Math.min(atMs, nowMs);
    this.nowMs = nowMs;
    this.isKept = isKept;
    this.countsFutureEnds = countsFutureEnds;
    this.removedUntilMs = horizonMs(db, bucket, nowMs);
    this.hasPurgedPlaces = hasPurgedPlaces(db, bucket);
  }

  /** The history of a key is that of its bucket, unless an operator has purged a place around it. */
  historyOf(name: string): { readonly isKept: boolean; readonly removedUntilMs: number } {
    const { db, bucket, atMs, nowMs, isKept, removedUntilMs } = this;
    if (!this.hasPurgedPlaces) return { isKept, removedUntilMs };
    const { purgedMs, knownSinceMs } = purgeTimesOf(db, { bucket, name }, nowMs);
    return { isKept: isKept && atMs >= knownSinceMs, removedUntilMs: Math.max(removedUntilMs, purgedMs) };
  }

  /**
   * Selects the keys to examine. If nothing has happened to any row of a key since `atMs`, it was then what it is now.
   * Such a key is skipped if it has no live row, or if that meets the condition.
   */
  keySources(ofLiveRow: RowCondition): KeySource[] {
    const values = { atMs: this.atMs };
    return [
      {
        ...CURRENT,
        skippable: { sql: `${ofLiveRow.sql} AND ${WAS_PUBLISHED}`, values: { ...ofLiveRow.values, ...values } },
      },
      { ...OLD, skippable: { sql: WAS_PUBLISHED, values } },
      { ...ENDED, skippable: { sql: HAD_ENDED, values } },
    ];
  }

  /** Returns the version that was current. If clock skew leaves several candidates, returns one with `isUncertain`. */
  *objectOf(name: string, parse: Parse): Search<EarlierObject | null> {
    const location = { bucket: this.bucket, name };
    let isUncertain = false;
    const object = yield* this.versionAt(location, parse, (times, version, event) => {
      const answer = this.hasHappened(times, version, event);
      isUncertain ||= answer === undefined;
      return answer ?? (event === "begin" && !isDeleteMarker(version));
    });
    return object && isUncertain ? { ...object, isUncertain } : object;
  }

  /** Whether a change with the clock readings `times` took place by `atMs`. Undefined if they don't tell. */
  private hasHappened(times: readonly number[], { changedMs }: Version, event: "begin" | "end"): boolean | undefined {
    const { atMs, nowMs } = this;
    // This node knew of the change by then, so a clock that showed a later time was wrong.
    const knownMs = Math.min(changedMs, nowMs);
    const isUndecidedEnd = this.countsFutureEnds && event === "end" && times.length > 1;
    const possible = isUndecidedEnd ? times : times.filter((ms) => ms <= nowMs + DIFFERENCE_MAX_MS);
    if (atMs >= nowMs || atMs >= (possible.at(-1) ?? knownMs)) return true;
    const earliestMs = times[0] as number;
    return atMs < earliestMs && earliestMs <= knownMs + DIFFERENCE_MAX_MS ? false : undefined;
  }

  /** Matches only rows for whose publication `hasHappened` returns false. */
  private wasPublishedLater(): RowCondition {
    return {
      sql: `:atMs < :nowMs AND ${CERTAIN_MS} BETWEEN :atMs + 1 AND min(changed_ms, :nowMs) + ${DIFFERENCE_MAX_MS}`,
      values: { atMs: this.atMs, nowMs: this.nowMs },
    };
  }

  private *versionAt(location: ObjectLocation, parse: Parse, isOver: HasHappened): Search<ObjectVersion | null> {
    const { db, atMs } = this;
    const { isKept, removedUntilMs } = this.historyOf(location.name);
    const skippable = this.wasPublishedLater();
    function* begun(sets: readonly RowSet[], afterMs = Number.NEGATIVE_INFINITY): Generator<Version | MayPause> {
      for (const row of rowsOf(db, sets, location, { skippable })) {
        if (row === MAY_PAUSE) {
          yield row;
          continue;
        }
        const version = parse(row);
        if (version.publication.atMs <= afterMs) return;
        // This node is about to remove its bytes. Others have done so.
        if (version.state === "gone" && !isDeleteMarker(version) && version.changedMs <= removedUntilMs) continue;
        // While history is complete, a restored version's former row covers the time before the restore.
        const times = (isKept && version.publication.restoreReadingsMs) || (yield* possibleTimes(db, version, parse));
        if (isOver(times, version, "begin")) yield version;
      }
    }
    const wasOver = (version: Version) => {
      const times = endOf(db, version);
      return times !== null && isOver(times, version, "end");
    };
    // Ended rows are read last, so that a row which ends during a pause is not missed.
    const lasting = yield* firstOf(begun([CURRENT, OLD]));
    const current = (yield* endedAbove(lasting, begun([ENDED], lasting?.publication.atMs), wasOver)) ?? lasting;
    return current && !isDeleteMarker(current) && (current.expiresMs ?? Number.POSITIVE_INFINITY) > atMs
      ? current
      : null;
  }
}

type HasHappened = (times: readonly number[], version: Version, event: "begin" | "end") => boolean;

function* firstOf(versions: Iterable<Version | MayPause>): Search<Version | null> {
  for (const version of versions) {
    if (version !== MAY_PAUSE) return version;
    yield version;
  }
  return null;
}

/** Returns the clock readings of a publication, without those that a later version proves to have been ahead. */
function* possibleTimes(db: SqliteFile, version: Version, parse: Parse): Search<readonly number[]> {
  const times = version.publication.clockReadingsMs;
  if (times.length === 1) return times;
  let nextMs = Number.POSITIVE_INFINITY;
  for (const row of rowsOf(db, ALL, version)) {
    if (row === MAY_PAUSE) {
      yield row;
      continue;
    }
    const later = parse(row);
    if (later.id === version.id) break;
    if (later.publication.atMs > version.publication.atMs)
      nextMs = Math.min(nextMs, later.publication.clockReadingsMs.at(-1) as number);
  }
  return times.filter((ms, i) => i === 0 || ms <= nextMs + DIFFERENCE_MAX_MS);
}

/** Returns the row that was current at that time instead of `lasting`, and has been replaced or deleted since. */
function* endedAbove(
  lasting: Version | null,
  ended: Iterable<Version | MayPause>,
  wasOver: (row: Version) => boolean,
): Search<Version | undefined> {
  // A surviving null version has superseded all other null versions.
  let isSuperseded = lasting !== null && !lasting.details.isVersioned;
  for (const version of ended) {
    if (version === MAY_PAUSE) {
      yield version;
      continue;
    }
    if (isSuperseded && !version.details.isVersioned) continue;
    if (!wasOver(version)) return version;
    isSuperseded ||= !version.details.isVersioned;
  }
  return undefined;
}

/** Returns when a version ended, or null if the next version replaced it. Older releases stored no end time. */
function endOf(db: SqliteFile, version: Version): readonly number[] | null {
  const { bucket, name, changedMs, ending } = version;
  // `correctPast` has set `changedMs` to the present if a clock was ahead.
  const isPossible = (ms: number, i: number) => i === 0 || ms <= changedMs + DIFFERENCE_MAX_MS;
  if (ending?.atMs !== undefined) return ending.clockReadingsMs?.filter(isPossible) ?? [ending.atMs];
  return !isDeleteMarker(version) && version.publication.atMs >= lastPublishedMs(db, bucket, name) ? [changedMs] : null;
}

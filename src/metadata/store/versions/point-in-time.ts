/** Finds out which file a name had at an earlier time. */
import { etagOf, isDeleteMarker, type ObjectVersion } from "../../object-version.ts";
import { lastPublishedMs } from "../changes.ts";
import { DIFFERENCE_MAX_MS } from "../cluster-clock.ts";
import { stemOf, timesOf } from "../codec.ts";
import { find, type Listing, type ListOptions } from "../lists.ts";
import { publishedMsOf } from "../order.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { horizonMs } from "./horizons.ts";
import { CURRENT, ENDED, listKeys, type Named, OLD, type Parse, rowsOf } from "./walk.ts";

const ALL = [CURRENT, OLD, ENDED];

export interface AtOptions extends ListOptions {
  readonly atMs: number;
  /** The present. Default: after all changes. */
  readonly nowMs?: number;
  /** No row of that time was forgotten. */
  readonly isKept?: boolean;
}

export interface EarlierObject extends ObjectVersion {
  /** A clock was wrong, so the name may have shown another file, or none. */
  readonly isUncertain?: true;
}

/** Lists what names showed at a time, as far as the bytes are still kept. */
export function listAt(db: SqliteFile, bucket: string, options: AtOptions): Listing<EarlierObject> {
  const past = new Past(db, bucket, options);
  return listKeys(db, bucket, ALL, options, (name, parse) => {
    const then = past.objectOf(name, parse);
    return then ? [then] : [];
  });
}

/** The file of that time, or the current one if there was none. `unknown`: nobody can tell what the name showed. */
export interface ChangedObject extends ObjectVersion {
  readonly change: "deleted" | "replaced" | "added" | "unknown";
  /** Of the current file. */
  readonly etag: string | null;
}

/** Lists the names that show something else than at a time, or may do so. */
export function listChanges(db: SqliteFile, bucket: string, options: AtOptions) {
  const origin = ({ id, details }: ObjectVersion) => stemOf(details.copyOf ?? id);
  const past = new Past(db, bucket, options);
  const changeOf = (name: string, parse: Parse): ChangedObject | null => {
    const [then, found] = [past.objectOf(name, parse), find(db, bucket, name)];
    const now = found && !options.isExpired?.(found) ? found : null;
    const etag = now && etagOf(now);
    if (then?.isUncertain) return { ...then, etag, change: "unknown" };
    if (then)
      return now && origin(now) === origin(then) ? null : { ...then, etag, change: now ? "replaced" : "deleted" };
    const change = options.isKept ? "added" : "unknown";
    return now && { ...now, details: { ...now.details, parts: [] }, etag, change };
  };
  // The undo of a rollback asks for the present. That is in doubt while the time of a wrong clock is about to come.
  const { nowMs = Number.MAX_SAFE_INTEGER } = options;
  const present = new Past(db, bucket, { limit: 1, atMs: nowMs, nowMs: nowMs + DIFFERENCE_MAX_MS, isKept: true });
  return listKeys(db, bucket, ALL, options, (name, parse): ChangedObject[] => {
    const changed = changeOf(name, parse);
    if (!changed) return [];
    return [present.objectOf(name, parse)?.isUncertain ? { ...changed, change: "unknown" } : changed];
  });
}

/** One bucket at one time. */
class Past {
  private readonly db: SqliteFile;
  private readonly bucket: string;
  private readonly atMs: number;
  private readonly nowMs: number;
  private readonly isKept: boolean;
  private readonly removedUntilMs: number;

  constructor(db: SqliteFile, bucket: string, { atMs, nowMs = Number.MAX_SAFE_INTEGER, isKept = false }: AtOptions) {
    this.db = db;
    this.bucket = bucket;
    this.atMs = Math.min(atMs, nowMs);
    this.nowMs = nowMs;
    this.isKept = isKept;
    this.removedUntilMs = horizonMs(db, bucket, nowMs);
  }

  /** If changes may have come before or after that time, the result is one of the files that the name may have shown. */
  objectOf(name: string, parse: Parse): EarlierObject | null {
    const named = { bucket: this.bucket, name };
    let isUncertain = false;
    const object = this.versionAt(named, parse, (times, version, event) => {
      const answer = this.hasHappened(times, version);
      isUncertain ||= answer === undefined;
      return answer ?? (event === "begin" && !isDeleteMarker(version));
    });
    return object && isUncertain ? { ...object, isUncertain } : object;
  }

  /** Undefined if the clocks don't tell. `times`: what they showed when it happened. */
  private hasHappened(times: readonly number[], { changedMs }: ObjectVersion): boolean | undefined {
    const { atMs, nowMs } = this;
    // This node knew of the change by then, so a clock that showed a later time was wrong.
    const knownMs = Math.min(changedMs, nowMs);
    const possible = times.filter((ms) => ms <= nowMs + DIFFERENCE_MAX_MS);
    if (atMs >= nowMs || atMs >= (possible.at(-1) ?? knownMs)) return true;
    const earliestMs = times[0] as number;
    return atMs < earliestMs && earliestMs <= knownMs + DIFFERENCE_MAX_MS ? false : undefined;
  }

  private versionAt(named: Named, parse: Parse, isOver: HasHappened): ObjectVersion | null {
    const { db, atMs, isKept, removedUntilMs } = this;
    function* begun(sets: readonly string[], afterMs = Number.NEGATIVE_INFINITY) {
      for (const row of rowsOf(db, sets, named)) {
        const version = parse(row);
        if (publishedMsOf(version) <= afterMs) return;
        // This node is about to remove its bytes. Others have done so.
        if (version.state === "gone" && !isDeleteMarker(version) && version.changedMs <= removedUntilMs) continue;
        // While the row is kept that a restored version had before, that row says when the name showed it.
        const times = (isKept && version.details.restoredMs) || possibleTimes(db, version, parse);
        if (isOver(times, version, "begin")) yield version;
      }
    }
    const wasOver = (version: ObjectVersion) => {
      const times = endOf(db, version);
      return times !== null && isOver(times, version, "end");
    };
    const [lasting = null] = begun([CURRENT, OLD]);
    const current =
      endedAbove(lasting, begun([ENDED], lasting ? publishedMsOf(lasting) : undefined), wasOver) ?? lasting;
    return current && !isDeleteMarker(current) && (current.expiresMs ?? Number.POSITIVE_INFINITY) > atMs
      ? current
      : null;
  }
}

type HasHappened = (times: readonly number[], version: ObjectVersion, event: "begin" | "end") => boolean;

/** Like `timesOf`, without the clocks that a later row of the name proves to have been ahead. */
function possibleTimes(db: SqliteFile, version: ObjectVersion, parse: Parse): readonly number[] {
  const times = timesOf(version);
  if (times.length === 1) return times;
  let nextMs = Number.POSITIVE_INFINITY;
  for (const row of rowsOf(db, ALL, version)) {
    const later = parse(row);
    if (later.id === version.id) break;
    if (publishedMsOf(later) > publishedMsOf(version)) nextMs = Math.min(nextMs, timesOf(later).at(-1) as number);
  }
  return times.filter((ms, i) => i === 0 || ms <= nextMs + DIFFERENCE_MAX_MS);
}

/** Returns the row that was current at that time instead of `lasting`, and has been replaced or deleted since. */
function endedAbove(
  lasting: ObjectVersion | null,
  ended: Iterable<ObjectVersion>,
  wasOver: (row: ObjectVersion) => boolean,
) {
  // A null version that lasts has won against all others of its kind.
  let isSuperseded = lasting !== null && !lasting.details.isVersioned;
  for (const version of ended) {
    if (isSuperseded && !version.details.isVersioned) continue;
    if (!wasOver(version)) return version;
    isSuperseded ||= !version.details.isVersioned;
  }
  return undefined;
}

/** Null: it was replaced, and lasts until the next row. Older versions of cask noted no end. */
function endOf(db: SqliteFile, version: ObjectVersion): readonly number[] | null {
  const { bucket, name, changedMs, details } = version;
  // `correctPast` has set `changedMs` to the present if a clock was ahead.
  const isPossible = (ms: number, i: number) => i === 0 || ms <= changedMs + DIFFERENCE_MAX_MS;
  if (details.endedMs !== undefined) return details.endTimesMs?.filter(isPossible) ?? [details.endedMs];
  return !isDeleteMarker(version) && publishedMsOf(version) >= lastPublishedMs(db, bucket, name) ? [changedMs] : null;
}

/** Finds out which file a name had at an earlier time. */
import { etagOf, type FileVersion, HIDDEN, isMarker } from "../../file-version.ts";
import { lastShownMs } from "../changes.ts";
import { find, type Listing, type ListOptions } from "../lists.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { idAt, shownMsOf } from "../stamp.ts";
import { ENDED, listNames, type Named, OLD, type Parse, rowsOf, SHOWN } from "./walk.ts";

const ALL = [SHOWN, OLD, ENDED];

export interface AtOptions extends ListOptions {
  readonly atMs: number;
}

/** Lists what names showed at a time, as far as the bytes are still kept. */
export function listAt(db: SqliteFile, bucket: string, options: AtOptions): Listing {
  return listNames(db, bucket, ALL, options, (name, parse) => {
    const then = shownAt(db, { bucket, name }, options.atMs, parse);
    return then ? [then] : [];
  });
}

/** The file of that time, or the current one if there was none. `unknown`: there may have been one. */
export interface ChangedFile extends FileVersion {
  readonly change: "deleted" | "replaced" | "added" | "unknown";
  /** Of the current file. */
  readonly etag: string | null;
}

/** Lists the names that show something else than at a time. `isKept`: no row of that time was forgotten. */
export function listChanges(db: SqliteFile, bucket: string, options: AtOptions & { readonly isKept: boolean }) {
  const origin = ({ id, details }: FileVersion) => details.copyOf ?? id;
  return listNames(db, bucket, ALL, options, (name, parse): ChangedFile[] => {
    const [then, found] = [shownAt(db, { bucket, name }, options.atMs, parse), find(db, bucket, name)];
    const now = found && !options.isExpired?.(found) ? found : null;
    const etag = now && etagOf(now);
    if (then)
      return now && origin(now) === origin(then) ? [] : [{ ...then, etag, change: now ? "replaced" : "deleted" }];
    const change = options.isKept ? "added" : "unknown";
    return now ? [{ ...now, details: { ...now.details, parts: [] }, etag, change }] : [];
  });
}

function shownAt(db: SqliteFile, named: Named, atMs: number, parse: Parse): FileVersion | null {
  // No row is published before the time in its rank, so the index skips later ones.
  function* until(sets: readonly string[]) {
    for (const row of rowsOf(db, sets, named, idAt(atMs + 1))) {
      const version = parse(row);
      if (shownMsOf(version) <= atMs) yield version;
    }
  }
  const [lasting = null] = until([SHOWN, OLD]);
  const shown = endedAbove(lasting, until([ENDED]), (version) => endOf(db, version) <= atMs) ?? lasting;
  return shown && !isMarker(shown) && (shown.expiresMs ?? Number.POSITIVE_INFINITY) > atMs ? shown : null;
}

/** Returns the row that was current at that time instead of `lasting`, and has been replaced or deleted since. */
function endedAbove(lasting: FileVersion | null, ended: Iterable<FileVersion>, wasOver: (row: FileVersion) => boolean) {
  // A null version that lasts has won against all others of its kind.
  let isSuperseded = lasting !== null && !lasting.details.isVersioned;
  for (const version of ended) {
    if (lasting && shownMsOf(version) <= shownMsOf(lasting)) break;
    if (isSuperseded && !version.details.isVersioned) continue;
    if (!wasOver(version)) return version;
    isSuperseded ||= !version.details.isVersioned;
  }
  return undefined;
}

/** A row that was replaced lasts until the next one. Older versions of cask, and full caches, note no end. */
function endOf(db: SqliteFile, version: FileVersion): number {
  const { bucket, name, sizeBytes, changedMs, details } = version;
  const isLast = () => sizeBytes !== HIDDEN && shownMsOf(version) >= lastShownMs(db, bucket, name);
  return details.endedMs ?? (isLast() ? changedMs : Number.POSITIVE_INFINITY);
}

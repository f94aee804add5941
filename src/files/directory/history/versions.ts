/** Lists the versions of names, and what names showed at a time. */
import type { FileVersion } from "../../file-version.ts";
import { after, find, type Listing, type ListOptions, ROW_CHARS, STEP_CHARS, withoutParts } from "../lists.ts";
import { GONE, HIDDEN, IS_NULL_VERSION, KEPT, LIVE, RANK, versionOf } from "../schema.ts";
import type { Row, SqliteFile } from "../sqlite-file.ts";
import { shownMsOf } from "../stamp.ts";

/** One step of a list looks at no more names. */
const STEP_COUNT = 200;

/** Makes a version of a row, and counts that for the step. */
type Parse = (row: Row) => FileVersion;

/** Above all ranks. */
const TOP = "~";

const NAMED = "bucket = :bucket AND name = :name";

const VERSIONS = [`INDEXED BY live WHERE state = ${LIVE}`, `INDEXED BY kept WHERE state = ${KEPT}`];

/** Also what was replaced, deleted or destroyed, as long as its bytes are kept. */
const ALL = [...VERSIONS, `INDEXED BY deleted_names WHERE state = ${GONE} AND removed = 0 AND size >= ${HIDDEN}`];

export interface VersionsOptions extends ListOptions {
  /** Of this name, only the versions before this one are listed. The id may be `null`. */
  readonly below?: Pick<FileVersion, "name" | "id"> | undefined;
  /** Also lists what S3 does not know any more. */
  readonly withEnded?: boolean;
}

export interface ListedVersion extends FileVersion {
  readonly isLatest: boolean;
}

/** Lists the versions of each name, the latest first. Delete markers have the size HIDDEN. */
export function listVersions(db: SqliteFile, bucket: string, options: VersionsOptions): Listing<ListedVersion> {
  const { below, withEnded = false, isExpired } = options;
  const sets = withEnded ? ALL : VERSIONS;
  return listNames(db, bucket, sets, options, function* (name, parse) {
    const rank = below?.name === name ? rankOf(db, { bucket, ...below }) : TOP;
    let latest = rank === TOP ? undefined : latestId(db, bucket, name);
    for (const row of rowsOf(db, sets, { bucket, name, rank })) {
      const version = parse(row);
      if (version.state === "live") latest ??= version.id;
      const isOver = row["state"] === LIVE && (version.sizeBytes === HIDDEN || isExpired?.(version));
      if (withEnded || !isOver) yield { ...version, isLatest: version.id === latest };
    }
  });
}

function latestId(db: SqliteFile, bucket: string, name: string): unknown {
  const [first] = rowsOf(db, VERSIONS, { bucket, name, rank: TOP });
  return first?.["id"];
}

/** A version that is forgotten has no place, so its name is listed from the top. */
function rankOf(db: SqliteFile, { bucket, name, id }: Pick<FileVersion, "bucket" | "name" | "id">): string {
  const row =
    id === "null"
      ? greatestNull(db, ALL, { bucket, name })
      : db.get(`SELECT ${RANK} AS rank FROM versions WHERE id = ? AND bucket = ? AND name = ?`, id, bucket, name);
  return (row?.["rank"] ?? TOP) as string;
}

/** Returns the version of a name that has the id `null`. It may be a delete marker. */
export function nullVersion(db: SqliteFile, bucket: string, name: string): FileVersion | null {
  const row = greatestNull(db, VERSIONS, { bucket, name });
  return row && !(row["state"] === LIVE && row["size"] === HIDDEN) ? versionOf(row) : null;
}

function greatestNull(db: SqliteFile, sets: readonly string[], named: { bucket: string; name: string }) {
  const nulls = sets.map((set) => `${set.replace("BY kept", "BY kept_null")} AND ${IS_NULL_VERSION}`);
  const [first] = rowsOf(db, nulls, { ...named, rank: TOP });
  return first;
}

/** Lists what the names showed last that show nothing now, if the bytes are still kept. */
export function listDeleted(db: SqliteFile, bucket: string, options: ListOptions): Listing {
  return listFormer(db, bucket, { inSteps: false, ...options, delimiter: "" }, false);
}

/** Lists, for each name that shows a file, the last other one whose bytes are kept. */
export function listReplaced(db: SqliteFile, bucket: string, options: ListOptions): Listing {
  return listFormer(db, bucket, options, true);
}

function listFormer(db: SqliteFile, bucket: string, options: ListOptions, hasFile: boolean): Listing {
  const sets = ALL.slice(1);
  const withContent = sets.map((set) => `${set} AND size >= 0`);
  return listNames(db, bucket, sets, options, (name, parse) => {
    const isMeant = (find(db, bucket, name) !== null) === hasFile;
    const [row] = isMeant ? rowsOf(db, withContent, { bucket, name, rank: TOP }) : [];
    return row ? [parse(row)] : [];
  });
}

export interface AtOptions extends ListOptions {
  readonly atMs: number;
  /** Whether a file had expired by then. */
  readonly wasExpired: (file: FileVersion) => boolean;
}

/** Lists what names showed at a time, as far as the bytes are still kept. */
export function listAt(db: SqliteFile, bucket: string, options: AtOptions): Listing {
  return listNames(db, bucket, ALL, options, (name, parse) => {
    const then = shownAt(db, { bucket, name }, options, parse);
    return then ? [then] : [];
  });
}

/** The file of that time, or the current one if there was none. `unknown`: there may have been one. */
export interface ChangedFile extends FileVersion {
  readonly change: "deleted" | "replaced" | "added" | "unknown";
}

/** Lists the names that show something else than at a time. `isKept`: all that was shown then still has its row. */
export function listChanges(db: SqliteFile, bucket: string, options: AtOptions & { readonly isKept: boolean }) {
  const origin = ({ id, details }: FileVersion) => details.copyOf ?? id;
  return listNames(db, bucket, ALL, options, (name, parse): ChangedFile[] => {
    const [then, found] = [shownAt(db, { bucket, name }, options, parse), find(db, bucket, name)];
    const now = found && !options.isExpired?.(found) ? found : null;
    if (then) return now && origin(now) === origin(then) ? [] : [{ ...then, change: now ? "replaced" : "deleted" }];
    const change = then === undefined && !options.isKept ? "unknown" : "added";
    return now ? [{ ...now, details: { ...now.details, parts: [] }, change }] : [];
  });
}

/** Null: the name showed nothing. Undefined: none of its rows is that old. */
function shownAt(
  db: SqliteFile,
  named: { bucket: string; name: string },
  { atMs, wasExpired }: AtOptions,
  parse: Parse,
) {
  let [isSuperseded, isKnown, isLast] = [false, false, true];
  for (const row of rowsOf(db, ALL, { ...named, rank: TOP })) {
    const version = parse(row);
    const { state, sizeBytes, changedMs, details } = version;
    // Older versions of cask, and full caches, note no end.
    const endedMs = details.endedMs ?? (isLast && state === "gone" && sizeBytes >= 0 ? changedMs : null);
    isLast = false;
    if (shownMsOf(version) > atMs || (isSuperseded && !details.isVersioned)) continue;
    if (endedMs === null || endedMs > atMs) return sizeBytes === HIDDEN || wasExpired(version) ? null : version;
    isSuperseded ||= !details.isVersioned;
    isKnown = true;
  }
  return isKnown ? null : undefined;
}

function rowsOf(db: SqliteFile, sets: readonly string[], values: { bucket: string; name: string; rank: string }) {
  const selects = sets.map((set) => `SELECT *, ${RANK} AS rank FROM versions ${set} AND ${NAMED} AND ${RANK} < :rank`);
  return db.iterateNamed(`${selects.join(" UNION ALL ")} ORDER BY rank DESC`, values);
}

/** A step that ends early ends between two names. A full page may end within one: `next` is that name then. */
function listNames<T extends FileVersion>(
  db: SqliteFile,
  bucket: string,
  sets: readonly string[],
  { prefix = "", delimiter = "", from = "", limit, withParts = false, inSteps = true }: ListOptions,
  entriesOf: (name: string, parse: Parse) => Iterable<T>,
): Listing<T> {
  const range = "bucket = :bucket AND name >= :from AND name < :end ORDER BY name LIMIT 1";
  const firsts = sets.map((set) => `SELECT * FROM (SELECT name FROM versions ${set} AND ${range})`);
  const sql = `SELECT min(name) AS name FROM (${firsts.join(" UNION ALL ")})`;
  const end = after(prefix) ?? new Uint8Array(); // greater than any text
  const page = { files: [] as T[], folders: [] as string[], last: "" };
  let chars = 0;
  const parse: Parse = (row) => {
    const details = row["details"] as string;
    chars += details.length + ROW_CHARS;
    return versionOf(row, withParts ? details : withoutParts(details));
  };
  /** Returns where to continue. */
  const add = (name: string): string | null => {
    const at = delimiter === "" ? -1 : name.indexOf(delimiter, prefix.length);
    for (const entry of entriesOf(name, parse)) {
      if (page.files.length + page.folders.length === limit) return name;
      page.last = at < 0 ? name : name.slice(0, at + delimiter.length);
      if (at < 0) page.files.push(entry);
      else if (page.folders.push(page.last)) return after(page.last);
    }
    return `${name}\0`;
  };
  let next: string | null = Buffer.compare(Buffer.from(from), Buffer.from(prefix)) > 0 ? from : prefix;
  try {
    for (let count = 0; next !== null && (!inSteps || (count < STEP_COUNT && chars <= STEP_CHARS)); count++) {
      const [first]: Iterable<Row> = db.iterateNamed(sql, { bucket, from: next, end });
      const name = (first?.["name"] ?? null) as string | null;
      next = name === null ? null : add(name);
      if (next === name) break;
    }
  } catch (error) {
    throw db.problem(error);
  }
  return { ...page, next };
}

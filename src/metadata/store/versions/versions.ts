/** Lists the versions of names. */
import type { ObjectVersion } from "../../object-version.ts";
import { isDeleteMarker, MARKER_SIZE } from "../../object-version.ts";
import { find, type Listing, type ListOptions } from "../lists.ts";
import { RANK } from "../order.ts";
import { IS_NULL_VERSION, LIVE, versionOf } from "../schema.ts";
import type { Row, SqliteFile } from "../sqlite-file.ts";
import { CURRENT, ENDED, listKeys, type Named, OLD, PAST_RANK, rowsOf, TOP } from "./walk.ts";

export interface VersionsOptions extends ListOptions {
  /** Of this name, only the versions before this one are listed. The id may be `null`. */
  readonly below?: Pick<ObjectVersion, "name" | "id"> | undefined;
  /** Also lists what S3 does not know any more. */
  readonly withEnded?: boolean;
}

export interface ListedVersion extends ObjectVersion {
  readonly isLatest: boolean;
}

/** Lists the versions of each name, the latest first. Delete markers have the size HIDDEN. */
export function listVersions(db: SqliteFile, bucket: string, options: VersionsOptions): Listing<ListedVersion> {
  const { below, withEnded = false, isExpired } = options;
  const sets = withEnded ? [CURRENT, OLD, ENDED] : [CURRENT, OLD];
  return listKeys(db, bucket, sets, options, function* (name, parse) {
    const named = { bucket, name };
    const rank = below?.name === name ? rankOf(db, named, below.id, withEnded ? PAST_RANK : RANK) : TOP;
    let latest = rank === TOP ? undefined : first(rowsOf(db, [CURRENT, OLD], named))?.["id"];
    for (const row of rowsOf(db, sets, named, rank)) {
      const version = parse(row);
      if (version.state === "live") latest ??= version.id;
      const isOver = row["state"] === LIVE && (isDeleteMarker(version) || isExpired?.(version));
      if (withEnded || !isOver) yield { ...version, isLatest: version.id === latest };
    }
  });
}

/** A version that is forgotten has no place, so its name is listed from the top. */
function rankOf(db: SqliteFile, named: Named, given: string, rank: string): string {
  const id = given === "null" ? (nullRow(db, [CURRENT, OLD], named) ?? nullRow(db, [ENDED], named))?.["id"] : given;
  const sql = `SELECT ${rank} AS rank FROM versions WHERE id = ? AND bucket = ? AND name = ?`;
  return (db.get(sql, id ?? "", named.bucket, named.name)?.["rank"] ?? TOP) as string;
}

/** Returns the version of a name that has the id `null`. It may be a delete marker. */
export function nullVersion(db: SqliteFile, bucket: string, name: string): ObjectVersion | null {
  const row = nullRow(db, [CURRENT, OLD], { bucket, name });
  return row && !(row["state"] === LIVE && row["size"] === MARKER_SIZE) ? versionOf(row) : null;
}

function nullRow(db: SqliteFile, sets: readonly string[], named: Named): Row | undefined {
  const nulls = sets.map((set) => `${set.replace("BY kept", "BY kept_null")} AND ${IS_NULL_VERSION}`);
  return first(rowsOf(db, nulls, named));
}

function first([row]: Iterable<Row>): Row | undefined {
  return row;
}

/** Lists what the names showed last that show nothing now, if the bytes are still kept. */
export function listDeleted(db: SqliteFile, bucket: string, options: ListOptions): Listing {
  return listFormer(db, bucket, { inSteps: false, ...options, delimiter: "" }, false);
}

/** Lists, for each name that shows a file, the last other one whose bytes are kept. */
export function listReplaced(db: SqliteFile, bucket: string, options: ListOptions): Listing {
  return listFormer(db, bucket, options, true);
}

function listFormer(db: SqliteFile, bucket: string, options: ListOptions, hasCurrent: boolean): Listing {
  const sets = [OLD, ENDED];
  const withContent = sets.map((set) => `${set} AND size >= 0`);
  return listKeys(db, bucket, sets, options, (name, parse) => {
    const isMeant = (find(db, bucket, name) !== null) === hasCurrent;
    const [row] = isMeant ? rowsOf(db, withContent, { bucket, name }) : [];
    return row ? [parse(row)] : [];
  });
}

/** Lists object versions. */

import type { ObjectLocation } from "../../../peer/metadata-protocol.ts";
import { rowIdOf } from "../../foreign-ids.ts";
import { isDeleteMarker, type ObjectVersion, type Version } from "../../object-version.ts";
import { decodeVersion, isMarkerRow } from "../codec.ts";
import { find, type Listing, type ListOptions } from "../lists.ts";
import { RANK } from "../order.ts";
import { IS_NULL_VERSION, IS_OBJECT } from "../predicates.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { LIVE, type VersionRow } from "../stored-row.ts";
import { CURRENT, ENDED, listKeys, OLD, PAST_RANK, rowsOf, TOP } from "./walk.ts";

export interface VersionsOptions extends ListOptions {
  /** For this object, list only the versions older than this one. The id may be `null`. */
  readonly below?: Pick<ObjectVersion, "name" | "id"> | undefined;
  /** Include deleted and overwritten versions that are not garbage-collected yet. */
  readonly withEnded?: boolean;
}

export type ListedVersion = Version & { readonly isLatest: boolean };

/** Lists each object's versions and delete markers, latest first. */
export function listVersions(db: SqliteFile, bucket: string, options: VersionsOptions): Listing<ListedVersion> {
  const { below, withEnded = false, isExpired } = options;
  const sets = withEnded ? [CURRENT, OLD, ENDED] : [CURRENT, OLD];
  return listKeys(db, bucket, sets, options, function* (name, parse) {
    const location = { bucket, name };
    const rank = below?.name === name ? rankOf(db, location, below.id, withEnded ? PAST_RANK : RANK) : TOP;
    let latest = rank === TOP ? undefined : first(rowsOf(db, [CURRENT, OLD], location))?.id;
    for (const row of rowsOf(db, sets, location, rank)) {
      const version = parse(row);
      if (version.state === "live") latest ??= version.id;
      const isOver = row.state === LIVE && (isDeleteMarker(version) || isExpired?.(version));
      if (withEnded || !isOver) yield { ...version, isLatest: version.id === latest };
    }
  });
}

/** A purged version has no rank, so its object is listed again from the latest version. */
function rankOf(db: SqliteFile, location: ObjectLocation, given: string, rank: string): string {
  const id =
    given === "null"
      ? (nullRow(db, [CURRENT, OLD], location) ?? nullRow(db, [ENDED], location))?.id
      : rowIdOf(location, given);
  const sql = `SELECT ${rank} AS rank FROM versions WHERE id = ? AND bucket = ? AND name = ?`;
  return db.get<{ rank: string }>(sql, id ?? "", location.bucket, location.name)?.rank ?? TOP;
}

/** Returns an object's null version, which may be a delete marker. */
export function nullVersion(db: SqliteFile, bucket: string, name: string): Version | null {
  const row = nullRow(db, [CURRENT, OLD], { bucket, name });
  return row && !(row.state === LIVE && isMarkerRow(row)) ? decodeVersion(row) : null;
}

function nullRow(db: SqliteFile, sets: readonly string[], location: ObjectLocation): VersionRow | undefined {
  const nulls = sets.map((set) => `${set.replace("BY kept", "BY kept_null")} AND ${IS_NULL_VERSION}`);
  return first(rowsOf(db, nulls, location));
}

function first([row]: Iterable<VersionRow>): VersionRow | undefined {
  return row;
}

/** Lists the last version of each deleted object, unless it was garbage-collected. */
export function listDeleted(db: SqliteFile, bucket: string, options: ListOptions): Listing {
  return listFormer(db, bucket, { inSteps: false, ...options, delimiter: "" }, false);
}

/** Lists the previous version of each existing object, unless it was garbage-collected. */
export function listReplaced(db: SqliteFile, bucket: string, options: ListOptions): Listing {
  return listFormer(db, bucket, options, true);
}

function listFormer(db: SqliteFile, bucket: string, options: ListOptions, hasCurrent: boolean): Listing {
  const sets = [OLD, ENDED];
  const objectSets = sets.map((set) => `${set} AND ${IS_OBJECT}`);
  return listKeys(db, bucket, sets, options, (name, parse) => {
    const isMeant = (find(db, bucket, name) !== null) === hasCurrent;
    const [row] = isMeant ? rowsOf(db, objectSets, { bucket, name }) : [];
    const version = row && parse(row);
    return version?.kind === "object" ? [version] : [];
  });
}

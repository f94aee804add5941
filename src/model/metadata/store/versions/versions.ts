/** Lists object versions. */

import { rowIdOf } from "../../foreign-ids.ts";
import { isDeleteMarker, type ObjectVersion, type Version } from "../../object-version.ts";
import type { ObjectLocation } from "../../protocol/metadata-protocol.ts";
import { decodeVersion, isMarkerRow } from "../format/codec.ts";
import { IS_MARKER, IS_NULL_VERSION, IS_OBJECT } from "../format/predicates.ts";
import { GONE, LIVE, NONCURRENT, type VersionRow } from "../format/stored-row.ts";
import { after, find, type ListOptions, type ListStep } from "../lists.ts";
import { RANK } from "../order.ts";
import { rowOf } from "../rows.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import {
  CURRENT,
  CURRENT_OBJECTS,
  ENDED,
  latestRow,
  MAY_PAUSE,
  OLD,
  PAST_RANK,
  type RowSet,
  rowsOf,
  TOP,
} from "./key-rows.ts";
import { listKeys } from "./walk.ts";

const OLD_NULL: RowSet = { ...OLD, indexIn: () => "kept_null" };

/** Whether `find` returns an object for the key of a row. */
const HAS_CURRENT = `ifnull((SELECT ${IS_OBJECT} FROM versions AS other INDEXED BY live WHERE other.state = ${LIVE}
  AND other.bucket = versions.bucket AND other.name = versions.name ORDER BY other.id DESC LIMIT 1), FALSE)`;

export interface VersionsOptions extends ListOptions {
  /** For this object, list only the versions older than this one. The id may be `null`. */
  readonly below?: Pick<ObjectVersion, "name" | "id"> | undefined;
  /** Include deleted and overwritten versions that are not garbage-collected yet. */
  readonly withEnded?: boolean;
}

export type ListedVersion = Version & { readonly isLatest: boolean };

/** Lists each object's versions and delete markers, latest first. */
export function listVersions(db: SqliteFile, bucket: string, options: VersionsOptions): ListStep<ListedVersion> {
  const { below, withEnded = false, isExpired } = options;
  const sets = withEnded ? [CURRENT, OLD, ENDED] : [CURRENT, OLD];
  // The sources only decide which keys are examined. A key that has nothing but a deletion of an unversioned object has
  // no entry, so CURRENT_OBJECTS skips it without a visit.
  const sources = withEnded ? sets : [CURRENT_OBJECTS, OLD];
  return listKeys<ListedVersion>(db, bucket, sources, options, function* (name, parse) {
    const location = { bucket, name };
    const rank = below?.name === name ? rankOf(db, location, below.id, withEnded ? PAST_RANK : RANK) : TOP;
    let latest = rank === TOP ? undefined : latestRow(db, [CURRENT, OLD], location)?.id;
    for (const row of rowsOf(db, sets, location, { below: rank })) {
      if (row === MAY_PAUSE) {
        yield row;
        continue;
      }
      const version = parse(row);
      if (version.state === "live") latest ??= version.id;
      // Two kinds of row are still in the state LIVE, but over for clients: the marker of a deletion without
      // versioning, which only waits for all members to have it, and an expired object that no worker has ended yet.
      const isOver = row.state === LIVE && (isDeleteMarker(version) || isExpired?.(version));
      if (withEnded || !isOver) yield { ...version, isLatest: version.id === latest };
    }
  });
}

/** Counts up to `limit` versions under a prefix, including ended ones and aborted uploads. It reads only indexes. */
export function countVersions(db: SqliteFile, bucket: string, prefix: string, limit: number): number {
  const sets = [
    `live WHERE state = ${LIVE}`,
    `kept WHERE state = ${NONCURRENT}`,
    `deleted_names WHERE state = ${GONE} AND removed = 0`,
  ];
  let count = 0;
  for (const set of sets) {
    const sql = `SELECT count(*) AS count
      FROM (SELECT 1 FROM versions INDEXED BY ${set} AND bucket = ? AND name >= ? AND name < ? LIMIT ?)`;
    count +=
      db.get<{ count: number }>(sql, bucket, prefix, after(prefix) ?? new Uint8Array(), limit - count)?.count ?? 0;
  }
  return count;
}

/** A purged version has no rank, so its object is listed again from the latest version. */
function rankOf(db: SqliteFile, location: ObjectLocation, given: string, rank: string): string {
  const id =
    given === "null"
      ? (nullRow(db, [CURRENT, OLD_NULL], location) ?? nullRow(db, [ENDED], location))?.id
      : rowIdOf(location, given, (imported) => rowOf(db, imported));
  const sql = `SELECT ${rank} AS rank FROM versions WHERE id = ? AND bucket = ? AND name = ?`;
  return db.get<{ rank: string }>(sql, id ?? "", location.bucket, location.name)?.rank ?? TOP;
}

/** Returns an object's null version, which may be a delete marker. */
export function nullVersion(db: SqliteFile, bucket: string, name: string): Version | null {
  const row = nullRow(db, [CURRENT, OLD_NULL], { bucket, name });
  return row && !(row.state === LIVE && isMarkerRow(row)) ? decodeVersion(row) : null;
}

function nullRow(db: SqliteFile, sets: readonly RowSet[], location: ObjectLocation): VersionRow | undefined {
  const nulls = sets.map((set) => ({ ...set, where: `${set.where} AND ${IS_NULL_VERSION}` }));
  return latestRow(db, nulls, location);
}

/** Lists the last version of each deleted object, unless it was garbage-collected. */
export function listDeleted(db: SqliteFile, bucket: string, options: ListOptions): ListStep {
  return listFormer(db, bucket, { inSteps: false, ...options, delimiter: "" }, false);
}

/** Lists the previous version of each existing object, unless it was garbage-collected. */
export function listReplaced(db: SqliteFile, bucket: string, options: ListOptions): ListStep {
  return listFormer(db, bucket, options, true);
}

function listFormer(db: SqliteFile, bucket: string, options: ListOptions, hasCurrent: boolean): ListStep {
  const sets = [OLD, ENDED];
  const skippable = { sql: hasCurrent ? `NOT ${HAS_CURRENT}` : HAS_CURRENT };
  const sources = sets.map((set) => ({ ...set, skippable }));
  return listKeys<ObjectVersion>(db, bucket, sources, options, function* (name, parse) {
    if ((find(db, bucket, name) !== null) !== hasCurrent) return;
    for (const row of rowsOf(db, sets, { bucket, name }, { skippable: { sql: IS_MARKER } })) {
      if (row === MAY_PAUSE) {
        yield row;
        continue;
      }
      const version = parse(row);
      if (isDeleteMarker(version)) continue;
      yield version;
      return;
    }
  });
}

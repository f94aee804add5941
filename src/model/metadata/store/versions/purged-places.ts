/** Purges of one object key or prefix: their records, and the ended rows that they cover. */

import * as v from "valibot";
import { formatPlace, isPrefix, type ObjectPlace, placesAround } from "../../../../core/place.ts";
import { collection } from "../../collection.ts";
import { FORMER_CONTENTS, NEW_CONTENTS, uploadOf } from "../../internal-objects.ts";
import { isInternal, SYSTEM_BUCKET } from "../../object-version.ts";
import type { ObjectLocation } from "../../protocol/metadata-protocol.ts";
import { remove } from "../changes.ts";
import { IS_NOT_MARKER, IS_OBJECT } from "../format/predicates.ts";
import { GONE, LIVE, NONCURRENT, OPEN, type VersionRow } from "../format/stored-row.ts";
import { after } from "../lists.ts";
import { readRecord } from "../record-rows.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { raiseKnownSince, unlessFuture } from "./horizons.ts";

/**
 * The key is `formatPlace` of a key or a prefix. What had ended there when the record was written is purged.
 * `spared` is the id of a key's current version, if a purge has erased what that had overwritten.
 */
export const PURGED_PLACES = collection("purged-places/", { spared: v.optional(v.string()) });

/** The rows that one query of a pass reads. Uploads wait for the transaction that removes them. */
const PAGE_COUNT = 200;

/** A request counts so many rows of each state. */
const COUNTED_MAX_COUNT = 10_000;

/** Whether any place is purged, by default in any bucket. */
export function hasPurgedPlaces(db: SqliteFile, bucket?: string): boolean {
  const prefix = PURGED_PLACES.prefix + (bucket === undefined ? "" : `${bucket}/`);
  const select = `SELECT 1 FROM versions INDEXED BY live
    WHERE state = ${LIVE} AND bucket = '${SYSTEM_BUCKET}' AND name >= ? AND name < ? LIMIT 1`;
  return db.get(select, prefix, after(prefix)) !== undefined;
}

export interface PurgeTimes {
  /** The versions that ended by this time lose their data. It is 0 if no place around the object is purged. */
  readonly purgedMs: number;
  /** Versions that ended before this time may be missing. A damaged record removes nothing, but may have done so. */
  readonly knownSinceMs: number;
}

export function purgeTimesOf(db: SqliteFile, object: ObjectLocation, nowMs: number): PurgeTimes {
  let purgedMs = 0;
  let knownSinceMs = 0;
  for (const place of placesAround(object)) {
    const record = readRecord(db, PURGED_PLACES, formatPlace(place));
    if (record.state === "absent") continue;
    const recordedMs = record.state === "present" ? (record.timesMs[0] ?? 0) : Number.POSITIVE_INFINITY;
    purgedMs = Math.max(purgedMs, unlessFuture(recordedMs, nowMs));
    knownSinceMs = Math.max(knownSinceMs, Math.min(recordedMs, nowMs));
  }
  return { purgedMs, knownSinceMs };
}

export type EndedEntry = Pick<VersionRow, "id" | "bucket" | "name" | "changed_ms">;

/** Whether the purge of a place covers an ended row. */
export function isPurgedWithPlace(db: SqliteFile, row: EndedEntry, nowMs: number): boolean {
  const object = isInternal(row) ? ownerOf(db, row) : row;
  return object !== undefined && row.changed_ms <= purgeTimesOf(db, object, nowMs).purgedMs;
}

/**
 * Returns the object whose data an internal row holds, as a part or as a content before or during re-encryption. An
 * upload that is still running has not been deleted, so its parts belong to no place.
 */
function ownerOf(db: SqliteFile, row: ObjectLocation): ObjectLocation | undefined {
  const id = uploadOf(row) ?? FORMER_CONTENTS.keyOf(row) ?? NEW_CONTENTS.keyOf(row);
  if (id === null) return undefined;
  const owner = db.get<ObjectLocation>(`SELECT bucket, name FROM versions WHERE id = ? AND state <> ${OPEN}`, id);
  return owner && !isInternal(owner) ? owner : undefined;
}

/** Deletes the record of a purge. Rollbacks then take the whole bucket's history before it for incomplete. */
export function forgetPurgedPlace(db: SqliteFile, place: ObjectPlace, recordedMs: number): void {
  const record = readRecord(db, PURGED_PLACES, formatPlace(place));
  const isPurgedAgain = record.state !== "present" || record.timesMs[0] !== recordedMs;
  if (isPurgedAgain) return;
  raiseKnownSince(db, place.bucket, Math.min(recordedMs, db.nowMs));
  remove(db, SYSTEM_BUCKET, PURGED_PLACES.prefix + formatPlace(place));
}

export interface RowPosition {
  readonly name: string;
  readonly id: string;
}

export interface PurgedPage {
  /** The rows that are purged, and whose data this node has not removed. */
  readonly ids: readonly string[];
  readonly readCount: number;
  /** Null after the last page. */
  readonly last: RowPosition | null;
}

/** Examines the next ended rows of a place, which may be a prefix in the system bucket. */
export function purgedPage(db: SqliteFile, place: ObjectPlace, last: RowPosition | null, nowMs: number): PurgedPage {
  const select = `SELECT id, bucket, name, changed_ms, ${IS_NOT_MARKER} AS has_data FROM versions INDEXED BY deleted_names
    WHERE state = ${GONE} AND removed = 0 AND bucket = ? AND (name, id) > (?, ?) AND name < ?
    ORDER BY name, id LIMIT ${PAGE_COUNT}`;
  const from = last ?? { name: place.name, id: "" };
  const rows = db.all<EndedEntry & { has_data: number }>(select, place.bucket, from.name, from.id, endOf(place));
  const ids = rows.filter((row) => row.has_data && isPurgedWithPlace(db, row, nowMs)).map(({ id }) => id);
  return { ids, readCount: rows.length, last: rows[PAGE_COUNT - 1] ?? null };
}

/** Counts the versions in a place that have data. */
export function countInPlace(db: SqliteFile, place: ObjectPlace) {
  const countOf = (rowSet: string) => {
    const select = `SELECT count(*) AS rows, total(${IS_OBJECT}) AS versions FROM (SELECT size FROM versions
      INDEXED BY ${rowSet} AND bucket = ? AND name >= ? AND name < ? LIMIT ${COUNTED_MAX_COUNT})`;
    return db.get<{ rows: number; versions: number }>(select, place.bucket, place.name, endOf(place));
  };
  const deleted = countOf(`deleted_names WHERE state = ${GONE} AND removed = 0`);
  const current = countOf(`live WHERE state = ${LIVE}`);
  const noncurrent = countOf(`kept WHERE state = ${NONCURRENT}`);
  return {
    deleted: deleted?.versions ?? 0,
    current: current?.versions ?? 0,
    noncurrent: noncurrent?.versions ?? 0,
    incomplete: [deleted, current, noncurrent].some((counted) => counted?.rows === COUNTED_MAX_COUNT),
  };
}

/** Returns the first object key after a place. In SQLite, a BLOB sorts after every text. */
function endOf(place: ObjectPlace): string | Uint8Array {
  return isPrefix(place) ? (after(place.name) ?? new Uint8Array()) : `${place.name}\0`;
}

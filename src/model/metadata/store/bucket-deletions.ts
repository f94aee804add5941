/**
 * Notices an object or a setting that has outlived the deletion of its bucket.
 *
 * A fence keeps uploads out of a bucket that is being deleted, but only on nodes that hear of it in time. If a node
 * crashes after it has stored a deletion, the others go on filling the bucket, and the deletion arrives when that node
 * returns. A node that is silent during a deletion may bring an object instead. Either way, the object was stored under
 * restrictions that the deletion has removed. No order of ids or times tells such an object from the first one of a new
 * bucket. So each upload names the last deletion of its bucket that it has seen (`ObjectDetails.follows`).
 *
 * A change of the settings can outlive a late deletion too, and would leave the bucket with that one setting but
 * without the others. So it names the last deletion as well (`SETTINGS_CHANGES`), and what follows holds for it as for
 * an object.
 *
 * An object and a deletion that it has not seen can only meet in a transaction that brings one of them. That
 * transaction also stores a *mark*, and while the mark stands, the restrictions in the record of the deletion apply to
 * the bucket. The next change of the bucket's settings, or else the garbage collector, writes them as ordinary settings
 * and ends the mark. From then on, they can be lifted like any others.
 *
 * Grants don't return. The name may belong to a new bucket by now, whose objects they would publish.
 *
 * Such a *successor* gets only the restrictions that its owner can lift. Versioning and object lock can't be switched
 * off, so they stay with the deleted bucket, and the lock of a late object does not bind the successor's owner.
 */

import { hash } from "node:crypto";
import * as v from "valibot";
import { text } from "../../../core/json.ts";
import { collection, json, type Reading } from "../collection.ts";
import { SYSTEM_BUCKET } from "../object-version.ts";
import type { ObjectLocation } from "../protocol/metadata-protocol.ts";
import { detailsOf, encodeOrder, publishedIn } from "./format/codec.ts";
import { LIVE, type NewVersion, NONCURRENT } from "./format/stored-row.ts";
import { compareOrders, ID_TIME_CHARS, timeOfId } from "./order.ts";
import { decodeRecord, encodeRecord, readRecord, recordEntries } from "./record-rows.ts";
import type { SqliteFile } from "./sqlite-file.ts";

export const DELETED_BUCKETS_ROW = "deleted-buckets/";

/** What the store needs of `DeletedBucket`. */
interface Deletion {
  readonly id: string;
  readonly protections?: object | undefined;
}

const DELETIONS = collection(DELETED_BUCKETS_ROW, { buckets: json<Deletion[]>(v.array(v.object({ id: text }))) });

/** `follows` is that of the object. A mark has ended once it has `isTakenOver`, or the bucket was deleted again. */
export const MARKS = collection("outlived-deletions/", { follows: text, isTakenOver: v.optional(text) });

/** Written with each change of a bucket's settings. The key is the bucket, and `follows` is as for an object. */
export const SETTINGS_CHANGES = collection("settings-changes/", { follows: text });

/**
 * Says that the name was used again after the deletion `follows`, by a request that knew every acknowledged write and
 * found no mark. So whatever outlives that deletion had not been acknowledged by then. The key is the bucket.
 */
export const SUCCESSORS = collection("successor-buckets/", { follows: text });

/** Returns the last deletion that has a successor, or "". A corrupt record counts as none, which keeps all locks. */
export function succeededIn(record: Reading<{ follows: string }>): string {
  return record.state === "present" ? record.value.follows : "";
}

/** Whether a version was meant for an earlier bucket of its name, and has turned up in a successor. */
export function isStray(db: SqliteFile, { bucket, details }: Pick<NewVersion, "bucket" | "details">): boolean {
  const { follows } = detailsOf(details);
  return follows !== undefined && follows < succeededIn(readRecord(db, SUCCESSORS, bucket));
}

export function markKeyOf(bucket: string, lastDeletionId: string): string {
  return `${bucket}/${lastDeletionId}`;
}

/**
 * How many versions are examined when a deletion or an object arrives. If a node misses an object among so many, the
 * node that had the other of the two first still finds it.
 */
const OF_BUCKET_MAX_COUNT = 10_000;
const OF_OBJECT_MAX_COUNT = 16;

/** Returns the known deletions of a bucket, the oldest first. */
export function deletionsOf(db: SqliteFile, bucket: string): readonly Deletion[] {
  const record = readRecord(db, DELETIONS, bucket);
  return record.state === "present" ? record.value.buckets : [];
}

/** Whether the bucket was deleted without the upload of this row knowing. Rows without `follows` make no such claim. */
export function hasMissedDeletion(deletions: readonly Deletion[], { details }: Pick<NewVersion, "details">): boolean {
  const last = deletions.at(-1);
  return last !== undefined && (detailsOf(details).follows ?? last.id) < last.id;
}

/** Returns the deletions whose restrictions apply because of a standing mark. A corrupt mark stands for all of them. */
export function outlivedDeletions<T extends Deletion>(
  deletions: readonly T[],
  readMark: (lastDeletionId: string) => Reading<v.InferOutput<typeof MARKS.schema>>,
): readonly T[] {
  const last = deletions.at(-1);
  const mark = last && readMark(last.id);
  if (mark?.state === "unknown" && mark.reason === "corrupt") return deletions;
  if (mark?.state !== "present" || mark.value.isTakenOver !== undefined) return [];
  return deletions.filter(({ id }) => id > mark.value.follows);
}

/**
 * Returns the versioning and the object lock that a standing mark keeps in force, for the transactions of the store.
 */
export function outlivedProtections(db: SqliteFile, bucket: string): object[] {
  const readMark = (id: string) => readRecord(db, MARKS, markKeyOf(bucket, id));
  const outlived = outlivedDeletions(deletionsOf(db, bucket), readMark);
  if (outlived.length === 0) return [];
  const succeeded = succeededIn(readRecord(db, SUCCESSORS, bucket));
  return outlived.filter(({ id }) => id > succeeded).map(({ protections = {} }) => protections);
}

/**
 * Must follow when rows of this object or record have arrived, and its current version is chosen. Returns the row of
 * the mark that the caller must publish, if one is due. All nodes derive the same row.
 */
export function dueMark(db: SqliteFile, { bucket, name }: ObjectLocation): NewVersion | undefined {
  if (bucket !== SYSTEM_BUCKET) return markFor(db, bucket, name);
  const prefix = [DELETED_BUCKETS_ROW, SETTINGS_CHANGES.prefix].find((each) => name.startsWith(each));
  return prefix === undefined ? undefined : markFor(db, name.slice(prefix.length));
}

function markFor(db: SqliteFile, bucket: string, name?: string): NewVersion | undefined {
  const last = deletionsOf(db, bucket).at(-1);
  if (!last) return undefined;
  const ofObjects = earliestFollowed(db, bucket, name, timeOfId(last.id));
  const ofSettings = name === undefined ? followedBySettings(db, bucket) : undefined;
  const [follows] = [ofObjects, ofSettings].filter((each) => each !== undefined).sort();
  if (follows === undefined || follows >= last.id) return undefined;
  const key = markKeyOf(bucket, last.id);
  if (readRecord(db, MARKS, key).state !== "absent") return undefined;
  const id = (last.id.slice(0, ID_TIME_CHARS) + hash("sha1", `${key} ${follows}`)).slice(0, last.id.length);
  // With the lowest order, a mark that another node stores late gives way to the record that has ended it.
  return encodeRecord(id, MARKS.prefix + key, { follows }, { order: encodeOrder({ baseMs: 0, baseId: id, step: 0 }) });
}

/**
 * Returns the `follows` of the last change of a bucket's settings, unless the deletion has superseded that change.
 * Records supersede each other by their order. Their ids would not do, because those can be ahead of the clock.
 */
function followedBySettings(db: SqliteFile, bucket: string): string | undefined {
  const change = recordEntries(db, SETTINGS_CHANGES.prefix + bucket).at(-1);
  const deletion = recordEntries(db, DELETED_BUCKETS_ROW + bucket).at(-1);
  if (!change?.row || !deletion?.row) return undefined;
  if (compareOrders(publishedIn(change.row), publishedIn(deletion.row)) < 0) return undefined;
  const record = decodeRecord(SETTINGS_CHANGES, change);
  return record.state === "present" ? record.value.follows : undefined;
}

/**
 * Returns the least `follows` among the current and noncurrent versions of a bucket, or of one of its objects. An
 * object that had expired by the time of the deletion did not stand in its way, although its row may still be there.
 */
function earliestFollowed(db: SqliteFile, bucket: string, name: string | undefined, deletedMs: number) {
  const where = name === undefined ? "bucket = ?" : "bucket = ? AND name = ?";
  const limit = name === undefined ? OF_BUCKET_MAX_COUNT : OF_OBJECT_MAX_COUNT;
  const place = name === undefined ? [bucket] : [bucket, name];
  const rowsIn = (index: string, state: number) =>
    `SELECT * FROM (SELECT details, state, expires_ms FROM versions INDEXED BY ${index} WHERE state = ${state} AND ${where} LIMIT ${limit})`;
  const sql = `SELECT min(CASE WHEN json_valid(details) THEN details ->> '$.follows' END) AS follows
    FROM (${rowsIn("live", LIVE)} UNION ALL ${rowsIn("kept", NONCURRENT)})
    WHERE state = ${NONCURRENT} OR expires_ms IS NULL OR expires_ms > ?`;
  return db.get<{ follows: string | null }>(sql, ...place, ...place, deletedMs)?.follows ?? undefined;
}

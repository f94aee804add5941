/** How far back the cluster's history is complete. These times are replicated, so a node with a new disk knows them. */

import { collection } from "../../collection.ts";
import { SYSTEM_BUCKET } from "../../object-version.ts";
import { remove } from "../changes.ts";
import { DIFFERENCE_MAX_MS } from "../cluster-clock.ts";
import { LAST_USE, PARTS, PUBLISHED_MS } from "../format/predicates.ts";
import { GONE, LIVE, OPEN } from "../format/stored-row.ts";
import { after } from "../lists.ts";
import { recall } from "../local-state.ts";
import { idAt } from "../order.ts";
import { readRecord } from "../record-rows.ts";
import { REGISTERS, raise, reset, valueIn } from "../registers.ts";
import { update } from "../rows.ts";
import type { SqliteFile } from "../sqlite-file.ts";

/** Written when an operator purges the deleted objects. */
export const LAST_PURGE = collection("purged-files", {});

/** Written when an operator purges one blob, key or prefix. It removes nothing, and only starts the erasure. */
export const LAST_PLACE_PURGE = collection("purged-place", {});

/** The *horizon* of a bucket: a node has removed the data of a version that ended then, so all nodes do. */
const HORIZON = "removed/";

/** Versions of a bucket that ended before this time may be missing. It removes nothing. */
const KNOWN = "known/";

/** The *birth*: when the cluster's metadata was created. Stored as the time until LAST_MS, so the earliest wins. */
const BORN = "born";
const LAST_MS = 2 ** 48;

/** All nodes garbage-collect the versions that ended by the returned time. A horizon in the future counts as 0. */
export function horizonMs(db: SqliteFile, bucket: string, nowMs: number): number {
  return unlessFuture(valueIn(db, HORIZON + bucket) ?? 0, nowMs);
}

/** Must be called in the transaction that begins to remove a version which ended at this time. */
export function raiseHorizon(db: SqliteFile, bucket: string, endedMs: number): void {
  if (bucket !== SYSTEM_BUCKET) raise(db, HORIZON + bucket, endedMs);
}

/** Notes that versions of a bucket which ended before this time may be missing. */
export function raiseKnownSince(db: SqliteFile, bucket: string, sinceMs: number): void {
  raise(db, KNOWN + bucket, sinceMs);
}

/** When an operator last purged the deleted objects, or 0. */
export function purgedMs(db: SqliteFile, nowMs: number): number {
  return unlessFuture(lastPurgeMs(db), nowMs);
}

/** Returns the recorded time of the last purge, or 0. After clock skew, it may be in the future. */
export function lastPurgeMs(db: SqliteFile): number {
  const purge = readRecord(db, LAST_PURGE, "");
  return purge.state === "present" ? (purge.timesMs[0] ?? 0) : 0;
}

/**
 * Returns a number that changes with each purge of either kind, and is 0 before the first. It is a sum of two times,
 * because the greater one would hide each purge that follows one with a clock that was ahead.
 */
export function purgeMark(db: SqliteFile): number {
  const ofPlace = readRecord(db, LAST_PLACE_PURGE, "");
  return lastPurgeMs(db) + (ofPlace.state === "present" ? (ofPlace.timesMs[0] ?? 0) : 0);
}

export function unlessFuture(ms: number, nowMs: number): number {
  return ms > nowMs + DIFFERENCE_MAX_MS ? 0 : Math.min(ms, nowMs);
}

/** Returns the time since which this node has every version that was current in a bucket. It may be in the future. */
export function knownSinceMs(db: SqliteFile, bucket: string, nowMs: number): number {
  const shared = [HORIZON, KNOWN].map((prefix) => valueIn(db, prefix + bucket) ?? nowMs);
  const ownBefore = recall<number>(db, HORIZON + bucket) ?? 0; // see `shareOwnHorizons`
  return Math.max(bornMs(db, nowMs), purgedMs(db, nowMs), ownBefore, ...shared);
}

/** When the metadata was created. Falls back to the first row that a restore can't have backdated. */
export function bornMs(db: SqliteFile, nowMs: number): number {
  const value = valueIn(db, BORN);
  if (value) return LAST_MS - value;
  const first = `SELECT ${PUBLISHED_MS} AS ms FROM versions
    WHERE id > ? AND ms IS NOT NULL AND details ->> '$.isVersioned' IS NULL ORDER BY id LIMIT 1`;
  return Math.min(nowMs, db.get<{ ms: number }>(first, idAt(1))?.ms ?? nowMs);
}

/** Records when the metadata was created, unless that is known already or the time is uncertain. */
export function noteBirth(db: SqliteFile): void {
  if (db.hasExactTime && valueIn(db, BORN) === 0) raise(db, BORN, LAST_MS - bornMs(db, db.nowMs));
}

/**
 * Replaces times in the future, which clock skew has left, by the present.
 *
 * - `regular`: those that keep bytes from being removed, or would remove them too early.
 * - `all`: also when this node learned of each version, which bounds when it was published.
 * - `operator`: also the birth. Otherwise a clock that is before the birth corrects nothing: it may be the wrong one.
 */
export function correctPast(db: SqliteFile, which: "regular" | "all" | "operator"): void {
  const { nowMs } = db;
  const futureMs = nowMs + DIFFERENCE_MAX_MS;
  if (!db.isCertain) return;
  noteBirth(db);
  if (bornMs(db, nowMs) > futureMs) {
    if (which !== "operator") return;
    raise(db, BORN, LAST_MS - nowMs);
  }
  const ended = `SELECT id FROM versions INDEXED BY gone WHERE state = ${GONE} AND removed = 0 AND changed_ms > ?`;
  for (const { id } of db.all<{ id: string }>(ended, futureMs)) update(db, id, { changed_ms: nowMs });
  const isPart = `state = ${LIVE} AND bucket = '${SYSTEM_BUCKET}' AND name >= '${PARTS}' AND name < '${after(PARTS)}'`;
  const sets = [`state = ${OPEN}`, isPart, `state = ${GONE} AND removed = 1`];
  for (const set of sets) db.run(`UPDATE versions SET changed_ms = ? WHERE ${set} AND changed_ms > ?`, nowMs, futureMs);
  db.run("UPDATE purged_events SET time_ms = ? WHERE time_ms > ?", Math.ceil(nowMs), futureMs);
  if (which !== "regular") {
    db.run("UPDATE versions SET changed_ms = ? WHERE id > ? AND changed_ms > ?", nowMs, idAt(futureMs), futureMs);
  }
  if (lastPurgeMs(db) > futureMs) remove(db, SYSTEM_BUCKET, LAST_PURGE.prefix);
  shareOwnHorizons(db);
  for (const bucket of bucketsAbove(db, KNOWN, futureMs)) reset(db, KNOWN + bucket, nowMs);
  for (const bucket of bucketsAbove(db, HORIZON, futureMs)) {
    raise(db, KNOWN + bucket, nowMs);
    reset(db, HORIZON + bucket, 0);
  }
}

/** Release 0.3 noted what it had removed only on its own disk, and by its own period for keeping. */
function shareOwnHorizons(db: SqliteFile): void {
  for (const { name } of db.all<{ name: string }>(
    "SELECT name FROM agreement WHERE name >= ? AND name < ?",
    HORIZON,
    after(HORIZON),
  )) {
    const bucket = name.slice(HORIZON.length);
    const ms = recall<number>(db, name) ?? db.nowMs;
    if (bucket !== SYSTEM_BUCKET) raise(db, KNOWN + bucket, Math.min(ms, db.nowMs));
    db.run("DELETE FROM agreement WHERE name = ?", name);
  }
}

/** Returns the buckets whose register has a greater value. SQL preselects them, because each bucket may have one. */
function bucketsAbove(db: SqliteFile, register: string, value: number): string[] {
  const prefix = REGISTERS + register;
  const select = `SELECT name FROM versions INDEXED BY live WHERE state = ${LIVE} AND bucket = '${SYSTEM_BUCKET}'
    AND name >= ? AND name < ? AND ${LAST_USE} > ?`;
  return db
    .all<{ name: string }>(select, prefix, after(prefix), value)
    .map(({ name }) => name.slice(prefix.length))
    .filter((bucket) => (valueIn(db, register + bucket) ?? 0) > value);
}

/** Tracks which nodes have erased what an operator has purged, and erases it from the database file. */

import { MIB } from "../../../../core/limits.ts";
import { memorySizes } from "../../../../core/memory/budget.ts";
import { SYSTEM_BUCKET } from "../../object-version.ts";
import { IS_NOT_MARKER, PARTS } from "../format/predicates.ts";
import { GONE } from "../format/stored-row.ts";
import { recall, remember } from "../local-state.ts";
import { indexOr } from "../optional-indexes.ts";
import { noteIn, reset, setNote, valueIn } from "../registers.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { lastPurgeMs, purgeMark } from "./horizons.ts";
import { type EndedEntry, hasPurgedPlaces, isPurgedWithPlace } from "./purged-places.ts";
import { NEEDS_VACUUM } from "./rewrites.ts";

/** Local state: how often this node has removed purged data, and the last task that it has finished. */
const REMOVALS = "purge-removals";
const FINISHED = "purge-finished";

/** A register for each node: the `purgeMark` that it has finished. */
const ERASED = "erased/";

/** A note for each node: its `Remains` after the purge that it has finished last. */
const REMAINS = "unerased/";

/** Purged data that a node can't erase. */
export interface Remains {
  /** Where it is, and what an operator can do. */
  readonly why: string;
  /** `digestOfPlace` of the keys and prefixes that have such data. Without it, any purge may have left some. */
  readonly places?: readonly string[];
}

/** A database of this size is vacuumed within a few seconds. Writes wait for it. */
const QUICK_VACUUM_MAX_BYTES = 128 * MIB;

/** A vacuum writes all data twice: to its temporary copy, and with a header for each page to the log. */
const VACUUM_SPACE_FACTOR = 2.1;

const COUNTED_MAX_COUNT = 10_000;

/** Must be called when the data of rows was removed. A node may learn of a purged row long after the purge. */
export function noteRemoval(db: SqliteFile, rows: readonly EndedEntry[]): void {
  const purgeMs = lastPurgeMs(db);
  const hasPlaces = hasPurgedPlaces(db);
  const isPurged = (row: EndedEntry) =>
    row.changed_ms <= purgeMs || (hasPlaces && isPurgedWithPlace(db, row, db.nowMs));
  if (rows.some(isPurged)) remember(db, REMOVALS, (recall<number>(db, REMOVALS) ?? 0) + 1);
}

/** Returns a text that changes whenever this node gets more to erase, or null if it has finished. */
export function erasureTask(db: SqliteFile): string | null {
  const mark = purgeMark(db);
  const task = `${mark}/${recall<number>(db, REMOVALS) ?? 0}`;
  return mark === 0 || task === recall(db, FINISHED) ? null : task;
}

export function finishErasure(db: SqliteFile, task: string, uuid: string, remains: readonly Remains[]): void {
  if (task !== erasureTask(db)) return;
  remember(db, FINISHED, task);
  if (remains.length + remainsOn(db, uuid).length > 0) setNote(db, REMAINS + uuid, remains);
  reset(db, ERASED + uuid, purgeMark(db));
}

export function remainsOn(db: SqliteFile, uuid: string): readonly Remains[] {
  const note = noteIn<Remains[]>(db, REMAINS + uuid);
  return note === null ? [{ why: "its report of what it has erased is damaged" }] : (note ?? []);
}

/** Whether a node is known to have finished the last purge. */
export function hasErased(db: SqliteFile, uuid: string): boolean {
  return [0, valueIn(db, ERASED + uuid)].includes(purgeMark(db));
}

/** Counts the purged versions whose data this node has not removed yet. Parts count with their upload. */
export function countUnremoved(db: SqliteFile): number {
  const ended = `versions INDEXED BY ${indexOr(db, "ended_data", "unremoved")}
    WHERE state = ${GONE} AND removed = 0 AND ${IS_NOT_MARKER}`;
  const nextBucket = `SELECT bucket FROM ${ended} AND bucket > ? ORDER BY bucket LIMIT 1`;
  const countInBucket = `SELECT count(*) AS count FROM (SELECT 1 FROM ${ended} AND bucket = ? AND changed_ms <= ?
    AND NOT (bucket = '${SYSTEM_BUCKET}' AND name GLOB '${PARTS}*') LIMIT ?)`;
  const purgeMs = lastPurgeMs(db);
  let total = 0;
  let bucket: string | undefined = SYSTEM_BUCKET; // it sorts first
  while (bucket !== undefined && total < COUNTED_MAX_COUNT) {
    total += db.get<{ count: number }>(countInBucket, bucket, purgeMs, COUNTED_MAX_COUNT - total)?.count ?? 0;
    bucket = db.get<{ bucket: string }>(nextBucket, bucket)?.bucket;
  }
  return total;
}

/** `busy`: a reader needs the log. `large`: it would take long. `lackingBytes`: it needs that much more free space. */
export type VacuumOutcome = "done" | "busy" | "large" | { readonly lackingBytes: number };

/** Clears former hashes from the file and its log, if that takes at most `roomBytes` of space. */
export function vacuum(db: SqliteFile, mayTakeLong: boolean, roomBytes: number): VacuumOutcome {
  const needed = recall<boolean | "log">(db, NEEDS_VACUUM);
  if (!needed) return "done";
  if (needed !== "log") {
    const used = db.get<{ bytes: number }>(`SELECT (page_count - freelist_count) * page_size AS bytes
      FROM pragma_page_count, pragma_freelist_count, pragma_page_size`);
    const usedBytes = used?.bytes ?? 0;
    const lackingBytes = Math.ceil(VACUUM_SPACE_FACTOR * usedBytes - Math.min(roomBytes, db.roomBytes()));
    if (lackingBytes > 0) {
      db.truncateLog(); // an interrupted vacuum leaves a large one
      return { lackingBytes };
    }
    if (usedBytes > QUICK_VACUUM_MAX_BYTES && !mayTakeLong) return "large";
    try {
      db.rebuild(usedBytes > memorySizes().vacuumInMemoryBytes ? "FILE" : "MEMORY");
    } catch (error) {
      db.truncateLog();
      throw error;
    }
    remember(db, NEEDS_VACUUM, "log");
  }
  if (!db.truncateLog()) return "busy";
  remember(db, NEEDS_VACUUM, false);
  return "done";
}

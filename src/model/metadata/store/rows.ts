/** Stores, updates and ends rows of `versions`. Each change gets a number, by which peers pull it. */

import { type Ending, isProtected } from "../object-version.ts";
import { newStamp } from "./events/stamps.ts";
import { isIntact } from "./format/checksum.ts";
import { ABORTED_COLUMNS, detailsOf } from "./format/codec.ts";
import { withEnding } from "./format/details-updates.ts";
import { GONE, type NewVersion, OPEN, STATES, type VersionRow } from "./format/stored-row.ts";
import { type RowCopy, supersedes } from "./merge-rule.ts";
import type { SqliteFile } from "./sqlite-file.ts";
import { type Change, nextChange } from "./version-vectors.ts";

const INSERT = `INSERT INTO versions (id, bucket, name, state, changed_ms, expires_ms, size, details, series, number)
  VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT DO NOTHING`;

/** SQLite reads some damaged JSON that JavaScript rejects. `json` normalizes it, so that such a row can be replaced. */
const STORED_COPY = "SELECT id, state, changed_ms, size, json(details) AS details, removed FROM versions WHERE id = ?";

const REPLACE = `UPDATE versions
  SET state = ?, changed_ms = ?, expires_ms = ?, size = ?, details = ?, series = ?, number = ?, removed = ? WHERE id = ?`;

export function rowOf(db: SqliteFile, id: string): VersionRow | undefined {
  return db.get<VersionRow>("SELECT * FROM versions WHERE id = ?", id);
}

/** Returns the row of a version that was published and has not ended. */
export function liveRowOf(db: SqliteFile, id: string): VersionRow | undefined {
  const row = rowOf(db, id);
  return row && STATES[row.state] === "live" ? row : undefined;
}

/** Stores a row if it is new, or if it `supersedes` the local copy. Returns whether it did. */
export function put(db: SqliteFile, row: NewVersion, state: number, change = nextChange(db), ms = db.changedMs) {
  const { id, bucket, name, expiresMs, sizeBytes, details } = row;
  const { seriesId, number } = change;
  const inserted = db.run(INSERT, id, bucket, name, state, ms, expiresMs, sizeBytes, details, seriesId, number);
  if (inserted.changes === 1) return true;

  const stored = db.get<StoredCopy>(STORED_COPY, id);
  return stored !== undefined && putOver(db, stored, row, state, change, ms);
}

type StoredCopy = RowCopy & Pick<VersionRow, "removed">;

/** Replaces a copy that the caller has read already, if `row` supersedes it. Returns whether it did. */
export function putOver(
  db: SqliteFile,
  stored: StoredCopy,
  row: NewVersion,
  state: number,
  { seriesId, number }: Change,
  ms = db.changedMs,
): boolean {
  const { id, expiresMs, sizeBytes, details } = row;
  const offered = { id, state, changed_ms: ms, size: sizeBytes, details };
  if (!db.checked(() => supersedes(offered, stored))) return false;
  // A restored version has new blobs, which must be removed when it ends again.
  const hasDataAgain = stored.removed !== 0 && detailsOf(details).nonce !== detailsOf(stored.details).nonce;
  const removed = hasDataAgain ? 0 : stored.removed;
  return db.run(REPLACE, state, ms, expiresMs, sizeBytes, details, seriesId, number, removed, id).changes === 1;
}

/** Sets columns of a row. Returns false if it is missing, or does not meet the condition `onlyIf`. */
export function update(
  db: SqliteFile,
  id: string,
  columns: Partial<VersionRow>,
  onlyIf = "TRUE",
  change = nextChange(db),
): boolean {
  const all = "state" in columns ? { ...columns, changed_ms: db.changedMs } : columns;
  const sql = `UPDATE versions SET ${Object.keys(all).join(" = ?, ")} = ?, series = ?, number = ? WHERE id = ? AND ${onlyIf}`;
  return db.run(sql, ...Object.values(all), change.seriesId, change.number, id).changes === 1;
}

/** Why a row ends. `isDated`: no later version implies the time, so the details store it. Such an end is an event. */
const REASONS = {
  /** A later version or delete marker supersedes it. */
  replaced: { isDated: false },
  /** Nobody needs it any more: a record, a part, or a delete marker that all members have. */
  obsolete: { isDated: false },
  /** An upload has failed or was aborted. This ends no published row. */
  abandoned: { isDated: false },
  expired: { isDated: true },
  /** Its bucket is above `max_bytes`. */
  evicted: { isDated: true },
  /** A peer has ended it, but sent a corrupt row. */
  reported: { isDated: false },
  /** Deleted by version id, after checking its lock (`versions/locks.ts`). Nothing else ends a protected version. */
  destroyed: { isDated: true },
} as const;

type Reason = keyof typeof REASONS;

interface EndOptions {
  /** The number of the change, if it began on a peer. */
  readonly change?: Change;
  /** When a dated end took place, and its event. Default: now. */
  readonly ending?: Ending;
}

/** The only way for this node to end a row itself. Returns false if it is missing, has ended, or is protected. */
export function end(
  db: SqliteFile,
  id: string,
  reason: Reason = "obsolete",
  { change, ending }: EndOptions = {},
): boolean {
  const row = rowOf(db, id);
  if (row?.state === OPEN) return update(db, id, ABORTED_COLUMNS, "TRUE", change);
  if (!row || STATES[row.state] !== "live" || reason === "abandoned") return false;
  if (reason !== "destroyed" && isProtected(detailsOf(row.details))) return false;
  const isDated = REASONS[reason].isDated && isIntact(row); // a new checksum would hide the damage
  const dated = isDated && { details: withEnding(row, ending ?? endingNow(db, row.bucket)) };
  return update(db, id, { state: GONE, ...dated }, "TRUE", change);
}

/** Returns the time and a new event stamp for a version that ends now. */
export function endingNow(db: SqliteFile, bucket: string): Ending {
  return { atMs: db.earliestMs, clockReadingsMs: db.disagreeingMs, eventStamp: newStamp(db, bucket) };
}

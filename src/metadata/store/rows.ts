/** Stores, updates and ends rows of `versions`. Each change gets a number, by which peers pull it. */

import { hasEncryption, isRewritten } from "../../peer/encryption-protocol.ts";
import { FORMER_CONTENTS } from "../internal-objects.ts";
import { ABORTED, type ObjectDetails } from "../object-version.ts";
import { endingNow, isIntact, updatedDetails } from "./codec.ts";
import { newStamp } from "./events/stamps.ts";
import { allowEncryption, allowRewrites } from "./key-uses.ts";
import { withoutParts } from "./lists.ts";
import { GONE, MERGE, type NewVersion, OPEN, STATES } from "./schema.ts";
import type { Row, SqliteFile } from "./sqlite-file.ts";
import { type Change, nextChange } from "./version-vectors.ts";

export type VersionRow = {
  readonly id: string;
  readonly bucket: string;
  readonly name: string;
  readonly state: number;
  readonly changed_ms: number;
  readonly expires_ms: number | null;
  readonly size: number;
  readonly details: string;
  readonly removed: number;
};

export function rowOf(db: SqliteFile, id: string): VersionRow | undefined {
  return db.get("SELECT * FROM versions WHERE id = ?", id) as VersionRow | undefined;
}

/** Like `rowOf`, but only a version that was published and has not ended. */
export function liveRowOf(db: SqliteFile, id: string): VersionRow | undefined {
  const row = rowOf(db, id);
  return row && STATES[row.state] === "live" ? row : undefined;
}

/** Parses details without their parts, of which there may be 10,000. */
export function detailsOf(details: string): Omit<ObjectDetails, "parts"> {
  return JSON.parse(withoutParts(details));
}

/** Whether only a conditional write may end a version: clients know its id, or it has a lock. */
export function isProtected({ isVersioned, legalHold, retention }: Omit<ObjectDetails, "parts">): boolean {
  return isVersioned === true || legalHold === true || Boolean(retention);
}

/** Stores a row, unless the local copy wins by `MERGE`. Returns whether it did. */
export function put(db: SqliteFile, row: NewVersion, state: number, change = nextChange(db), ms = db.changedMs) {
  const { id, bucket, name, expiresMs, sizeBytes, details } = row;
  if (hasEncryption(details)) allowEncryption(db);
  if (isRewritten(details) || FORMER_CONTENTS.keyOf(row) !== null) allowRewrites(db);
  return db.run(MERGE, id, bucket, name, state, ms, expiresMs, sizeBytes, details, ...change).changes === 1;
}

/** Sets columns of a row. Returns false if it is missing, or does not meet the condition `onlyIf`. */
export function update(db: SqliteFile, id: string, columns: Row, onlyIf = "TRUE", change = nextChange(db)): boolean {
  const all = "state" in columns ? { ...columns, changed_ms: db.changedMs } : columns;
  const sql = `UPDATE versions SET ${Object.keys(all).join(" = ?, ")} = ?, series = ?, number = ? WHERE id = ? AND ${onlyIf}`;
  return db.run(sql, ...Object.values(all), ...change, id).changes === 1;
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

interface Ending {
  /** The number of the change, if it began on a peer. */
  readonly change?: Change;
  /** When a dated end took place, and its event. Default: now. */
  readonly time?: Pick<ObjectDetails, "endedMs" | "endTimesMs" | "ended" | "endedBy" | "wasNoncurrent">;
}

/** The only way to end a row. Returns false if it is missing, has ended, or is protected. */
export function end(db: SqliteFile, id: string, reason: Reason = "obsolete", { change, time }: Ending = {}): boolean {
  const row = rowOf(db, id);
  if (row?.state === OPEN) return update(db, id, { state: GONE, size: ABORTED }, "TRUE", change);
  if (!row || STATES[row.state] !== "live" || reason === "abandoned") return false;
  if (reason !== "destroyed" && isProtected(detailsOf(row.details))) return false;
  const isDated = REASONS[reason].isDated && isIntact(row); // a new checksum would hide the damage
  const dated = isDated && {
    details: updatedDetails(row, time ?? { ...endingNow(db), ended: newStamp(db, row.bucket) }),
  };
  return update(db, id, { state: GONE, ...dated }, "TRUE", change);
}

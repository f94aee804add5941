/** Conditional writes to an existing version: permanent deletion, retention and legal hold. */

import type { VersionChange } from "../../protocol/replication-protocol.ts";
import { isStray } from "../bucket-deletions.ts";
import { isIntact } from "../format/checksum.ts";
import { decodeDetails, decodeHistory, newVersionOf } from "../format/codec.ts";
import { withAttributes, withEnding } from "../format/details-updates.ts";
import { LIVE_OF_KEY } from "../format/predicates.ts";
import { LIVE, type NewVersion, NONCURRENT, type VersionRow } from "../format/stored-row.ts";
import { mergedDetails } from "../merge-rule.ts";
import { end, endingNow, liveRowOf, update } from "../rows.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { arrange, latestNoncurrent } from "./current-version.ts";
import { refusalByLock } from "./locks.ts";

/** Returns the row as it is after the change. `repeated`: there is nothing to destroy. */
export function amended(
  db: SqliteFile,
  id: string,
  change: VersionChange,
  certainMs: number,
  by?: string,
): NewVersion | "repeated" | { readonly refusal: string } {
  const row = liveRowOf(db, id);
  if (!row) return change.kind === "destroy" ? "repeated" : { refusal: "the version was deleted" };
  if (!isIntact(row)) return { refusal: "the entry of the version is damaged, so its lock is unknown" };
  const lockInForce = isStray(db, row) ? {} : decodeDetails(row.details);
  const refusal = refusalByLock(lockInForce, change, certainMs) ?? refusalByPosition(db, row, change);
  if (refusal !== null) return { refusal };
  if (change.kind === "destroy") {
    const ending = { ...endingNow(db, row.bucket), deletedBy: by, wasNoncurrent: isNoncurrent(db, row) };
    return { ...newVersionOf(row), details: withEnding(row, ending) };
  }
  const lock = change.kind === "retention" ? { retention: change.retention ?? undefined } : { legalHold: change.isOn };
  return { ...newVersionOf(row), details: withAttributes(row, lock, db.nowMs) };
}

/**
 * Rechecks a lifecycle deletion, because a client may have deleted the later versions since the rule chose this one.
 */
function refusalByPosition(db: SqliteFile, row: VersionRow, change: VersionChange): string | null {
  if (change.kind !== "destroy" || change.onlyIf === undefined) return null;
  const { id, bucket, name } = row;
  const other = (state: number) =>
    db.get(`SELECT 1 FROM versions WHERE state = ${state} AND bucket = ? AND name = ? AND id <> ?`, bucket, name, id);
  if (change.onlyIf === "alone") return other(LIVE) || other(NONCURRENT) ? "the object has other versions" : null;
  return isNoncurrent(db, row) ? null : "the version is the current one";
}

/** The state alone does not tell, because a current delete marker has that of noncurrent versions. */
function isNoncurrent(db: SqliteFile, row: VersionRow): boolean {
  const { id, bucket, name } = row;
  if (row.state !== NONCURRENT) return false;
  const current = db.get(`SELECT 1 FROM versions WHERE ${LIVE_OF_KEY}`, bucket, name);
  return current !== undefined || latestNoncurrent(db, bucket, name)?.id !== id;
}

/** Stores a result of `amended` on top of any tags or repeated completion that the row has received meanwhile. */
export function amend(db: SqliteFile, { id, bucket, name, details }: NewVersion): void {
  const own = liveRowOf(db, id);
  if (!own) return;
  if (!isIntact(own)) update(db, id, { details });
  const { ending } = decodeHistory({ id, details });
  if (ending?.atMs !== undefined) end(db, id, "destroyed", { ending });
  else if (isIntact(own)) update(db, id, { details: mergedDetails(own, details) });
  arrange(db, bucket, name);
}

/** Conditional writes to an existing version: permanent deletion, retention and legal hold. */

import type { VersionChange } from "../../../peer/replication-protocol.ts";
import type { ObjectDetails } from "../../object-version.ts";
import { endingNow, isIntact, mergedDetails, updatedDetails, withTimes } from "../codec.ts";
import { newStamp } from "../events/stamps.ts";
import { detailsOf, end, liveRowOf, update } from "../rows.ts";
import { LIVE, LIVE_OF_KEY, type NewVersion, NONCURRENT, wireRowOf } from "../schema.ts";
import type { Row, SqliteFile } from "../sqlite-file.ts";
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
  const former: ObjectDetails = JSON.parse(row.details);
  const refusal = refusalByLock(former, change, certainMs) ?? refusalByPosition(db, row, change);
  if (refusal !== null) return { refusal };
  const lock =
    change.kind === "retention"
      ? { retention: change.retention ?? undefined }
      : { legalHold: change.kind === "hold" && change.isOn };
  const ending = () => ({
    ...endingNow(db),
    ended: newStamp(db, row.bucket),
    endedBy: by,
    wasNoncurrent: isNoncurrent(db, row),
  });
  const details = updatedDetails(row, change.kind === "destroy" ? ending() : withTimes(lock, former, db.nowMs));
  const { bucket, name, expiresMs, sizeBytes } = wireRowOf(row);
  return { id, bucket, name, expiresMs, sizeBytes, details };
}

/** Rechecks a lifecycle deletion, because a client may have deleted the later versions since the rule chose this one. */
function refusalByPosition(db: SqliteFile, row: Row, change: VersionChange): string | null {
  if (change.kind !== "destroy" || change.onlyIf === undefined) return null;
  const { id, bucket, name } = wireRowOf(row);
  const other = (state: number) =>
    db.get(`SELECT 1 FROM versions WHERE state = ${state} AND bucket = ? AND name = ? AND id <> ?`, bucket, name, id);
  if (change.onlyIf === "alone") return other(LIVE) || other(NONCURRENT) ? "the object has other versions" : null;
  return isNoncurrent(db, row) ? null : "the version is the current one";
}

/** The state alone does not tell, because a current delete marker has that of noncurrent versions. */
function isNoncurrent(db: SqliteFile, row: Row): boolean {
  const { id, bucket, name } = wireRowOf(row);
  if (row["state"] !== NONCURRENT) return false;
  const current = db.get(`SELECT 1 FROM versions WHERE ${LIVE_OF_KEY}`, bucket, name);
  return current !== undefined || latestNoncurrent(db, bucket, name)?.["id"] !== id;
}

/** Stores a result of `amended` on top of any tags or repeated completion that the row has received meanwhile. */
export function amend(db: SqliteFile, { id, bucket, name, details }: NewVersion): void {
  const own = liveRowOf(db, id);
  if (!own) return;
  if (!isIntact(own)) update(db, id, { details });
  const { endedMs, endTimesMs, ended, endedBy, wasNoncurrent } = detailsOf(details);
  if (endedMs !== undefined) end(db, id, "destroyed", { time: { endedMs, endTimesMs, ended, endedBy, wasNoncurrent } });
  else if (isIntact(own)) update(db, id, { details: mergedDetails(own, details) });
  arrange(db, bucket, name);
}

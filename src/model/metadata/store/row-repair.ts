/** Compares rows with a peer's for anti-entropy, and replaces those that the disk has damaged. */

import type { ObjectLocation } from "../protocol/metadata-protocol.ts";
import type { VersionRecord } from "../protocol/replication-protocol.ts";
import { keepLatest, recount } from "./changes.ts";
import { columnsOf, hasChecksum, isIntact } from "./format/checksum.ts";
import { kindOfSize, wireRowOf } from "./format/codec.ts";
import { LIVE_OF_KEY } from "./format/predicates.ts";
import { type CheckedColumns, GONE, LIVE, NONCURRENT, type NumberedRow, STATES } from "./format/stored-row.ts";
import { beginEpoch } from "./local-state.ts";
import { merge } from "./merge.ts";
import { RANK } from "./order.ts";
import { rowOf } from "./rows.ts";
import type { SqliteFile } from "./sqlite-file.ts";

/** Returns rows in key order for anti-entropy, through the indexes that lookups use. Pauses only between keys. */
export function page(
  db: SqliteFile,
  after: ObjectLocation,
  limit: number,
  until: ObjectLocation | null = null,
  mustPause = () => false,
) {
  const range = `(bucket, name) > (:bucket, :name) ${until ? "AND (bucket, name) <= (:lastBucket, :lastName)" : ""}`;
  const select = (index: string, state: number, rank: string) =>
    `SELECT *, (SELECT name FROM series WHERE id = series) AS series_name, ${rank} AS rank
     FROM versions INDEXED BY ${index} WHERE state = ${state} AND ${range}`;
  const sql = `${select("live", LIVE, "''")} UNION ALL ${select("kept", NONCURRENT, RANK)} ORDER BY bucket, name, rank LIMIT :limit`;
  const upperBound = until && { lastBucket: until.bucket, lastName: until.name };
  const values = { bucket: after.bucket, name: after.name, limit, ...upperBound };
  return db.checked(() => {
    const versions: VersionRecord[] = [];
    for (const row of db.iterate<NumberedRow>(sql, values)) {
      const last = versions.at(-1);
      if (last && last.name !== row.name && mustPause()) return { versions, pausedAfter: last };
      versions.push(wireRowOf(row));
    }
    return { versions, pausedAfter: null };
  });
}

/** Whether a peer's live version is missing or corrupt here, or can't be found by its object key. */
export function isDamaged(db: SqliteFile, theirs: VersionRecord): boolean {
  const peerRow = columnsOf(theirs);
  const ownRow = rowOf(db, theirs.id);
  if (!ownRow) return isIntact(peerRow);

  // The peer has yet to learn that the version was deleted or overwritten.
  if (ownRow.state === GONE && kindOfSize(ownRow.size) !== "abortedUpload") return false;

  // Here the upload is pending or aborted. Only a valid checksum in the peer's row proves that it was published.
  if (STATES[ownRow.state] !== "live") return hasChecksum(theirs.details) && isIntact(peerRow);

  const areEqual = Object.entries(peerRow).every(([column, value]) => ownRow[column as keyof CheckedColumns] === value);
  if (areEqual) return !isIndexed(db, theirs, ownRow.state);

  // The rows differ, so their checksums tell which one is damaged.
  return !isIntact(ownRow) && isIntact(peerRow);
}

/** Whether the index that lookups use for rows in this state has the object key. */
function isIndexed(db: SqliteFile, { bucket, name }: ObjectLocation, state: number): boolean {
  const sql =
    state === NONCURRENT
      ? `SELECT 1 FROM versions INDEXED BY kept WHERE state = ${NONCURRENT} AND bucket = ? AND name = ?`
      : `SELECT 1 FROM versions INDEXED BY live WHERE ${LIVE_OF_KEY}`;
  return db.get(sql, bucket, name) !== undefined;
}

/** Replaces damaged versions by those of a peer. */
export function restoreDamaged(db: SqliteFile, versions: readonly VersionRecord[]): void {
  db.exec("REINDEX versions"); // a row can't be deleted while an index lacks it
  for (const version of versions) {
    db.run("DELETE FROM versions WHERE id = ?", version.id);
    // If the disk has damaged the id, the same row is still there under another one. It must be deleted and not ended:
    // both rows name the same blobs, so garbage collection of the ended one would remove the data of the live object.
    const { bucket, name, details } = version;
    if (hasChecksum(details))
      db.run(`DELETE FROM versions WHERE ${LIVE_OF_KEY} AND details = ?`, bucket, name, details);
    merge(db, version);
    keepLatest(db, bucket, name);
  }
  beginEpoch(db);
  recount(db); // the triggers did not see what the disk changed
}

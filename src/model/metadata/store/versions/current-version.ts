/** Computes the current version of an object in a versioned bucket. */

import { isProtected, type Version } from "../../object-version.ts";
import { isIntact } from "../format/checksum.ts";
import { decodeVersion, detailsOf, isMarkerRow, isObjectSize } from "../format/codec.ts";
import { IS_NULL_VERSION, LIVE_OF_KEY } from "../format/predicates.ts";
import { LIVE, NONCURRENT, type RankedRow } from "../format/stored-row.ts";
import { top } from "../lists.ts";
import { RANK } from "../order.ts";
import { end } from "../rows.ts";
import type { SqliteFile } from "../sqlite-file.ts";

const RANKED = `SELECT *, ${RANK} AS rank FROM versions`;
const NONCURRENT_OF_KEY = `state = ${NONCURRENT} AND bucket = ? AND name = ?`;
const ANY_NONCURRENT = `SELECT 1 FROM versions INDEXED BY kept WHERE ${NONCURRENT_OF_KEY} LIMIT 1`;
const NONCURRENT_BEFORE = `SELECT id FROM versions INDEXED BY kept WHERE ${NONCURRENT_OF_KEY} AND ${RANK} < ?
  ORDER BY ${RANK} DESC LIMIT 1`;

export function latestNoncurrent(db: SqliteFile, bucket: string, name: string): RankedRow | undefined {
  if (!db.getColumns(ANY_NONCURRENT, bucket, name)) return undefined; // faster, and most objects have none
  return db.get<RankedRow>(
    `${RANKED} INDEXED BY kept WHERE ${NONCURRENT_OF_KEY} ORDER BY ${RANK} DESC LIMIT 1`,
    bucket,
    name,
  );
}

/** Returns an object's latest version, which may be a delete marker. */
export function latestVersionOf(db: SqliteFile, bucket: string, name: string): Version | null {
  const live = top(db, bucket, name);
  const noncurrent = live ? undefined : latestNoncurrent(db, bucket, name);
  return noncurrent ? decodeVersion(noncurrent) : live;
}

/**
 * Returns the versions that a change of this row may have made current or noncurrent: the object's current version, and
 * the noncurrent one right before the row. Neither gets a change number for that, because each node derives it.
 */
export function rearrangedBy(db: SqliteFile, id: string): string[] {
  const changed = db.get<RankedRow>(`SELECT bucket, name, ${RANK} AS rank FROM versions WHERE id = ?`, id);
  if (!changed) return [];
  const { bucket, name, rank } = changed;
  const current = db.all<{ id: string }>(`SELECT id FROM versions WHERE ${LIVE_OF_KEY}`, bucket, name);
  const previous = db.all<{ id: string }>(NONCURRENT_BEFORE, bucket, name, rank);
  return [...current, ...previous].map((row) => row.id);
}

/** Whether a row was written or locked in a versioned bucket. */
export function isOfHistory(details: string): boolean {
  const parsed = detailsOf(details);
  return isProtected(parsed) || parsed.isVersioned === false;
}

/**
 * Ends each null version that a later one supersedes. Of the other rows, the latest becomes current unless it is a
 * delete marker, and the rest noncurrent. That depends on the rows alone, so nodes agree without coordination.
 */
export function arrange(db: SqliteFile, bucket: string, name: string): void {
  const live = db.all<RankedRow>(`${RANKED} WHERE ${LIVE_OF_KEY}`, bucket, name).filter(isIntact);
  const noncurrentNull = db.all<RankedRow>(
    `${RANKED} INDEXED BY kept_null WHERE ${NONCURRENT_OF_KEY} AND ${IS_NULL_VERSION}`,
    bucket,
    name,
  );
  const superseded = [...live, ...noncurrentNull.filter(isIntact)]
    .filter((row) => !detailsOf(row.details).isVersioned)
    .sort(byRank)
    .slice(0, -1)
    .filter(({ id }) => end(db, id, "replaced"));
  const rows = [...live.filter((row) => !superseded.includes(row)), latestNoncurrent(db, bucket, name) ?? []].flat();
  const latest = rows.sort(byRank).at(-1);
  for (const row of rows) {
    // A delete marker from before versioning was enabled is not kept as a version.
    if (row !== latest && isMarkerRow(row) && !isOfHistory(row.details)) {
      end(db, row.id, "replaced");
      continue;
    }
    const state = row === latest && isObjectSize(row.size) ? LIVE : NONCURRENT;
    if (state !== row.state) db.run("UPDATE versions SET state = ? WHERE id = ?", state, row.id);
  }
}

function byRank(a: RankedRow, b: RankedRow): number {
  return a.rank < b.rank ? -1 : 1;
}

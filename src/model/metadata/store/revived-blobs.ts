/**
 * A node remembers the hashes of the blobs that it has garbage-collected, and refuses new replicas of them. That is
 * final as long as hashes are never used again, and each upload and restore makes new ones. A rebuild from footers does
 * not: a machine that has missed a deletion, and then lost its metadata, brings back the old row with the old blobs.
 * The live row is then the later fact, so the node forgets that it has collected them.
 */

import { isIntact } from "./format/checksum.ts";
import { decodeDetails } from "./format/codec.ts";
import type { NewVersion } from "./format/stored-row.ts";
import { liveRowOf } from "./rows.ts";
import type { SqliteFile } from "./sqlite-file.ts";

const FIRST_BLOB = /"parts":\[\{"key":"([^"]+)"/;

/** Whether this node has garbage-collected the data of a row. A row's blobs are collected together, so one tells. */
export function hasCollectedBlobs(db: SqliteFile, { details }: Pick<NewVersion, "details">): boolean {
  const hash = FIRST_BLOB.exec(details)?.[1];
  return hash !== undefined && db.getColumns("SELECT 1 FROM deleted_blobs WHERE key = ?", hash) !== undefined;
}

/** Accepts replicas of a row's blobs again, if the row is live on this node. */
export function reviveBlobs(db: SqliteFile, id: string): void {
  const row = liveRowOf(db, id);
  if (!row || !isIntact(row)) return;
  for (const { key } of decodeDetails(row.details).parts) db.run("DELETE FROM deleted_blobs WHERE key = ?", key);
}

/** Gives a version other blobs with the same content. */
import type { ObjectPart } from "../../object-version.ts";
import { isIntact, orderOf, publishedMsOf, timesOf, updatedDetails } from "../codec.ts";
import { update } from "../rows.ts";
import { LIVE_OR_NONCURRENT, versionOf } from "../schema.ts";
import type { SqliteFile } from "../sqlite-file.ts";

/**
 * Publishes the row again, a millisecond later and with its former order. So it wins on all nodes, as the second
 * completion of an upload does, but never against a change of its lock. Returns false unless it has the `former` parts.
 */
export function replaceParts(db: SqliteFile, id: string, former: readonly ObjectPart[], parts: readonly ObjectPart[]) {
  const row = db.get(`SELECT * FROM versions WHERE id = ? AND ${LIVE_OR_NONCURRENT}`, id);
  if (!row || !isIntact(row)) return false;
  const version = versionOf(row);
  if (JSON.stringify(version.details.parts) !== JSON.stringify(former)) return false;
  return update(db, id, {
    details: updatedDetails(row, {
      parts,
      order: orderOf(version),
      shownMs: publishedMsOf(version) + 1,
      timesMs: timesOf(version),
    }),
  });
}

/** Tells which encryption keys a node can't do without. */

import { FORMER_CONTENTS } from "../internal-objects.ts";
import { SYSTEM_BUCKET } from "../object-version.ts";
import { IS_NOT_ABORTED, IS_NOT_MARKER } from "./format/predicates.ts";
import { GONE } from "./format/stored-row.ts";
import { keyUses } from "./key-uses.ts";
import { indexOr } from "./optional-indexes.ts";
import type { SqliteFile } from "./sqlite-file.ts";
import { horizonMs, purgedMs } from "./versions/horizons.ts";

/**
 * Like `keyUses`, but a key that this node does not hold counts only the versions that a client could still get.
 *
 * The others merely wait for garbage collection, which needs no key: they were purged, are beyond their bucket's
 * horizon, or are the former content of a re-encrypted version. An operator removes a key once the running nodes have
 * collected these. A node that was away, or has a new disk, gets such rows later, and must not ask for the key because
 * of them.
 */
export function neededKeys(db: SqliteFile, nowMs: number, isHeld: (id: string) => boolean): Map<string, number> {
  const uses = keyUses(db);
  if (db.hidesRows) return uses;
  for (const [id, count] of uses) {
    const neededCount = isHeld(id) ? count : count - countUnreachable(db, nowMs, id);
    if (neededCount > 0) uses.set(id, neededCount);
    else uses.delete(id);
  }
  return uses;
}

function countUnreachable(db: SqliteFile, nowMs: number, keyId: string): number {
  const ended = `versions INDEXED BY ${indexOr(db, "ended_data", "unremoved")}
    WHERE state = ${GONE} AND removed = 0 AND ${IS_NOT_MARKER}`;
  const hasKey = `${IS_NOT_ABORTED} AND (CASE WHEN json_valid(details) THEN details ->> '$.encryption.key' END) = ?`;
  const count = (condition: string, ...values: (string | number)[]) => {
    const select = `SELECT count(*) AS count FROM ${ended} AND ${condition} AND ${hasKey}`;
    return db.get<{ count: number }>(select, ...values, keyId)?.count ?? 0;
  };
  const bucketAfter = (bucket: string) =>
    db.get<{ bucket: string }>(`SELECT bucket FROM ${ended} AND bucket > ? ORDER BY bucket LIMIT 1`, bucket)?.bucket;

  let total = count(`bucket = ? AND name GLOB '${FORMER_CONTENTS.prefix}*'`, SYSTEM_BUCKET);
  for (let bucket = bucketAfter(SYSTEM_BUCKET); bucket !== undefined; bucket = bucketAfter(bucket)) {
    const untilMs = Math.max(purgedMs(db, nowMs), horizonMs(db, bucket, nowMs));
    total += count("bucket = ? AND changed_ms <= ?", bucket, untilMs);
  }
  return total;
}

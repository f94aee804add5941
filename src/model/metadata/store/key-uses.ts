/** Counts the versions per encryption key, so that a starting node knows which keys it needs without a full scan. */

import { FORMER_CONTENTS } from "../internal-objects.ts";
import { IS_NOT_ABORTED } from "./format/predicates.ts";
import type { SqliteFile } from "./sqlite-file.ts";

/** Parts are not counted, because the row of their multipart upload is. */
function trigger(name: string, event: string, row: "old" | "new"): string {
  const key = `(CASE WHEN json_valid(${row}.details) THEN ${row}.details ->> '$.encryption.key' END)`;
  return `CREATE TRIGGER key_uses_${name} AFTER ${event} ON versions
    WHEN ${row}.removed = 0 AND ${row}.${IS_NOT_ABORTED} AND ${key} IS NOT NULL
      AND (${row}.bucket <> '' OR ${row}.name GLOB '${FORMER_CONTENTS.prefix}*')
    BEGIN
      INSERT INTO key_uses VALUES (${key}, ${row === "new" ? 1 : -1})
      ON CONFLICT DO UPDATE SET versions = versions + excluded.versions;
    END;`;
}

/** Adds the table and its triggers. Those of format 3 are replaced, because they miss a row whose key changes. */
export function countKeyUses(db: SqliteFile): void {
  if (db.defines("key_uses_gained")) return;
  for (const name of ["new", "before", "after", "deleted"]) db.exec(`DROP TRIGGER IF EXISTS key_uses_${name}`);
  db.exec(`CREATE TABLE IF NOT EXISTS key_uses (id TEXT PRIMARY KEY, versions INTEGER NOT NULL) STRICT, WITHOUT ROWID;
    ${trigger("new", "INSERT", "new")}
    ${trigger("lost", "UPDATE OF size, removed, details", "old")}
    ${trigger("gained", "UPDATE OF size, removed, details", "new")}
    ${trigger("deleted", "DELETE", "old")}`);
}

/** Returns the number of versions by encryption key id. Deleted ones count until they are garbage-collected. */
export function keyUses(db: SqliteFile): Map<string, number> {
  const rows = db.defines("key_uses")
    ? db.all<{ id: string; versions: number }>("SELECT * FROM key_uses WHERE versions > 0")
    : [];
  return new Map(rows.map(({ id, versions }) => [id, versions]));
}

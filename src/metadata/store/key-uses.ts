/** Counts the versions per encryption key, so that a starting node knows which keys it needs without a full scan. */

import { ABORTED } from "../object-version.ts";
import { FORMAT, WITH_HISTORY } from "./schema.ts";
import type { SqliteFile } from "./sqlite-file.ts";

/** Parts are not counted, because the row of their multipart upload is. */
function trigger(name: string, event: string, row: "old" | "new"): string {
  const key = `(CASE WHEN json_valid(${row}.details) THEN ${row}.details ->> '$.encryption.key' END)`;
  return `CREATE TRIGGER key_uses_${name} AFTER ${event} ON versions
    WHEN ${row}.removed = 0 AND ${row}.size <> ${ABORTED} AND ${row}.bucket <> '' AND ${key} IS NOT NULL
    BEGIN
      INSERT INTO key_uses VALUES (${key}, ${row === "new" ? 1 : -1})
      ON CONFLICT DO UPDATE SET versions = versions + excluded.versions;
    END;`;
}

/** Must be called before the first encrypted row is stored. From then on, older releases refuse the database. */
export function allowEncryption(db: SqliteFile): void {
  if (db.defines("key_uses")) return;
  db.exec(`${WITH_HISTORY};
    CREATE TABLE key_uses (id TEXT PRIMARY KEY, versions INTEGER NOT NULL) STRICT, WITHOUT ROWID;
    ${trigger("new", "INSERT", "new")}
    ${trigger("before", "UPDATE OF size, removed", "old")}
    ${trigger("after", "UPDATE OF size, removed", "new")}
    ${trigger("deleted", "DELETE", "old")}
    PRAGMA user_version = ${FORMAT}`);
}

/** Returns the number of versions by encryption key id. Deleted ones count until they are garbage-collected. */
export function keyUses(db: SqliteFile): Map<string, number> {
  const rows = db.defines("key_uses") ? db.all("SELECT * FROM key_uses WHERE versions > 0") : [];
  return new Map(rows.map(({ id, versions }) => [id as string, versions as number]));
}

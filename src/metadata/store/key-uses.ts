/** Counts the versions per encryption key, so that a starting node knows which keys it needs without a full scan. */

import { FORMER_CONTENTS } from "../internal-objects.ts";
import { IS_NOT_ABORTED } from "./predicates.ts";
import { WITH_HISTORY } from "./schema.ts";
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

/**
 * Upgrades the database to format 3, which must happen before the first encrypted row is stored. From then on, older
 * releases refuse the database, because they would serve the ciphertext.
 */
export function allowEncryption(db: SqliteFile): void {
  if (db.defines("key_uses")) return;
  db.exec(`${WITH_HISTORY};
    CREATE TABLE key_uses (id TEXT PRIMARY KEY, versions INTEGER NOT NULL) STRICT, WITHOUT ROWID;
    ${trigger("new", "INSERT", "new")}
    ${trigger("before", "UPDATE OF size, removed", "old")}
    ${trigger("after", "UPDATE OF size, removed", "new")}
    ${trigger("deleted", "DELETE", "old")}
    PRAGMA user_version = 3`);
}

export function hasRewrites(db: SqliteFile): boolean {
  return db.defines("key_uses_gained");
}

/** Upgrades the database to format 4, which must happen before the encryption key of any row changes. */
export function allowRewrites(db: SqliteFile): void {
  if (hasRewrites(db)) return;
  allowEncryption(db);
  for (const name of ["new", "before", "after", "deleted"]) db.exec(`DROP TRIGGER key_uses_${name}`);
  db.exec(`${trigger("new", "INSERT", "new")}
    ${trigger("lost", "UPDATE OF size, removed, details", "old")}
    ${trigger("gained", "UPDATE OF size, removed, details", "new")}
    ${trigger("deleted", "DELETE", "old")}
    PRAGMA user_version = 4`);
}

/** Returns the number of versions by encryption key id. Deleted ones count until they are garbage-collected. */
export function keyUses(db: SqliteFile): Map<string, number> {
  const rows = db.defines("key_uses")
    ? db.all<{ id: string; versions: number }>("SELECT * FROM key_uses WHERE versions > 0")
    : [];
  return new Map(rows.map(({ id, versions }) => [id, versions]));
}

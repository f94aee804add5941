/**
 * Brings a database of any earlier format to the latest one when its writer opens it, so that no write has to ask for
 * the format. A new database takes the same steps.
 *
 * None of them reads the rows, and together they need a few pages. If the disk lacks even those, the node starts
 * without its writer and tries again later (`LateWriter`). Until then it reads the database as it is, so the queries of
 * `key_uses`, `purged_events` and the column `retired` must still work without them.
 */

import { trackPurgedEvents } from "./events/purged-events.ts";
import { FORMAT, NONCURRENT_COUNTING } from "./format/schema.ts";
import { countKeyUses } from "./key-uses.ts";
import type { SqliteFile } from "./sqlite-file.ts";

/** A series that continues after it was retired is in the version vector again. */
const RETIRED_SERIES = `ALTER TABLE series ADD COLUMN retired INTEGER NOT NULL DEFAULT 0;
  CREATE INDEX unretired ON series (name) WHERE seen <> retired`;

/**
 * Each step looks for its own result, because `format` does not tell: a half-applied backlog hides the number, and
 * earlier releases added the column `retired` in any format. A database that needs no step is not written to.
 *
 * The counts begin at zero. That is right because no release stored a noncurrent or an encrypted row before it had
 * added the triggers that count them.
 */
export function migrate(db: SqliteFile, format: number): void {
  db.exec("BEGIN");
  db.exec(NONCURRENT_COUNTING);
  countKeyUses(db);
  if (!db.defines("unretired")) db.exec(RETIRED_SERIES);
  trackPurgedEvents(db);
  if (format < FORMAT) db.exec(`PRAGMA user_version = ${FORMAT}`);
  db.exec("COMMIT");
}

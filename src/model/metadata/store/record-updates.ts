/** Evaluates the conditional update of a record within a transaction. `../update-record.ts` makes such updates. */
import { SYSTEM_BUCKET } from "../object-version.ts";
import { lastPublishedMs, publishable, publishOrdered } from "./changes.ts";
import { publishedDetails, readingsToStore } from "./format/details-updates.ts";
import type { NewVersion } from "./format/stored-row.ts";
import { LOWEST_ORDER, orderAfter } from "./order.ts";
import { recordEntries, revisionOf } from "./record-rows.ts";
import type { SqliteFile } from "./sqlite-file.ts";
import { latestVersionOf } from "./versions/current-version.ts";

export interface RecordUpdate {
  /** The name of the record that was read. */
  readonly name: string;
  /** The revision that it had then. */
  readonly expected: string;
  /** The pending rows of that record and of those that change with it. */
  readonly recordIds: readonly string[];
}

/** Returns the rows to publish, or null if the record has changed since it was read. */
export function rowsOfUpdate(db: SqliteFile, { name, expected, recordIds }: RecordUpdate): NewVersion[] | null {
  if (revisionOf(recordEntries(db, name)) !== expected) return null;
  const pending = recordIds.map((id) => publishable(db, id));
  return pending.every((row) => row !== null) ? pending.map((row) => asSuccessor(db, row)) : null;
}

/** Makes an update without asking other nodes. Returns false if the record has changed. */
export function updateRecord(db: SqliteFile, update: RecordUpdate): boolean {
  const rows = rowsOfUpdate(db, update);
  for (const row of rows ?? []) publishOrdered(db, row);
  return rows !== null;
}

/** Orders a row right after the one that it replaces, so that a deletion which is still on its way wins. */
function asSuccessor(db: SqliteFile, row: NewVersion): NewVersion {
  const replaced = latestVersionOf(db, SYSTEM_BUCKET, row.name);
  const order = orderAfter(replaced?.publication.order ?? LOWEST_ORDER);
  const atMs = Math.max(db.nowMs, lastPublishedMs(db, SYSTEM_BUCKET, row.name) + 1);
  return { ...row, details: publishedDetails(row, { atMs, order, clockReadingsMs: readingsToStore(db, atMs) }) };
}

/** The two ways in which a row changes. Each gives it the number by which other nodes fetch it. */
import { MERGE, type NewVersion } from "./schema.ts";
import type { Row, SqliteFile } from "./sqlite-file.ts";
import { nextChange } from "./vectors.ts";

/** Stores a row, unless this node has a later record of it. Returns whether it did. */
export function put(db: SqliteFile, row: NewVersion, state: number, change = nextChange(db)): boolean {
  const { id, bucket, name, expiresMs, sizeBytes, details } = row;
  return db.run(MERGE, id, bucket, name, state, db.changedMs, expiresMs, sizeBytes, details, ...change).changes === 1;
}

/** Sets columns of a row. Returns false if it is missing, or does not meet the condition `onlyIf`. */
export function update(db: SqliteFile, id: string, columns: Row, onlyIf = "TRUE", change = nextChange(db)): boolean {
  const all = "state" in columns ? { ...columns, changed_ms: db.changedMs } : columns;
  const sql = `UPDATE versions SET ${Object.keys(all).join(" = ?, ")} = ?, series = ?, number = ? WHERE id = ? AND ${onlyIf}`;
  return db.run(sql, ...Object.values(all), ...change, id).changes === 1;
}

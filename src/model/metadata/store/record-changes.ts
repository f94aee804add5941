/** Tells which records have changed, so that a change of one makes nobody read all of them again. */

import { SYSTEM_BUCKET } from "../object-version.ts";
import { below, type Vector } from "../protocol/replication-protocol.ts";
import { OPEN } from "./format/stored-row.ts";
import type { SqliteFile } from "./sqlite-file.ts";
import { versionVector } from "./version-vectors.ts";

/** `internalChanges` reads at most so many rows of a series. */
const CHANGES_MAX_COUNT = 2_000;

const LOG_MAX_BYTES = 256 * 1_024;

/** What an entry of the log, or a name in it, takes besides its characters. */
const OVERHEAD_BYTES = 64;

export interface InternalRow {
  readonly name: string;
  readonly size: number;
}

/**
 * Returns the rows of the system bucket that were published, changed or ended after a vector of this node, or null if
 * there are too many changes to tell.
 */
export function internalChanges(db: SqliteFile, before: Vector): InternalRow[] | null {
  const sql = `SELECT name, size FROM versions INDEXED BY changes
    WHERE series = (SELECT id FROM series WHERE name = ?) AND number > ? AND bucket = ? AND state <> ${OPEN}`;
  const now = versionVector(db);
  const news = Object.entries(below(now, before));
  if (news.some(([series, number]) => (now[series] as number) - number > CHANGES_MAX_COUNT)) return null;
  return news.flatMap(([series, number]) => db.all<InternalRow>(sql, series, number, SYSTEM_BUCKET));
}

/** The names of the records that the latest changes have touched, by the number of the change. */
export class RecordChangeLog {
  private readonly names = new Map<number, readonly string[]>();
  private sizeBytes = 0;

  add(number: number, names: readonly string[]): void {
    this.names.set(number, names);
    this.sizeBytes += bytesOf(names);
    for (const [oldest, dropped] of this.names) {
      if (this.sizeBytes <= LOG_MAX_BYTES) return;
      this.names.delete(oldest);
      this.sizeBytes -= bytesOf(dropped);
    }
  }

  /** Returns the names of the changes after `first`, up to `last`. Null if the log lacks any of these changes. */
  between(first: number, last: number): Set<string> | null {
    const all = new Set<string>();
    for (let number = first + 1; number <= last; number++) {
      const names = this.names.get(number);
      if (!names) return null;
      for (const name of names) all.add(name);
    }
    return all;
  }
}

function bytesOf(names: readonly string[]): number {
  return names.reduce((sum, name) => sum + OVERHEAD_BYTES + 2 * name.length, OVERHEAD_BYTES);
}

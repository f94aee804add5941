/** The tables, indexes and triggers of the metadata database. */

import { RANK } from "../order.ts";
import {
  COUNTED,
  FOLLOWS_RULE,
  HAS_NO_CONTENT,
  hasEvent,
  IS_NULL_VERSION,
  IS_OBJECT,
  LAST_USE,
  MODIFIED,
  stampIn,
  WAS_ABORTED,
} from "./predicates.ts";
import { GONE, LIVE, NONCURRENT, OPEN } from "./stored-row.ts";

/** `totals` counts a bucket's noncurrent versions under this prefix plus the bucket name. */
export const NONCURRENT_TOTALS = "/";

/**
 * Triggers count the objects and bytes of each bucket, because counting them would take seconds. An object
 * ends before its row is deleted, so the count reveals a row that was lost in any other way.
 */
function counting(state: number, suffix: string, prefix: string): string {
  const triggers = Object.entries({ count: "totals", copy: "totals_copy" }).map(([name, table]) => {
    const add = `INSERT INTO ${table} VALUES (${prefix}new.bucket, 1, new.size)
      ON CONFLICT DO UPDATE SET files = files + 1, bytes = bytes + excluded.bytes`;
    const subtract = `UPDATE ${table} SET files = files - 1, bytes = bytes - old.size WHERE bucket = ${prefix}old.bucket`;
    const trigger = (kind: string, event: string, row: string, then: string) =>
      `CREATE TRIGGER IF NOT EXISTS ${name}${suffix}_${kind} AFTER ${event} ON versions
        WHEN ${row}.state = ${state} AND ${row}.${IS_OBJECT} BEGIN ${then}; END;`;
    return `${trigger("new", "INSERT", "new", add)}
      ${trigger("before", "UPDATE OF state, size", "old", subtract)}
      ${trigger("after", "UPDATE OF state, size", "new", add)}`;
  });
  return triggers.join("\n");
}

const TOTALS = "(bucket TEXT PRIMARY KEY, files INTEGER NOT NULL, bytes INTEGER NOT NULL) STRICT, WITHOUT ROWID";

/** The latest format. `migration.ts` brings each database to it. */
export const FORMAT = 4;

/** A database has this format only while a backlog is half applied. */
export const HALF_APPLIED_FORMAT = 5;

export const NONCURRENT_COUNTING = counting(NONCURRENT, "_kept", `'${NONCURRENT_TOTALS}' || `);

/**
 * `series` numbers the changes: each start of a node begins a new one. `versions` is also the queue
 * for replication: peers ask for the rows with higher numbers than they have seen.
 * `staged` has a rowid, because a search would otherwise read each large row that it passes.
 * `totals_copy` reveals damage to `totals`, where older releases allow no column for a checksum.
 */
export const SCHEMA = `
  CREATE TABLE IF NOT EXISTS series (
    id INTEGER PRIMARY KEY,
    name TEXT NOT NULL UNIQUE,
    seen INTEGER NOT NULL DEFAULT 0,
    purged INTEGER NOT NULL DEFAULT 0
  ) STRICT;
  CREATE TABLE IF NOT EXISTS versions (
    id TEXT PRIMARY KEY,
    bucket TEXT NOT NULL,
    name TEXT NOT NULL,
    state INTEGER NOT NULL,
    changed_ms INTEGER NOT NULL,
    expires_ms INTEGER,
    size INTEGER NOT NULL,
    details TEXT NOT NULL,
    series INTEGER NOT NULL,
    number INTEGER NOT NULL,
    removed INTEGER NOT NULL DEFAULT 0
  ) STRICT, WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS live ON versions (bucket, name, id DESC) WHERE state = ${LIVE};
  CREATE INDEX IF NOT EXISTS changes ON versions (series, number);
  CREATE INDEX IF NOT EXISTS open ON versions (changed_ms) WHERE state = ${OPEN};
  CREATE INDEX IF NOT EXISTS expiring ON versions (expires_ms) WHERE state = ${LIVE} AND expires_ms IS NOT NULL;
  CREATE INDEX IF NOT EXISTS deleted_names ON versions (bucket, name, id) WHERE state = ${GONE} AND removed = 0;
  CREATE INDEX IF NOT EXISTS hidden ON versions (id) WHERE state = ${LIVE} AND ${HAS_NO_CONTENT};
  CREATE INDEX IF NOT EXISTS gone ON versions (removed, changed_ms) WHERE state = ${GONE};
  CREATE INDEX IF NOT EXISTS kept ON versions (bucket, name, ${RANK}) WHERE state = ${NONCURRENT};
  CREATE INDEX IF NOT EXISTS kept_null ON versions (bucket, name) WHERE state = ${NONCURRENT} AND ${IS_NULL_VERSION};
  CREATE INDEX IF NOT EXISTS unremoved ON versions (bucket, changed_ms) WHERE state = ${GONE} AND removed = 0;
  CREATE INDEX IF NOT EXISTS aborted ON versions (changed_ms) WHERE ${WAS_ABORTED};
  DROP INDEX IF EXISTS oldest;
  CREATE INDEX IF NOT EXISTS by_age ON versions (bucket, ${MODIFIED}) WHERE ${FOLLOWS_RULE};
  CREATE INDEX IF NOT EXISTS least_used ON versions (bucket, ${LAST_USE}) WHERE ${COUNTED};
  CREATE INDEX IF NOT EXISTS born ON versions (bucket, ${stampIn("born")}) WHERE ${hasEvent("born")};
  CREATE INDEX IF NOT EXISTS ended ON versions (bucket, ${stampIn("ended")}) WHERE ${hasEvent("ended")};
  DROP TABLE IF EXISTS incoming;
  CREATE TABLE IF NOT EXISTS staged (
    answer INTEGER NOT NULL,
    id TEXT NOT NULL,
    versions BLOB NOT NULL,
    UNIQUE (answer, id)
  ) STRICT;
  CREATE TABLE IF NOT EXISTS scratch (kind INTEGER, value TEXT, PRIMARY KEY (kind, value)) STRICT, WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS deleted_blobs (
    key TEXT PRIMARY KEY,
    since_ms INTEGER NOT NULL
  ) STRICT, WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS deleted_since ON deleted_blobs (since_ms);
  CREATE TABLE IF NOT EXISTS state (is_complete INTEGER NOT NULL) STRICT;
  CREATE TABLE IF NOT EXISTS tokens (value TEXT PRIMARY KEY) STRICT, WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS agreement (name TEXT PRIMARY KEY, value TEXT NOT NULL, sum INTEGER NOT NULL) STRICT, WITHOUT ROWID;
  DROP TRIGGER IF EXISTS count_deleted;
  CREATE TABLE IF NOT EXISTS totals ${TOTALS};
  CREATE TABLE IF NOT EXISTS totals_copy ${TOTALS};
  ${counting(LIVE, "", "")}
  INSERT INTO totals_copy SELECT * FROM totals WHERE NOT EXISTS (SELECT 1 FROM totals_copy);
`;

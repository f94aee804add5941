import type { VersionRecord, VersionState } from "../../peer/replication-protocol.ts";
import { ALL_PARTS, ALL_SIDECARS } from "../internal-objects.ts";
import { ABORTED, MARKER_SIZE, type ObjectVersion, UNFINISHED } from "../object-version.ts";
import { RANK } from "./order.ts";
import type { Row } from "./sqlite-file.ts";

export const OPEN = 0;
export const LIVE = 1;
export const GONE = 2;

/**
 * A noncurrent version, or a versioned delete marker. Peers receive it as live, and compute the current version from
 * the order. No single flipped bit turns another state into this value.
 */
export const NONCURRENT = 7;

export const STATES: readonly VersionState[] = Object.assign(["open", "live", "gone"] as const, {
  [NONCURRENT]: "live",
});

export const IS_NULL_VERSION = "details ->> '$.isVersioned' IS NOT 1";

/** `totals` counts a bucket's noncurrent versions under this prefix plus the bucket name. */
export const NONCURRENT_TOTALS = "/";

export const PARTS = ALL_PARTS.prefix;
export const SIDECARS = ALL_SIDECARS.prefix;

/** The live rows of one object. Takes the bucket and the object key. */
export const LIVE_OF_KEY = `state = ${LIVE} AND bucket = ? AND name = ?`;

/** A current version that is not a delete marker. */
export const COUNTED = `state = ${LIVE} AND size >= 0`;

/** A version or delete marker that was overwritten or deleted, and is not garbage-collected yet. */
export const HAS_ENDED = `state = ${GONE} AND removed = 0 AND size >= ${MARKER_SIZE}`;

/** An upload that was never published, and is not garbage-collected yet. */
export const WAS_ABORTED = `state = ${GONE} AND removed = 0 AND size = ${ABORTED}`;

/** An object to which its bucket's TTL applies. */
export const FOLLOWS_RULE = `${COUNTED} AND expires_ms IS NULL`;

export const MODIFIED = "details ->> '$.modifiedMs'";

/** When an object was last used, or stored. */
export const LAST_USE = "ifnull(details ->> '$.usedMs', details ->> '$.modifiedMs')";

/** See `events/stamps.ts`. Each stamp has an index with the same name. */
export const STAMPS = ["born", "ended"] as const;
export type StampName = (typeof STAMPS)[number];

/** Tolerates malformed JSON, so that a corrupt row can't prevent building the index. */
export const stampIn = (name: StampName) => `(CASE WHEN json_valid(details) THEN details ->> '$.${name}' END)`;

export const hasEvent = (name: StampName) =>
  `state ${name === "born" ? `<> ${OPEN}` : `= ${GONE}`} AND ${stampIn(name)} IS NOT NULL`;

/** The columns of a new version that its upload determines. */
export type NewVersion = Pick<VersionRecord, "id" | "bucket" | "name" | "expiresMs" | "sizeBytes" | "details">;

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
        WHEN ${row}.state = ${state} AND ${row}.size >= 0 BEGIN ${then}; END;`;
    return `${trigger("new", "INSERT", "new", add)}
      ${trigger("before", "UPDATE OF state, size", "old", subtract)}
      ${trigger("after", "UPDATE OF state, size", "new", add)}`;
  });
  return triggers.join("\n");
}

const TOTALS = "(bucket TEXT PRIMARY KEY, files INTEGER NOT NULL, bytes INTEGER NOT NULL) STRICT, WITHOUT ROWID";

/** The latest format. A database moves to 2, 3 and 4 with its first versioned, encrypted and re-encrypted row. */
export const FORMAT = 4;

/** Upgrades a database to format 2. Until then, no write pays for these triggers. */
export const WITH_HISTORY = `${counting(NONCURRENT, "_kept", `'${NONCURRENT_TOTALS}' || `)} PRAGMA user_version = 2`;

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
  CREATE INDEX IF NOT EXISTS hidden ON versions (id) WHERE state = ${LIVE} AND size < 0;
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

/** The publication time. 0: never published. 1: published by an older release. */
const shownMs = (row: string) =>
  `CASE WHEN ${row}.state = ${OPEN} OR ${row}.size = ${ABORTED} THEN 0 ELSE ifnull(${row}.details ->> '$.shownMs', 1) END`;

/** When a published version's attributes were last changed. */
const describedMs = (row: string) =>
  ["setMs.acl", "setMs.tags", "usedMs"].map((at) => `ifnull(${row}.details ->> '$.${at}', 0)`).join();

/** When its lock was last changed. Nothing undoes that, not even a second completion of a multipart upload. */
const lockedMs = (row: string) =>
  `max(ifnull(${row}.details ->> '$.setMs.retention', 0), ifnull(${row}.details ->> '$.setMs.legalHold', 0))`;

/** A restore may reuse the id of a deleted version. The restored row has a greater nonce, so it wins. */
const nonce = (row: string) => `ifnull(${row}.details ->> '$.nonce', '')`;

/** Of two ends, the earlier counts. */
const endedMs = (row: string) => `iif(${row}.state = ${GONE}, -${row}.changed_ms, 0)`;

/** Two nodes may publish or end a row in the same millisecond. All must keep the same stamp, or a cursor could miss both. */
const stamp = (row: string, name: StampName) => `ifnull(${row}.details ->> '$.${name}', '')`;

const progress = (row: string) =>
  `${nonce(row)}, ${lockedMs(row)}, ${shownMs(row)}, ${stamp(row, "born")},
   iif(${row}.state = ${NONCURRENT}, ${LIVE}, ${row}.state), ${describedMs(row)}, ${endedMs(row)}, ${stamp(row, "ended")}`;

/** Orders the completions of a pending upload. Any beats none, because the upload's first node may have clock skew. */
const content = (row: string) =>
  `${row}.size <> ${UNFINISHED}, ifnull(${row}.details ->> '$.modifiedMs', 0), ${row}.size`;

/**
 * Merges two copies of a row: the later publication wins, then the later state. So ending a version wins only if the
 * node knew its latest publication, and changing an attribute never brings a version back. A pending multipart upload
 * may be completed several times.
 */
export const MERGE = `
  INSERT INTO versions (id, bucket, name, state, changed_ms, expires_ms, size, details, series, number)
  VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)
  ON CONFLICT DO UPDATE SET state = excluded.state, changed_ms = excluded.changed_ms, expires_ms = excluded.expires_ms,
    size = excluded.size, details = excluded.details, series = excluded.series, number = excluded.number,
    removed = iif(${nonce("excluded")} = ${nonce("versions")}, removed, 0)
  WHERE (${progress("excluded")}) > (${progress("versions")})
    OR (excluded.state = ${OPEN} AND versions.state = ${OPEN}
      AND (${content("excluded")}) > (${content("versions")}))`;

export function versionOf(row: Row, details = row["details"] as string): ObjectVersion {
  return {
    id: row["id"] as string,
    bucket: row["bucket"] as string,
    name: row["name"] as string,
    state: STATES[row["state"] as number] as VersionState,
    changedMs: row["changed_ms"] as number,
    expiresMs: row["expires_ms"] as number | null,
    sizeBytes: row["size"] as number,
    details: JSON.parse(details),
  };
}

export function wireRowOf(row: Row): VersionRecord {
  return {
    id: row["id"] as string,
    bucket: row["bucket"] as string,
    name: row["name"] as string,
    state: STATES[row["state"] as number] as VersionState,
    expiresMs: row["expires_ms"] as number | null,
    sizeBytes: row["size"] as number,
    details: row["details"] as string,
    series: row["series_name"] as string,
    number: row["number"] as number,
    goneMs:
      row["state"] === GONE && Number.isSafeInteger(row["changed_ms"]) ? (row["changed_ms"] as number) : undefined,
  };
}

export function liveVersionOf(row: NewVersion, changedMs: number): ObjectVersion {
  return { ...row, state: "live", changedMs, details: JSON.parse(row.details) };
}

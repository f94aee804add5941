/**
 * Named SQL conditions and expressions over the table `versions`. SQLite uses a partial or an expression index only for
 * a query that repeats its definition, so those that an index uses must not change.
 */

import { ALL_PARTS, ALL_SIDECARS } from "../../internal-objects.ts";
import { ABORTED, GONE, LIVE, MARKER_SIZE, OPEN } from "./stored-row.ts";

export const IS_OBJECT = "size >= 0";
export const HAS_NO_CONTENT = "size < 0";
export const IS_MARKER = `size = ${MARKER_SIZE}`;
export const IS_NOT_MARKER = `size <> ${MARKER_SIZE}`;
export const IS_ABORTED = `size = ${ABORTED}`;
export const IS_NOT_ABORTED = `size <> ${ABORTED}`;

/** An object or a delete marker. */
export const IS_VERSION = `size >= ${MARKER_SIZE}`;

/** The recorded publication time, or NULL. */
export const PUBLISHED_MS = "details ->> '$.shownMs'";

export const IS_NULL_VERSION = "details ->> '$.isVersioned' IS NOT 1";

export const PARTS = ALL_PARTS.prefix;
export const SIDECARS = ALL_SIDECARS.prefix;

/** The live rows of one object. Takes the bucket and the object key. */
export const LIVE_OF_KEY = `state = ${LIVE} AND bucket = ? AND name = ?`;

/** A current version that is not a delete marker. */
export const COUNTED = `state = ${LIVE} AND ${IS_OBJECT}`;

/** A version or delete marker that was overwritten or deleted, and is not garbage-collected yet. */
export const HAS_ENDED = `state = ${GONE} AND removed = 0 AND ${IS_VERSION}`;

/** An upload that was never published, and is not garbage-collected yet. */
export const WAS_ABORTED = `state = ${GONE} AND removed = 0 AND ${IS_ABORTED}`;

/**
 * A claim of `UploadClaims`. It tests the length of the system bucket's name, because with `bucket = ''` in an index,
 * SQLite would plan statements with `bucket = ?` again for each call.
 */
export const IS_CLAIM = `state = ${LIVE} AND length(bucket) = 0 AND name GLOB '${PARTS}*/-*'`;

/** An upload that has not ended, or a claim to complete one. */
export const IS_PENDING = `(state = ${OPEN} OR (${IS_CLAIM}))`;

/** An object to which its bucket's TTL applies. */
export const FOLLOWS_RULE = `${COUNTED} AND expires_ms IS NULL`;

export const MODIFIED = "details ->> '$.modifiedMs'";

/** When an object was last used, or stored. */
export const LAST_USE = "ifnull(details ->> '$.usedMs', details ->> '$.modifiedMs')";

/** The stored names of a row's two event stamps (`events/stamps.ts`). Each has an index with the same name. */
export const STAMPS = ["born", "ended"] as const;
export type StampName = (typeof STAMPS)[number];

/** Tolerates malformed JSON, so that a corrupt row can't prevent building the index. */
export const stampIn = (name: StampName) => `(CASE WHEN json_valid(details) THEN details ->> '$.${name}' END)`;

export const hasEvent = (name: StampName) =>
  `state ${name === "born" ? `<> ${OPEN}` : `= ${GONE}`} AND ${stampIn(name)} IS NOT NULL`;

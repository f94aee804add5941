/**
 * Indexes that only make requests faster. An upgraded node builds them at its first start. If it can't, it works
 * without them, because a node with a full disk must still be able to delete objects.
 */

import { COUNTED, HAS_ENDED, IS_NOT_MARKER, IS_PENDING } from "./format/predicates.ts";
import { GONE } from "./format/stored-row.ts";
import { ENDED_RANK } from "./order.ts";
import type { SqliteFile } from "./sqlite-file.ts";

const DEFINITIONS = {
  pending: `(bucket, name, id) WHERE ${IS_PENDING}`,
  ended_ranks: `(bucket, name, ${ENDED_RANK}) WHERE ${HAS_ENDED}`,
  /** Unlike `live`, it has no delete markers, which pile up while a node is down. */
  live_objects: `(bucket, name) WHERE ${COUNTED}`,
  /** Unlike `unremoved`, it has no delete markers, which stay after a purge. */
  ended_data: `(bucket, changed_ms) WHERE state = ${GONE} AND removed = 0 AND ${IS_NOT_MARKER}`,
};

type OptionalIndex = keyof typeof DEFINITIONS;

export function missingIndexes(db: SqliteFile): OptionalIndex[] {
  return (Object.keys(DEFINITIONS) as OptionalIndex[]).filter((name) => !db.defines(name));
}

/** Each index is one transaction, so a start that is interrupted keeps those that it has finished. */
export function buildMissingIndexes(db: SqliteFile): void {
  for (const name of missingIndexes(db)) {
    try {
      db.buildIndex(`CREATE INDEX ${name} ON versions ${DEFINITIONS[name]}`);
    } catch (_fullOrDamaged) {
      // `MetadataStore.open` reports the missing index, and the next start tries again.
    }
  }
}

/** Returns the name for INDEXED BY. `substitute` is an index that every database has, with at least the same rows. */
export function indexOr(db: SqliteFile, name: OptionalIndex, substitute: string): string {
  return db.defines(name) ? name : substitute;
}

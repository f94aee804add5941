/** Applies a peer's answer to a pull: its rows and its version vectors. `backlog/` does so in steps for a long one. */

import type { ChangesEnd, VersionRecord } from "../protocol/replication-protocol.ts";
import { keepLatest, markIfOutlived } from "./changes.ts";
import { markIncomplete } from "./local-state.ts";
import { merge } from "./merge.ts";
import { raise, valueIn } from "./registers.ts";
import { requireRoom } from "./row-space.ts";
import type { SqliteFile } from "./sqlite-file.ts";
import { joinVector, retire, seenOf } from "./version-vectors.ts";

export interface Applied {
  readonly changedCount: number;
  /** Whether a record was stored that the answer does not have. */
  readonly hasStoredMark: boolean;
}

/** Applies a short answer that is not a full copy, if the disk has `roomBytes` to spare. */
export function apply(db: SqliteFile, versions: readonly VersionRecord[], end: ChangesEnd, roomBytes = 0): Applied {
  if (roomBytes > 0) requireRoom(db, roomBytes);
  const changed = mergeAll(db, versions);
  adoptVectors(db, end);
  // Current versions are chosen last, because a later row of the same answer may have ended a candidate.
  const published = changed.filter(({ state }) => state !== "open");
  const byKey = new Map(published.map((version) => [`${version.bucket}/${version.name}`, version]));
  for (const { bucket, name } of byKey.values()) keepLatest(db, bucket, name);
  const marked = [...byKey.values()].filter((location) => markIfOutlived(db, location));
  return { changedCount: changed.length, hasStoredMark: marked.length > 0 };
}

/** Returns the versions that have changed the table. The caller must choose the current versions of their objects. */
export function mergeAll(db: SqliteFile, versions: readonly VersionRecord[]): VersionRecord[] {
  const seenBySeries = new Map<string, number>();
  const changed: VersionRecord[] = [];
  for (const version of versions) {
    const seen = seenBySeries.get(version.series) ?? seenOf(db, version.series);
    seenBySeries.set(version.series, seen);
    // A late answer must not bring back what was purged. But a new node may have bytes of deleted objects, and needs
    // their rows to remove these.
    const isLate = version.number <= seen && version.state !== "gone";
    if (isLostOwn(db, version, seen)) markIncomplete(db);
    if (!isLate && merge(db, version)) changed.push(version);
  }
  return changed;
}

/** Claims the changes of an answer. All its rows must be merged. */
export function adoptVectors(db: SqliteFile, end: ChangesEnd): void {
  joinVector(db, "seen", end.seen);
  joinVector(db, "purged", end.purged);
  for (const [mark, vector] of Object.entries(end.retired ?? {})) retire(db, mark, vector);
}

/**
 * Whether this node made a change that it no longer has. Its data folder is then an older copy, and may also lack what
 * it acknowledged to peers. Pending rows don't count, because a power cut can undo them.
 */
function isLostOwn(db: SqliteFile, { series, number, state }: VersionRecord, seen: number): boolean {
  return db.owner !== "" && series.startsWith(db.owner) && state !== "open" && number > seen;
}

/** Makes a change whose only purpose is `isLostOwn`, for a node that only stores the changes of others. */
export function leaveTrace(db: SqliteFile): void {
  const name = `trace/${db.owner}`;
  raise(db, name, (valueIn(db, name) ?? 0) + 1);
}

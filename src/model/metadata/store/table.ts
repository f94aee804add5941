import { backlogState, clearStaged } from "./backlog/staged.ts";
import { assertKnowsChangesSince, listForBackup } from "./backup-listing.ts";
import { isFencedOff, standingFences } from "./bucket-fence.ts";
import * as marks from "./clean-up-marks.ts";
import * as decisions from "./decisions.ts";
import * as pages from "./events/pages.ts";
import { hasPurgedEvents } from "./events/purged-events.ts";
import * as queues from "./events/queues.ts";
import { FORMAT, HALF_APPLIED_FORMAT, SCHEMA } from "./format/schema.ts";
import * as gc from "./gc.ts";
import { keyUses } from "./key-uses.ts";
import * as lists from "./lists.ts";
import * as localState from "./local-state.ts";
import { migrate } from "./migration.ts";
import { neededKeys } from "./needed-keys.ts";
import { buildMissingIndexes } from "./optional-indexes.ts";
import * as outgoing from "./outgoing-changes.ts";
import { internalChanges } from "./record-changes.ts";
import * as recordRows from "./record-rows.ts";
import { hasCollectedBlobs } from "./revived-blobs.ts";
import * as rowRepair from "./row-repair.ts";
import * as sizes from "./sizes.ts";
import { SqliteFile, type SqliteFileOptions } from "./sqlite-file.ts";
import * as vectors from "./version-vectors.ts";
import { rearrangedBy } from "./versions/current-version.ts";
import * as erasure from "./versions/erasure.ts";
import * as horizons from "./versions/horizons.ts";
import * as imported from "./versions/imported.ts";
import { lastAclChangeMs } from "./versions/inheritance.ts";
import { newNonce } from "./versions/nonces.ts";
import * as placing from "./versions/placing.ts";
import * as past from "./versions/point-in-time.ts";
import * as purgedPlaces from "./versions/purged-places.ts";
import { isUntrackedContent } from "./versions/rewrites.ts";
import * as space from "./versions/space.ts";
import * as versions from "./versions/versions.ts";
import { WRITES, type WriteName } from "./writes.ts";

const QUERIES = {
  ...pick(lists, "find", "version", "list", "liveIds", "uploads", "buckets", "totals", "greatestId"),
  ...pick(lists, "leastUsedMs", "deletedVersion", "endedBlobs", "hasDeleteMarker", "knownDeletion", "unfinishedBytes"),
  ...pick(lists, "claimNames", "usedBuckets", "totalsOf", "lastEnded", "currentById"),
  ...pick(vectors, "versionVector", "purged", "has", "expanded", "areCovered", "countSearched", "countChanges"),
  ...pick(gc, "ended", "endedParts", "expired", "bannedBlobs", "isDeleted", "hasEnded"),
  ...pick(gc, "deletionOf", "nextCollectedBlob", "hasDeletedBlobs", "hasOldDeletions", "bansSince"),
  ...pick(marks, "hasCleanedUp", "isEndangered", "marksOf", "knownListMadeMs", "tombstoneOf"),
  ...pick(horizons, "horizonMs", "purgedMs", "lastPurgeMs", "purgeMark", "knownSinceMs", "bornMs"),
  ...pick(purgedPlaces, "hasPurgedPlaces", "purgedPage", "countInPlace"),
  ...pick(outgoing, "answer", "changes"),
  ...pick(rowRepair, "page", "isDamaged"),
  ...pick(localState, "isComplete", "tokens", "recall"),
  ...pick(decisions, "hasOpenProposal", "openSlot", "proposerOf", "proposesRowsIn", "mayChoosingChangeRecords"),
  ...pick(pages, "eventPage", "eventPageSteps", "countEvents", "lastEvent", "joinCursors", "changedBuckets"),
  ...pick(
    queues,
    "eventSources",
    "eventSourcesOf",
    "eventRules",
    "queuesOf",
    "savedProgress",
    "isSpent",
    "isFinished",
    "areRulesSpent",
  ),
  ...pick(versions, "listVersions", "listDeleted", "listReplaced", "nullVersion", "countVersions"),
  ...pick(past, "listAt", "listChanges"),
  ...pick(imported, "importedVersions", "hasForgottenDeletions", "wasDeletedInCask"),
  ...pick(placing, "hasNullVersion"),
  ...pick(space, "endedTotals", "endOfOldest", "mayFree"),
  ...pick(sizes, "sizeRows", "bucketsWithEnded"),
  ...pick(recordRows, "recordEntries", "recordPageEnd", "verifyRecords"),
  ...pick(erasure, "erasureTask", "hasErased", "remainsOn", "countUnremoved"),
  internalChanges,
  isUntrackedContent,
  hasCollectedBlobs,
  isFencedOff,
  standingFences,
  lastAclChangeMs,
  newNonce,
  checkRecords: recordRows.checkRecords,
  idAhead: lists.idAhead,
  rearrangedBy,
  keyUses,
  neededKeys,
  listForBackup,
  assertKnowsChangesSince,
  hasPurgedEvents,
  backlogState,
};

/** The queries that work while a backlog is half applied. None of them may be a generator. */
const DESPITE_BACKLOG: ReadonlySet<string> = new Set<keyof typeof QUERIES>([
  // Settings change only in the backlog's last transaction.
  "recordEntries",
  "recordPageEnd",
  "verifyRecords",
  "eventSources",
  "eventSourcesOf",
  "eventRules",
  "queuesOf",
  "savedProgress",
  "bornMs",
  "lastPurgeMs",
  "purgeMark",
  "erasureTask",
  "hasErased",
  "remainsOn",
  // A blob may be refused as soon as its ban has arrived.
  "hasDeletedBlobs",
  "isDeleted",
  "deletionOf",
  // No backlog changes these.
  "hasCleanedUp",
  "isEndangered",
  "marksOf",
  "knownListMadeMs",
  "tombstoneOf",
  // No answer depends on these.
  "greatestId",
  "leastUsedMs",
  "mayFree",
]);

function pick<Module, Name extends keyof Module>(module: Module, ...names: Name[]): Pick<Module, Name> {
  return Object.fromEntries(names.map((name) => [name, module[name]])) as Pick<Module, Name>;
}

type Functions = typeof QUERIES & { [Name in WriteName]: (typeof WRITES)[Name]["run"] };

type Bound<F> = F extends (db: SqliteFile, ...rest: infer Rest) => infer Result ? (...rest: Rest) => Result : never;

/** A node's metadata database, with the functions that read and change it. All are synchronous. */
export type MetadataTable = SqliteFile & { [Name in Exclude<keyof Functions, "recall">]: Bound<Functions[Name]> } & {
  recall<T>(name: string): T | undefined;
};

/** Opens the connection through which a `MetadataStore` reads. The store repairs the file when it hears of damage. */
export function openMainTable(path: string, onDamaged: () => void): MetadataTable {
  return tableOf(path, { onDamaged });
}

/**
 * Opens any other connection, which reports damage only by throwing CORRUPT. `SqliteFileOptions` explains the
 * arguments.
 */
export function openTable(path: string, series?: string, image?: Uint8Array): MetadataTable {
  return tableOf(path, { series, image, onDamaged: () => undefined });
}

function tableOf(path: string, options: SqliteFileOptions): MetadataTable {
  const db = new SqliteFile(path, options);
  try {
    if (options.series !== undefined) prepare(db);
  } catch (error) {
    db.close(); // an open connection would defeat the exclusive lock with which `WalIndex` tries again
    throw error;
  }
  const writes = Object.entries(WRITES).map(([name, { run }]) => [name, run] as const);
  const bound = [...Object.entries(QUERIES), ...writes].map(([name, work]) => {
    const run = (work as (db: SqliteFile, ...args: unknown[]) => unknown).bind(null, db);
    return [name, DESPITE_BACKLOG.has(name) ? (...args: unknown[]) => db.despiteBacklog(() => run(...args)) : run];
  });
  return Object.assign(db, Object.fromEntries(bound));
}

function prepare(db: SqliteFile): void {
  const format = db.get<{ user_version: number }>("PRAGMA user_version")?.user_version ?? 0;
  const backlog = format <= HALF_APPLIED_FORMAT ? backlogState(db) : undefined;
  if (format > FORMAT && !backlog?.progress)
    throw new Error(`a later version of cask wrote it (format ${format}): upgrade this node again`);
  // Without fullfsync, macOS leaves changes in the drive's write cache.
  db.exec("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON;");
  db.limitLog("normal");
  db.exec(SCHEMA);
  migrate(db, format);
  buildMissingIndexes(db);
  if (backlog?.end) return; // its rows may belong to series that the vector lacks
  if (!backlog?.bookmark) clearStaged(db);
  db.exec("DELETE FROM series WHERE seen = 0");
  vectors.dropBareMarks(db);
}

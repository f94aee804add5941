import {
  abandon,
  begin,
  end,
  endParts,
  finish,
  hide,
  note,
  publish,
  remove,
  restore,
  setFacts,
  shrink,
  use,
} from "./changes.ts";
import { choose, hasOpenProposal, propose, proposeAgain, proposerOf } from "./decisions.ts";
import {
  beginRemoval,
  deletedBlobs,
  deletedByKey,
  endAll,
  ended,
  endHidden,
  endRemoval,
  expired,
  hasEnded,
  isDeleted,
  purge,
  removedUntilMs,
} from "./ending.ts";
import { listAt, listChanges } from "./history/past.ts";
import { hasNullVersion, place } from "./history/placing.ts";
import { endedTotals } from "./history/space.ts";
import { listDeleted, listReplaced, listVersions, nullVersion } from "./history/versions.ts";
import {
  allShown,
  buckets,
  deletedVersion,
  endedBlobs,
  find,
  greatestId,
  isHidden,
  knownDeletion,
  leastUsedMs,
  list,
  liveIds,
  totals,
  uploads,
  version,
} from "./lists.ts";
import { answer, apply, changes, discard, isDamaged, matchesChecksum, page, restoreDamaged, stage } from "./merging.ts";
import {
  isComplete,
  markComplete,
  markIncomplete,
  noteSettled,
  recall,
  remember,
  renewToken,
  tokens,
} from "./own-state.ts";
import { FORMAT, SCHEMA } from "./schema.ts";
import { SqliteFile } from "./sqlite-file.ts";
import { areCovered, countChanges, dropBareMarks, expanded, has, purged, retire, seen } from "./vectors.ts";

/** After a node has fetched all names, the log of SQLite would stay as large as the list. */
const LOG_KEPT_BYTES = 128 * 2 ** 20;

const QUERIES = {
  ...{
    find,
    version,
    leastUsedMs,
    liveIds,
    list,
    deletedVersion,
    listDeleted,
    endedBlobs,
    isHidden,
    knownDeletion,
    uploads,
    greatestId,
    buckets,
    allShown,
    totals,
  },
  ...{ seen, purged, has, expanded, areCovered, countChanges },
  ...{ ended, expired, deletedBlobs, deletedByKey, isDeleted, hasEnded, removedUntilMs },
  ...{ answer, changes, page, matchesChecksum, isDamaged },
  ...{ isComplete, tokens, recall },
  ...{ hasOpenProposal, proposerOf, hasNullVersion, endedTotals },
  ...{ listVersions, listAt, listChanges, listReplaced, nullVersion },
};

/** Each must be called within `transaction`. */
const WRITES = {
  ...{ begin, note, publish, restore, remove, hide, end, shrink, use, setFacts, finish, endParts, abandon, place },
  ...{ endAll, endHidden, beginRemoval, endRemoval, purge, retire },
  ...{ stage, discard, apply, restoreDamaged },
  ...{ markComplete, markIncomplete, renewToken, remember, noteSettled },
  ...{ propose, proposeAgain, choose },
};

export type WriteName = keyof typeof WRITES;

type Functions = typeof QUERIES & typeof WRITES;

type Bound<F> = F extends (db: SqliteFile, ...rest: infer Rest) => infer Result ? (...rest: Rest) => Result : never;

/** The directory of one node: its SQLite file, and the functions that read and change it. All are synchronous. */
export type DirectoryTable = SqliteFile & { [Name in Exclude<keyof Functions, "recall">]: Bound<Functions[Name]> } & {
  recall<T>(name: string): T | undefined;
};

/**
 * `series`: a name that no process used before. Without it, the table is read only. `image`: the content of a table
 * in memory.
 */
export function openTable(path: string, series?: string, image?: Uint8Array): DirectoryTable {
  const db = new SqliteFile(path, { series, image });
  if (series !== undefined) prepare(db);
  const bound = Object.entries({ ...QUERIES, ...WRITES }).map(([name, work]) => [
    name,
    (work as (db: SqliteFile) => unknown).bind(null, db),
  ]);
  return Object.assign(db, Object.fromEntries(bound));
}

function prepare(db: SqliteFile): void {
  const format = db.get("PRAGMA user_version")?.["user_version"] as number;
  if (format > FORMAT) throw new Error(`a later version of cask wrote it (format ${format}): upgrade this node again`);
  // Without fullfsync, macOS leaves changes in the memory of the disk.
  db.exec("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON;");
  db.exec(`PRAGMA journal_size_limit = ${LOG_KEPT_BYTES}`);
  db.exec(SCHEMA);
  if (format === 0) db.exec("PRAGMA user_version = 1");
  db.exec("DELETE FROM incoming; DELETE FROM series WHERE seen = 0;");
  dropBareMarks(db);
}

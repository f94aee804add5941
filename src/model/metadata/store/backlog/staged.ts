/**
 * Keeps a backlog in the table `staged` until it is applied. Compressed, it takes about a tenth of the space of its
 * rows. The progress is kept in that table too, so that it goes with the rows.
 */

import { constants, deflateSync, inflateSync } from "node:zlib";
import { CaskError } from "../../../../core/errors.ts";
import type { Bookmark, ChangesEnd, VersionRecord } from "../../protocol/replication-protocol.ts";
import { requireRoom, storedBytesOf } from "../row-space.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { expanded, versionVector } from "../version-vectors.ts";

/** Values of the column `answer`. Positive ones may be left from older releases. */
const STATE = 0;
const BATCHES = -1;
const POSTPONED = -2;

/** A row that ends gets other index entries, of which one has its key. */
const ENDED_ROW_GROWTH_BYTES = 160;

/** A batch may leave most of its last page unused. */
const PAGE_BYTES = 4_096;

export interface Download {
  /** The UUID of the peer. */
  readonly sender: string;
  /** Missing if the peer can't resume its answer. */
  readonly bookmark?: Bookmark | undefined;
  readonly batchCount: number;
  readonly rowCount: number;
  /** About how much space the rows need that are new to this node. */
  readonly neededBytes: number;
  /** The most space that the compressed batches take meanwhile. */
  readonly packedBytes?: number;
}

/** Where `application.ts` goes on. */
export interface Progress {
  /** The last id that was compared with a full copy, or null if no row is left. */
  listedId: string | null;
  mergedCount: number;
  postponedCount: number;
  readonly wasEmpty: boolean;
}

export interface BacklogState extends Download {
  /** Set when all of the answer has arrived. From then on, the backlog can only be finished, and not discarded. */
  readonly end?: ChangesEnd;
  readonly progress?: Progress;
}

export function backlogState(db: SqliteFile): BacklogState | undefined {
  return db.defines("staged") ? load(db, STATE, 0) : undefined;
}

export function saveState(db: SqliteFile, state: BacklogState): void {
  save(db, STATE, 0, state);
}

/** Replaces any earlier download. */
export function beginBacklog(db: SqliteFile, sender: string, bookmark?: Bookmark): void {
  if (!discardBacklog(db)) throw new Error("another backlog is half applied");
  saveState(db, { sender, bookmark, batchCount: 0, rowCount: 0, neededBytes: 0 });
}

/** Returns the state of a backlog that is still arriving. */
export function downloadOf(db: SqliteFile): Download {
  const state = backlogState(db);
  if (!state || state.end) throw new Error("the backlog was replaced while it arrived");
  return state;
}

/** Stores the next rows of the answer, if the disk has `roomBytes` to spare. */
export function stageBacklog(db: SqliteFile, versions: readonly VersionRecord[], roomBytes = 0): void {
  if (roomBytes > 0) requireRoom(db, roomBytes);
  const { sender, bookmark, batchCount, rowCount, neededBytes, packedBytes = 0 } = downloadOf(db);
  const seen = expanded(db, versionVector(db));
  const reached = { ...bookmark?.reached };
  let newBytes = 0;
  for (const version of versions) {
    const { series, number } = version;
    reached[series] = number;
    if (number > (seen[series] ?? 0)) newBytes += growthOf(db, version);
  }
  const batchBytes = save(db, BATCHES, batchCount, versions);
  saveState(db, {
    sender,
    bookmark: bookmark && { ...bookmark, reached },
    batchCount: batchCount + 1,
    rowCount: rowCount + versions.length,
    neededBytes: neededBytes + newBytes,
    packedBytes: packedBytes + batchBytes + PAGE_BYTES,
  });
}

function growthOf(db: SqliteFile, version: VersionRecord): number {
  const endsKnownRow = version.state === "gone" && db.get("SELECT 1 FROM versions WHERE id = ?", version.id);
  return endsKnownRow ? ENDED_ROW_GROWTH_BYTES + Buffer.byteLength(version.name) : storedBytesOf(version);
}

/** Returns false if it is too late for that. */
export function discardBacklog(db: SqliteFile): boolean {
  if (backlogState(db)?.end) return false;
  clearStaged(db);
  return true;
}

export function clearStaged(db: SqliteFile): void {
  db.run("DELETE FROM staged");
}

/** The batch is deleted, so that its rows can use its space. */
export function takeBatch(db: SqliteFile, index: number): VersionRecord[] {
  return take(db, BATCHES, index);
}

/** Keeps rows for the last transaction. */
export function postpone(db: SqliteFile, index: number, versions: readonly VersionRecord[]): void {
  save(db, POSTPONED, index, versions);
}

export function takePostponed(db: SqliteFile, index: number): VersionRecord[] {
  return take(db, POSTPONED, index);
}

function take(db: SqliteFile, kind: number, index: number): VersionRecord[] {
  const versions = load<VersionRecord[]>(db, kind, index);
  if (!versions) throw damaged(db);
  db.run("DELETE FROM staged WHERE answer = ? AND id = ?", kind, String(index));
  return versions;
}

/** Returns the compressed size. */
function save(db: SqliteFile, kind: number, index: number, value: unknown): number {
  const packed = deflateSync(JSON.stringify(value), { level: constants.Z_BEST_SPEED });
  db.run("INSERT OR REPLACE INTO staged VALUES (?, ?, ?)", kind, String(index), packed);
  return packed.length;
}

function load<T>(db: SqliteFile, kind: number, index: number): T | undefined {
  const sql = "SELECT versions FROM staged WHERE answer = ? AND id = ?";
  const row = db.get<{ versions: Uint8Array }>(sql, kind, String(index));
  try {
    return row && JSON.parse(inflateSync(row.versions).toString());
  } catch (error) {
    throw damaged(db, error); // the compressed form has a checksum
  }
}

function damaged(db: SqliteFile, cause?: unknown): CaskError {
  db.onDamaged();
  return new CaskError("CORRUPT", "the stored backlog is malformed", cause);
}

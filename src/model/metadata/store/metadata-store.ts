import { type Stats, statSync } from "node:fs";
import { rename } from "node:fs/promises";
import { dirname } from "node:path";
import type { Clock } from "../../../core/async/clock.ts";
import { withTimeout } from "../../../core/async/deadlines.ts";
import { patient } from "../../../core/async/patient-clock.ts";
import { Pacer } from "../../../core/async/steps.ts";
import { CaskError, fieldsOf, hasCode, messageOf } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import type { Logger } from "../../../core/log.ts";
import type { Random } from "../../../core/random.ts";
import type { Deletion } from "../../../dht/peer/peer.ts";
import { isSameFile } from "../../../dht/storage/fs/pinned-folders.ts";
import { FORMER_CONTENTS, NEW_CONTENTS } from "../internal-objects.ts";
import { type ObjectVersion, SYSTEM_BUCKET } from "../object-version.ts";
import {
  type Bookmark,
  type ChangesEnd,
  type ChangesPart,
  covers,
  type Vector,
  type VersionRecord,
} from "../protocol/replication-protocol.ts";
import { Backlog, type BacklogSizes, beginsBacklog, endedEarly } from "./backlog/backlog.ts";
import type { BackupItem, BackupQuery } from "./backup-listing.ts";
import { type ClockView, ClusterClock } from "./cluster-clock.ts";
import { type Condition, PROPOSAL_ID } from "./decisions.ts";
import { PARTS, SIDECARS } from "./format/predicates.ts";
import { missingIndexes } from "./optional-indexes.ts";
import { ID_TIME_CHARS, idAt } from "./order.ts";
import { Records } from "./records.ts";
import { REGISTERS } from "./registers.ts";
import { type FullDiskHooks, MetadataRoom } from "./room.ts";
import { writtenBytesOf } from "./row-space.ts";
import { catchingUp, isDamagedFile } from "./sqlite-file.ts";
import { type MetadataTable, openMainTable, openTable } from "./table.ts";
import { ownerOf } from "./version-vectors.ts";
import { LookupCache } from "./writer/lookup-cache.ts";
import { callAlone, LateWriter, type TableCall, type TableWriter } from "./writer/thread.ts";
import { type Readers, WalIndex } from "./writer/wal-index.ts";
import { demandedBytesOf, isMaintenance, WRITES, type WriteName } from "./writes.ts";

const ID_RANDOM_BYTES = 10;

/** Changes under these prefixes of the system bucket leave cached records valid. */
const NO_SETTINGS = [PARTS, REGISTERS, SIDECARS, NEW_CONTENTS.prefix, FORMER_CONTENTS.prefix];

/** The writes that store a peer's rows, which may reveal that this database is an older copy. */
const MERGING: ReadonlySet<WriteName> = new Set(["apply", "endBacklog", "stepBacklog"]);

/** For this long after an upload's write, `endObjects` limits its transactions to about this many objects. */
const UPLOADING_MS = 1_000;
const SLICE_COUNT = 20;

const SERIES_BYTES = 6;

/** A client gets an error after this time. */
const WRITE_TIMEOUT_MS = 10_000;

export interface MetadataHooks extends FullDiskHooks {
  /** See `ClusterClock.view`. */
  clockView(): ClockView | null;
  /** Called when a change is durable. */
  onChange(): void;
  /** Called when a peer reveals that this node's data folder is an older copy. */
  onOldCopy(): void;
  onCorruptRecord(): void;
}

export interface MetadataStoreOptions {
  /** The file, or ":memory:". */
  readonly path: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly backlogSizes?: BacklogSizes;
  readonly hooks: MetadataHooks;
}

/**
 * This node's full copy of the object metadata. Reads run on the calling thread and take microseconds. Writes wait for
 * the disk, so they run in a thread, with group commit.
 */
export class MetadataStore {
  /** The connection for reads. It is replaced if the database file is corrupt or deleted, so don't keep a reference. */
  table: Omit<MetadataTable, WriteName>;
  /** Called after each replicated change, once `recordChanges` is updated. They must not throw. */
  readonly watchers = new Set<() => void>();
  /** Counts the changes that may have touched records, to invalidate caches. */
  recordChanges = 0;
  /** Counts the calls that may have made a change which peers lack. */
  ownCount = 0;
  /** Counts the answers that had other rows than registers. */
  changeCount = 0;
  /** Counts the full copies received from peers. Applying one may mark blobs as deleted that no row refers to. */
  wholeAnswersCount = 0;
  /** The source of all times in the metadata. */
  readonly clock: ClusterClock;
  readonly records: Records;
  readonly backlog: Backlog;
  readonly room: MetadataRoom;
  private readonly options: MetadataStoreOptions;
  private readonly recent = new LookupCache();
  private writer: TableWriter;
  private readonly walIndex: WalIndex | undefined;
  /** The folder of the database file, as it was at the start. */
  private readonly folder: Stats | undefined;
  /** For each long read that is running, the function that ends it and closes its connection. */
  private readonly snapshots = new Set<() => void>();
  private readonly readers: Readers = {
    isInPlace: () => this.table.isInPlace(),
    hasSnapshots: () => this.snapshots.size > 0,
    whileDisconnected: (work) => this.whileDisconnected(work),
  };
  private repairing: Promise<void> | undefined;
  private isKnownComplete = false;
  private ownPrefix = "";
  private lastMs = 0;
  private readonly uploadWrites = { count: 0, lastMs: Number.NEGATIVE_INFINITY };
  /** Caches what every upload reads. Any write that is not part of an upload clears it. */
  private known: { hasDeletedBlobs?: boolean; hasCleanedUp?: boolean; greatestId?: string } = {};

  constructor(options: MetadataStoreOptions, table: MetadataTable, writer?: TableWriter, walIndex?: WalIndex) {
    this.options = options;
    const { hooks } = options;
    const hasRow = (id: string) => this.table.despiteBacklog(() => Boolean(this.table.version(id)));
    this.room = new MetadataRoom(hasRow, hooks);
    this.clock = new ClusterClock(options.clock, () => hooks.clockView());
    this.table = table;
    this.records = new Records(this, options.log, () => hooks.onCorruptRecord());
    this.writer = writer ? this.guarded(writer) : this.afterBacklog(this.recent.watching(writerInPlace(table)));
    this.backlog = new Backlog(this, (end) => this.noteBacklog(end), options.backlogSizes);
    this.walIndex = walIndex;
    this.folder = walIndex && folderOf(options.path);
  }

  static async open(options: MetadataStoreOptions): Promise<MetadataStore> {
    const { path, random, log } = options;
    const series = random.hex(SERIES_BYTES);
    if (path === ":memory:") return new MetadataStore(options, openTable(path, series));
    let store: MetadataStore | undefined;
    const walIndex = new WalIndex(options, () => store?.readers);
    const writer: TableWriter = await walIndex.open(series).catch(async (error: unknown) => {
      if (hasCode(error, "NO_SPACE") && hasTables(path)) return new LateWriter(() => walIndex.startWriter(series));
      walIndex.close();
      if (!isDamagedFile(fieldsOf(error)["cause"])) throw error;
      await setAside(path);
      log.error({}, `the metadata database is damaged: ${path} was renamed, and is restored from the other nodes`);
      return walIndex.open(series);
    });
    const table = openMainTable(path, () => store?.repairFile("is damaged"));
    const indexes = missingIndexes(table);
    if (indexes.length > 0) {
      log.warn({ indexes }, "could not index the metadata, so some listings are slow: free disk space, then restart");
    }
    store = new MetadataStore(options, table, writer, walIndex);
    return store;
  }

  /** Long reads lose their snapshot, so they throw at their next step. */
  private whileDisconnected(work: () => void): void {
    for (const end of this.snapshots) end();
    this.table.disconnect();
    work();
    this.table.reconnect();
  }

  /** Lets other programs open the database again once a full disk has room (see `WalIndex`). Never rejects. */
  async unlockIfRoom(isLow: boolean): Promise<void> {
    // Any write will do, and this one changes nothing.
    if (this.walIndex?.requestSharing(isLow)) await this.write("requireRoom", 0).catch(() => undefined);
  }

  private guarded(writer: TableWriter): TableWriter {
    const late = () =>
      this.backlog.isInProgress
        ? catchingUp()
        : new CaskError("STORAGE_FAILED", `the metadata database: not written in ${WRITE_TIMEOUT_MS} ms`);
    const inner = this.afterBacklog(this.recent.watching(writer));
    return withLimit(inner, this.options.clock, late, () => this.noteRecordChange(null));
  }

  private afterBacklog(writer: TableWriter): TableWriter {
    const call = (asked: TableCall): Promise<unknown> => {
      const mustWait = this.backlog.isHalfApplied && WRITES[asked.name].waitsForBacklog;
      return mustWait ? this.backlog.finish().then(() => call(asked)) : writer.call(asked);
    };
    return { call, close: () => writer.close() };
  }

  /** The prefix of this node's series (see `ownerOf`). Empty without a cluster. */
  get owner(): string {
    const self = this.ownPrefix === "" ? this.clock.view()?.self : undefined;
    if (self) this.ownPrefix = ownerOf(self);
    return this.ownPrefix;
  }

  /** A number that changes with every write. It is undefined while a write is running. */
  get revision(): number | undefined {
    return this.recent.revision;
  }

  /** Paces one long read, which `signal` cancels. */
  pacer(signal?: AbortSignal): Pacer {
    return new Pacer(this.options.clock, signal);
  }

  /** Returns an object's current version from a cache that each write invalidates. Downloads use it. */
  find(bucket: string, name: string): ObjectVersion | null {
    return this.recent.find(this.table, bucket, name);
  }

  /**
   * Replaces the database file while the node is running. A corrupt one is refilled from peers. A deleted one is still
   * open, and is copied back.
   */
  private repairFile(problem: "is damaged" | "was deleted"): void {
    const { path, random, log } = this.options;
    const view = this.clock.view();
    const hasOthers = view?.isLearner || (view?.nodes.length ?? 0) > 1;
    const isDeleted = this.table.isMissing();
    const { walIndex } = this;
    if (this.repairing || !walIndex || !(isDeleted || hasOthers)) return;
    // Without its drive, the path leads to the bare mount point. Changes there would be gone after the remount.
    if (!isSameFile(folderOf(path), this.folder)) return;
    const repair = async () => {
      const remedy = isDeleted
        ? "restoring it from the file that is still open. Find out what deleted it"
        : "fetching a new copy from the other nodes. Check this drive for errors";
      log.error({}, `the metadata database ${path} ${problem}; ${remedy}`);
      const { table } = this;
      await this.writer.close();
      walIndex.close();
      if (isDeleted) await table.copyTo(path);
      else await setAside(path);
      this.writer = this.guarded(await walIndex.open(random.hex(SERIES_BYTES)));
      this.table = openMainTable(path, () => this.repairFile("is damaged"));
      this.backlog.reload();
      this.recent.clear();
      this.isKnownComplete = false;
      this.recordChanges++;
      table.close();
    };
    this.repairing = repair()
      .catch((error: unknown) => log.error({ err: error }, `could not recreate the metadata: ${messageOf(error)}`))
      .finally(() => {
        this.repairing = undefined;
      });
  }

  async close(): Promise<void> {
    // The last one to close is read only, so SQLite keeps its extra files. A start on a full disk
    // needs them.
    await this.writer.close();
    this.walIndex?.close();
    this.table.close();
  }

  /** False from when the database is created, lost or rolled back until it has been compared with the peers. */
  get isComplete(): boolean {
    this.isKnownComplete ||= this.table.isComplete();
    return this.isKnownComplete;
  }

  /** Returns an id for a new version, greater than all that this node has seen. */
  newId(): string {
    this.known.greatestId ??= this.table.greatestId() ?? idAt(0);
    const seenMs = Number.parseInt(this.known.greatestId.slice(0, ID_TIME_CHARS), 16);
    this.lastMs = Math.max(this.clock.wallMs(), seenMs + 1, this.lastMs + 1);
    return idAt(this.lastMs) + this.options.random.hex(ID_RANDOM_BYTES);
  }

  /**
   * Calls a method of the table. Resolves when the change is durable on this node. Rejects with
   * STORAGE_FAILED or NO_SPACE. After a time-out the change may still be made.
   */
  async write<K extends WriteName>(
    name: K,
    ...args: Parameters<MetadataTable[K]>
  ): Promise<ReturnType<MetadataTable[K]>> {
    const { isShared, renewsToken, isOfUploads } = WRITES[name];
    if (isOfUploads) {
      this.uploadWrites.count++;
      this.uploadWrites.lastMs = this.options.clock.nowMs();
    }
    const mayChangeRecords = WRITES[name].changesRecords !== "never" || MERGING.has(name);
    try {
      const { clock, owner } = this;
      const newMs = clock.newMs();
      const time = { nowMs: newMs ?? clock.wallMs(), isCertain: newMs !== null, disagreeingMs: clock.disagreeingMs() };
      const changesRecords = this.mayChangeRecords(name, args[0]);
      const before = changesRecords && name !== "restoreDamaged" ? this.vectorOrNull() : null;
      const wasComplete = MERGING.has(name) && this.isComplete;
      const call = { name, args, owner, ...time };
      const result = await this.writer.call(call).catch((error: unknown) => this.repeatWithRoom(call, error));
      this.room.noteStored(name);
      if (renewsToken) this.options.hooks.onChange();
      if (isShared) this.ownCount++;
      if (name === "markIncomplete" || MERGING.has(name)) this.isKnownComplete = false;
      if (wasComplete && !this.isComplete) this.options.hooks.onOldCopy();
      if (changesRecords) this.noteRecordChange(before && this.recordsChangedAfter(before));
      if (isShared) this.notifyWatchers();
      return result as ReturnType<MetadataTable[K]>;
    } catch (error) {
      if (mayChangeRecords && !hasCode(error, "NO_SPACE")) this.noteRecordChange(null); // it may be stored in spite of that
      if (hasCode(error, "CORRUPT")) this.repairFile("is damaged");
      else if (hasCode(error, "STORAGE_FAILED") && this.table.isMissing()) this.repairFile("was deleted");
      throw error;
    } finally {
      if (!isOfUploads) this.known = {};
    }
  }

  /** `names`: all records that the change has touched, or null if they are unknown. */
  private noteRecordChange(names: readonly string[] | null): void {
    this.recordChanges++;
    if (names) this.records.noteChanged(names);
  }

  private vectorOrNull(): Vector | null {
    try {
      return this.table.versionVector();
    } catch (_reportedByTheNextRead) {
      return null;
    }
  }

  private recordsChangedAfter(before: Vector): string[] | null {
    try {
      return (
        this.table
          .internalChanges(before)
          ?.map(({ name }) => name)
          .filter(isRecordName) ?? null
      );
    } catch (_reportedByTheNextRead) {
      return null; // the change is stored, and must not look failed
    }
  }

  private mayChangeRecords(name: WriteName, firstArgument: unknown): boolean {
    const { changesRecords } = WRITES[name];
    if (changesRecords === "system") return firstArgument === SYSTEM_BUCKET;
    if (changesRecords === "conditions") return (firstArgument as Condition[]).some(({ recordIds }) => recordIds);
    if (changesRecords === "proposal") return this.table.mayChoosingChangeRecords();
    return changesRecords === "always";
  }

  /**
   * SQLite has rolled back a call that found the disk full, so it is safe to repeat. One that may spend all ballast
   * gets a last try when none is left, because another write may have released it meanwhile: Btrfs frees all at once.
   */
  private async repeatWithRoom(call: TableCall, error: unknown, wasLastTry = false): Promise<unknown> {
    if (!hasCode(error, "NO_SPACE") || isMaintenance(call.name)) throw error;
    const demandedBytes = demandedBytesOf(call.name, call.args);
    const ballast = demandedBytes > 0 ? "none" : WRITES[call.name].ballast;
    const hasFreed = await this.options.hooks.freeSpace(ballast);
    if (hasFreed || (ballast === "all" && !wasLastTry)) {
      return this.writer.call(call).catch((next: unknown) => this.repeatWithRoom(call, next, !hasFreed));
    }
    this.room.noteFull(Math.max(demandedBytes, this.backlog.reservedBytes) + this.backlog.downloadedBytes);
    if (ballast === "all" || call.name === "stepBacklog") this.room.noteRefused("write", call.name);
    throw error;
  }

  /**
   * Ends expired objects. Uploads wait for each transaction, so these are short, but grow to keep up with many uploads.
   * `conditions`: see `endAll`.
   */
  async endObjects(ids: readonly string[], conditions?: ReadonlyMap<string, string>): Promise<void> {
    const rest = [...ids];
    const { uploadWrites } = this;
    for (let before = uploadWrites.count; rest.length > 0;) {
      const isUploading = this.options.clock.nowMs() < uploadWrites.lastMs + UPLOADING_MS;
      const count = isUploading ? SLICE_COUNT + 2 * (uploadWrites.count - before) : rest.length;
      before = uploadWrites.count;
      await this.write("endAll", rest.splice(0, count), conditions);
    }
  }

  private notifyWatchers(): void {
    for (const watcher of this.watchers) watcher();
  }

  /** Yields the changes that a peer with this version vector lacks, from one snapshot. Throws CORRUPT. */
  *changes(seen: Vector, bookmark?: Bookmark): Generator<ChangesPart> {
    const options = { bookmark, partCount: this.backlog.sizes.partCount };
    const answer = (table: MetadataStore["table"]) => table.answer(seen, this.options.clock.wallMs(), options);
    // Opening a connection blocks this thread while the disk hangs, so only a long answer gets one.
    const [first] = answer(this.table);
    for (const part of first?.end ? [first] : this.onOwnConnection(answer)) {
      yield { ...part, versions: this.records.forPeer(part.versions) };
      if (part.end) return;
    }
    throw new CaskError("CORRUPT", "the metadata database is damaged");
  }

  /** Yields what a backup needs, from one snapshot. */
  listForBackup(query: BackupQuery): Generator<BackupItem> {
    return this.onOwnConnection((table) => table.listForBackup(query));
  }

  private *onOwnConnection<T>(read: (table: MetadataStore["table"]) => Generator<T>): Generator<T> {
    const { path } = this.options;
    if (path === ":memory:") return yield* [...read(this.table)];
    const table = openTable(path); // holds the snapshot while the answer is sent
    table.hidesRows = this.table.hidesRows;
    let items: Generator<T> | undefined;
    const end = () => {
      this.snapshots.delete(end);
      items?.return(undefined);
      table.close();
    };
    this.snapshots.add(end);
    try {
      items = read(table);
      yield* items;
      if (!this.snapshots.has(end)) throw new CaskError("DONT_KNOW", "the metadata database was reopened meanwhile");
    } finally {
      end();
    }
  }

  /**
   * Applies an answer of a peer's `changes`, or nothing if it is interrupted. `askedFor` is the table whose vector that
   * peer got, and `sender` its UUID.
   */
  async apply(
    parts: AsyncIterable<ChangesPart> | Iterable<ChangesPart>,
    askedFor = this.table,
    sender = "",
  ): Promise<void> {
    try {
      await this.applyParts(this.whileCurrent(askedFor, parts), sender);
      if (sender !== "") this.room.noteCaughtUp(sender);
    } catch (error) {
      // The rows of an announcement have no sender. If they fail, they are fetched.
      if (sender !== "" && hasCode(error, "NO_SPACE")) this.room.noteRefused("peer", sender);
      throw error;
    }
  }

  private async applyParts(rest: AsyncGenerator<ChangesPart>, sender: string): Promise<void> {
    const arrived: ChangesPart[] = [];
    for await (const part of rest) {
      arrived.push(part);
      if (beginsBacklog(part, arrived.length)) {
        return await this.backlog.receive(sender, arrived[0] as ChangesPart, concat(arrived, rest));
      }
      if (!part.end) continue;
      const rows = arrived.flatMap(({ versions }) => versions);
      if (sender !== "" && this.room.needsSteps(rows)) {
        return await this.backlog.receive(sender, arrived[0] as ChangesPart, concat(arrived, rest));
      }
      await this.applyShort(rows, part.end);
      return await this.backlog.abandonIf((former) => former === sender);
    }
    throw endedEarly();
  }

  /** A new database would claim all changes of the former one, without their rows. */
  private async *whileCurrent(
    table: MetadataStore["table"],
    parts: AsyncIterable<ChangesPart> | Iterable<ChangesPart>,
  ) {
    for await (const part of parts) {
      if (table !== this.table) throw new CaskError("DONT_KNOW", "the metadata database was replaced meanwhile");
      yield part;
    }
  }

  private async applyShort(versions: readonly VersionRecord[], end: ChangesEnd): Promise<void> {
    if (versions.length === 0 && this.knows(end)) return;
    if (versions.some(({ bucket, name }) => bucket !== SYSTEM_BUCKET || !name.startsWith(REGISTERS)))
      this.changeCount++;
    const applying = this.write("apply", versions, end, this.room.neededBytesFor(versions));
    const { hasStoredMark } = await applying.catch((error: unknown) => {
      if (hasCode(error, "NO_SPACE")) this.room.noteFull(writtenBytesOf(versions));
      throw error;
    });
    const names = versions.filter(isSetting).map(({ name }) => name);
    if (hasStoredMark || names.length > 0) this.noteRecordChange(hasStoredMark ? null : names);
    this.notifyWatchers();
  }

  private noteBacklog(end: ChangesEnd): void {
    this.changeCount++;
    this.recordChanges++;
    if (end.isComplete) this.wholeAnswersCount++;
    this.notifyWatchers();
  }

  /** Most answers have nothing new, and should cause no write. */
  private knows({ seen, purged }: ChangesEnd): boolean {
    return this.table.has(seen) && covers(this.table.purged(), purged);
  }

  isDeleted(blobHash: Key): boolean {
    return this.deletionOf(blobHash) !== null;
  }

  deletionOf(blobHash: Key): Deletion | null {
    this.known.hasDeletedBlobs ??= this.table.hasDeletedBlobs();
    return this.known.hasDeletedBlobs ? this.table.deletionOf(blobHash) : null;
  }

  /** False if no blob has a mark or a tombstone. */
  get hasCleanedUp(): boolean {
    this.known.hasCleanedUp ??= this.table.hasCleanedUp();
    return this.known.hasCleanedUp;
  }
}

function isSetting({ id, bucket, name }: VersionRecord): boolean {
  return bucket === SYSTEM_BUCKET && isRecordName(name) && id !== PROPOSAL_ID;
}

function isRecordName(name: string): boolean {
  return !NO_SETTINGS.some((prefix) => name.startsWith(prefix));
}

async function* concat<T>(first: Iterable<T>, rest: AsyncIterable<T>): AsyncGenerator<T> {
  yield* first;
  yield* rest;
}

async function setAside(path: string): Promise<void> {
  for (const end of ["", "-wal", "-shm"]) await rename(path + end, `${path}.damaged${end}`).catch(() => undefined);
}

/** A disk that hangs must not let clients wait for ever. `onLateWrite` is called if such a write is made after all. */
function withLimit(writer: TableWriter, clock: Clock, late: () => Error, onLateWrite: () => void): TableWriter {
  return {
    call: (call) => {
      const writing = writer.call(call);
      if (!WRITES[call.name].isLimited) return writing;
      return withTimeout(patient(clock), WRITE_TIMEOUT_MS, writing, () => {
        writing.then(onLateWrite, () => undefined);
        return late();
      });
    },
    close: () => writer.close(),
  };
}

/** Returns a writer that runs on the calling thread, for nodes that store nothing on disk. */
function writerInPlace(table: MetadataTable): TableWriter {
  return {
    call: async (call) => callAlone(table, call),
    close: async () => undefined,
  };
}

/** Returns false if the file was never completely created. */
function hasTables(path: string): boolean {
  let table: MetadataTable | undefined;
  try {
    table = openTable(path);
    table.isComplete();
    return true;
  } catch (_noTables) {
    return false;
  } finally {
    table?.close();
  }
}

/** Undefined if the folder of the file is missing or unreadable. */
function folderOf(file: string): Stats | undefined {
  try {
    return statSync(dirname(file));
  } catch (_missingOrUnreadable) {
    return undefined;
  }
}

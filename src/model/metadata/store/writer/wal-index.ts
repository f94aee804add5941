import { statfsSync } from "node:fs";
import { dirname } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { pathToFileURL } from "node:url";
import type { Clock } from "../../../../core/async/clock.ts";
import { CaskError, fieldsOf, hasCode, messageOf } from "../../../../core/errors.ts";
import { KIB, MIB } from "../../../../core/limits.ts";
import type { Logger } from "../../../../core/log.ts";
import { isBtrfs, mayHaveBtrfsQuotas } from "../../../../core/system/statfs.ts";
import { lacksRoomBeside } from "../../../../dht/storage/fs/test-write.ts";
import { type IdleWriter, WriterThread } from "./thread.ts";

const SQLITE_IOERR_SHMMAP = 5_386;

/**
 * On Btrfs, the index is shared only with this much room, because uploads and other programs write during a
 * transaction.
 */
const MARGIN_BYTES = 16 * MIB;

/**
 * Under a quota, only a test write shows the margin. That takes milliseconds, so its result is trusted for this time.
 */
const MARGIN_TRUSTED_MS = 100;

/** The size of all other test writes before a transaction. */
const TRANSACTION_BYTES = 256 * KIB;

/** The pause after a failed attempt to move the index. For attempts to share it, it doubles up to the maximum. */
const RETRY_MS = 5_000;
const RETRY_MAX_MS = 600_000;

/** The connections of the main thread. */
export interface Readers {
  /** False if the database file was deleted or replaced, so that only the open connections still reach it. */
  isInPlace(): boolean;
  /** Whether a long read is running, which `whileDisconnected` would abort. */
  hasSnapshots(): boolean;
  whileDisconnected(work: () => void): void;
}

export interface WalIndexOptions {
  readonly path: string;
  readonly clock: Pick<Clock, "nowMs">;
  readonly log: Logger;
}

/**
 * Decides where SQLite keeps the index of its write-ahead log.
 *
 * The index is normally *shared*: it is the memory-mapped `-shm` file, through which `sqlite3` can read the database of
 * a running node. But some FUSE file systems can't map files, and a full disk may have no room for the file. Worse,
 * Btrfs needs a new block whenever a mapped page changes after it was written back. If it has none, no call can return
 * the error, so the kernel kills the process with SIGBUS. On Btrfs, each transaction therefore follows a check for
 * room.
 *
 * In these cases the index is *private*: it is on the heap, and a file lock keeps other processes out. One connection
 * with the VFS `unix-excl` arranges both, provided that no other one is open. SQLite keeps the index and the lock for
 * each file and process, so all later connections of all threads use them too, until the last one has closed.
 *
 * Nothing but SQLite may open the database file in this process, because closing any descriptor of a file drops all
 * POSIX locks on it. An outside `sqlite3` would then take itself for the only user, and delete the live log when it
 * exits. SQLite itself keeps the descriptors of closed connections open for that reason.
 */
export class WalIndex {
  private readonly options: WalIndexOptions;
  private readonly readers: () => Readers | undefined;
  private readonly isOnBtrfs: boolean;
  /** Open while the index is private. */
  private lockHolder: DatabaseSync | undefined;
  private canMap = true;
  private wantsToShare = false;
  private marginTestedMs = Number.NEGATIVE_INFINITY;
  private failedMs = Number.NEGATIVE_INFINITY;
  private sharingPauseMs = RETRY_MS;

  /** `readers` returns undefined until the main thread has opened the database. */
  constructor(options: WalIndexOptions, readers: () => Readers | undefined) {
    this.options = options;
    this.readers = readers;
    this.isOnBtrfs = isOnBtrfs(dirname(options.path));
  }

  /** Starts the writer of a database that this process has not opened yet. */
  async open(series: string): Promise<WriterThread> {
    if (this.isOnBtrfs && lacksRoomBeside(this.options.path, MARGIN_BYTES)) this.makePrivate();
    try {
      return await this.startWriter(series);
    } catch (error) {
      if (fieldsOf(fieldsOf(error)["cause"])["errcode"] === SQLITE_IOERR_SHMMAP) this.canMap = false;
      const mayHelp = !this.lockHolder && (!this.canMap || hasCode(error, "NO_SPACE"));
      if (!mayHelp) throw error;
      this.makePrivate();
      return this.startWriter(series);
    }
  }

  startWriter(series: string): Promise<WriterThread> {
    return WriterThread.start(this.options.path, series, (writer) => this.beforeWrites(writer));
  }

  /** Returns true if the next write will try to share the index again. `isLow`: the volume refuses uploads. */
  requestSharing(isLow: boolean): boolean {
    if (isLow) this.sharingPauseMs = RETRY_MS;
    const isDue = this.options.clock.nowMs() >= this.failedMs + this.sharingPauseMs;
    this.wantsToShare = this.lockHolder !== undefined && this.canMap && !isLow && isDue;
    return this.wantsToShare;
  }

  /**
   * Call it while a reader is still open. The last connection would delete the log, which a start on a full disk needs.
   */
  close(): void {
    this.lockHolder?.close();
    this.lockHolder = undefined;
  }

  private beforeWrites(writer: IdleWriter): Promise<void> | undefined {
    if (this.lockHolder) return this.wantsToShare ? this.shareIfRoom(writer) : undefined;
    return this.isOnBtrfs ? this.protectFromFullDisk(writer) : undefined;
  }

  /** Rejects with NO_SPACE if the disk is full and the index must stay shared, because another process uses it. */
  private async protectFromFullDisk(writer: IdleWriter): Promise<void> {
    const readers = this.readers();
    if (this.options.clock.nowMs() >= this.failedMs + RETRY_MS) {
      if (await this.hasMargin(writer)) return;
      if (readers?.isInPlace()) {
        await writer.disconnect();
        readers.whileDisconnected(() => this.makePrivate());
      }
    }
    if (this.lockHolder || (await writer.hasRoom({ reportedBytes: 0, testedBytes: MIB }))) return;
    throw new CaskError("NO_SPACE", "the disk is full, and another program has the database open: close that program");
  }

  private async hasMargin(writer: IdleWriter): Promise<boolean> {
    const { clock } = this.options;
    const isDue = clock.nowMs() >= this.marginTestedMs + MARGIN_TRUSTED_MS;
    const testedBytes = isDue && mayHaveBtrfsQuotas() ? MARGIN_BYTES : TRANSACTION_BYTES;
    const hasRoom = await writer.hasRoom({ reportedBytes: MARGIN_BYTES, testedBytes });
    if (isDue) this.marginTestedMs = clock.nowMs();
    return hasRoom;
  }

  private async shareIfRoom(writer: IdleWriter): Promise<void> {
    const { path, clock, log } = this.options;
    const readers = this.readers();
    this.wantsToShare = false;
    const neededBytes = this.isOnBtrfs ? 2 * MARGIN_BYTES : MIB;
    if (!readers?.isInPlace() || readers.hasSnapshots()) return;
    if (!(await writer.hasRoom({ reportedBytes: neededBytes, testedBytes: 0 }))) return;
    if (!(await writer.hasRoom({ reportedBytes: 0, testedBytes: neededBytes }))) {
      this.failedMs = clock.nowMs();
      this.sharingPauseMs = Math.min(2 * this.sharingPauseMs, RETRY_MAX_MS);
      return;
    }
    await writer.disconnect();
    this.close();
    try {
      readers.whileDisconnected(() => undefined);
      log.info({}, `the disk has room, so other programs can open ${path} again`);
    } catch (error) {
      // A start on a full disk does not get far enough to learn whether files can be mapped.
      this.canMap = fieldsOf(error)["errcode"] !== SQLITE_IOERR_SHMMAP;
      readers.whileDisconnected(() => this.makePrivate());
    }
  }

  /** This process must have no connection to the database. If another process has one, the index stays shared. */
  private makePrivate(): void {
    const { path, clock, log } = this.options;
    const reason = this.canMap ? "its disk is nearly full" : "its file system has no shared memory maps (mmap)";
    try {
      this.lockHolder = new DatabaseSync(`${pathToFileURL(path).href}?vfs=unix-excl`);
      this.lockHolder.exec("PRAGMA journal_mode = WAL; PRAGMA user_version"); // the read builds the index
      log.info({}, `other programs, such as sqlite3, can't open ${path} now, because ${reason}`);
    } catch (error) {
      this.close();
      this.failedMs = clock.nowMs();
      log.warn({}, `could not lock ${path} (${messageOf(error)}), and ${reason}: close other programs that use it`);
    }
  }
}

function isOnBtrfs(folder: string): boolean {
  try {
    return isBtrfs(statfsSync(folder));
  } catch (_reportedByTheWriter) {
    return false;
  }
}

import { access, type FileHandle, lchown, mkdir, open, readdir, rename, rm, rmdir, stat } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { SystemClock } from "../../../core/async/clock.ts";
import { CaskError, messageOf, systemCode } from "../../../core/errors.ts";
import { MIB } from "../../../core/limits.ts";
import { SystemRandom } from "../../../core/random.ts";
import { CHANGES } from "../changes/change-file.ts";
import { CONTENTS } from "../contents.ts";
import { untilAborted } from "../streams/until-aborted.ts";
import { inheritOwner } from "./folder-owner.ts";
import { TargetFull } from "./full-target.ts";
import type { Target, TargetOptions } from "./target.ts";

/** The folder in which files are written before they are renamed into place. */
const UNFINISHED = "unfinished";

/** The mode of folders that only their owner can read. */
const PRIVATE = 0o700;

const ID_BYTES = 16;
const UNFINISHED_NAME = /^[0-9a-f]{32}$/;

/** Reads and writes are large because each is handed to another thread. Up to 32 reads hold a buffer at a time. */
const READ_BYTES = MIB / 2;
const WRITE_BYTES = MIB;

/** The disk writes this much while the next bytes arrive. */
const SYNC_BYTES = 32 * MIB;

/** An unfinished file of this age was left by an interrupted backup, and is deleted. */
const UNFINISHED_FOR_MS = 2 * 86_400_000;

/** How SMB and FUSE mounts say that they can't sync a directory. */
const SYNC_UNSUPPORTED = ["EINVAL", "ENOTSUP", "ENOSYS", "ENOTTY"];

const NO_SPACE = ["ENOSPC", "EDQUOT"];

/** Backups in a folder of this machine. */
export class FolderTarget implements Target {
  readonly name: string;
  private readonly folders = new Map<string, Promise<void>>();
  /** Folders of contents whose new names are not durable yet. */
  private readonly unsynced = new Set<string>();
  private syncing: Promise<void> = Promise.resolve();
  private isClean = false;
  private readonly clock = new SystemClock();
  private readonly random = new SystemRandom();

  private readonly signal: AbortSignal | undefined;

  constructor(folder: string, { signal }: TargetOptions = {}) {
    this.signal = signal;
    this.name = resolve(folder);
  }

  async put(path: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const part = join(this.name, UNFINISHED, this.random.hex(ID_BYTES));
    const file = join(this.name, path);
    await this.attempt(async () => {
      await this.makeFolder(dirname(part));
      await this.makeFolder(dirname(file));
      await this.clean();
    });
    const handle = await this.attempt(() => open(part, "wx"));
    try {
      await this.attempt(() => inheritOwner(dirname(file), (uid, gid) => handle.chown(uid, gid)));
      await this.write(handle, untilAborted(chunks, this.signal));
      await this.attempt(async () => {
        await handle.sync();
        await handle.close();
        const isContent = path.startsWith(CONTENTS);
        if (!isContent) await this.syncContents();
        await rename(part, file);
        if (isContent) this.unsynced.add(dirname(file));
        else await syncFolder(dirname(file));
      });
    } catch (error) {
      await handle.close().catch(() => undefined);
      await rm(part, { force: true }).catch(() => undefined);
      throw error;
    }
  }

  /** One write and one sync run while the next bytes arrive. */
  private async write(handle: FileHandle, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const begin = (work: () => Promise<void>) => {
      const running = this.attempt(work);
      running.catch(() => undefined); // it is awaited later
      return running;
    };
    let writing = Promise.resolve();
    let syncing = Promise.resolve();
    let unsyncedBytes = 0;
    try {
      for await (const batch of batchesOf(chunks)) {
        await writing;
        if (unsyncedBytes >= SYNC_BYTES) {
          await syncing;
          syncing = begin(() => handle.datasync());
          unsyncedBytes = 0;
        }
        writing = begin(() => append(handle, batch));
        unsyncedBytes += sizeOf(batch);
      }
      await writing;
      await syncing;
    } finally {
      await writing.catch(() => undefined); // the caller closes the file
    }
  }

  /**
   * Makes the directory entries of new contents durable, with one sync for each folder. This must precede the write of
   * a snapshot, which could otherwise survive a power cut that its contents don't.
   *
   * After a failed sync, entries may be lost without a trace, so all later calls fail too.
   */
  private syncContents(): Promise<void> {
    this.syncing = this.syncing.then(async () => {
      for (const folder of [...this.unsynced]) {
        this.unsynced.delete(folder);
        await syncFolder(folder);
      }
    });
    return this.syncing;
  }

  async get(path: string): Promise<AsyncIterable<Uint8Array> | null> {
    const file = await this.attempt<FileHandle | null>(() => open(join(this.name, path)), null);
    return file && this.read(file);
  }

  private async *read(file: FileHandle): AsyncGenerator<Uint8Array> {
    try {
      const { size } = await file.stat();
      for (let position = 0; position < size;) {
        const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(Math.min(READ_BYTES, size - position)));
        if (bytesRead === 0) return;
        position += bytesRead;
        yield buffer.subarray(0, bytesRead);
      }
    } catch (error) {
      throw this.failed(error);
    } finally {
      await file.close();
    }
  }

  async *list(folder: string): AsyncGenerator<string> {
    const entries = await this.attempt(() => readdir(join(this.name, folder), { withFileTypes: true }), []);
    // A killed backup may not have synced the contents that the next one finds.
    if (folder.startsWith(CONTENTS) && entries.length > 0) this.unsynced.add(join(this.name, folder));
    for (const entry of entries) {
      const path = join(folder, entry.name);
      if (entry.isDirectory()) yield* this.list(path);
      else yield path;
    }
  }

  async delete(path: string): Promise<void> {
    const file = join(this.name, path);
    await this.attempt(() => rm(file, { force: true }));
    // Each snapshot has a folder of change files, which goes with the last of them.
    if (path.startsWith(CHANGES)) await rmdir(dirname(file)).catch(() => undefined);
  }

  async exists(path: string): Promise<boolean> {
    const file = join(this.name, path);
    const exists = await this.attempt(() => access(file).then(() => true), false);
    // A killed backup may not have synced the content that the next one finds.
    if (exists && path.startsWith(CONTENTS)) this.unsynced.add(dirname(file)).add(join(this.name, CONTENTS));
    return exists;
  }

  /** Another process may be writing its lock just now. That attempt then fails, as it would have at the held lock. */
  async deleteUnfinished(): Promise<void> {
    const folder = join(this.name, UNFINISHED);
    for (const name of await this.attempt(() => readdir(folder), [])) {
      if (UNFINISHED_NAME.test(name)) await this.attempt(() => rm(join(folder, name), { force: true }));
    }
  }

  /** Never makes the parent of the target: it may be missing because a disk is not mounted. */
  private makeFolder(folder: string): Promise<void> {
    const make = async () => {
      if (folder !== this.name) await this.makeFolder(dirname(folder));
      try {
        await mkdir(folder, { mode: PRIVATE });
      } catch (error) {
        if (systemCode(error) === "EEXIST") return;
        this.folders.delete(folder);
        const advice = `${dirname(folder)} does not exist: mount the disk, or create that folder`;
        throw systemCode(error) === "ENOENT" ? new Error(advice) : error;
      }
      await inheritOwner(dirname(folder), (uid, gid) => lchown(folder, uid, gid));
      await syncFolder(dirname(folder));
    };
    const made = this.folders.get(folder) ?? make();
    this.folders.set(folder, made);
    return made;
  }

  private async clean(): Promise<void> {
    if (this.isClean) return;
    this.isClean = true;
    for (const name of await readdir(join(this.name, UNFINISHED))) {
      const path = join(this.name, UNFINISHED, name);
      const stats = await stat(path).catch(() => null); // another backup may have completed it
      if (!stats || this.clock.wallMs() - stats.mtimeMs <= UNFINISHED_FOR_MS) continue;
      await rm(path, { force: true }).catch(() => undefined); // it may belong to another program
    }
  }

  /** Converts errors to STORAGE_FAILED. If the file does not exist and `absent` is given, returns that instead. */
  private async attempt<T>(work: () => Promise<T>, absent?: T): Promise<T> {
    try {
      return await work();
    } catch (error) {
      if (absent !== undefined && systemCode(error) === "ENOENT") return absent;
      throw this.failed(error);
    }
  }

  private failed(error: unknown): CaskError {
    const message = `the backup in ${this.name}: ${messageOf(error)}`;
    const isFull = NO_SPACE.includes(systemCode(error) ?? "");
    return isFull ? new TargetFull(message, error) : new CaskError("STORAGE_FAILED", message, error);
  }
}

async function append(handle: FileHandle, batch: readonly Uint8Array[]): Promise<void> {
  const { bytesWritten } = await handle.writev(batch);
  // After a short write, the next one stores the rest, or says why it can't.
  if (bytesWritten < sizeOf(batch)) await handle.writeFile(Buffer.concat(batch).subarray(bytesWritten));
}

async function* batchesOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array[]> {
  let batch: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of chunks) {
    batch.push(chunk);
    bytes += chunk.length;
    if (bytes < WRITE_BYTES) continue;
    yield batch;
    batch = [];
    bytes = 0;
  }
  if (bytes > 0) yield batch;
}

function sizeOf(batch: readonly Uint8Array[]): number {
  return batch.reduce((sum, { length }) => sum + length, 0);
}

async function syncFolder(folder: string): Promise<void> {
  const handle = await open(folder);
  try {
    await handle.sync();
  } catch (error) {
    if (!SYNC_UNSUPPORTED.includes(systemCode(error) ?? "")) throw error;
  } finally {
    await handle.close();
  }
}

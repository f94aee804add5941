import { constants } from "node:fs";
import { dirname } from "node:path";
import { type Key, keyOfBytes } from "../../../core/key.ts";
import { WHOLE_BLOB_MAX_BYTES } from "../../../core/limits.ts";
import { memorySizes } from "../../../core/memory/budget.ts";
import { ByteBudget } from "../../../core/memory/byte-budget.ts";
import type { Random } from "../../../core/random.ts";
import { ReadLimit } from "../../../core/threads/read-limit.ts";
import type { CommitOutcome, Generation, Stat, StoredBlob } from "../backend.ts";
import { type Comparison, commitOver, compare } from "../fs/commit-rule.ts";
import { DirectFiles } from "../fs/direct-io.ts";
import { type FileSystem, syncFolder, syncFoldersUpTo, systemFiles, withFile } from "../fs/file-system.ts";
import { lockFolder, type TakeLock } from "../fs/folder-lock.ts";
import { type Layout, removeEmptyParents } from "../fs/layout.ts";
import type { StagedBytes } from "../fs/staged-file.ts";
import { Staging } from "../fs/staging.ts";
import { isUnreadable, storageFailure } from "../fs/storage-error.ts";
import { Ballast } from "./ballast.ts";
import { type BlobFile, openBlobFile, statBlobFile, UnreadableFile } from "./blob-file.ts";
import { FingerprintFiles } from "./fingerprint-files.ts";
import { DiskListing } from "./listing.ts";
import { type OpenRoot, openRoot } from "./open-folder.ts";
import { Quarantine } from "./quarantine.ts";

export interface FileStoreOptions {
  readonly root: string;
  readonly random: Random;
  readonly onNotice: (message: string) => void;
  readonly stageBudget?: ByteBudget;
  readonly files?: FileSystem;
  /** With false, all files are written through the page cache. */
  readonly directIo?: boolean;
  /** Locks need a real file. Tests with simulated files pass in their own. */
  readonly takeLock?: TakeLock;
}

type Existing = { readonly is: Comparison; readonly isLegacy: boolean; readonly path: string };

/** The blobs of a data folder that are files. The caller must serialise changes of a key. */
export class FileStore {
  private readonly options: Required<FileStoreOptions>;
  readonly root: OpenRoot;
  readonly quarantined: Quarantine;
  readonly ballast: Ballast;
  readonly staging: Staging;
  readonly fingerprints: FingerprintFiles;
  readonly readBudget = new ByteBudget(memorySizes().largeReadBytes);
  readonly readLimit = new ReadLimit();
  /**
   * After a failed sync the kernel may have dropped bytes, and reports the next sync as a success.
   * So until a restart, an existing file is written again, not only synced.
   */
  private syncHasFailed = false;

  private constructor(
    options: Required<FileStoreOptions>,
    root: OpenRoot,
    quarantined: Quarantine,
    onFull: () => void,
  ) {
    this.options = options;
    this.root = root;
    this.quarantined = quarantined;
    const { files, directIo, random, onNotice, stageBudget: budget } = options;
    const { layout } = root;
    this.fingerprints = new FingerprintFiles(files, layout, onNotice);
    const direct = directIo ? new DirectFiles(files) : null;
    this.ballast = new Ballast(files, layout.ballast, onFull);
    this.staging = new Staging(
      { files, direct, layout, random, budget, readBudget: this.readBudget, onNotice },
      onFull,
      this.ballast,
    );
  }

  get files(): FileSystem {
    return this.options.files;
  }

  get layout(): Layout {
    return this.root.layout;
  }

  /** `onFull` is called whenever a write has found the disk full. */
  static async open(options: FileStoreOptions, onFull: () => void): Promise<FileStore> {
    const complete = {
      files: systemFiles,
      directIo: true,
      takeLock: lockFolder,
      stageBudget: new ByteBudget(memorySizes().stagedBytes),
      ...options,
    };
    const root = await openRoot(complete);
    try {
      const quarantined = new Quarantine(complete.files, root.layout, options.random);
      await quarantined.load();
      return new FileStore(complete, root, quarantined, onFull);
    } catch (error) {
      root.lock.release();
      throw storageFailure(error, `opening ${options.root}`);
    }
  }

  get(key: Key): Promise<StoredBlob | null> {
    return openBlobFile(this, key);
  }

  stat(key: Key): Promise<Stat | null> {
    return statBlobFile(this.files, this.layout, key);
  }

  delete(key: Key, generation: Generation): Promise<boolean> {
    return this.removeIfStill(key, generation, (path) => this.files.unlink(path));
  }

  quarantine(key: Key, generation: Generation): Promise<boolean> {
    return this.removeIfStill(key, generation, (path) => this.quarantined.take(key, path));
  }

  /** Puts bytes into quarantine that were not a file. */
  quarantineBytes(key: Key, bytes: Uint8Array): Promise<void> {
    return this.withStagedBytes(bytes, `moving a replica of ${key} to quarantine`, async (staged) => {
      await this.quarantined.take(key, await staged.toDurableFile());
      staged.moved();
    });
  }

  probe(): Promise<void> {
    return this.withStagedBytes(Buffer.from("probe"), "writing a test file", (staged) => staged.toDurableFile());
  }

  /** The file is deleted afterwards, unless `use` has moved it. */
  private async withStagedBytes(bytes: Uint8Array, doing: string, use: (staged: StagedBytes) => Promise<unknown>) {
    const stage = await this.staging.begin(async (_key, staged) => {
      await use(staged);
      return "stored";
    });
    try {
      await stage.write(bytes);
      await stage.commit(keyOfBytes(bytes));
    } catch (error) {
      throw storageFailure(error, doing);
    } finally {
      await stage.abort();
    }
  }

  keys(from?: Key, to?: Key): AsyncGenerator<Key> {
    return new DiskListing(this.files, this.layout).keys(from, to);
  }

  /** Must be called last: another process may use the folder from now on. */
  release(): void {
    this.root.lock.release();
  }

  /** `isAbsent`: the caller knows that the key is absent, so no lookup is needed. */
  async commit(key: Key, staged: StagedBytes, isAbsent = false): Promise<CommitOutcome> {
    try {
      if (!isAbsent) return await this.decide(key, staged);
      await this.place(key, staged);
      return "stored";
    } catch (error) {
      throw storageFailure(error, `storing ${key}`);
    }
  }

  private async decide(key: Key, staged: StagedBytes): Promise<CommitOutcome> {
    const existing = await this.examine(key, staged);
    return commitOver(key, existing.is, {
      place: () => this.place(key, staged),
      confirm: async () => {
        if (!(await this.isSynced(key, existing.path))) await this.rewrite(key, staged, existing);
      },
      replace: () => this.replace(key, staged, existing),
    });
  }

  private async examine(key: Key, staged: StagedBytes): Promise<Existing> {
    const { layout } = this;
    let copy: BlobFile | null;
    try {
      copy = await openBlobFile(this, key);
    } catch (error) {
      if (!(error instanceof UnreadableFile)) throw error;
      return { is: "corrupt", isLegacy: error.isLegacy, path: error.path };
    }
    if (!copy) return { is: "absent", isLegacy: false, path: layout.blob(key) };
    try {
      return { is: await judge(copy, key, staged), isLegacy: copy.isLegacy, path: copy.path };
    } finally {
      await copy.close();
    }
  }

  /** Syncs, renames, syncs the folder: the name never refers to an incomplete blob. */
  private async place(key: Key, staged: StagedBytes): Promise<void> {
    const { files, layout } = this;
    const path = layout.blob(key);
    await files.rename(await staged.toDurableFile(), path);
    staged.moved();
    try {
      await syncFolder(files, layout.folder(key));
    } catch (error) {
      this.syncHasFailed = true;
      // A replica that may be lost in a power cut must not be counted.
      await files.unlink(path).catch((unlinkError: unknown) => {
        throw new AggregateError([error, unlinkError], `could neither sync ${path} nor remove it`);
      });
      throw error;
    }
  }

  private async replace(key: Key, staged: StagedBytes, corrupt: Existing): Promise<void> {
    const { files, layout, quarantined } = this;
    await staged.toDurableFile(); // on a full disk the old replica stays in place
    await quarantined.take(key, corrupt.path);
    if (corrupt.isLegacy) await removeEmptyParents(files, corrupt.path, layout.folder(key));
    await this.place(key, staged);
  }

  /** Replaces a file with the same bytes that may only exist in the page cache. */
  private async rewrite(key: Key, staged: StagedBytes, unsynced: Existing): Promise<void> {
    const { files, layout } = this;
    await files.rename(await staged.toDurableFile(), layout.blob(key));
    staged.moved();
    await syncFolder(files, layout.folder(key));
    if (!unsynced.isLegacy) return;
    await files.unlink(unsynced.path); // otherwise deleting the new file would bring this one back
    await removeEmptyParents(files, unsynced.path, layout.folder(key));
  }

  private async isSynced(key: Key, path: string): Promise<boolean> {
    const { files, layout } = this;
    if (this.syncHasFailed) return false;
    try {
      await withFile(files, path, constants.O_RDONLY, (handle) => handle.sync());
      await syncFoldersUpTo(files, dirname(path), layout.folder(key));
      return true;
    } catch (_whatever) {
      this.syncHasFailed = true; // the bytes are written again, which settles it
      return false;
    }
  }

  /** `take` must remove the file from its folder. */
  private async removeIfStill(
    key: Key,
    generation: Generation,
    take: (path: string) => Promise<void>,
  ): Promise<boolean> {
    const { files, layout } = this;
    const copy = await statBlobFile(files, layout, key);
    if (copy?.generation !== generation) return false;
    if (copy.sizeBytes > WHOLE_BLOB_MAX_BYTES) await this.fingerprints.remove(key);
    try {
      await take(copy.path);
      if (copy.isLegacy) await removeEmptyParents(files, copy.path, layout.folder(key));
      else await syncFolder(files, dirname(copy.path));
      return true;
    } catch (error) {
      throw storageFailure(error, `removing ${copy.path}`);
    }
  }
}

async function judge(copy: BlobFile, key: Key, staged: StagedBytes): Promise<Comparison> {
  try {
    return await compare(key, { sizeBytes: copy.sizeBytes, chunks: () => readable(copy) }, staged);
  } catch (error) {
    if (error instanceof UnreadableFile) return "corrupt";
    throw error;
  }
}

/** Marks errors of the existing replica, because the staged bytes are read at the same time. */
async function* readable(copy: BlobFile): AsyncGenerator<Uint8Array> {
  try {
    yield* copy.chunks();
  } catch (error) {
    throw isUnreadable(error) ? new UnreadableFile(copy, error) : error;
  }
}

import { constants } from "node:fs";
import { KeyedMutex } from "../../../core/async/keyed-mutex.ts";
import { hasCode } from "../../../core/errors.ts";
import { MIB } from "../../../core/limits.ts";
import { ballastBytesOf, copyRoomOf, type VolumeSpace } from "../../../core/space-policy.ts";
import { isBtrfs } from "../../../core/system/statfs.ts";
import { type FileSystem, withFile, writeAll } from "../fs/file-system.ts";
import { isNoSpace } from "../fs/storage-error.ts";
import { incompressibleChunk, measureRoom } from "../fs/test-write.ts";

/** The ballast is released in steps, because the program that has filled the disk may take what cask leaves. */
export const BALLAST_STEP_BYTES = MIB;

/** The ballast grows by at most this much at a time, so that a short-lived node writes little. */
const GROWTH_MAX_BYTES = 8 * MIB;

/** A file that holds space for deletions and compaction, in case another program fills the disk. */
export class Ballast {
  /** Counts as free space. */
  sizeBytes = 0;
  /** Called when a write has found the disk full: one that asks for ballast, or one of the ballast itself. */
  private readonly onFull: () => void;
  private readonly files: FileSystem;
  private readonly path: string;
  private readonly changes = new KeyedMutex();
  private releasing: Promise<boolean> | undefined;

  constructor(files: FileSystem, path: string, onFull: () => void) {
    this.onFull = onFull;
    this.files = files;
    this.path = path;
  }

  /** Never rejects: a ballast that is missing or unreadable holds no space that cask could use. */
  async measure(): Promise<void> {
    const stats = await this.files.stat(this.path).catch(() => null);
    this.sizeBytes = stats?.size ?? 0;
  }

  /** Brings the ballast closer to its size, as far as there is room. Never rejects: the next call tries again. */
  rebuild(volume: VolumeSpace): Promise<void> {
    return this.changes.run("", async () => {
      await this.measure();
      const fullBytes = ballastBytesOf(volume);
      const nextBytes = Math.min(fullBytes, copyRoomOf(volume), this.sizeBytes + GROWTH_MAX_BYTES);
      if (this.sizeBytes > fullBytes) await this.shrinkTo(fullBytes);
      else if (this.sizeBytes < nextBytes) {
        await this.growTo(nextBytes).catch((error: unknown) => {
          if (isNoSpace(error)) this.onFull();
          return this.measure();
        });
      }
    });
  }

  /** Returns how many of `wantedBytes` the ballast and a test file at `testPath` can hold together. */
  measureRoom(testPath: string, wantedBytes: number): Promise<number> {
    return this.changes.run(
      "",
      async () => this.sizeBytes + (await measureRoom(this.files, testPath, wantedBytes - this.sizeBytes)),
    );
  }

  /** Frees one step, which concurrent callers share. Returns false if no more than `keptBytes` are left. */
  release(keptBytes = 0): Promise<boolean> {
    this.onFull();
    if (keptBytes > 0 && this.sizeBytes <= keptBytes) return this.releasing ?? Promise.resolve(false);
    this.releasing ??= this.changes
      .run("", async () => {
        const beforeBytes = this.sizeBytes;
        if (beforeBytes > keptBytes) await this.freeDownTo(Math.max(keptBytes, beforeBytes - BALLAST_STEP_BYTES));
        return this.sizeBytes < beforeBytes;
      })
      .finally(() => {
        this.releasing = undefined;
      });
    return this.releasing;
  }

  /** Repeats `work` while it rejects with NO_SPACE and some ballast is left. */
  async spendOn<T>(work: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await work();
      } catch (error) {
        if (!hasCode(error, "NO_SPACE") || !(await this.release())) throw error;
      }
    }
  }

  /** Needs no sync, because a file system reserves the space when it accepts a write. */
  private growTo(sizeBytes: number): Promise<void> {
    return withFile(this.files, this.path, constants.O_WRONLY | constants.O_CREAT, async (handle) => {
      while (this.sizeBytes < sizeBytes) {
        const chunk = incompressibleChunk(sizeBytes - this.sizeBytes);
        await writeAll(handle, chunk, this.sizeBytes);
        this.sizeBytes += chunk.length;
      }
    });
  }

  /**
   * Btrfs frees an extent only when no part of it is used, and the whole ballast may be one extent. A truncation also
   * needs space there, so it can fail on a full disk or at a quota, whereas a deletion may use a reserve of the file
   * system. So on Btrfs the file is deleted, and `rebuild` soon takes half of the space back.
   */
  private async freeDownTo(sizeBytes: number): Promise<void> {
    const isOnBtrfs = await this.files.statfs(this.path).then(isBtrfs, () => false);
    if (!isOnBtrfs) return this.shrinkTo(sizeBytes);
    this.sizeBytes = 0;
    await this.files.unlink(this.path).catch(() => this.measure());
  }

  private async shrinkTo(sizeBytes: number): Promise<void> {
    this.sizeBytes = sizeBytes;
    await withFile(this.files, this.path, constants.O_WRONLY, async (handle) => {
      await handle.truncate(sizeBytes);
      await handle.sync(); // a journaling file system reuses the blocks only after that
    }).catch(() => this.measure());
  }
}

/**
 * A drive can be detached under a running node, as by `umount -l`. The paths of the node then lead to the bare mount
 * point, and whatever it writes there disappears when the drive is back. So a node creates files only in the very
 * folders that it has opened, and ends when one of them stays away.
 */
import { constants, type PathLike, type Stats } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import path from "node:path";
import type { Clock } from "../../../core/async/clock.ts";
import { CaskError } from "../../../core/errors.ts";
import type { FileSystem } from "./file-system.ts";
import { isAbsent } from "./storage-error.ts";

const CHECK_EVERY_MS = 2_000;

/** Unlike the other reasons for a node to end, a restart cures this one once the drive is back. */
export class FolderGone extends CaskError {
  constructor(folder: string) {
    super(
      "BAD_ROOT",
      `${folder} was unmounted, deleted or replaced while the node was running, so the node stops. Mount its drive, and start the node again`,
    );
  }
}

interface PinnedFolder {
  readonly folder: string;
  /** While it is open, no other folder can get its inode. */
  readonly handle: FileHandle;
  readonly opened: Stats;
}

export class PinnedFolders {
  /** Creates nothing below the path of a folder that is gone, and rejects with ENOENT instead. */
  readonly files: FileSystem;
  private readonly inner: FileSystem;
  private readonly pinned: PinnedFolder[] = [];
  private readonly closing = new AbortController();

  constructor(files: FileSystem) {
    this.inner = files;
    const open: FileSystem["open"] = (file, flags, mode) => {
      const creates = typeof flags === "number" ? (flags & constants.O_CREAT) !== 0 : /[wa]/.test(flags ?? "");
      return creates
        ? this.assertInPlace(file).then(() => files.open(file, flags, mode))
        : files.open(file, flags, mode);
    };
    const mkdir = async (...args: Parameters<FileSystem["mkdir"]>) => {
      await this.assertInPlace(args[0]);
      return files.mkdir(...args);
    };
    this.files = { ...files, open, mkdir: mkdir as FileSystem["mkdir"] };
  }

  async pin(folder: string): Promise<void> {
    const handle = await this.inner.open(folder, constants.O_RDONLY | constants.O_DIRECTORY);
    this.pinned.push({ folder, handle, opened: await handle.stat() });
  }

  /** Resolves once a folder has been gone for `graceMs`, or with null after `close`. */
  async lost(clock: Pick<Clock, "nowMs" | "sleep">, graceMs: number): Promise<FolderGone | null> {
    const { signal } = this.closing;
    let inPlaceMs = clock.nowMs();
    for (;;) {
      await clock.sleep(CHECK_EVERY_MS, signal).catch(() => undefined);
      const gone = signal.aborted ? undefined : await this.firstGone(this.pinned);
      if (signal.aborted) return null;
      if (gone === undefined) inPlaceMs = clock.nowMs();
      else if (clock.nowMs() >= inPlaceMs + graceMs) return new FolderGone(gone);
    }
  }

  async close(): Promise<void> {
    this.closing.abort();
    await Promise.all(this.pinned.map(({ handle }) => handle.close()));
  }

  private async assertInPlace(file: PathLike): Promise<void> {
    const holding = this.pinned.filter(({ folder }) => `${String(file)}${path.sep}`.startsWith(`${folder}${path.sep}`));
    const gone = await this.firstGone(holding);
    if (gone !== undefined) throw Object.assign(new Error(`${gone} is not in its place any more`), { code: "ENOENT" });
  }

  private async firstGone(folders: readonly PinnedFolder[]): Promise<string | undefined> {
    for (const each of folders) if (!(await this.mayBeInPlace(each))) return each.folder;
    return undefined;
  }

  /** An I/O error shows a failing drive, whose node still serves what it can read. */
  private async mayBeInPlace({ folder, handle, opened }: PinnedFolder): Promise<boolean> {
    try {
      const named = await this.inner.stat(folder);
      // Some FUSE and network file systems renumber their inodes.
      return isSameFile(named, opened) || isSameFile(named, await handle.stat());
    } catch (error) {
      return !isAbsent(error);
    }
  }
}

export function isSameFile(a: Stats | undefined, b: Stats | undefined): boolean {
  return a?.ino === b?.ino && a?.dev === b?.dev;
}

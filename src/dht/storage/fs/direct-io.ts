import { constants } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { systemCode } from "../../../core/errors.ts";
import { paddedForDirectIo } from "../../../core/memory/buffer-pool.ts";
import { type FileSystem, removeIfThere, writeAll } from "./file-system.ts";

/** Writes past the page cache, because filling it can dominate the time of a large upload. */
export class DirectFiles {
  private readonly files: FileSystem;
  /** False once the filesystem has rejected O_DIRECT. */
  private isSupported = constants.O_DIRECT !== undefined;

  constructor(files: FileSystem) {
    this.files = files;
  }

  /**
   * Opens an existing file a second time, for `tryWrite`. Returns null if not possible: the caller then writes through
   * the page cache, which also reports a failing disk.
   */
  async reopen(path: string): Promise<FileHandle | null> {
    if (!this.isSupported) return null;
    return this.files.open(path, constants.O_WRONLY | constants.O_DIRECT).catch(() => null);
  }

  /** Returns false if the file system refuses such a write. Does not sync. */
  async tryWrite(handle: FileHandle, blocks: Uint8Array, position: number): Promise<boolean> {
    try {
      await writeAll(handle, blocks, position);
      return true;
    } catch (error) {
      if (systemCode(error) === "EINVAL") return false;
      throw error;
    }
  }

  /** Returns null if not possible. Does not sync. */
  async create(path: string, bytes: Uint8Array): Promise<FileHandle | null> {
    const blocks = paddedForDirectIo(bytes);
    if (!this.isSupported || bytes.length === 0 || !blocks) return null;
    let handle: FileHandle | undefined;
    try {
      handle = await this.files.open(
        path,
        constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_DIRECT,
        0o644,
      );
      await writeAll(handle, blocks, 0);
      if (blocks.length > bytes.length) await handle.truncate(bytes.length);
      return handle;
    } catch (error) {
      await handle?.close();
      if (systemCode(error) !== "EINVAL") throw error;
      this.isSupported = false;
      await removeIfThere(this.files, path); // Linux creates the file even if it then rejects the flag
      return null;
    }
  }
}

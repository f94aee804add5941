import { constants } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import * as promises from "node:fs/promises";
import { dirname } from "node:path";
import { systemCode } from "../../../core/errors.ts";
import { isAbsent } from "./storage-error.ts";

/** Passed in, so that tests can observe the order of operations and let single ones fail. */
export type FileSystem = Pick<
  typeof promises,
  "lstat" | "mkdir" | "open" | "readdir" | "readFile" | "rename" | "rmdir" | "stat" | "statfs" | "unlink"
>;

export const systemFiles: FileSystem = promises;

/** Opens a file, and closes it after `work`. */
export async function withFile<T>(
  files: Pick<FileSystem, "open">,
  path: string,
  flags: number,
  work: (handle: FileHandle) => Promise<T>,
): Promise<T> {
  const handle = await files.open(path, flags, 0o644);
  try {
    return await work(handle);
  } finally {
    await handle.close();
  }
}

/** Makes the names in a folder durable. Without it a renamed file can be lost in a power cut. */
export function syncFolder(files: FileSystem, folder: string): Promise<void> {
  return withFile(files, folder, constants.O_RDONLY | constants.O_DIRECTORY, (handle) => handle.sync());
}

export async function syncFoldersUpTo(files: FileSystem, folder: string, top: string): Promise<void> {
  for (let at = folder; at.startsWith(top); at = dirname(at)) await syncFolder(files, at);
}

/** A process that created some of the parents may have been killed before syncing them. */
export async function syncFoldersAbove(files: FileSystem, root: string): Promise<void> {
  const { dev } = await files.stat(root);
  for (let at = dirname(root); (await files.stat(at)).dev === dev; at = dirname(at)) {
    await syncFolder(files, at).catch((error: unknown) => {
      // owned by somebody else, so this program did not create it
      if (systemCode(error) !== "EACCES") throw error;
    });
    if (at === dirname(at)) return;
  }
}

export async function writeAll(handle: FileHandle, bytes: Uint8Array, position: number): Promise<void> {
  for (let done = 0; done < bytes.length;) {
    const { bytesWritten } = await handle.write(bytes, done, bytes.length - done, position + done);
    done += bytesWritten;
  }
}

/** Rejects if that can't be determined. */
export async function exists(files: Pick<FileSystem, "lstat">, path: string): Promise<boolean> {
  try {
    await files.lstat(path);
    return true;
  } catch (error) {
    if (isAbsent(error)) return false;
    throw error;
  }
}

/** Makes a durable file whose name is all that counts. */
export async function makeEmpty(files: FileSystem, path: string): Promise<void> {
  await withFile(files, path, constants.O_WRONLY | constants.O_CREAT, async () => undefined);
  await syncFolder(files, dirname(path));
}

export async function removeIfThere(files: Pick<FileSystem, "unlink">, path: string): Promise<void> {
  try {
    await files.unlink(path);
  } catch (error) {
    if (!isAbsent(error)) throw error;
  }
}

/** After a crash the file has either the old or the new content. Durable when it resolves. */
export async function replaceFile<T>(
  files: FileSystem,
  file: string,
  write: (handle: FileHandle) => Promise<T>,
): Promise<T> {
  const temporary = `${file}.new`;
  const flags = constants.O_WRONLY | constants.O_CREAT | constants.O_TRUNC;
  const result = await withFile(files, temporary, flags, async (handle) => {
    const written = await write(handle);
    await handle.sync();
    return written;
  });
  await files.rename(temporary, file);
  await syncFolder(files, dirname(file));
  return result;
}

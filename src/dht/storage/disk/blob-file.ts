import { type BigIntStats, constants } from "node:fs";
import { CaskError, messageOf } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import type { ByteBudget } from "../../../core/memory/byte-budget.ts";
import type { ReadLimit } from "../../../core/threads/read-limit.ts";
import type { Generation, Stat, StoredBlob } from "../backend.ts";
import type { FileSystem } from "../fs/file-system.ts";
import type { Layout } from "../fs/layout.ts";
import { readRange } from "../fs/read-range.ts";
import { SharedFile } from "../fs/shared-file.ts";
import { isAbsent, isUnreadable, storageFailure } from "../fs/storage-error.ts";

/** O_NONBLOCK: do not hang on a named pipe. O_NOFOLLOW: do not serve links, which listings skip. */
export const READ_FLAGS = constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW;

export interface Located extends Stat {
  readonly path: string;
  readonly isLegacy: boolean;
}

/** STORAGE_FAILED because of this one file, which the disk can't read. */
export class UnreadableFile extends CaskError {
  readonly path: string;
  readonly isLegacy: boolean;

  constructor({ path, isLegacy }: Pick<Located, "path" | "isLegacy">, cause: unknown) {
    super("STORAGE_FAILED", `${path} can't be read: ${messageOf(cause)}`, cause);
    this.path = path;
    this.isLegacy = isLegacy;
  }
}

/** Reads the file that was opened, even if it is deleted or replaced in the meantime. */
export type BlobFile = StoredBlob & Located;

/** Where to look for blobs. `readBudget`: the budget of all readers of large blobs. */
export interface BlobFileOptions {
  readonly files: FileSystem;
  readonly layout: Layout;
  readonly readBudget: ByteBudget;
  readonly readLimit: ReadLimit;
}

/** Returns null if the blob is absent in both layouts. Rejects if that can't be determined. */
export async function openBlobFile(options: BlobFileOptions, key: Key): Promise<BlobFile | null> {
  const { files, layout, readBudget, readLimit } = options;
  return firstPresent(files, layout, key, async (path, isLegacy) => {
    const handle = await files.open(path, READ_FLAGS);
    try {
      const place = located(await handle.stat({ bigint: true }), path, isLegacy);
      const file = new SharedFile(handle);
      const inTurn = (read: () => Promise<Buffer>) => readLimit.run(`${key} ${place.generation}`, read, file.closed);
      return {
        ...place,
        chunks: (start = 0, end = place.sizeBytes - 1) => readRange({ handle, start, end, path, readBudget, inTurn }),
        borrow: (use) => file.borrow(use),
        close: () => file.close(),
      };
    } catch (error) {
      await handle.close();
      throw error;
    }
  });
}

export async function statBlobFile(files: FileSystem, layout: Layout, key: Key): Promise<Located | null> {
  return firstPresent(files, layout, key, async (path, isLegacy) =>
    located(await files.lstat(path, { bigint: true }), path, isLegacy),
  );
}

type Look<T> = (path: string, isLegacy: boolean) => Promise<T>;

async function firstPresent<T>(files: FileSystem, layout: Layout, key: Key, look: Look<T>): Promise<T | null> {
  try {
    const found =
      (await unlessAbsent(look, layout.blob(key), false)) ?? (await unlessAbsent(look, layout.legacyBlob(key), true));
    if (found !== null) return found;
    await assertFolder(files, layout.folder(key));
    return null;
  } catch (error) {
    throw storageFailure(error, `looking for ${key}`);
  }
}

async function unlessAbsent<T>(look: Look<T>, path: string, isLegacy: boolean): Promise<T | null> {
  try {
    return await look(path, isLegacy);
  } catch (error) {
    if (isAbsent(error)) return null;
    throw isUnreadable(error) ? new UnreadableFile({ path, isLegacy }, error) : error;
  }
}

/** Created at start. A missing folder means a damaged disk, so its blobs are not "absent". */
async function assertFolder(files: FileSystem, folder: string): Promise<void> {
  const stats = await files.stat(folder);
  if (!stats.isDirectory()) throw new CaskError("STORAGE_FAILED", `${folder} is not a folder`);
}

function located(stats: BigIntStats, path: string, isLegacy: boolean): Located {
  return { path, isLegacy, ...statOfFile(stats, path) };
}

/** Throws STORAGE_FAILED for anything but a regular file. */
export function statOfFile(stats: BigIntStats, path: string): Stat {
  if (!stats.isFile()) throw new CaskError("STORAGE_FAILED", `${path} is not a file: move it away`);
  const generation = `${stats.ino}-${stats.size}-${stats.mtimeNs}-${stats.ctimeNs}` as Generation;
  return { sizeBytes: Number(stats.size), generation };
}

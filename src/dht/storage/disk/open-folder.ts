import { basename, join, resolve } from "node:path";
import { CaskError, messageOf, systemCode } from "../../../core/errors.ts";
import { quotedPath } from "../../../core/printable.ts";
import type { Random } from "../../../core/random.ts";
import { readCopied, writeCopied } from "../fs/copied-file.ts";
import { exists, type FileSystem, syncFolder, syncFoldersAbove } from "../fs/file-system.ts";
import type { HeldLock, TakeLock } from "../fs/folder-lock.ts";
import { FORMAT, folderNames, Layout, SEGMENTS_FORMAT } from "../fs/layout.ts";
import { isNoSpace, storageFailure } from "../fs/storage-error.ts";
import { parseVolumeRecord, STORE_BYTES, type VolumeRecord } from "../fs/volume-record.ts";

/** The content of `cask.json`. */
export interface RootSettings extends VolumeRecord {
  /** The highest segment that was ever created, so that a start notices if it is missing. */
  readonly lastSegment?: number;
}

export interface OpenRootOptions {
  readonly root: string;
  readonly random: Random;
  readonly files: FileSystem;
  readonly onNotice: (message: string) => void;
  readonly takeLock: TakeLock;
}

/** A locked data folder with all subfolders created and synced. */
export interface OpenRoot {
  readonly layout: Layout;
  readonly settings: RootSettings;
  readonly lock: HeldLock;
}

/** Rejects with ROOT_IN_USE, BAD_ROOT, or NO_SPACE (only for a new folder). */
export async function openRoot(options: OpenRootOptions): Promise<OpenRoot> {
  const { random, files, onNotice, takeLock } = options;
  const layout = new Layout(resolve(options.root));
  await makeRoot(files, layout);
  const lock = takeLock(layout.lock, layout.root);
  try {
    const known = await readSettings(files, layout);
    const madeCount = await makeFolders(files, layout);
    if (known !== null && madeCount > 0) onNotice(lostFolders(madeCount, layout));
    await removeLeftovers(files, layout);
    await lookForSibling(files, layout, onNotice);
    const settings = known ?? { format: FORMAT, store: random.hex(STORE_BYTES) };
    if (!known) await writeSettings(files, layout, settings); // last, so that a folder with this file is complete
    return { layout, settings, lock };
  } catch (error) {
    lock.release();
    throw refusal(error, layout.root);
  }
}

async function makeRoot(files: FileSystem, layout: Layout): Promise<void> {
  try {
    await files.mkdir(layout.root, { recursive: true });
    if (!(await exists(files, layout.settings))) await syncFoldersAbove(files, layout.root);
  } catch (error) {
    throw refusal(error, layout.root);
  }
}

/**
 * Returns how many folders were missing. Syncs those that existed, because a process may have been killed between
 * storing a file and syncing its folder. A new folder is empty, so the sync of its parent is enough.
 */
async function makeFolders(files: FileSystem, layout: Layout): Promise<number> {
  for (const folder of [layout.stage, layout.quarantine, layout.blobs]) await makeFolder(files, folder);
  const present = new Set(await files.readdir(layout.blobs));
  const folders = folderNames().map((name) => join(layout.blobs, name));
  const missing = folders.filter((folder) => !present.has(basename(folder)));
  const existing = folders.filter((folder) => present.has(basename(folder)));
  await Promise.all(missing.map((folder) => makeFolder(files, folder)));
  await Promise.all(existing.map((folder) => syncFolder(files, folder)));
  await syncFolder(files, layout.blobs);
  await syncFolder(files, layout.quarantine);
  await syncFolder(files, layout.root);
  return missing.length;
}

/** `cask.json` is written last, so a folder that has it once had all of them. */
function lostFolders(count: number, layout: Layout): string {
  return (
    `${count} folders in ${layout.blobs} were missing and have been created again. If nobody ` +
    "removed them, check the disk. Their blobs are missing on this node until repair restores " +
    "them"
  );
}

async function makeFolder(files: FileSystem, folder: string): Promise<void> {
  try {
    await files.mkdir(folder);
  } catch (error) {
    if (systemCode(error) !== "EEXIST") throw error;
  }
}

/** Deletes staged uploads. This process holds the folder's lock, so the one that wrote them has ended. */
async function removeLeftovers(files: FileSystem, layout: Layout): Promise<void> {
  for (const entry of await files.readdir(layout.stage, { withFileTypes: true })) {
    if (!entry.isDirectory()) await files.unlink(layout.staged(entry.name));
  }
}

/** Without a slash at the end of the root, Go Cask wrote to a sibling folder. */
async function lookForSibling(files: FileSystem, layout: Layout, onNotice: (message: string) => void): Promise<void> {
  const sibling = `${layout.root}sha1`;
  try {
    if (!(await exists(files, sibling))) return;
  } catch (error) {
    return onNotice(`cannot check whether a Go Cask node stored blobs in ${sibling}: ${messageOf(error)}`);
  }
  onNotice(
    `${sibling} looks like blobs that a Go Cask node stored next to its data folder, because ` +
      "its root had no slash at the end. They are not served. To use them, stop this node, move " +
      `the contents of ${sibling} into ${layout.blobs} (for example: cp -al ${quotedPath(`${sibling}/.`)} ` +
      `${quotedPath(`${layout.blobs}/`)} && rm -r ${quotedPath(sibling)}), and start it again`,
  );
}

function refusal(error: unknown, root: string): CaskError {
  if (error instanceof CaskError) return error;
  if (isNoSpace(error)) return storageFailure(error, `preparing the data folder ${root}`);
  const code = systemCode(error);
  const detail = messageOf(error);
  if (code === "EMFILE") {
    const advice = "raise the limit to 1024 or more (ulimit -n, or LimitNOFILE= of systemd)";
    return new CaskError("BAD_ROOT", `this process may open too few files (${detail}): ${advice}`, error);
  }
  const advice =
    code === "EEXIST" || code === "ENOTDIR"
      ? "a file has this name: set another folder (CASK_DISK_BACKEND_ROOT) or move the file"
      : "the process must be able to write to it: check owner, permissions, and that its disk is " +
        "mounted and not read-only";
  return new CaskError("BAD_ROOT", `cannot use the data folder ${root} (${detail}): ${advice}`, error);
}

/** Returns null in a new folder. Rejects with BAD_ROOT. */
async function readSettings(files: FileSystem, layout: Layout): Promise<RootSettings | null> {
  let text: string;
  try {
    text = await readCopied(files, layout.settings);
  } catch (error) {
    if (systemCode(error) !== "ENOENT") throw error;
    return null;
  }
  const { format, store, lastSegment } = parseVolumeRecord(text, {
    name: layout.settings,
    newestFormat: SEGMENTS_FORMAT,
    elsewhere: "another data folder",
  });
  return typeof lastSegment === "number" ? { format, store, lastSegment } : { format, store };
}

export async function writeSettings(files: FileSystem, layout: Layout, settings: RootSettings): Promise<void> {
  await writeCopied(files, layout.settings, `${JSON.stringify(settings)}\n`);
}

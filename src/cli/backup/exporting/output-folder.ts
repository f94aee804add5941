import { lstatSync, mkdirSync } from "node:fs";
import { link, mkdir, mkdtemp, open, readdir, rename, rm, writeFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import { asCaskError, CaskError, hasCode } from "../../../core/errors.ts";
import { lockAdviceFor } from "../../../core/system/network-share.ts";
import { type HeldLock, lockFolder } from "../../../dht/storage/fs/folder-lock.ts";
import type { FileSystemLimits } from "./paths.ts";

const UNFINISHED = ".cask-unfinished";
const LOCK = "lock";
const PATH_MAX_BYTES = process.platform === "darwin" ? 1_023 : 4_095;

/** The folder of an export. It follows no symbolic link inside, and replaces nothing. */
export class OutputFolder {
  private readonly root: string;
  private unfinished = "";
  private hasWindowsNames = process.platform === "win32";
  private lock: HeldLock | undefined;
  private count = 0;

  constructor(root: string) {
    this.root = resolve(root);
  }

  get limits(): FileSystemLimits {
    return { pathMaxBytes: PATH_MAX_BYTES - Buffer.byteLength(this.root) - 1, hasWindowsNames: this.hasWindowsNames };
  }

  /** Must precede all changes. Removes what killed exports have left. */
  async prepare(): Promise<void> {
    try {
      await mkdir(this.root, { recursive: true, mode: 0o700 });
      this.takeLock();
      const parent = join(this.root, UNFINISHED);
      for (const name of await readdir(parent)) if (name !== LOCK) await rm(join(parent, name), { recursive: true });
      this.unfinished = await mkdtemp(join(parent, "run-"));
      this.hasWindowsNames = await writeFile(join(this.unfinished, "?"), "").then(
        () => false,
        () => true,
      );
    } catch (error) {
      throw asCaskError(error, "STORAGE_FAILED", `cannot write in ${this.root}`);
    }
  }

  /** A file system without locks is accepted: there, a second export only makes the first one fail. */
  private takeLock(): void {
    if (!this.find([UNFINISHED, LOCK], false)) this.makeFolder([UNFINISHED]);
    try {
      this.lock = lockFolder(join(this.root, UNFINISHED, LOCK), this.root);
    } catch (error) {
      if (hasCode(error, "ROOT_IN_USE"))
        throw new CaskError(
          "ROOT_IN_USE",
          `another restore is writing to ${this.root}: wait until it ends${lockAdviceFor(this.root)}`,
          error,
        );
    }
  }

  async close(): Promise<void> {
    this.lock?.release();
    if (this.unfinished) await rm(join(this.root, UNFINISHED), { recursive: true, force: true });
  }

  /** Returns null if nothing is at the path. Throws if something of another kind is there, or on the way there. */
  find(path: readonly string[], isFolder: boolean): { readonly file: string; readonly sizeBytes: number } | null {
    let file = this.root;
    let sizeBytes = 0;
    for (const [i, name] of path.entries()) {
      file = join(file, name);
      const found = lstatSync(file, { throwIfNoEntry: false });
      if (!found) return null;
      const kind = isFolder || i < path.length - 1 ? "folder" : "file";
      if (kind === "folder" ? !found.isDirectory() : !found.isFile())
        throw inTheWay(file, found.isSymbolicLink() ? "is a symbolic link" : `is not a ${kind}`);
      sizeBytes = found.size;
    }
    return { file, sizeBytes };
  }

  makeFolder(path: readonly string[]): void {
    if (!this.find(path, true)) mkdirSync(join(this.root, ...path), { recursive: true });
  }

  /** The file gets its name when it is complete and on the disk. */
  async write(path: readonly string[], chunks: AsyncIterable<Uint8Array>, modifiedMs?: number): Promise<void> {
    const temporary = join(this.unfinished, String(this.count++));
    const final = join(this.root, ...path);
    const file = await open(temporary, "wx");
    try {
      await writeFile(file, chunks);
      if (modifiedMs !== undefined) await file.utimes(new Date(modifiedMs), new Date(modifiedMs));
      await file.sync();
      this.makeFolder(path.slice(0, -1));
      // Unlike a rename, a link never replaces. But FAT and some network file systems have no links.
      await link(temporary, final).catch(() => {
        if (this.find(path, false)) throw inTheWay(final, "has just been created");
        return rename(temporary, final);
      });
    } finally {
      await file.close();
      await rm(temporary, { force: true });
    }
  }
}

export function inTheWay(file: string, why: string): CaskError {
  return new CaskError("PRECONDITION_FAILED", `${file} ${why}, and stays: move it away, or choose another folder`);
}

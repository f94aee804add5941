import { access, type FileHandle, mkdir, open, readdir, rename, rm, stat } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { SystemClock } from "../core/async/clock.ts";
import { CaskError, messageOf, systemCode } from "../core/errors.ts";
import { SystemRandom } from "../core/random.ts";
import { untilAborted } from "./streams/until-aborted.ts";
import type { Target, TargetOptions } from "./target.ts";

/** Files that are not complete. */
const UNFINISHED = "unfinished";

/** Folders that only their owner can read. */
const PRIVATE = 0o700;

const ID_BYTES = 16;

/** An interrupted backup leaves some. */
const UNFINISHED_FOR_MS = 2 * 86_400_000;

/** Backups in a folder of this machine. */
export class FolderTarget implements Target {
  readonly name: string;
  private readonly folders = new Map<string, Promise<void>>();
  private isClean = false;
  private readonly clock = new SystemClock();
  private readonly random = new SystemRandom();

  private readonly signal: AbortSignal | undefined;

  constructor(folder: string, { signal }: TargetOptions = {}) {
    this.signal = signal;
    this.name = resolve(folder);
  }

  async put(path: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const [part, file] = [join(this.name, UNFINISHED, this.random.hex(ID_BYTES)), join(this.name, path)];
    await this.attempt(async () => {
      await this.makeFolder(dirname(part));
      await this.makeFolder(dirname(file));
      await this.clean();
    });
    const handle = await this.attempt(() => open(part, "wx"));
    try {
      for await (const chunk of untilAborted(chunks, this.signal)) await this.attempt(() => handle.writeFile(chunk));
      await this.attempt(() => handle.sync());
      await this.attempt(() => handle.close());
      await this.attempt(() => rename(part, file));
      await this.attempt(() => syncFolder(dirname(file)));
    } catch (error) {
      await handle.close().catch(() => undefined);
      await rm(part, { force: true }).catch(() => undefined);
      throw error;
    }
  }

  async get(path: string): Promise<AsyncIterable<Uint8Array> | null> {
    const file = await this.attempt<FileHandle | null>(() => open(join(this.name, path)), null);
    return file && this.read(file);
  }

  private async *read(file: FileHandle): AsyncGenerator<Uint8Array> {
    try {
      yield* file.createReadStream();
    } catch (error) {
      throw this.failed(error);
    }
  }

  async *list(folder: string): AsyncGenerator<string> {
    const entries = await this.attempt(() => readdir(join(this.name, folder), { withFileTypes: true }), []);
    for (const entry of entries) {
      const path = join(folder, entry.name);
      if (entry.isDirectory()) yield* this.list(path);
      else yield path;
    }
  }

  async delete(path: string): Promise<void> {
    await this.attempt(() => rm(join(this.name, path), { force: true }));
  }

  async exists(path: string): Promise<boolean> {
    return this.attempt(() => access(join(this.name, path)).then(() => true), false);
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

  /** `absent`: the result if there is no such file. */
  private async attempt<T>(work: () => Promise<T>, absent?: T): Promise<T> {
    try {
      return await work();
    } catch (error) {
      if (absent !== undefined && systemCode(error) === "ENOENT") return absent;
      throw this.failed(error);
    }
  }

  private failed(error: unknown): CaskError {
    return new CaskError("STORAGE_FAILED", `the backup in ${this.name}: ${messageOf(error)}`, error);
  }
}

async function syncFolder(folder: string): Promise<void> {
  const handle = await open(folder);
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

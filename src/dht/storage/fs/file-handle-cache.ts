import { constants } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { LRUCache } from "lru-cache";
import type { FileSystem } from "./file-system.ts";

interface OpenFile {
  readonly handle: Promise<FileHandle>;
  /** Running reads, and one for the cache. The last one closes the file. */
  users: number;
}

/** Keeps files open for reading. Closes the least recently used ones. */
export class OpenFiles {
  private readonly files: FileSystem;
  private readonly open: LRUCache<string, OpenFile>;

  constructor(files: FileSystem, maxCount: number) {
    this.files = files;
    // the file was only read, so a failed close loses nothing
    const dispose = (file: OpenFile) => void leave(file).catch(() => undefined);
    this.open = new LRUCache({ max: maxCount, dispose });
  }

  async use<T>(path: string, work: (handle: FileHandle) => Promise<T>): Promise<T> {
    const file = this.open.get(path) ?? this.add(path);
    file.users++;
    try {
      return await work(await file.handle);
    } finally {
      await leave(file);
    }
  }

  /** The file was deleted: running reads continue, new ones are not started. */
  drop(path: string): void {
    this.open.delete(path);
  }

  close(): void {
    this.open.clear();
  }

  private add(path: string): OpenFile {
    const file = { handle: this.files.open(path, constants.O_RDONLY), users: 1 };
    this.open.set(path, file);
    file.handle.catch(() => this.open.delete(path)); // the caller gets the rejection; the next call tries again
    return file;
  }
}

async function leave(file: OpenFile): Promise<void> {
  file.users--;
  if (file.users === 0) await (await file.handle).close();
}

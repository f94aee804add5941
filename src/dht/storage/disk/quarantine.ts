import { constants } from "node:fs";
import { basename, join } from "node:path";
import type { Key } from "../../../core/key.ts";
import type { Random } from "../../../core/random.ts";
import { exists, type FileSystem, syncFolder, withFile } from "../fs/file-system.ts";
import { keyOfQuarantined, type Layout } from "../fs/layout.ts";
import { isAbsent, storageFailure } from "../fs/storage-error.ts";

const SUFFIX_BYTES = 8;

/** Keeps corrupt replicas for the operator. The names are read once, at start. */
export class Quarantine {
  private readonly files: FileSystem;
  private readonly layout: Layout;
  private readonly random: Random;
  private readonly names = new Map<Key, string[]>();

  constructor(files: FileSystem, layout: Layout, random: Random) {
    this.files = files;
    this.layout = layout;
    this.random = random;
  }

  async load(): Promise<void> {
    for (const name of await this.files.readdir(this.layout.quarantine)) {
      const key = keyOfQuarantined(name);
      if (key) this.note(key, name);
    }
  }

  /** The caller must sync the folder that the file came from. */
  async take(key: Key, path: string): Promise<void> {
    const target = this.layout.quarantined(key, this.random.hex(SUFFIX_BYTES));
    // Noted first, so that nobody finds the key absent in between.
    this.note(key, basename(target));
    await this.files.rename(path, target);
    await syncFolder(this.files, this.layout.quarantine);
  }

  /** Needs no I/O for keys that were never here. The operator may have removed files meanwhile. */
  async holds(key: Key): Promise<boolean> {
    const { quarantine } = this.layout;
    try {
      for (const name of this.names.get(key) ?? []) if (await exists(this.files, join(quarantine, name))) return true;
      return false;
    } catch (error) {
      throw storageFailure(error, `looking for ${key} in ${quarantine}`);
    }
  }

  keys(): Key[] {
    return [...this.names.keys()];
  }

  async tails(key: Key, maxBytes: number): Promise<Uint8Array[]> {
    const tails: Uint8Array[] = [];
    for await (const tail of this.read(key, maxBytes)) tails.push(tail);
    return tails;
  }

  /** Yields the end of each replica of this blob that the operator has not removed. */
  private async *read(key: Key, maxBytes: number): AsyncGenerator<Uint8Array> {
    for (const name of this.names.get(key) ?? []) {
      const path = join(this.layout.quarantine, name);
      try {
        yield await withFile(this.files, path, constants.O_RDONLY, async (handle) => {
          const position = Math.max(0, (await handle.stat()).size - maxBytes);
          const { buffer, bytesRead } = await handle.read(Buffer.alloc(maxBytes), 0, maxBytes, position);
          return buffer.subarray(0, bytesRead);
        });
      } catch (error) {
        if (!isAbsent(error)) throw storageFailure(error, `reading ${path}`);
      }
    }
  }

  async count(): Promise<number> {
    const folder = this.layout.quarantine;
    try {
      return (await this.files.readdir(folder)).filter((name) => keyOfQuarantined(name) !== null).length;
    } catch (error) {
      throw storageFailure(error, `listing ${folder}`);
    }
  }

  async delete(isChosen: (key: Key) => boolean): Promise<void> {
    const folder = this.layout.quarantine;
    try {
      for (const name of await this.files.readdir(folder)) {
        const key = keyOfQuarantined(name);
        if (key && isChosen(key)) await this.files.unlink(join(folder, name));
      }
      await syncFolder(this.files, folder);
    } catch (error) {
      throw storageFailure(error, `deleting from ${folder}`);
    }
  }

  private note(key: Key, name: string): void {
    this.names.set(key, [...(this.names.get(key) ?? []), name]);
  }
}

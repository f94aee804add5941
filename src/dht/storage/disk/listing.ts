import type { Dirent } from "node:fs";
import { join } from "node:path";
import { systemCode } from "../../../core/errors.ts";
import { hexOf, type Key } from "../../../core/key.ts";
import { IncompleteListing } from "../backend.ts";
import type { FileSystem } from "../fs/file-system.ts";
import { folderNames, isPair, keyOfFile, keyOfLegacyFile, type Layout, LEGACY_DEPTH } from "../fs/layout.ts";

/** Lists the keys of all files in a data folder. Keeps one of its 256 folders in memory. */
export class DiskListing {
  private readonly files: FileSystem;
  private readonly layout: Layout;
  private readonly unreadable: Array<{ readonly folder: string; readonly error: unknown }> = [];

  constructor(files: FileSystem, layout: Layout) {
    this.files = files;
    this.layout = layout;
  }

  /** Unreadable folders are skipped; the listing then ends with IncompleteListing. */
  async *keys(from: Key | undefined, to: Key | undefined): AsyncGenerator<Key> {
    for (const name of folderNames()) {
      if (from !== undefined && name < hexOf(from).slice(0, 2)) continue;
      if (to !== undefined && name > hexOf(to).slice(0, 2)) break;
      const entries = await this.entries(join(this.layout.blobs, name));
      if (entries.length === 0) continue; // common if there are few blobs
      for (const key of await this.keysOf(name, entries)) {
        if ((from === undefined || key >= from) && (to === undefined || key < to)) yield key;
      }
    }
    this.failIfIncomplete();
  }

  private async keysOf(name: string, entries: readonly Dirent[]): Promise<Key[]> {
    const keys = new Set<Key>();
    for (const entry of entries) {
      const key = keyOfFile(name, entry.name);
      if (key && entry.isFile()) keys.add(key);
      else if (isPair(entry.name) && entry.isDirectory()) await this.legacy([name, entry.name], keys);
    }
    return [...keys].sort();
  }

  private async legacy(pairs: readonly string[], keys: Set<Key>): Promise<void> {
    for (const entry of await this.entries(join(this.layout.blobs, ...pairs), { mayVanish: true })) {
      const key = keyOfLegacyFile(pairs, entry.name);
      if (key && entry.isFile()) keys.add(key);
      else if (isPair(entry.name) && entry.isDirectory() && pairs.length < LEGACY_DEPTH)
        await this.legacy([...pairs, entry.name], keys);
    }
  }

  private async entries(folder: string, { mayVanish = false } = {}): Promise<Dirent[]> {
    try {
      return await this.files.readdir(folder, { withFileTypes: true });
    } catch (error) {
      if (mayVanish && systemCode(error) === "ENOENT") return []; // its last blob was deleted meanwhile
      this.unreadable.push({ folder, error });
      return [];
    }
  }

  private failIfIncomplete(): void {
    const [first] = this.unreadable;
    if (!first) return;
    const folders = this.unreadable.map((each) => each.folder).slice(0, 10);
    throw new IncompleteListing(
      `the listing is incomplete: ${this.unreadable.length} folders are unreadable, for example ` +
        `${folders.join(", ")}`,
      { nothingRead: this.unreadable.length >= folderNames().length, cause: first.error },
    );
  }
}

import { CaskError } from "../../../core/errors.ts";
import { EXTENSION } from "../line-file.ts";
import { SNAPSHOTS } from "../snapshot.ts";
import type { FormerVersions, Target } from "../targets/target.ts";
import { KEY_FOLDER, KEY_PATH } from "./key-file.ts";
import { SUFFIX } from "./target-key.ts";
import { ENCRYPTION_MARKER } from "./unlock.ts";

/** A target that was opened without a password. If it is encrypted, all methods reject with BAD_CONFIG. */
export class PlaintextTarget implements Target {
  readonly name: string;
  readonly formerVersions: FormerVersions | undefined;
  private readonly stored: Target;
  private isChecked = false;

  constructor(stored: Target) {
    this.name = stored.name;
    this.formerVersions = stored.formerVersions;
    this.stored = stored;
  }

  async put(path: string, chunks: AsyncIterable<Uint8Array>, sizeBytes?: number): Promise<void> {
    await this.checkOnce();
    await this.stored.put(path, chunks, sizeBytes);
  }

  async get(path: string): Promise<AsyncIterable<Uint8Array> | null> {
    await this.checkOnce();
    return this.stored.get(path);
  }

  /** Each listing is checked again, because another process may have given an empty target its key meanwhile. */
  async *list(folder: string, after?: string, onArchived?: (path: string) => void): AsyncGenerator<string> {
    await this.checkOnce();
    for await (const path of this.stored.list(folder, after, onArchived)) {
      this.check(path);
      yield path;
    }
  }

  async delete(path: string): Promise<void> {
    await this.checkOnce();
    await this.stored.delete(path);
  }

  async exists(path: string): Promise<boolean> {
    await this.checkOnce();
    return this.stored.exists(path);
  }

  async deleteUnfinished(): Promise<void> {
    await this.checkOnce();
    await this.stored.deleteUnfinished?.();
  }

  private async checkOnce(): Promise<void> {
    if (this.isChecked) return;
    for (const folder of [KEY_FOLDER, SNAPSHOTS]) {
      for await (const path of this.stored.list(folder)) this.check(path);
    }
    this.isChecked = true;
  }

  private check(path: string): void {
    const isEncrypted = path === KEY_PATH || path === ENCRYPTION_MARKER || path.endsWith(EXTENSION + SUFFIX);
    if (!isEncrypted) return;
    throw new CaskError(
      "BAD_CONFIG",
      `the backup in ${this.name} is encrypted: give its password in CASK_BACKUP_PASSWORD or CASK_BACKUP_PASSWORD_FILE`,
    );
  }
}

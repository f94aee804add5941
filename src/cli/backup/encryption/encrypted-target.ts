import { CaskError, hasCode } from "../../../core/errors.ts";
import { encryptedSize } from "../../../model/encryption/cipher.ts";
import { CONTENTS } from "../contents.ts";
import { DamagedFile } from "../line-file.ts";
import { SNAPSHOTS } from "../snapshot.ts";
import type { FormerVersion, FormerVersions, Target } from "../targets/target.ts";
import { KEY_PATH, readKeyFile } from "./key-file.ts";
import { TargetKey } from "./target-key.ts";
import { findKey, findOrCreateKey, KeyFileLost, type Unlocked, type UnlockOptions } from "./unlock.ts";

interface KeyInUse {
  readonly key: TargetKey;
  readonly keyFile: string;
}

/**
 * Encrypts all files of another target, and the hashes in their names. The first call unlocks the key, or rejects as
 * `findKey` does. Only a write creates a key, so reading an empty target leaves it empty.
 */
export class EncryptedTarget implements Target {
  readonly name: string;
  readonly isEncrypted = true;
  private readonly stored: Target;
  private readonly options: UnlockOptions;
  private inUse: KeyInUse | undefined;
  private unlocking: Promise<unknown> = Promise.resolve();

  constructor(stored: Target, options: UnlockOptions) {
    this.name = stored.name;
    this.stored = stored;
    this.options = options;
  }

  async put(path: string, chunks: AsyncIterable<Uint8Array>, sizeBytes?: number): Promise<void> {
    const { key, keyFile } = await this.keyForWriting();
    if (!path.startsWith(CONTENTS)) await this.assertKeyFileIs(keyFile);
    const encrypted = key.encrypt(path, chunks, this.options.random);
    await this.stored.put(key.storedPathOf(path), encrypted, sizeBytes && encryptedSize(sizeBytes));
  }

  async get(path: string): Promise<AsyncIterable<Uint8Array> | null> {
    const key = await this.keyForReading();
    if (!key) return null;
    const chunks = await this.stored.get(key.storedPathOf(path));
    return chunks && decrypted(key, path, chunks);
  }

  async *list(folder: string, after?: string, onArchived?: (path: string) => void): AsyncGenerator<string> {
    // This listing is the only request of a round that has nothing to save.
    if (folder === SNAPSHOTS && this.inUse) await this.assertKeyFileIs(this.inUse.keyFile);
    const key = await this.keyForReading();
    if (!key) return;
    // Encrypted names sort differently, so all contents are listed.
    const isOfContents = folder.startsWith(CONTENTS);
    const noteArchived = (storedPath: string) => {
      const path = key.pathOf(storedPath);
      if (path?.startsWith(folder)) onArchived?.(path);
    };
    const storedPaths = isOfContents
      ? this.stored.list(CONTENTS, undefined, noteArchived)
      : this.stored.list(folder, after, noteArchived);
    for await (const storedPath of storedPaths) {
      const path = key.pathOf(storedPath);
      if (path?.startsWith(folder)) yield path;
    }
  }

  async delete(path: string): Promise<void> {
    const key = await this.keyForReading();
    if (key) await this.stored.delete(key.storedPathOf(path));
  }

  async exists(path: string): Promise<boolean> {
    const key = await this.keyForReading();
    return key !== undefined && this.stored.exists(key.storedPathOf(path));
  }

  async deleteUnfinished(): Promise<void> {
    await this.stored.deleteUnfinished?.();
  }

  get formerVersions(): FormerVersions | undefined {
    const stored = this.stored.formerVersions;
    if (!stored) return undefined;
    const keyForReading = () => this.keyForReading();
    const asStored = ({ path, storedPath = path, id }: FormerVersion) => ({ path: storedPath, id });
    return {
      async *list(folder) {
        const key = await keyForReading();
        for await (const { path: storedPath, id } of stored.list(folder)) {
          const path = key?.pathOf(storedPath);
          if (path) yield { path, storedPath, id };
        }
      },
      async get(version) {
        const key = await keyForReading();
        if (!key) return null;
        const chunks = await stored.get(asStored(version));
        return chunks && decrypted(key, version.path, chunks);
      },
      delete: (version) => stored.delete(asStored(version)),
    };
  }

  /** Returns undefined while the target is empty. */
  private async keyForReading(): Promise<TargetKey | undefined> {
    if (!this.inUse) await this.unlockWith(() => findKey(this.stored, this.options.password));
    return this.inUse?.key;
  }

  private async keyForWriting(): Promise<KeyInUse> {
    if (!this.inUse) await this.unlockWith(() => findOrCreateKey(this.stored, this.options));
    return this.inUse as KeyInUse;
  }

  /** Concurrent calls take turns, because each derivation from the password needs much memory. */
  private unlockWith(find: () => Promise<Unlocked | null>): Promise<void> {
    const attempt = this.unlocking.then(async () => {
      if (this.inUse) return;
      const found = await find();
      if (found) this.inUse = { key: new TargetKey(found.secret), keyFile: found.keyFile };
    });
    this.unlocking = attempt.catch(() => undefined);
    return attempt;
  }

  /**
   * A continuous backup holds its key in memory for months. If the key file were lost or damaged meanwhile, it would go
   * on reporting changes as saved that nobody can restore.
   */
  private async assertKeyFileIs(expected: string): Promise<void> {
    const actual = await readKeyFile(this.stored);
    if (actual === expected) return;
    if (actual === null) throw new KeyFileLost(this.stored, expected);
    throw new CaskError(
      "BAD_CONFIG",
      `the key file ${KEY_PATH} in ${this.name} has changed. If the password was changed, start again with the new CASK_BACKUP_PASSWORD`,
    );
  }
}

/** Reports a file that fails its authentication with the error that its reader gives for damaged plaintext. */
async function* decrypted(key: TargetKey, path: string, chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    yield* key.decrypt(path, chunks);
  } catch (error) {
    if (!hasCode(error, "INTERNAL")) throw error;
    const reason = `${key.storedPathOf(path)} was changed, truncated or renamed`;
    if (path.startsWith(CONTENTS)) throw new CaskError("KEY_MISMATCH", `${path} is damaged: ${reason}`, error);
    throw new DamagedFile(path, reason, error);
  }
}

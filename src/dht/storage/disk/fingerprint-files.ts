import { constants } from "node:fs";
import { dirname, join } from "node:path";
import { messageOf } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { ReadLimit } from "../../../core/threads/read-limit.ts";
import { readFully } from "../../../core/threads/read-thread.ts";
import { type FileSystem, removeIfThere, withFile, writeAll } from "../fs/file-system.ts";
import { isPair, keyOfFile, type Layout } from "../fs/layout.ts";
import { isAbsent } from "../fs/storage-error.ts";

/** O_NONBLOCK: do not hang on a named pipe. O_NOFOLLOW: do not write to the target of a link. */
const ONLY_FILES = constants.O_NONBLOCK | constants.O_NOFOLLOW;
const READ_FLAGS = constants.O_RDONLY | ONLY_FILES;
const WRITE_FLAGS = constants.O_WRONLY | constants.O_CREAT | constants.O_TRUNC | ONLY_FILES;

/**
 * One file with the fingerprints of each large replica. They can be computed again, so nothing is synced, and no
 * method rejects. The caller must serialise changes of a key.
 */
export class FingerprintFiles {
  private readonly files: FileSystem;
  private readonly layout: Layout;
  private readonly onNotice: (message: string) => void;
  private readonly readLimit = new ReadLimit();
  /** A full or read-only disk fails for every replica. Only the first failure in a row is reported. */
  private isFailing = false;

  constructor(files: FileSystem, layout: Layout, onNotice: (message: string) => void) {
    this.files = files;
    this.layout = layout;
    this.onNotice = onNotice;
  }

  async read(key: Key, maxBytes: number): Promise<Buffer | null> {
    const path = this.layout.fingerprintsOf(key);
    const read = () => withFile(this.files, path, READ_FLAGS, (handle) => readFully(handle, Buffer.alloc(maxBytes), 0));
    try {
      return await this.readLimit.run(key, read);
    } catch (error) {
      if (!isAbsent(error)) this.report("read", error);
      return null;
    }
  }

  async write(key: Key, bytes: Uint8Array): Promise<void> {
    const path = this.layout.fingerprintsOf(key);
    const write = () => withFile(this.files, path, WRITE_FLAGS, (handle) => writeAll(handle, bytes, 0));
    try {
      await write().catch(async (error: unknown) => {
        if (!isAbsent(error)) throw error;
        await this.files.mkdir(dirname(path), { recursive: true });
        await write();
      });
      this.isFailing = false;
    } catch (error) {
      this.report("write", error);
    }
  }

  remove(key: Key): Promise<void> {
    return removeIfThere(this.files, this.layout.fingerprintsOf(key)).catch((error) => this.report("remove", error));
  }

  /** Lists the keys that have a file, as far as the folders are readable. */
  async *keys(): AsyncGenerator<Key> {
    const { fingerprints } = this.layout;
    for (const folder of (await this.namesIn(fingerprints)).filter(isPair)) {
      for (const name of await this.namesIn(join(fingerprints, folder))) {
        const key = keyOfFile(folder, name);
        if (key) yield key;
      }
    }
  }

  private async namesIn(folder: string): Promise<string[]> {
    try {
      return await this.files.readdir(folder);
    } catch (error) {
      if (!isAbsent(error)) this.report("list", error);
      return [];
    }
  }

  private report(verb: string, error: unknown): void {
    if (this.isFailing) return;
    this.isFailing = true;
    this.onNotice(
      `cannot ${verb} fingerprints in ${this.layout.fingerprints}: ${messageOf(error)}. No data is lost, but the ` +
        "first read of a large blob may be slower. Check the disk and the permissions",
    );
  }
}

import type { Key } from "../../../core/key.ts";
import { KeyTable } from "../../../dht/storage/key-table.ts";

/**
 * Lets one process save changes while it prunes. The locks keep other processes out. Within this one, a round reserves
 * each content before it looks for it in the target, and pruning spares the reserved ones.
 */
export class SharedTarget {
  /** The paths of this process's locks, which don't exclude each other. */
  readonly locks = new Set<string>();
  /** The paths of this process's newest files, which a listing must show before pruning may rely on it. */
  readonly lastWritten = new Map<"changes" | "blobs", string>();
  private reserved = new KeyTable();
  private readonly deletions = new Map<Key, Promise<void>>();

  /** Resolves once pruning can't delete the content any more. It may just have done so. */
  async reserve(key: Key): Promise<void> {
    this.reserved.insert(key);
    await this.deletions.get(key);
  }

  async unlessReserved(key: Key, remove: () => Promise<void>): Promise<void> {
    if (this.reserved.has(key)) return;
    const deletion = remove().finally(() => this.deletions.delete(key));
    this.deletions.set(key, deletion);
    await deletion;
  }

  /**
   * Must not be called while contents wait for the file that names them, or during pruning, which does not read the
   * files that were written after its start.
   */
  releaseAll(): void {
    this.reserved = new KeyTable();
  }
}

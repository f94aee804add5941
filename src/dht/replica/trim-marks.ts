import type { Key } from "../../core/key.ts";

/** Whether a key was marked at any time while a confirmation was being prepared. */
export interface MarkWatch {
  readonly key: Key;
  wasMarked: boolean;
}

/** Kept in memory only: after a restart, nothing is confirmed for CASK_TRIM_GRACE. */
export class TrimMarks {
  private readonly nonces = new Map<Key, string>();
  private readonly watches = new Set<MarkWatch>();

  isMarked(key: Key): boolean {
    return this.nonces.has(key);
  }

  stands(key: Key, nonce: string): boolean {
    return this.nonces.get(key) === nonce;
  }

  /** From now on the key is not confirmed. Returns false if it is already marked. */
  mark(key: Key, nonce: string): boolean {
    if (this.nonces.has(key)) return false;
    this.nonces.set(key, nonce);
    for (const watch of this.watches) if (watch.key === key) watch.wasMarked = true;
    return true;
  }

  takeBack(key: Key): void {
    this.nonces.delete(key);
  }

  /** Must be ended with `unwatch`. */
  watch(key: Key): Readonly<MarkWatch> {
    const watch = { key, wasMarked: this.isMarked(key) };
    this.watches.add(watch);
    return watch;
  }

  unwatch(watch: MarkWatch): void {
    this.watches.delete(watch);
  }
}

import { KIB } from "../../../core/limits.ts";
import { SYSTEM_BUCKET } from "../object-version.ts";
import { hasEncryption } from "../protocol/encryption-protocol.ts";
import type { NewVersion } from "./format/stored-row.ts";
import type { MetadataStore } from "./metadata-store.ts";

export const DEFERRED_MAX_BYTES = 64 * KIB;

/** A crash orphans the blobs of at most this many uploads. 0 turns deferring off. */
export const DEFERRED_MAX_COUNT = 32;

/** Lets small uploads store their data without a pending row, which saves one of their two transactions. */
export class DeferredRows {
  private readonly metastore: Pick<MetadataStore, "write">;
  private readonly rows = new Map<string, NewVersion>();
  /**
   * Failed uploads whose row is unwritten. They count toward the limit, so a full disk orphans no more than a crash.
   */
  private readonly owed: string[] = [];

  constructor(metastore: Pick<MetadataStore, "write">) {
    this.metastore = metastore;
  }

  /**
   * If true, `published` or `failed` must follow. Encrypted uploads need a row, to mark their encryption key as used.
   */
  take(row: NewVersion): boolean {
    if (this.rows.size >= DEFERRED_MAX_COUNT || row.sizeBytes > DEFERRED_MAX_BYTES) return false;
    if (row.bucket === SYSTEM_BUCKET || hasEncryption(row.details)) return false;
    this.rows.set(row.id, row);
    return true;
  }

  /** Replaces the row with the same id. Returns false if that was not deferred. */
  replace(row: NewVersion): boolean {
    const isDeferred = this.rows.has(row.id);
    if (isDeferred) this.rows.set(row.id, row);
    return isDeferred;
  }

  rowOf(id: string): NewVersion | undefined {
    return this.rows.get(id);
  }

  published(id: string): void {
    this.rows.delete(id);
    for (const other of this.owed.splice(0)) this.failed(other);
  }

  /** Writes the pending row, for garbage collection. This does not undo a publication that has only timed out. */
  failed(id: string): void {
    const row = this.rows.get(id);
    if (!row) return;
    this.metastore.write("note", row).then(
      () => this.rows.delete(id),
      () => this.owed.push(id),
    );
  }
}

import type { Key } from "../../core/key.ts";
import type { ReplicaPurpose } from "../../core/space-policy.ts";

/** The blobs that this node is receiving, or whose upload it is replicating. Repair leaves them alone meanwhile. */
export class InTransit {
  private readonly counts = new Map<Key, number>();
  private uploadCount = 0;

  /** Whether any of them comes from a client. */
  get hasUploads(): boolean {
    return this.uploadCount > 0;
  }

  has(key: Key): boolean {
    return this.counts.has(key);
  }

  /** The result must be disposed of exactly once, when the transfer has ended. */
  begin(key: Key, purpose: ReplicaPurpose): Disposable {
    this.count(key, purpose, 1);
    return { [Symbol.dispose]: () => this.count(key, purpose, -1) };
  }

  private count(key: Key, purpose: ReplicaPurpose, change: number): void {
    const count = (this.counts.get(key) ?? 0) + change;
    if (count > 0) this.counts.set(key, count);
    else this.counts.delete(key);
    if (purpose === "upload") this.uploadCount += change;
  }
}

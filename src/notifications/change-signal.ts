import type { Clock } from "../core/async/clock.ts";
import type { MetadataStore } from "../metadata/store/metadata-store.ts";
import type { Vector } from "../peer/replication-protocol.ts";

/** Readers are woken at most this often, so that the changes of a busy bucket share a page. */
export const PACE_MS = 25;

/** Wakes readers when rows of their bucket change. It does nothing while the list is unchanged, or nobody waits. */
export class ChangeSignal {
  private readonly metastore: MetadataStore;
  private readonly clock: Clock;
  private readonly waiting = new Map<string, Set<() => void>>();
  private seen: Vector = {};
  private lookedMs = Number.NEGATIVE_INFINITY;
  private isDue = false;

  constructor(metastore: MetadataStore, clock: Clock) {
    this.metastore = metastore;
    this.clock = clock;
  }

  /** Resolves when the bucket may have changed, after `ms`, or when the signal is aborted. */
  next(bucket: string, ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      if (signal?.aborted) return resolve();
      this.metastore.watchers.add(this.onChange);
      const all = this.waiting.get(bucket) ?? new Set();
      const wake = () => {
        cancel();
        signal?.removeEventListener("abort", wake);
        all.delete(wake);
        if (all.size === 0) this.waiting.delete(bucket);
        resolve();
      };
      const cancel = this.clock.timer(ms, wake);
      signal?.addEventListener("abort", wake);
      this.waiting.set(bucket, all.add(wake));
    });
  }

  wake(buckets: Iterable<string> = this.waiting.keys()): void {
    for (const bucket of buckets) for (const wake of this.waiting.get(bucket) ?? []) wake();
  }

  private readonly onChange = (): void => {
    if (this.isDue || this.waiting.size === 0) return;
    this.isDue = true;
    this.clock.timer(Math.max(0, this.lookedMs + PACE_MS - this.clock.nowMs()), () => this.look());
  };

  private look(): void {
    const [{ table }, before] = [this.metastore, this.seen];
    this.isDue = false;
    this.lookedMs = this.clock.nowMs();
    try {
      this.seen = table.versionVector();
      this.wake(table.changedBuckets(before, this.seen) ?? undefined);
    } catch (_reportedByEachReader) {
      this.wake();
    }
  }
}

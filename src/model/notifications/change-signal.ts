import type { Clock } from "../../core/async/clock.ts";
import { isInternal } from "../metadata/object-version.ts";
import type { Vector } from "../metadata/protocol/replication-protocol.ts";
import type { MetadataStore } from "../metadata/store/metadata-store.ts";

/** Readers are woken at most this often, so that the changes of a busy bucket share a page. */
export const PACE_MS = 25;

/** Pass this in place of a bucket to wait for a change to cask's own records, such as a proposal. */
export const INTERNAL_RECORDS = Symbol("internal records");

type Topic = string | typeof INTERNAL_RECORDS;

/** Wakes readers when their bucket changes. It does no work while the metadata is unchanged or nobody waits. */
export class ChangeSignal {
  private readonly metastore: MetadataStore;
  private readonly clock: Clock;
  private readonly waiting = new Map<Topic, Set<() => void>>();
  private versionVector: Vector = {};
  private lookedMs = Number.NEGATIVE_INFINITY;
  private isDue = false;

  constructor(metastore: MetadataStore, clock: Clock) {
    this.metastore = metastore;
    this.clock = clock;
  }

  /** Resolves when the topic may have changed, after `ms`, or when the signal is aborted. */
  next(topic: Topic, ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      if (signal?.aborted) return resolve();
      this.metastore.watchers.add(this.onChange);
      const all = this.waiting.get(topic) ?? new Set();
      const wake = () => {
        cancel();
        signal?.removeEventListener("abort", wake);
        all.delete(wake);
        if (all.size === 0) this.waiting.delete(topic);
        resolve();
      };
      const cancel = this.clock.timer(ms, wake);
      signal?.addEventListener("abort", wake);
      this.waiting.set(topic, all.add(wake));
    });
  }

  wake(topics: Iterable<Topic> = this.waiting.keys()): void {
    for (const topic of topics) for (const wake of this.waiting.get(topic) ?? []) wake();
  }

  private readonly onChange = (): void => {
    if (this.isDue || this.waiting.size === 0) return;
    this.isDue = true;
    this.clock.timer(Math.max(0, this.lookedMs + PACE_MS - this.clock.nowMs()), () => this.look());
  };

  private look(): void {
    const { table } = this.metastore;
    const before = this.versionVector;
    this.isDue = false;
    this.lookedMs = this.clock.nowMs();
    try {
      this.versionVector = table.versionVector();
      const changed = table.changedBuckets(before, this.versionVector);
      this.wake(changed?.map((bucket) => (isInternal({ bucket }) ? INTERNAL_RECORDS : bucket)));
    } catch (_reportedByEachReader) {
      this.wake();
    }
  }
}

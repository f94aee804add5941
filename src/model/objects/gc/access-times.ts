import { messageOf } from "../../../core/errors.ts";
import type { Buckets } from "../../buckets/buckets.ts";
import type { ObjectVersion } from "../../metadata/object-version.ts";
import type { Uses } from "../services.ts";

/** Access times are batched for this long. */
const WRITE_AFTER_MS = 1_000;

/** Accesses beyond this many per batch are dropped. */
const MAX_COUNT = 10_000;

export interface AccessTimesOptions extends Uses<"metastore" | "clock" | "log"> {
  readonly buckets: Pick<Buckets, "evicts">;
}

/**
 * Records access times, for LRU eviction from buckets with `max_bytes`. An access is written only if the previous one
 * lies in the older half of the time span that the bucket covers. So a hot object causes few writes, and is never
 * evicted.
 */
export class AccessTimes {
  private readonly options: AccessTimesOptions;
  private readonly unwritten = new Map<string, number>();
  private readonly leastUsed = new Map<string, { readonly accessMs: number; readonly readMs: number }>();

  constructor(options: AccessTimesOptions) {
    this.options = options;
  }

  /** Records a download. Pass several versions if they are useful only together: they get the same time. */
  note(versions: readonly ObjectVersion[]): void {
    if (!versions.some(({ bucket }) => this.hasLimit(bucket))) return;
    const nowMs = this.options.metastore.clock.wallMs();
    if (versions.some((object) => this.isInOlderHalf(object, nowMs)))
      for (const { id } of versions) this.add(id, nowMs);
  }

  /** Backdates an object, so that it is evicted before those that it depends on. */
  noteNeeded(object: ObjectVersion, others: readonly ObjectVersion[]): void {
    const accessMs = Math.min(...others.map((other) => other.lastAccessMs));
    if (accessMs < object.lastAccessMs) this.add(object.id, accessMs);
  }

  /** Whether the bucket has `max_bytes`. Otherwise its access times are not recorded. */
  hasLimit(bucket: string): boolean {
    return this.options.buckets.evicts(bucket);
  }

  private isInOlderHalf(object: ObjectVersion, nowMs: number): boolean {
    if (!this.hasLimit(object.bucket)) return false;
    return 2 * (nowMs - object.lastAccessMs) >= nowMs - this.leastUsedMs(object.bucket, nowMs);
  }

  private leastUsedMs(bucket: string, nowMs: number): number {
    const known = this.leastUsed.get(bucket);
    if (known && Math.abs(nowMs - known.readMs) < WRITE_AFTER_MS) return known.accessMs;
    const accessMs = this.options.metastore.table.leastUsedMs(bucket) ?? nowMs;
    this.leastUsed.set(bucket, { accessMs, readMs: nowMs });
    return accessMs;
  }

  private add(id: string, accessMs: number): void {
    const { unwritten } = this;
    if (unwritten.size === 0) this.options.clock.timer(WRITE_AFTER_MS, () => this.write());
    if (unwritten.size < MAX_COUNT) unwritten.set(id, accessMs);
  }

  private write(): void {
    const { metastore, log } = this.options;
    const uses = new Map(this.unwritten);
    this.unwritten.clear();
    metastore.write("use", uses).catch((error: unknown) => {
      log.debug({ err: error }, `could not record which objects were used: ${messageOf(error)}`);
    });
  }
}

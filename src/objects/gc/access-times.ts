import type { Buckets } from "../../buckets/buckets.ts";
import { messageOf } from "../../core/errors.ts";
import type { ObjectVersion } from "../../metadata/object-version.ts";
import type { Uses } from "../services.ts";

/** Uses are written together after this time. */
const WRITE_AFTER_MS = 1_000;

/** More uses within that time are not noted. */
const MAX_COUNT = 10_000;

export interface AccessTimesOptions extends Uses<"metastore" | "clock" | "log"> {
  readonly buckets: Pick<Buckets, "evicts">;
}

/**
 * Notes in the directory when files were used, so that a bucket with a limit keeps those. A use is
 * only written if the last one belongs to the older half of the time that the bucket covers. So a
 * file that is always in use causes few writes, and stays.
 */
export class AccessTimes {
  private readonly options: AccessTimesOptions;
  private readonly unwritten = new Map<string, number>();
  private readonly leastUsed = new Map<string, { readonly usedMs: number; readonly readMs: number }>();

  constructor(options: AccessTimesOptions) {
    this.options = options;
  }

  /** Every download calls it. Several files are of use only together. */
  note(versions: readonly ObjectVersion[]): void {
    if (!versions.some(({ bucket }) => this.hasLimit(bucket))) return;
    const nowMs = this.options.metastore.clock.wallMs();
    if (versions.some((object) => this.isInOlderHalf(object, nowMs)))
      for (const { id } of versions) this.add(id, nowMs);
  }

  /** Lets a file that needs others be removed before them. */
  noteNeeded(object: ObjectVersion, others: readonly ObjectVersion[]): void {
    const usedMs = Math.min(...others.map(lastUseOf));
    if (usedMs < lastUseOf(object)) this.add(object.id, usedMs);
  }

  /** Without a limit, no use is written. */
  hasLimit(bucket: string): boolean {
    return this.options.buckets.evicts(bucket);
  }

  private isInOlderHalf(object: ObjectVersion, nowMs: number): boolean {
    if (!this.hasLimit(object.bucket)) return false;
    return 2 * (nowMs - lastUseOf(object)) >= nowMs - this.leastUsedMs(object.bucket, nowMs);
  }

  private leastUsedMs(bucket: string, nowMs: number): number {
    const known = this.leastUsed.get(bucket);
    if (known && Math.abs(nowMs - known.readMs) < WRITE_AFTER_MS) return known.usedMs;
    const usedMs = this.options.metastore.table.leastUsedMs(bucket) ?? nowMs;
    this.leastUsed.set(bucket, { usedMs, readMs: nowMs });
    return usedMs;
  }

  private add(id: string, usedMs: number): void {
    const { unwritten } = this;
    if (unwritten.size === 0) this.options.clock.timer(WRITE_AFTER_MS, () => this.write());
    if (unwritten.size < MAX_COUNT) unwritten.set(id, usedMs);
  }

  private write(): void {
    const { metastore, log } = this.options;
    const uses = new Map(this.unwritten);
    this.unwritten.clear();
    metastore.write("use", uses).catch((error: unknown) => {
      log.debug({ err: error }, `could not note which files were used: ${messageOf(error)}`);
    });
  }
}

function lastUseOf({ details }: ObjectVersion): number {
  return details.usedMs ?? details.modifiedMs;
}

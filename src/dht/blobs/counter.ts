import { LRUCache } from "lru-cache";
import { withTimeout } from "../../core/async/deadlines.ts";
import type { Key } from "../../core/key.ts";
import { shareUpTo } from "../../core/key-range.ts";
import type { Services } from "../../core/services.ts";
import type { ReplicaDescription } from "../peer/peer.ts";
import type { BlobListing } from "./listing.ts";

/** The keys that one count looks at. If all are standalone blobs, their number has a standard error of about 2 %. */
const SAMPLE_COUNT = 2_000;

/** A count serves for this many times as long as it took, but for no more than AGE_MAX_MS. */
const AGE_FACTOR = 50;
const AGE_MAX_MS = 60_000;

/** After this time, a caller gets the previous result, and the count goes on for the next one. */
const WAIT_MAX_MS = 1_000;

/** The standalone blobs of the cluster, without replicas. */
export interface BlobTotals {
  readonly count: number;
  readonly bytes: number;
  /** Whether the figures are extrapolated from a sample. */
  readonly estimated: boolean;
}

export interface BlobCounterOptions extends Services {
  readonly listing: Pick<BlobListing, "walk">;
}

/** Counts the standalone blobs when somebody asks. Hashes are uniform, so the lowest ones are a random sample. */
export class BlobCounter {
  private readonly options: BlobCounterOptions;
  /** The sample hardly changes, so only the first count reads from disks. */
  private readonly cache = new LRUCache<Key, ReplicaDescription>({
    maxSize: 2 * SAMPLE_COUNT,
    sizeCalculation: () => 1,
  });
  private readonly stopping = new AbortController();
  private last: BlobTotals | null = null;
  private validUntilMs = Number.NEGATIVE_INFINITY;
  private renewal: Promise<void> | undefined;

  constructor(options: BlobCounterOptions) {
    this.options = options;
  }

  /** Returns null until the first count has ended, and while too few nodes respond. Never rejects. */
  async totals(): Promise<BlobTotals | null> {
    const { clock } = this.options;
    if (clock.nowMs() >= this.validUntilMs) {
      this.renewal ??= withTimeout(clock, WAIT_MAX_MS, this.renew(), () => new Error("slow")).catch(() => undefined);
      await this.renewal;
    }
    return this.last;
  }

  stop(): void {
    this.stopping.abort(new Error("stopped"));
  }

  private async renew(): Promise<void> {
    const { clock, log } = this.options;
    const begunMs = clock.nowMs();
    this.last = await this.count(this.stopping.signal).catch((error: unknown) => {
      log.debug({ err: error }, "could not count the blobs");
      return null;
    });
    const endedMs = clock.nowMs();
    if (this.last) this.validUntilMs = endedMs + Math.min(AGE_MAX_MS, AGE_FACTOR * (endedMs - begunMs));
    this.renewal = undefined;
  }

  /** Counts now, however long that takes. Rejects with DONT_KNOW if too few nodes respond. */
  async count(signal: AbortSignal): Promise<BlobTotals> {
    let passedCount = 0;
    let count = 0;
    let bytes = 0;
    for await (const step of this.options.listing.walk(signal, { cache: this.cache })) {
      if (step.doubt) throw step.doubt;
      passedCount += step.passedCount;
      count += step.blobs.length;
      for (const { size } of step.blobs) bytes += size;
      if (step.next !== null && passedCount >= SAMPLE_COUNT) {
        const share = shareUpTo(step.next);
        return { count: Math.round(count / share), bytes: Math.round(bytes / share), estimated: true };
      }
    }
    return { count, bytes, estimated: false };
  }
}

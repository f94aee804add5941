import { untilAny } from "../../core/async/deadlines.ts";
import { Pacer } from "../../core/async/steps.ts";
import type { Key } from "../../core/key.ts";
import type { Services } from "../../core/services.ts";
import type { SampleAnswer, SampleReport } from "../peer/sample-protocol.ts";
import type { LocalPeer } from "../replica/local-peer.ts";
import type { Inventory } from "../storage/inventory.ts";
import { Sample } from "./sample.ts";

/** The replicas in the sample. Each takes one read, to tell a standalone blob from the data of an object. */
const REPLICAS_MAX_COUNT = 10_000;

/** The standalone blobs in a report. They give the totals a standard error of about 3 %. */
const REPORTED_MAX_COUNT = 3_000;

/** With fewer replicas left in a size class, the sample is drawn again. A halving leaves more than 300. */
const CLASS_MIN_COUNT = 200;

/** After a listing, the next one waits this many times as long as it took, but no more than REST_MAX_MS. */
const REST_FACTOR = 50;
const REST_MAX_MS = 600_000;

const DESCRIBED_TOGETHER_COUNT = 250;

const ANSWER_WITHIN_MS = 1_000;

export interface OwnSampleOptions extends Pick<Services, "clock"> {
  readonly backend: Pick<Inventory, "sizes" | "watch" | "mayBeHere">;
  readonly localPeer: Pick<LocalPeer, "describe">;
  readonly isDeleted: (key: Key) => boolean;
}

/**
 * The sample of this node's replicas. The first request starts a listing of their sizes, and from then on each commit
 * and deletion updates the sample. So the cost of a report does not grow with the number of replicas.
 */
export class OwnSample {
  private readonly options: OwnSampleOptions;
  private readonly stopping = new AbortController();
  private replicas: Sample | undefined;
  /** The last listing, which may have failed. */
  private listing = Promise.resolve();
  private hasListed = false;
  private restsUntilMs = Number.NEGATIVE_INFINITY;
  /** For the replicas of the last report. A blob never changes, so each is read once. */
  private readonly isObjectData = new Map<Key, boolean>();
  private reporting: Promise<SampleReport> | undefined;

  constructor(options: OwnSampleOptions) {
    this.options = options;
  }

  /** Rejects if the storage can't be listed, or hangs. */
  async answer(): Promise<SampleAnswer> {
    this.reporting ??= this.report().finally(() => {
      this.reporting = undefined;
    });
    const { reporting } = this;
    const hasEnded = () => this.reporting !== reporting;
    return (await untilAny(this.options.clock, ANSWER_WITHIN_MS, [reporting], hasEnded)) ? reporting : "counting";
  }

  stop(): void {
    this.stopping.abort(new Error("stopped"));
  }

  private async report(): Promise<SampleReport> {
    const { clock, isDeleted } = this.options;
    const needsListing = !this.hasListed || this.replicas?.isDepleted(CLASS_MIN_COUNT);
    if (needsListing && clock.nowMs() >= this.restsUntilMs) this.listing = this.list();
    await this.listing;

    // Uploads change the sample during the reads.
    const { sizes, halvings } = this.replicas as Sample;
    const replicas = [...sizes];
    const blobs = new Sample(REPORTED_MAX_COUNT, halvings);
    await this.describe([...sizes.keys()]);
    const pacer = new Pacer(clock, this.stopping.signal);
    for (const [key, sizeBytes] of replicas) {
      if (pacer.mustPause()) await pacer.pause();
      if (this.isObjectData.get(key) === false && !isDeleted(key)) blobs.add(key, sizeBytes);
    }
    return { halvings: blobs.halvings, blobs: [...blobs.sizes] };
  }

  private async list(): Promise<void> {
    const { backend, clock } = this.options;
    const begunMs = clock.nowMs();
    const pacer = new Pacer(clock, this.stopping.signal);
    if (!this.replicas) backend.watch((key, sizeBytes) => this.noteChange(key, sizeBytes));
    const replicas = new Sample(REPLICAS_MAX_COUNT);
    this.replicas = replicas;
    this.hasListed = false;
    try {
      for await (const { key, sizeBytes } of backend.sizes()) {
        // It may have been deleted since it was listed.
        if (backend.mayBeHere(key)) replicas.add(key, sizeBytes);
        if (pacer.mustPause()) await pacer.pause();
      }
      this.hasListed = true;
    } finally {
      this.restsUntilMs = clock.nowMs() + Math.min(REST_MAX_MS, REST_FACTOR * (clock.nowMs() - begunMs));
    }
  }

  private noteChange(key: Key, sizeBytes: number | null): void {
    if (sizeBytes === null) this.replicas?.sizes.delete(key);
    else this.replicas?.add(key, sizeBytes);
  }

  /** Makes `isObjectData` hold these keys, except for the unreadable ones, and forgets all others. */
  private async describe(keys: readonly Key[]): Promise<void> {
    const wanted = new Set(keys);
    for (const key of this.isObjectData.keys()) if (!wanted.has(key)) this.isObjectData.delete(key);
    const unread = keys.filter((key) => !this.isObjectData.has(key));
    while (unread.length > 0) {
      const batch = unread.splice(0, DESCRIBED_TOGETHER_COUNT);
      const descriptions = await this.options.localPeer.describe(batch, this.stopping.signal);
      for (const [i, key] of batch.entries()) {
        const description = descriptions[i];
        if (description) this.isObjectData.set(key, description.isObjectData);
      }
    }
  }
}

import type { ClusterView } from "../cluster/cluster-view.ts";
import { type Agreement, NO_CHANGE } from "./agreement/agreement.ts";
import type { BucketSettings } from "./buckets.ts";
import type { BucketTotals } from "./directory/shown-names.ts";
import { type EndingParts, endExpired } from "./expiry.ts";
import { assertUpgraded } from "./system/older-nodes.ts";

export interface BucketRequestsOptions extends EndingParts {
  readonly agreement: Agreement;
  readonly view: () => ClusterView;
}

/** Reads and changes buckets for clients. Each method rejects with DONT_KNOW if silent nodes may know better. */
export class BucketRequests {
  private readonly options: BucketRequestsOptions;

  constructor(options: BucketRequestsOptions) {
    this.options = options;
  }

  async exists(bucket: string): Promise<boolean> {
    const { agreement, buckets } = this.options;
    return (
      (await agreement.read(() => buckets.exists(bucket) || null, { stale: "if-found", what: "the bucket" })) ?? false
    );
  }

  list(): Promise<string[]> {
    return this.options.agreement.read(() => this.options.buckets.list());
  }

  /** Asks other nodes only if the list of this one is incomplete or out of date. */
  settings(bucket: string): Promise<BucketSettings> {
    const { agreement, buckets } = this.options;
    return agreement.read(() => buckets.settings(bucket), agreement.status.isCurrent ? { stale: "always" } : {});
  }

  describe(bucket: string): Promise<BucketTotals & { readonly settings: BucketSettings }> {
    const { agreement, buckets } = this.options;
    return agreement.read(() => {
      const totals = buckets.totals().find((each) => each.bucket === bucket) ?? { bucket, files: 0, bytes: 0 };
      return { ...totals, settings: buckets.settings(bucket) };
    });
  }

  /** Returns false if the bucket exists already. It keeps its settings then. */
  async create(bucket: string, settings: Partial<BucketSettings>): Promise<boolean> {
    // This node may have missed that the bucket was deleted.
    const isNew = !(await this.options.agreement.read(() => this.exists(bucket), { stale: "if-silent" }));
    if (isNew) await this.set(bucket, { createdMs: this.options.clock.wallMs(), ...settings });
    else await this.options.agreement.write(NO_CHANGE);
    return isNew;
  }

  /** Changes some settings of a bucket. The others are written again, so they must be current. */
  async set(bucket: string, changes: Partial<BucketSettings>): Promise<void> {
    const { agreement, buckets, view } = this.options;
    if (changes.quotaBytes) assertUpgraded(view(), "ignore the quota");
    const store = async () => {
      if (changes.ttlSeconds !== undefined) await endExpired(this.options, bucket, changes.ttlSeconds);
      await buckets.set(bucket, changes);
    };
    await agreement.write({ needs: "current", store });
  }

  /** Forgets the settings of a bucket. Without files, it does not exist any more. */
  async remove(bucket: string): Promise<void> {
    const { agreement, buckets } = this.options;
    const store = () => endExpired(this.options, bucket, null).then(() => buckets.remove(bucket));
    await agreement.write({ needs: "current", store }); // rows that this node lacks would stay
  }
}

import type { ClusterView } from "../cluster/cluster-view.ts";
import { type Agreement, NO_CHANGE } from "./agreement/agreement.ts";
import type { BucketSettings } from "./buckets.ts";
import type { BucketTotals } from "./directory/lists.ts";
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
    return buckets.exists(bucket) || agreement.read(() => buckets.exists(bucket), { what: "the bucket" });
  }

  list(): Promise<string[]> {
    return this.options.agreement.read(() => this.options.buckets.list());
  }

  /** For the S3 API. */
  settings(bucket: string): Promise<BucketSettings> {
    const { agreement, buckets } = this.options;
    return agreement.read(() => buckets.settings(bucket), { what: "the bucket", stale: { api: "s3" } });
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
    const { agreement, buckets } = this.options;
    const exists = () => buckets.exists(bucket) || null;
    const isNew = !(await agreement.read(exists, { what: "the bucket", stale: { api: "s3" } }));
    if (isNew) await this.set(bucket, { createdMs: this.options.clock.wallMs(), ...settings });
    else await agreement.write(NO_CHANGE);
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

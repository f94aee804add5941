import { type BucketSettings, blocksPolicies } from "../buckets/settings.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { FOUND_WITHIN_MS } from "../cluster/join.ts";
import type { Config } from "../config/config.ts";
import type { PublicFolder } from "../config/public-folders.ts";
import type { StepResult } from "../core/async/worker.ts";
import { hasCode, messageOf } from "../core/errors.ts";
import type { Services } from "../core/services.ts";
import { statementsIn } from "../iam/policy/statement-json.ts";
import type { Replicator } from "../metadata/replication/replicator.ts";
import type { Objects } from "../objects/objects.ts";
import { isDeclared, withDeclaredPrefixes, withPublicPrefixes } from "../s3/buckets/public-prefixes.ts";

const LOOK_EVERY_MS = 250;
const RETRY_EVERY_MS = 2_000;

/** A node that can't create its buckets still serves the others. */
const UNREADY_MAX_MS = 30_000;

interface DeclaredOptions extends Services {
  readonly config: Pick<
    Config,
    "CASK_BUCKETS" | "CASK_INITIAL_BUCKETS" | "CASK_PUBLIC_FOLDERS" | "CASK_INITIAL_PUBLIC_FOLDERS"
  >;
  readonly cluster: Pick<Cluster, "joined" | "nodeInfo">;
  readonly hasGossip: boolean;
  readonly replicator: Pick<Replicator, "provides" | "read">;
  readonly objects: Pick<Objects, "buckets" | "bucketRequests">;
}

/**
 * Creates the buckets and public folders that the settings declare, once after each start, and closes the
 * folders that they no longer declare. Deletes nothing.
 */
export class DeclaredBuckets {
  private readonly options: DeclaredOptions;
  /** The buckets that return after a deletion. */
  private readonly permanent: readonly string[];
  private readonly declared: readonly string[];
  private readonly pending: Set<string>;
  private readonly startedMs: number;

  constructor(options: DeclaredOptions) {
    this.options = options;
    const folders = [...options.config.CASK_PUBLIC_FOLDERS, ...options.config.CASK_INITIAL_PUBLIC_FOLDERS];
    this.permanent = [...options.config.CASK_BUCKETS, ...folders.map(({ bucket }) => bucket)];
    this.declared = [...this.permanent, ...options.config.CASK_INITIAL_BUCKETS];
    const { buckets } = options.objects;
    const opened = buckets
      .withPolicy()
      .filter((bucket) => statementsIn(buckets.settings(bucket).policy).some(isDeclared));
    this.pending = new Set([...this.declared, ...opened]);
    this.startedMs = options.clock.nowMs();
  }

  get isDone(): boolean {
    return this.pending.size === 0;
  }

  /** Whether clients should wait for a bucket that is missing. */
  get areAwaited(): boolean {
    const { buckets } = this.options.objects;
    return this.ageMs < UNREADY_MAX_MS && [...this.pending].some((bucket) => !buckets.exists(bucket));
  }

  async step(): Promise<StepResult> {
    if (!this.isDone && !this.knowsCluster) return { afterMs: LOOK_EVERY_MS };
    for (const bucket of this.pending) {
      try {
        await this.complete(bucket);
        this.pending.delete(bucket);
      } catch (error) {
        this.options.log.warn({ err: error }, `could not set up the declared bucket ${bucket}: ${messageOf(error)}`);
        if (hasCode(error, "DONT_KNOW") || hasCode(error, "TOO_FEW_COPIES")) break; // the others would fail too
      }
    }
    return this.isDone ? "idle" : { afterMs: RETRY_EVERY_MS };
  }

  private get ageMs(): number {
    return this.options.clock.nowMs() - this.startedMs;
  }

  /** An empty node may be a member with a new disk. With a bucket of its own, its cluster would refuse it. */
  private get knowsCluster(): boolean {
    const { cluster, replicator, hasGossip } = this.options;
    if (!cluster.joined || !replicator.provides("completeCopy")) return false;
    return !hasGossip || cluster.nodeInfo().has_data || this.ageMs >= FOUND_WITHIN_MS;
  }

  private async complete(bucket: string): Promise<void> {
    const { replicator, objects, clock, log } = this.options;
    const [exists, settings] = await replicator.read(
      () => [objects.buckets.exists(bucket), objects.buckets.settings(bucket)] as const,
    );
    const isInitial = this.declared.includes(bucket) && objects.buckets.deleted.named(bucket).length === 0;
    if (!exists && !this.permanent.includes(bucket) && !isInitial) return;
    const policy = this.policyChange(bucket, settings, exists);
    if (exists && !policy) return;
    objects.buckets.assertIntact(bucket); // a corrupt policy looks like none, and must not be replaced
    const created = exists ? {} : { createdMs: clock.wallMs() };
    // Nodes with new disks may take themselves for a new cluster, while a node that is down has a policy with a Deny.
    const how = { yields: !settings.policy, basedOn: settings };
    try {
      // In one change, because other nodes may make the same one at the same time.
      await objects.bucketRequests.set(bucket, { ...created, ...policy }, how);
    } catch (error) {
      // Only the policy waits for the upgrade of older nodes.
      if (!exists && hasCode(error, "NOT_BUILT")) await objects.bucketRequests.set(bucket, created, how);
      throw error;
    }
    log.info(
      {},
      exists ? `the public folders of ${bucket} now follow the settings` : `created the declared bucket ${bucket}`,
    );
  }

  private policyChange(bucket: string, settings: BucketSettings, exists: boolean): Partial<BucketSettings> | null {
    const { config, log } = this.options;
    const ofBucket = (folders: readonly PublicFolder[]) => folders.filter((folder) => folder.bucket === bucket);
    try {
      const initial = exists
        ? null
        : withPublicPrefixes(bucket, settings.policy, ofBucket(config.CASK_INITIAL_PUBLIC_FOLDERS));
      const declared = ofBucket(config.CASK_PUBLIC_FOLDERS);
      const change = withDeclaredPrefixes(bucket, initial?.policy ?? settings.policy, declared) ?? initial;
      const opensMore = initial !== null || withPublicPrefixes(bucket, settings.policy, declared) !== null;
      const blocked = opensMore && blocksPolicies(settings);
      if (blocked) throw new Error(`${blocked}. Remove the block, or the entry of CASK_PUBLIC_FOLDERS`);
      return change;
    } catch (error) {
      log.warn({}, `the declared folders of ${bucket} stay private: ${messageOf(error)}`);
      return withDeclaredPrefixes(bucket, settings.policy, []);
    }
  }
}

import { isDeepStrictEqual } from "node:util";
import * as v from "valibot";
import { withoutPublicPrefixes, withPublicPrefixes } from "../../api/s3/buckets/public-prefixes.ts";
import type { Config } from "../../config/config.ts";
import type { PublicFolder } from "../../config/public-folders.ts";
import type { StepResult } from "../../core/async/worker.ts";
import { hasCode, messageOf } from "../../core/errors.ts";
import type { Services } from "../../core/services.ts";
import type { Cluster } from "../../dht/cluster/cluster.ts";
import { FOUND_WITHIN_MS } from "../../dht/cluster/join.ts";
import { type BucketSettings, blocksPolicies } from "../../model/buckets/settings.ts";
import { collection, json } from "../../model/metadata/collection.ts";
import type { Replicator } from "../../model/metadata/replication/replicator.ts";
import type { MetadataStore } from "../../model/metadata/store/metadata-store.ts";
import type { Objects } from "../../model/objects/objects.ts";

/** The entries of CASK_PUBLIC_FOLDERS that were last applied, by bucket. A policy does not tell who has set a grant. */
const DECLARED_FOLDERS = collection("declared-folders/", {
  folders: json<PublicFolder[]>(v.array(v.object({ bucket: v.string(), prefix: v.string(), mode: v.string() }))),
});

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
  readonly replicator: Pick<Replicator, "provides" | "read" | "write">;
  readonly metastore: Pick<MetadataStore, "records">;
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
    const opened = options.metastore.records.allKeys(DECLARED_FOLDERS);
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
        await this.rememberFolders(bucket);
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
    // In one change, because other nodes may make the same one at the same time.
    await objects.bucketRequests.set(bucket, { ...created, ...policy }, how);
    log.info(
      {},
      exists ? `the public folders of ${bucket} now follow the settings` : `created the declared bucket ${bucket}`,
    );
  }

  private policyChange(bucket: string, settings: BucketSettings, exists: boolean): Partial<BucketSettings> | null {
    const { config, log } = this.options;
    const declared = this.foldersOf(bucket);
    const left = this.formerFoldersOf(bucket).filter(
      (former) => !declared.some((each) => isDeepStrictEqual(each, former)),
    );
    const closed = left.length > 0 && settings.policy ? withoutPublicPrefixes(bucket, settings.policy, left) : null;
    const initial = exists ? [] : config.CASK_INITIAL_PUBLIC_FOLDERS.filter((folder) => folder.bucket === bucket);
    try {
      const opened = withPublicPrefixes(bucket, (closed ?? settings).policy, [...declared, ...initial]);
      const blocked = opened && blocksPolicies(settings);
      if (blocked) throw new Error(`${blocked}. Remove the block, or the entry of CASK_PUBLIC_FOLDERS`);
      return opened ?? closed;
    } catch (error) {
      log.warn({}, `the declared folders of ${bucket} stay private: ${messageOf(error)}`);
      return closed;
    }
  }

  private foldersOf(bucket: string): PublicFolder[] {
    return this.options.config.CASK_PUBLIC_FOLDERS.filter((folder) => folder.bucket === bucket);
  }

  /** A corrupt record counts as none, and is written again. */
  private formerFoldersOf(bucket: string): readonly PublicFolder[] {
    const record = this.options.metastore.records.get(DECLARED_FOLDERS, bucket);
    return record.state === "present" ? record.value.folders : [];
  }

  private async rememberFolders(bucket: string): Promise<void> {
    const {
      metastore: { records },
      replicator,
    } = this.options;
    const folders = this.foldersOf(bucket);
    if (isDeepStrictEqual(folders, this.formerFoldersOf(bucket))) return;
    const store = () =>
      folders.length > 0
        ? records.put(DECLARED_FOLDERS, bucket, { folders })
        : records.delete(DECLARED_FOLDERS, bucket);
    await replicator.write({ needs: "current", store });
  }
}

import { isDeepStrictEqual } from "node:util";
import type { Config } from "../../config/config.ts";
import type { StepResult } from "../../core/async/worker.ts";
import { hasCode, messageOf } from "../../core/errors.ts";
import type { PublicFolder } from "../../core/public-folders.ts";
import type { Services } from "../../core/services.ts";
import type { Cluster } from "../../dht/cluster/cluster.ts";
import { FOUND_WITHIN_MS } from "../../dht/cluster/join.ts";
import {
  type ClosedFolder,
  DECLARED_FOLDERS,
  type DeclaredFolders,
  declaredFoldersOf,
} from "../../model/buckets/declared-folders.ts";
import { withoutPublicPrefixes, withPublicPrefixes } from "../../model/buckets/public-prefixes.ts";
import { type BucketSettings, blocksPolicies } from "../../model/buckets/settings.ts";
import { type RecordServices, updateRecord } from "../../model/metadata/update-record.ts";
import type { Objects } from "../../model/objects/objects.ts";

const LOOK_EVERY_MS = 250;
const RETRY_EVERY_MS = 2_000;

/** A node that can't create its buckets still serves the others. */
const UNREADY_MAX_MS = 30_000;

interface DeclaredOptions extends Services, RecordServices {
  readonly config: Pick<
    Config,
    "CASK_BUCKETS" | "CASK_INITIAL_BUCKETS" | "CASK_PUBLIC_FOLDERS" | "CASK_INITIAL_PUBLIC_FOLDERS"
  >;
  readonly cluster: Pick<Cluster, "joined" | "nodeInfo" | "uuid">;
  readonly hasGossip: boolean;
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
  /** The entries that this start has taken out of each record. No later start would close them. */
  private readonly dropped = new Map<string, PublicFolder[]>();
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
    const isAwaited = (bucket: string) => this.pending.has(bucket) && !buckets.exists(bucket);
    return this.ageMs < UNREADY_MAX_MS && this.declared.some(isAwaited);
  }

  async step(): Promise<StepResult> {
    if (!this.isDone && !this.knowsCluster) return { afterMs: LOOK_EVERY_MS };
    for (const bucket of this.pending) {
      try {
        await this.complete(bucket);
        await this.rememberFolders(bucket);
        // Another node may have opened a folder again before it could see the new record.
        if (this.dropped.has(bucket)) await this.complete(bucket);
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
    const { exists, settings, folders } = await replicator.read(() => ({
      exists: objects.buckets.exists(bucket),
      settings: objects.buckets.settings(bucket),
      folders: this.nextFoldersOf(bucket),
    }));
    const isInitial = this.declared.includes(bucket) && objects.buckets.deleted.named(bucket).length === 0;
    if (!exists && !this.permanent.includes(bucket) && !isInitial) return;
    const policy = this.policyChange(bucket, folders, settings, exists);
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

  private policyChange(
    bucket: string,
    next: DeclaredFolders,
    settings: BucketSettings,
    exists: boolean,
  ): Partial<BucketSettings> | null {
    const { config, log } = this.options;
    const declared = next.folders.filter((folder) => !isClosed(next, folder));
    const left = [...this.leftFoldersOf(bucket), ...(this.dropped.get(bucket) ?? [])];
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

  /**
   * Returns the bucket's record after this start. An entry that another start has closed stays closed unless this node
   * has run without it, because the node may simply have kept the former setting.
   *
   * Even then the entry is among `folders`. Another node may be reopening it right now: this one must neither close it
   * again, nor overwrite the record with one by which no later start would close it.
   */
  private nextFoldersOf(bucket: string): DeclaredFolders {
    const { config, cluster, metastore } = this.options;
    const own = config.CASK_PUBLIC_FOLDERS.filter((folder) => folder.bucket === bucket);
    const former = declaredFoldersOf(metastore.records, bucket);
    const left = former.folders
      .filter((folder) => !includes(own, folder) && !isClosed(former, folder))
      .map((folder) => ({ folder, nodes: [] }));
    const closed = [...former.closed, ...left].flatMap(({ folder, nodes }: ClosedFolder) => {
      if (!includes(own, folder)) return { folder, nodes: [...new Set([...nodes, cluster.uuid])] };
      return nodes.includes(cluster.uuid) ? [] : { folder, nodes };
    });
    return { folders: own, closed };
  }

  /** Returns the entries of the record that this node's setting lacks. */
  private leftFoldersOf(bucket: string): PublicFolder[] {
    const { config, metastore } = this.options;
    const { folders } = declaredFoldersOf(metastore.records, bucket);
    return folders.filter((folder) => !includes(config.CASK_PUBLIC_FOLDERS, folder));
  }

  /** Reads the record again, because it must list each folder that this node has just opened. */
  private async rememberFolders(bucket: string): Promise<void> {
    const { config, metastore, replicator, log } = this.options;
    const { records } = metastore;
    const next = await replicator.read(() => this.nextFoldersOf(bucket));
    const update = () => {
      const left = this.leftFoldersOf(bucket);
      if (left.length > 0) this.dropped.getOrInsert(bucket, []).push(...left);
      return this.nextFoldersOf(bucket);
    };
    // Nodes that start together each add themselves to the closed entries, and none of them may be lost.
    const store = async () => {
      const isIntact = records.get(DECLARED_FOLDERS, bucket).state === "present";
      if (isIntact) await updateRecord(this.options, DECLARED_FOLDERS, bucket, update);
      else await records.put(DECLARED_FOLDERS, bucket, next);
    };
    if (!isDeepStrictEqual(next, declaredFoldersOf(records, bucket)))
      await replicator.write({ needs: "current", store });
    for (const { folder } of next.closed.filter(({ folder }) => includes(config.CASK_PUBLIC_FOLDERS, folder))) {
      log.warn(
        {},
        `${bucket}/${folder.prefix} stays private, because another node has closed it. Remove it from this node's ` +
          "CASK_PUBLIC_FOLDERS. To open it again, add it to a node that has started without it",
      );
    }
  }
}

function isClosed({ closed }: DeclaredFolders, folder: PublicFolder): boolean {
  return closed.some((each) => isDeepStrictEqual(each.folder, folder));
}

function includes(folders: readonly PublicFolder[], folder: PublicFolder): boolean {
  return folders.some((each) => isDeepStrictEqual(each, folder));
}

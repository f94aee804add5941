import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import { CaskError } from "../../core/errors.ts";
import { COCKATIEL_BUCKET } from "../metadata/object-version.ts";
import { recordQuestion } from "../metadata/record-question.ts";
import { NO_CHANGE, type Replicator } from "../metadata/replication/replicator.ts";
import type { BucketTotals } from "../metadata/store/lists.ts";
import type { RecordBatch } from "../metadata/store/records.ts";
import { createRecord } from "../metadata/update-record.ts";
import type { EventReader } from "../notifications/reader.ts";
import { deleteBucket } from "./bucket-deletion.ts";
import type { Buckets, SetOptions } from "./buckets.ts";
import type { DeletedBucket } from "./deleted-buckets.ts";
import { type ExpiryDependencies, endExpired } from "./expiry.ts";
import { effectiveTtl } from "./lifecycle-rules.ts";
import { haveSameAccess, strictest } from "./restrictions.ts";
import { type BucketSettings, DEFAULTS } from "./settings.ts";
import { COMMON, recordOf } from "./settings-records.ts";

export interface BucketRequestsOptions extends ExpiryDependencies {
  readonly replicator: Replicator;
  readonly events: Pick<EventReader, "decided">;
}

/** Reads and changes buckets for clients. Methods reject with DONT_KNOW if unreachable nodes may have newer changes. */
export class BucketRequests {
  private readonly options: BucketRequestsOptions;
  private readonly mutex = new KeyedMutex();

  constructor(options: BucketRequestsOptions) {
    this.options = options;
  }

  async exists(bucket: string): Promise<boolean> {
    const { replicator, buckets } = this.options;
    const query = () => buckets.exists(bucket);
    if (!query()) return replicator.read(query, { what: "the bucket" });
    if (replicator.provides("localSettings")) return true;

    // This node may have missed that the bucket was deleted.
    const viaPeer = buckets.deleted.comparison(bucket);
    const isConfirmed = await replicator.read(() => query() || null, {
      what: "the bucket",
      viaPeer,
      stale: {},
    });
    return isConfirmed ?? replicator.read(query, { what: "the bucket" });
  }

  async assertExists(bucket: string): Promise<void> {
    if (!(await this.existsNow(bucket))) throw new CaskError("NOT_FOUND", `the bucket ${bucket} does not exist`);
  }

  /** Like `exists`, for a response that rests on nothing else. A node that is cut off has missed deletions unawares. */
  async existsNow(bucket: string): Promise<boolean> {
    const { replicator, buckets } = this.options;
    if (replicator.provides("localSettings")) {
      await replicator.read(() => buckets.exists(bucket) || null, { what: "the bucket", stale: {} });
    }
    return this.exists(bucket);
  }

  list(isWanted?: (bucket: string) => boolean): Promise<string[]> {
    return this.options.replicator.read(() => this.options.buckets.listInSteps(isWanted));
  }

  /** Returns a bucket's settings. They may be stale if CASK_STALE_READS allows that. */
  settings(bucket: string): Promise<BucketSettings> {
    const { replicator, buckets } = this.options;
    return replicator.read(() => buckets.settings(bucket), { what: "the bucket", stale: {} });
  }

  /** Whether versioning is enabled or suspended. It is never switched off, so only a local "no" needs confirming. */
  async hasVersioning(bucket: string): Promise<boolean> {
    return (
      this.options.buckets.hasVersioning(bucket) || (await this.historySetting(bucket, "versioning")) !== undefined
    );
  }

  /**
   * Returns a setting that a download's headers depend on. If a peer has supplied the object, a peer supplies this too.
   */
  async historySetting<Name extends "versioning" | "lifecycle">(
    bucket: string,
    name: Name,
  ): Promise<Pick<BucketSettings, Name>[Name]> {
    const { replicator, buckets } = this.options;
    const local: Pick<BucketSettings, Name> = buckets.history(bucket);
    if (replicator.provides("localSettings")) return local[name];
    const viaPeer = recordQuestion(recordOf(name), bucket, (record) => ({ ...DEFAULTS, ...record?.settings }));
    const settings = await replicator.read(() => buckets.settings(bucket), {
      what: "the bucket",
      viaPeer,
      stale: {},
    });
    return settings[name];
  }

  /** Whether anonymous clients may read an object. It may be stale, as `settings` may. */
  isPublic(object: Parameters<Buckets["isPublic"]>[0]): Promise<boolean> {
    const { replicator, buckets } = this.options;
    return replicator.read(() => buckets.isPublic(object), { what: "the bucket", stale: {} });
  }

  describe(bucket: string): Promise<BucketTotals & { readonly settings: BucketSettings }> {
    const { replicator, buckets } = this.options;
    return replicator.read(() => {
      const totals = this.options.metastore.table.totalsOf(bucket);
      const settings = buckets.settings(bucket);
      return { ...totals, settings: { ...settings, ttlSeconds: effectiveTtl(settings) } };
    });
  }

  /** Returns false if the bucket exists already. It keeps its settings then. */
  async create(bucket: string, settings: Partial<BucketSettings>): Promise<boolean> {
    // This node may have missed that the bucket was deleted.
    const { replicator, buckets } = this.options;
    const exists = () => buckets.exists(bucket) || null;
    if (await replicator.read(exists, { what: "the bucket", stale: {} })) {
      await replicator.write(NO_CHANGE);
      return false;
    }
    // Of two requests that create the bucket at once, only one may succeed. The other would get a bucket without its
    // lock.
    let isNew = false;
    const storeWith = async (fill: (batch: RecordBatch) => void) => {
      isNew = !buckets.exists(bucket) && (await createRecord(this.options, COMMON, bucket, fill));
    };
    await this.set(bucket, { createdMs: this.options.clock.wallMs(), ...settings }, { storeWith });
    return isNew;
  }

  /** Changes some settings of a bucket. The others are written again, so they must be current. */
  async set(bucket: string, asked: Partial<BucketSettings>, how?: SetOptions): Promise<void> {
    const { replicator, buckets } = this.options;
    const store = async () => {
      // A bucket that has just been deleted has no settings, and the checks below would complain about that instead.
      if (how?.mustExist) buckets.assertExists(bucket);
      const changes = reconcileTtlWithRule(buckets.settings(bucket), asked);
      checkHistory(bucket, buckets.settings(bucket), changes);
      if (changes.ttlSeconds !== undefined) await endExpired(this.options, bucket, changes.ttlSeconds);
      if (changes.createdMs && !buckets.exists(bucket)) await buckets.deleted.addIfVanished(bucket);
      await buckets.deleted.noteSuccessor(bucket);
      await buckets.set(bucket, changes, how);
      // A conditional write that is still undecided counts as older than the new rules, and sends no notification. Wait
      // for it, so that every write that takes effect after the response does send one.
      if (changes.eventRules) await this.options.events.decided();
    };
    // One at a time, because each change is checked against the other settings.
    await replicator.write({ needs: "current", store: () => this.mutex.run(bucket, store) });
  }

  /**
   * Must be called before objects of a deleted bucket are restored under the same bucket name. Applies the access
   * restrictions of the deleted bucket, so that the objects don't become readable to more clients than before. If that
   * changes an existing bucket, `checkChange` is called first, and may throw to refuse it.
   */
  async inherit(bucket: string, deleted: DeletedBucket, checkChange: () => void): Promise<void> {
    const { replicator, buckets } = this.options;
    if (await replicator.read(() => buckets.deleted.isInherited(bucket, deleted))) return;
    buckets.assertIntact(bucket);
    const settings = buckets.settings(bucket);
    const needed = strictest(bucket, settings, deleted.settings);
    if (!haveSameAccess(settings, needed)) {
      if (buckets.exists(bucket)) checkChange();
      await this.set(bucket, needed, { basedOn: settings });
    }
    await replicator.write({ needs: "nothing", store: () => buckets.deleted.markInherited(bucket, deleted) });
  }

  async setMinioOrigin(): Promise<void> {
    await this.options.replicator.write({ needs: "current", store: () => this.options.buckets.minioOrigin.set() });
  }

  /** Deletes an empty bucket, and closes its history to the next owner of the name. Nothing else ends a bucket. */
  remove(bucket: string, readers: readonly string[] = [], abortUploads?: () => Promise<void>): Promise<void> {
    return deleteBucket(this.options, { bucket, readers, abortUploads });
  }
}

/** Throws PRECONDITION_FAILED if the changes conflict with versioning or object lock. */
export function checkHistory(bucket: string, former: BucketSettings, changes: Partial<BucketSettings>): void {
  const { versioning, objectLock, maxBytes } = { ...former, ...changes };
  const conflict = (why: string) => new CaskError("PRECONDITION_FAILED", why);
  if ((former.versioning && !versioning) || (former.objectLock && !objectLock)) {
    throw conflict(`${bucket} has versioning or object lock, which can't be switched off`);
  }
  if (objectLock && versioning !== "Enabled")
    throw conflict("a bucket with object lock needs versioning to be enabled");
  if (versioning && bucket === COCKATIEL_BUCKET) throw conflict(`${bucket} uses each name once, and has no versions`);
  if (versioning && maxBytes !== null && (changes.versioning || changes.maxBytes)) {
    throw conflict(
      "a bucket can't have both versioning and max_bytes: use a quota, and a lifecycle rule for noncurrent versions",
    );
  }
}

/** If the bucket's TTL comes from a lifecycle rule, a new TTL replaces that rule's expiration. */
function reconcileTtlWithRule(former: BucketSettings, changes: Partial<BucketSettings>): Partial<BucketSettings> {
  const [rule] = former.lifecycle?.rules ?? [];
  const ruleTtlSeconds = former.ttlSeconds === null ? effectiveTtl(former) : null;
  if (!rule || ruleTtlSeconds === null) return changes;
  if (changes.ttlSeconds === undefined || "lifecycle" in changes) return changes;

  // The client has sent back the TTL that it was shown, so the rule stays its source.
  if (changes.ttlSeconds === ruleTtlSeconds) return { ...changes, ttlSeconds: null };

  const hasOtherActions = rule.oldDays !== undefined || rule.uploadDays !== undefined;
  return { ...changes, lifecycle: hasOtherActions ? { rules: [{ ...rule, days: undefined }] } : undefined };
}

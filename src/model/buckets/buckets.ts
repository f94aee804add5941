import { isDeepStrictEqual } from "node:util";
import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import { checkBucket } from "../../core/bucket-name.ts";
import { CaskError, NotYetError } from "../../core/errors.ts";
import type { PublicFolder } from "../../core/public-folders.ts";
import { evaluate, type Statement } from "../iam/policy/evaluate.ts";
import { unknownPolicy } from "../iam/stored-policies.ts";
import { corruptRecord, isCorrupt, type Reading } from "../metadata/collection.ts";
import { uploadOf } from "../metadata/internal-objects.ts";
import {
  type Acl,
  isInternal,
  type ObjectAttributes,
  type ObjectVersion,
  type Rule,
} from "../metadata/object-version.ts";
import type { ObjectLocation } from "../metadata/protocol/metadata-protocol.ts";
import { SETTINGS_CHANGES } from "../metadata/store/bucket-deletions.ts";
import { fencedOff } from "../metadata/store/bucket-fence.ts";
import type { EventRule } from "../metadata/store/events/event.ts";
import { EVENT_RULES } from "../metadata/store/events/queues.ts";
import type { BucketTotals } from "../metadata/store/lists.ts";
import type { MetadataStore } from "../metadata/store/metadata-store.ts";
import type { RecordBatch } from "../metadata/store/records.ts";
import type { EndedTotals } from "../metadata/store/versions/space.ts";
import { isVersioned } from "../metadata/store/versions/versioning.ts";
import { DECLARED_FOLDERS } from "./declared-folders.ts";
import { DeletedBuckets, withRestrictionsOf } from "./deleted-buckets.ts";
import { ImplicitBuckets } from "./implicit-buckets.ts";
import { MinioOrigin } from "./minio-origin.ts";
import { PartTotals } from "./part-totals.ts";
import { TTL_MAX_SECONDS } from "./setting-values.ts";
import { type BucketSettings, blocksPublicAcls, DEFAULTS, statementsInEffect } from "./settings.ts";
import {
  COMMON,
  KEEP,
  LIFECYCLE,
  MIRRORED,
  OF_EXISTING,
  POLICY,
  QUOTA,
  SEPARATE,
  type SettingsRecord,
  TTL,
} from "./settings-records.ts";
import { BucketUsage } from "./usage.ts";

const WITHOUT_LIFECYCLE = SEPARATE.filter((kind) => kind !== LIFECYCLE);

interface StoredSettings extends BucketSettings, Rule {
  readonly corrupt: Pick<SettingsRecord, "prefix" | "ifCorrupt">[];
}

export interface SetOptions {
  /** Whether the write gives way to a concurrent one, as in `Records.put`. */
  readonly yields?: boolean;
  /** The settings from which the changes were derived. The write is refused if it would undo a change since then. */
  readonly basedOn?: BucketSettings;
  /**
   * Refuses the write with NOT_FOUND instead of creating the bucket, which may have been deleted during the request.
   */
  readonly mustExist?: boolean;
  /** Stores the records instead of `Records.atomically`. */
  readonly storeWith?: (fill: (batch: RecordBatch) => void) => Promise<void>;
}

/** The buckets and their settings as this node knows them. `BucketRequests` adds consistency across the cluster. */
export class Buckets {
  readonly deleted: DeletedBuckets;
  readonly minioOrigin: MinioOrigin;
  readonly usage: BucketUsage;
  private readonly metastore: MetadataStore;
  private readonly implicit: ImplicitBuckets;
  private readonly partTotals: PartTotals;
  /** Without lifecycle and notification rules, which may have a megabyte, and which few requests need. */
  private readonly stored: (bucket: string) => StoredSettings;
  private readonly storedLifecycle: (bucket: string) => Reading<{ settings: Partial<BucketSettings> }>;
  private readonly storedEvents: (bucket: string) => Reading<{ rules: readonly EventRule[] }>;
  /** Each upload needs this, and the rules of all buckets may not fit into the cache of `storedEvents`. */
  private readonly eventsCheck: (bucket: string) => { readonly isCorrupt: boolean };
  private readonly compiled = new WeakMap<BucketSettings, readonly Statement[]>();
  private readonly mutex = new KeyedMutex();

  constructor(metastore: MetadataStore) {
    this.metastore = metastore;
    this.deleted = new DeletedBuckets(metastore);
    this.implicit = new ImplicitBuckets(metastore, this.deleted);
    this.partTotals = new PartTotals(metastore);
    this.minioOrigin = new MinioOrigin(metastore);
    this.usage = new BucketUsage(metastore);
    this.stored = metastore.records.cached((bucket) => {
      // Most of these records are absent, and beginning a transaction would cost more than each lookup.
      const settings = metastore.table.inSnapshot(() => this.withOutlived(bucket, this.read(bucket)));
      return Object.assign(settings, ...settings.corrupt.map(({ ifCorrupt }) => ifCorrupt));
    });
    this.storedLifecycle = metastore.records.cached((bucket) => metastore.records.get(LIFECYCLE, bucket));
    this.storedEvents = metastore.records.cached((bucket) => metastore.records.get(EVENT_RULES, bucket));
    const checkEvents = (bucket: string) => ({ isCorrupt: isCorrupt(metastore.records.get(EVENT_RULES, bucket)) });
    this.eventsCheck = metastore.records.cached(checkEvents, { isSummary: true });
  }

  /** Returns the names of all buckets. With thousands of them, it holds up other requests, so prefer `each`. */
  list(): string[] {
    return [...new Set(this.unsortedNames())].sort();
  }

  /** Yields what `list` returns, and lets other requests run, also between the caller's work on the buckets. */
  async *each(signal?: AbortSignal): AsyncGenerator<string> {
    const pacer = this.metastore.pacer(signal);
    const names = new Set<string>();
    for await (const name of pacer.each(this.unsortedNames())) names.add(name);
    yield* pacer.each([...names].sort());
  }

  /** Like `list`, with pauses, also between the calls of `isWanted`. */
  async listInSteps(isWanted: (bucket: string) => boolean = () => true): Promise<string[]> {
    const wanted: string[] = [];
    for await (const bucket of this.each()) if (isWanted(bucket)) wanted.push(bucket);
    return wanted;
  }

  private *unsortedNames(): Generator<string> {
    yield* this.metastore.table.usedBuckets();
    for (const kind of OF_EXISTING) yield* this.metastore.records.allKeys(kind);
    yield* this.implicit.names();
  }

  /** Like `list`, with the buckets that do not exist but have a quota. */
  listWithQuotas(existing = this.list()): string[] {
    return [...new Set([...existing, ...this.bucketsWith(QUOTA)])].sort();
  }

  /** Returns the keep periods of the buckets that override CASK_FILES_KEEP. */
  ownKeepMs(): Map<string, number> {
    const periods = this.bucketsWith(KEEP).map(
      (bucket) => [bucket, this.stored(bucket).keep?.seconds ?? null] as const,
    );
    return new Map(periods.flatMap(([bucket, seconds]) => (seconds === null ? [] : [[bucket, 1_000 * seconds]])));
  }

  private bucketsWith(kind: SettingsRecord): string[] {
    return [...this.metastore.records.allKeys(kind)];
  }

  /** Returns the entries of CASK_PUBLIC_FOLDERS for the bucket at the last start. Undefined if that is unknown. */
  declaredFolders(bucket: string): readonly PublicFolder[] | undefined {
    const record = this.metastore.records.get(DECLARED_FOLDERS, bucket);
    if (record.state === "unknown") return undefined;
    return record.state === "present" ? record.value.folders : [];
  }

  /** Changes whenever a setting of any bucket may have changed. */
  get revision(): number {
    return this.metastore.recordChanges;
  }

  /** The number and size of the objects in each bucket that has some. */
  totals(): BucketTotals[] {
    return this.metastore.table.totals();
  }

  /** Whether anybody has set anything except the quota, also if that was the default. */
  hasSettings(bucket: string): boolean {
    return OF_EXISTING.some((kind) => this.has(kind, bucket));
  }

  /** Whether `list` has the bucket. */
  exists(bucket: string): boolean {
    if (this.stored(bucket).createdMs !== null || this.implicit.has(bucket)) return true; // both are cached
    const { table } = this.metastore;
    if (this.deleted.outlived(bucket).length > 0) return true;
    if (this.has(COMMON, bucket) || table.list(bucket, { limit: 1 }).files.length > 0) return true;
    return this.hasSettings(bucket) || table.listVersions(bucket, { limit: 1, inSteps: false }).files.length > 0;
  }

  /** Like `exists`, but false while this node can't tell. It is for paths that are either a bucket or an endpoint. */
  isKnown(bucket: string): boolean {
    try {
      return this.exists(bucket);
    } catch (error) {
      if (error instanceof NotYetError) return false;
      throw error;
    }
  }

  /** Makes the bucket of a version last until it is deleted, even if nobody has created it. */
  async retain(version: Pick<ObjectVersion, "bucket" | "id">): Promise<void> {
    if (!isInternal(version) && this.stored(version.bucket).createdMs === null) await this.implicit.add(version);
  }

  /** Like `retain`, for the buckets that an older release, the build cache or a metadata rebuild has filled. */
  async retainAll(): Promise<void> {
    const { table } = this.metastore;
    for await (const bucket of this.metastore.pacer().each(table.usedBuckets())) {
      if (this.implicit.has(bucket) || this.stored(bucket).createdMs !== null) continue;
      const [version] = table.list(bucket, { limit: 1 }).files;
      if (version) await this.retain(version);
    }
  }

  /** An implicitly created bucket is as old as its first record or its oldest object. */
  createdMs(bucket: string): number {
    const { createdMs } = this.stored(bucket);
    if (createdMs !== null) return createdMs;
    const { records, table, clock } = this.metastore;
    const times = OF_EXISTING.map((kind) => records.get(kind, bucket)).flatMap((each) =>
      each.state === "present" ? each.timesMs : [],
    );
    return Math.min(
      this.implicit.createdMs(bucket) ?? clock.wallMs(),
      table.leastUsedMs(bucket) ?? Number.POSITIVE_INFINITY,
      ...times,
    );
  }

  /**
   * Deletes a bucket's settings, including those that only an unreachable node knows. `readers`: see `DeletedBucket`.
   * `check` runs when no other change of the settings can come in between, and may throw to refuse the deletion.
   */
  remove(bucket: string, readers: readonly string[] = [], check?: () => void): Promise<void> {
    return this.mutex.run(bucket, async () => {
      check?.();
      await this.setEventRules(bucket, []);
      await this.metastore.records.atomically((batch) => {
        const settings = this.stored(bucket);
        this.deleted.add(batch, bucket, settings, readers, !settings.corrupt.includes(POLICY));
        this.implicit.remove(batch, bucket);
        for (const kind of [...OF_EXISTING, ...MIRRORED]) batch.delete(kind, bucket);
        // Otherwise a change from a time when the clocks were ahead would look later than this deletion.
        batch.delete(SETTINGS_CHANGES, bucket);
      });
    });
  }

  settings(bucket: string): BucketSettings {
    const { coversLegacyObjects: _scope, corrupt: _corrupt, ...settings } = this.stored(bucket);
    const lifecycle = this.lifecycle(bucket);
    const events = this.storedEvents(bucket);
    const eventRules = events.state === "present" ? events.value.rules : [];
    return { ...settings, ...(lifecycle && { lifecycle }), ...(eventRules.length > 0 && { eventRules }) };
  }

  /** Corrupt rules delete nothing. */
  private lifecycle(bucket: string): BucketSettings["lifecycle"] {
    const record = this.storedLifecycle(bucket);
    return record.state === "present" ? record.value.settings.lifecycle : undefined;
  }

  private corruptKind(bucket: string): Pick<SettingsRecord, "prefix"> | undefined {
    const [kind] = this.stored(bucket).corrupt;
    if (kind) return kind;
    if (isCorrupt(this.storedLifecycle(bucket))) return LIFECYCLE;
    return this.eventsCheck(bucket).isCorrupt ? EVENT_RULES : undefined;
  }

  hasIntactSettings(bucket: string): boolean {
    return this.corruptKind(bucket) === undefined;
  }

  /**
   * Throws DONT_KNOW if a setting is corrupt. For callers that must not act on the substitutes that `settings` returns.
   */
  assertIntact(bucket: string): void {
    const kind = this.corruptKind(bucket);
    if (kind) throw corruptRecord(kind.prefix + bucket);
  }

  /** Whether anonymous clients may read the object. A policy may admit only some, by their address or headers. */
  isPublic({ bucket, name, acl }: ObjectLocation & Pick<ObjectAttributes, "acl">): boolean {
    const sources = { key: [], anonymous: [], bucket: this.statements(bucket) };
    return evaluate(
      sources,
      { action: "s3:GetObject", bucket, scope: name, file: { acl } },
      { isSecure: true, client: "some" },
    ).isAllowed;
  }

  /** What the bucket's policy and ACL allow and deny. Cached, because every request needs it. */
  statements(bucket: string): readonly Statement[] {
    const settings = this.stored(bucket);
    const known = this.compiled.get(settings);
    if (known) return known;
    const all = statementsInEffect(settings, bucket);
    if (settings.corrupt.includes(POLICY)) all.push(unknownPolicy(POLICY.prefix + bucket));
    this.compiled.set(settings, all);
    return all;
  }

  /**
   * Throws QUOTA_EXCEEDED unless the bucket has room for an object. Noncurrent versions count, and for a part so do all
   * other parts in the bucket. Without versioning, an overwrite that is not larger is always allowed.
   */
  checkQuota({ bucket, name }: ObjectLocation, sizeBytes: number): void {
    const { table } = this.metastore;
    const uploadId = uploadOf({ bucket, name });
    const upload = uploadId === null ? null : table.version(uploadId);
    if (!upload || this.stored(upload.bucket).quotaBytes === null) {
      this.checkRoom({ bucket, name }, sizeBytes, 0);
      return;
    }
    const fitsBeside = (partBytes: number) => this.quotaProblem(upload, partBytes + sizeBytes, 0) === null;
    if (this.partTotals.satisfies(upload.bucket, fitsBeside)) return;
    // The part may still fit, because it replaces another one, or its upload replaces a larger object.
    const unfinished = table.unfinishedBytes(upload.bucket, name);
    const ownBytes = unfinished.get(upload.name) ?? 0;
    const reservedBytes = [...unfinished.values()].reduce((sum, bytes) => sum + bytes, -ownBytes);
    this.checkRoom(upload, ownBytes + sizeBytes, reservedBytes);
  }

  /** Checks the quota. `reservedBytes` is the size of incomplete multipart uploads to other keys. */
  private checkRoom(location: ObjectLocation, sizeBytes: number, reservedBytes: number): void {
    const problem = this.quotaProblem(location, sizeBytes, reservedBytes);
    if (problem !== null) throw new CaskError("QUOTA_EXCEEDED", problem);
  }

  private quotaProblem({ bucket, name }: ObjectLocation, sizeBytes: number, reservedBytes: number): string | null {
    this.assertIntact(bucket);
    const { quotaBytes } = this.stored(bucket);
    if (quotaBytes === null) return null;
    const used = this.metastore.table.totalsOf(bucket);
    const usedBytes = used.bytes + (used.old?.bytes ?? 0) + reservedBytes;
    const replaced = isVersioned(this.stored(bucket)) ? null : this.metastore.table.nullVersion(bucket, name);
    const addedBytes = sizeBytes - (replaced?.kind === "object" ? Math.max(0, replaced.sizeBytes) : 0);
    if (addedBytes <= 0 || usedBytes + addedBytes <= quotaBytes) return null;
    return `${bucket} uses ${usedBytes} of ${quotaBytes} bytes, and has no room for ${addedBytes} more: delete objects, abort unfinished uploads, or raise its quota_bytes`;
  }

  /** Counts the versions of all buckets that await garbage collection. It scans an index of them. */
  async endedTotals(): Promise<EndedTotals> {
    const pacer = this.metastore.pacer();
    const counting = this.metastore.table.endedTotals();
    for (;;) {
      const step = counting.next();
      if (step.done) return step.value;
      if (pacer.mustPause()) await pacer.pause();
    }
  }

  /** The ACL for a copy of a version. The bucket may have blocked public ones since. */
  allowedAcl(bucket: string, acl: Acl | undefined): Acl | undefined {
    return acl === "public-read" && blocksPublicAcls(this.stored(bucket)) !== null ? undefined : acl;
  }

  /** Whether versioning is enabled or suspended. */
  hasVersioning(bucket: string): boolean {
    return isVersioned(this.stored(bucket)) !== undefined;
  }

  /** Returns only the history settings, faster than `settings` does, because every request needs them. */
  history(bucket: string): Pick<BucketSettings, "versioning" | "objectLock" | "lifecycle" | "keep"> {
    const { versioning, objectLock, keep } = this.stored(bucket);
    return { versioning, objectLock, keep, lifecycle: this.lifecycle(bucket) };
  }

  /** Whether the bucket has `max_bytes`. */
  evicts(bucket: string): boolean {
    return this.stored(bucket).maxBytes !== null;
  }

  /** Whether the bucket has default encryption. */
  encrypts(bucket: string): boolean {
    return this.stored(bucket).isEncrypted === true;
  }

  kmsKeyId(bucket: string): string | undefined {
    return this.stored(bucket).kmsKeyId;
  }

  /** When the objects of a bucket expire. */
  rule(bucket: string): Rule {
    return this.stored(bucket);
  }

  /**
   * Unfetched settings read as their defaults. Requests pass the read barrier, or ask a peer, before they rely on that.
   */
  private read(bucket: string): StoredSettings {
    const { records } = this.metastore;
    const common = records.get(COMMON, bucket);
    const isMirrored = hasMirrors(common);
    const settings = { ...DEFAULTS };
    const corrupt = [] as StoredSettings["corrupt"];
    for (const kind of [COMMON, ...WITHOUT_LIFECYCLE, ...(isMirrored ? MIRRORED : [])]) {
      const record = records.get(kind, bucket);
      if (record.state === "present") Object.assign(settings, record.value.settings);
      else if (isCorrupt(record)) corrupt.push(kind);
    }
    const saysAll =
      common.state === "present" && (isMirrored ? common.value.ttlFor === "all" : common.timesMs.length > 0);
    return { ...settings, corrupt, coversLegacyObjects: saysAll || (isMirrored && this.has(TTL, bucket)) };
  }

  /** Adds the restrictions of the deletions that the bucket has outlived (`store/bucket-deletions.ts`). */
  private withOutlived(bucket: string, own: StoredSettings): StoredSettings {
    let settings: BucketSettings = own;
    for (const deleted of this.deleted.outlived(bucket)) settings = withRestrictionsOf(bucket, settings, deleted);
    return { ...own, ...settings };
  }

  /**
   * Stores the restrictions of outlived deletions as ordinary settings. A node that is behind and asks a peer knows
   * only those. The caller must have every acknowledged change.
   */
  async takeOverOutlived(): Promise<void> {
    for (const bucket of this.deleted.outlivedNames()) {
      await this.mutex.run(bucket, async () => {
        if (this.hasIntactSettings(bucket) && !this.isBeingDeleted(bucket)) await this.write(bucket, {});
      });
    }
  }

  private isBeingDeleted(bucket: string): boolean {
    const { table, clock } = this.metastore;
    return table.standingFences(bucket, clock.wallMs()).length > 0;
  }

  /** The rules' record outlives them while it has a backlog, so it is the common record that makes the bucket exist. */
  private async setEventRules(bucket: string, rules: readonly EventRule[]): Promise<void> {
    const { metastore } = this;
    if (rules.length === 0 && metastore.table.queuesOf(bucket)?.length === 0) return;
    if (rules.length > 0 && !this.hasSettings(bucket)) await this.write(bucket, { createdMs: null });
    await metastore.write("setEventRules", bucket, rules, metastore.newId());
  }

  private has(kind: SettingsRecord, bucket: string): boolean {
    const record = this.metastore.records.get(kind, bucket);
    return record.state === "present" || isCorrupt(record);
  }

  /** Changes some settings. Resolves when this node has stored them. */
  async set(bucket: string, changes: Partial<BucketSettings>, how: SetOptions = {}): Promise<void> {
    checkBucket(bucket);
    for (const name of ["ttlSeconds", "maxBytes", "quotaBytes", "createdMs"] as const) {
      const value = changes[name] ?? null;
      if (value === null || (Number.isSafeInteger(value) && value > 0)) continue;
      throw new CaskError("BAD_REQUEST", `${name}: expected a whole number above 0, or null`);
    }
    if ((changes.ttlSeconds ?? 0) > TTL_MAX_SECONDS) {
      throw new CaskError("BAD_REQUEST", `ttlSeconds: expected at most ${TTL_MAX_SECONDS}, or null`);
    }
    // Serialised, because each write replaces all settings of a record.
    await this.mutex.run(bucket, () => {
      // A setting that is written during a deletion would outlive it, and bring the bucket back without the others.
      if (this.isBeingDeleted(bucket)) throw fencedOff(bucket);
      if (how.mustExist) this.assertExists(bucket);
      if (how.basedOn) this.assertNoConflict(bucket, changes, how.basedOn);
      return this.write(bucket, changes, how);
    });
  }

  assertExists(bucket: string): void {
    if (!this.exists(bucket)) throw new CaskError("NOT_FOUND", `the bucket ${bucket} does not exist`);
  }

  /** Two requests don't conflict if they set the same value, or if both create the bucket. */
  private assertNoConflict(bucket: string, changes: Partial<BucketSettings>, basedOn: BucketSettings): void {
    const current = this.settings(bucket);
    for (const name of Object.keys(changes) as (keyof BucketSettings)[]) {
      const isExpected =
        isDeepStrictEqual(current[name], basedOn[name]) || isDeepStrictEqual(current[name], changes[name]);
      if (isExpected || name === "createdMs") continue;
      throw new CaskError("DONT_KNOW", `another request has just changed the settings of ${bucket}: try again`);
    }
  }

  private async write(bucket: string, changes: Partial<BucketSettings>, how: SetOptions = {}): Promise<void> {
    const { records } = this.metastore;
    const { yields = false, storeWith = (fill) => records.atomically(fill) } = how;
    const follows = this.deleted.followed(bucket); // before the settings, because a deletion may arrive between two reads
    const common = records.get(COMMON, bucket);
    const own = this.read(bucket);
    const inEffect = this.withOutlived(bucket, own);
    const takesOver = this.deleted.outlived(bucket).length > 0;
    const isChanged = ({ names }: SettingsRecord) =>
      names.some((name) => name in changes || !isDeepStrictEqual(inEffect[name], own[name]));
    // The new record would replace the intact copies of peers.
    if (isCorrupt(common) && isChanged(COMMON) && !("ttlSeconds" in changes && "maxBytes" in changes)) {
      throw new CaskError(
        "DONT_KNOW",
        `the settings of ${bucket} are damaged on disk: use another node, or set ttl and max_bytes in one request`,
      );
    }
    const all = { ...inEffect, ...("policy" in changes && { publicLists: undefined }), ...changes };
    const outdated = hasMirrors(common) ? [] : MIRRORED.filter((kind) => this.has(kind, bucket));
    for (const kind of outdated) await records.deleteObserved(kind, bucket);
    // A deletion supersedes a write that yields, and does not concern the quota or the keep period. `storeWith` creates
    // a bucket.
    const concernsBucket = OF_EXISTING.some(isChanged) || "eventRules" in changes;
    const canOutliveDeletion = concernsBucket && (!yields || takesOver) && !how.storeWith;
    // In one transaction, so that a grant never applies without the restriction that comes with it.
    await storeWith((batch) => {
      for (const kind of [...SEPARATE, COMMON, ...MIRRORED].filter(isChanged)) {
        const settings = Object.fromEntries(kind.names.map((name) => [name, all[name]]));
        const more = kind === COMMON && { ttlFor: all.coversLegacyObjects ? "all" : "new" };
        batch.put(kind, bucket, { settings, ...more }, yields && !takesOver);
      }
      if (takesOver) this.deleted.markTakenOver(batch, bucket);
      if (canOutliveDeletion) this.deleted.noteSettingsChange(batch, bucket, follows);
    });
    if ("eventRules" in changes) await this.setEventRules(bucket, changes.eventRules ?? []);
  }
}

/** Whether the records in `MIRRORED` count, given the common record of their bucket. */
function hasMirrors(common: Reading<{ ttlFor?: string | undefined }>): boolean {
  return common.state === "present" ? common.value.ttlFor !== undefined : isCorrupt(common);
}

import { KeyedMutex } from "../core/async/keyed-mutex.ts";
import { checkBucket } from "../core/bucket-name.ts";
import { CaskError } from "../core/errors.ts";
import { type Logger, silentLogger } from "../core/log.ts";
import { statementsOfAcl, statementsOfPolicy } from "../iam/policy/bucket-policy.ts";
import { denyAll } from "../iam/policy/document.ts";
import { evaluate, type Statement } from "../iam/policy/evaluate.ts";
import { type Acl, type ObjectAttributes, type ObjectVersion, SYSTEM_BUCKET } from "../metadata/object-version.ts";
import type { EventRule } from "../metadata/store/events/event.ts";
import type { BucketTotals } from "../metadata/store/lists.ts";
import type { MetadataStore } from "../metadata/store/metadata-store.ts";
import { uploadOf } from "../metadata/store/schema.ts";
import type { EndedTotals } from "../metadata/store/versions/space.ts";
import { isVersioned, LOCK_ROW, VERSIONING_ROW, type Versioning } from "../metadata/store/versions/versioning.ts";
import { ENCRYPT_BUCKET_ROW } from "../peer/encryption-protocol.ts";
import type { Lifecycle } from "./lifecycle-rules.ts";

export interface BucketSettings extends Versioning {
  /** Files expire after this time unless their upload says otherwise. Null: never. */
  readonly ttlSeconds: number | null;
  /** Above this size, the files that were not used for longest are deleted. Null: no limit. */
  readonly maxBytes: number | null;
  /** Uploads are refused if the files would exceed this size. Null: no limit. */
  readonly quotaBytes: number | null;
  /** When a client of S3 created the bucket. Null: it exists because it has files. */
  readonly createdMs: number | null;
  /** Web pages that browsers allow to use the bucket. */
  readonly cors: readonly CorsRule[];
  /** Who may read the files whose own ACL does not say it. */
  readonly acl: Acl;
  /** Everybody may read files whose names begin with one of these texts. */
  readonly publicPrefixes: readonly string[];
  /** Everybody may list names that begin with one of these texts. Every change of `policy` replaces it. */
  readonly publicLists?: readonly string[] | undefined;
  /** The text of S3. `publicPrefixes` and `publicLists` are empty unless they say the same, see `StoredPolicy`. */
  readonly policy: string | null;
  readonly tags: Readonly<Record<string, string>> | null;
  /** The following are missing unless they are set, so that older versions of cask can restore other buckets. */
  readonly publicAccessBlock?: PublicAccessBlock | undefined;
  /** `BucketOwnerEnforced`: no ACL makes anything public. The others change nothing. */
  readonly ownership?: (typeof OWNERSHIPS)[number] | undefined;
  readonly lifecycle?: Lifecycle | undefined;
  /** New files are encrypted with a master key, unless their client sends its own. */
  readonly isEncrypted?: true | undefined;
  /** Which events go to which webhooks. Never empty. */
  readonly eventRules?: readonly EventRule[] | undefined;
  /** Replaces CASK_FILES_KEEP, unless `seconds` is null. What ended before `sinceMs` may have been removed already. */
  readonly keep?: { readonly seconds: number | null; readonly sinceMs: number } | undefined;
}

/** As in S3: `Block…` refuses new ACLs or policies, and the other two switch off those that exist. */
export const BLOCKS = ["BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"] as const;
export type PublicAccessBlock = Readonly<Record<(typeof BLOCKS)[number], boolean>>;

export const OWNERSHIPS = ["BucketOwnerEnforced", "BucketOwnerPreferred", "ObjectWriter"] as const;

export function ignoresPublicAcls({ publicAccessBlock, ownership }: BucketSettings): boolean {
  return publicAccessBlock?.IgnorePublicAcls === true || ownership === "BucketOwnerEnforced";
}

/** Returns why the bucket refuses the ACL `public-read`, or null. */
export function blocksPublicAcls({ publicAccessBlock, ownership }: BucketSettings): string | null {
  if (ownership === "BucketOwnerEnforced") return "the bucket allows no public ACLs (BucketOwnerEnforced)";
  return publicAccessBlock?.BlockPublicAcls ? "the bucket allows no public ACLs (BlockPublicAcls)" : null;
}

/** Returns why the bucket refuses a policy with an Allow, or null. */
export function blocksPolicies({ publicAccessBlock }: BucketSettings): string | null {
  return publicAccessBlock?.BlockPublicPolicy ? "the bucket allows no public policies (BlockPublicPolicy)" : null;
}

/** The prefixes of the files that everybody may read, unless they have an ACL, and of those that everybody may list. */
export function publicParts(settings: BucketSettings): Record<"files" | "lists", readonly string[]> {
  const { acl, publicPrefixes, publicLists = [], publicAccessBlock } = settings;
  const byPolicy = publicAccessBlock?.RestrictPublicBuckets
    ? { files: [], lists: [] }
    : { files: publicPrefixes, lists: publicLists };
  return acl === "public-read" && !ignoresPublicAcls(settings) ? { ...byPolicy, files: [""] } : byPolicy;
}

/** The statements of a bucket's policy that are in effect. */
export function policyInEffect(settings: BucketSettings, bucket: string): Statement[] {
  return statementsOfPolicy(settings, bucket).filter(
    ({ denies }) => denies || !settings.publicAccessBlock?.RestrictPublicBuckets,
  );
}

/** Whether the ACL or the policy of a bucket lets everybody read, list or write some files. */
export function isPublicBucket(settings: BucketSettings, bucket: string): boolean {
  const allowed = policyInEffect(settings, bucket).flatMap(({ denies, actions }) => (denies ? [] : [...actions]));
  return publicParts(settings).files.length > 0 || allowed.some((action) => action !== "s3:GetBucketLocation");
}

/** Applies to pages from any of the origins, and requests with any of the methods. */
export interface CorsRule {
  readonly id?: string | undefined;
  /** May have one `*`, for any text. */
  readonly origins: readonly string[];
  readonly methods: readonly string[];
  /** Headers that requests may have, also with `*`. */
  readonly headers: readonly string[];
  /** Headers of the response that scripts may read. */
  readonly exposed: readonly string[];
  /** How long browsers may remember the rule. */
  readonly maxAgeSeconds?: number | undefined;
}

export const DEFAULTS: BucketSettings = {
  ttlSeconds: null,
  maxBytes: null,
  quotaBytes: null,
  createdMs: null,
  cors: [],
  acl: "private",
  publicPrefixes: [],
  policy: null,
  tags: null,
};

export const POLICY_ROW = "bucket-policy/";
const PREFIX = "buckets/";
const QUOTA = "bucket-quota/";
const KEEP = "bucket-keep/";
const TTL = "bucket-ttl/";
const MAX_BYTES = "bucket-max-bytes/";

type SettingsRow = readonly [prefix: string, names: readonly (keyof BucketSettings)[]];

/** Settings have rows of their own, so that changes through two nodes at the same moment both count. */
const OWN_ROWS: readonly SettingsRow[] = [
  ["bucket-acl/", ["acl"]],
  [POLICY_ROW, ["policy", "publicPrefixes", "publicLists"]],
  ["bucket-public-block/", ["publicAccessBlock"]],
  ["bucket-ownership/", ["ownership"]],
  [VERSIONING_ROW, ["versioning"]],
  [LOCK_ROW, ["objectLock"]],
  ["bucket-lifecycle/", ["lifecycle"]],
  [ENCRYPT_BUCKET_ROW, ["isEncrypted"]],
  ["bucket-tags/", ["tags"]],
  [QUOTA, ["quotaBytes"]],
  [KEEP, ["keep"]],
];

/**
 * Older versions of cask read and write these only in the bucket's common row, so they are there too.
 * If one of them wrote that row last, it lacks `ttlFor`, and these rows don't count.
 */
const MIRRORED_ROWS: readonly SettingsRow[] = [
  [TTL, ["ttlSeconds"]],
  [MAX_BYTES, ["maxBytes"]],
  ["bucket-cors/", ["cors"]],
];

/** Those whom these settings limit may delete the bucket, so the settings outlive it. */
const LASTING = [QUOTA, KEEP];

/** A bucket exists as long as it has one of these rows. Otherwise the next bucket of its name would inherit them. */
const OF_EXISTING = [PREFIX, ...OWN_ROWS.map(([prefix]) => prefix).filter((prefix) => !LASTING.includes(prefix))];

const COMMON = ["ttlSeconds", "maxBytes", "createdMs", "cors"] as const;

/** The latest time at which a file may expire: the end of the year 9999. */
export const EXPIRY_MAX_MS = Date.UTC(10_000, 0) - 1;

/** Buckets whose settings are kept in memory. */
const KNOWN_MAX_COUNT = 10_000;

/** A thousand years. */
export const TTL_MAX_SECONDS = 31_557_600_000;

interface StoredSettings extends BucketSettings {
  /** The time to live applies to all files, not only to those that were stored after it was set. */
  readonly isForAll: boolean;
}

/** Settings of buckets. They are versions of files without bytes, so they spread like names. */
export class Buckets {
  private readonly metastore: MetadataStore;
  private readonly log: Logger;
  /** As of the change of settings with this number, because each download needs them. */
  private known = { asOf: 0, settings: new Map<string, StoredSettings>() };
  private readonly compiled = new WeakMap<BucketSettings, readonly Statement[]>();
  private readonly mutex = new KeyedMutex();

  constructor(metastore: MetadataStore, log: Logger = silentLogger()) {
    this.metastore = metastore;
    this.log = log;
  }

  /** Returns the names of all buckets that have files, versions or settings. */
  list(): string[] {
    const withSettings = OF_EXISTING.flatMap((prefix) => this.withRow(prefix));
    return [...new Set([...this.metastore.table.buckets(), ...withSettings])].sort();
  }

  /** Like `list`, with the buckets that do not exist but have a quota. */
  listWithQuotas(): string[] {
    return [...new Set([...this.list(), ...this.withRow(QUOTA)])].sort();
  }

  /** Returns the buckets that have their own period for keeping, with that period. */
  ownKeepMs(): Map<string, number> {
    const periods = this.withRow(KEEP).map((bucket) => [bucket, this.stored(bucket).keep?.seconds ?? null] as const);
    return new Map(periods.flatMap(([bucket, seconds]) => (seconds === null ? [] : [[bucket, 1_000 * seconds]])));
  }

  private withRow(prefix: string): string[] {
    const { files } = this.metastore.table.list(SYSTEM_BUCKET, { prefix, limit: Number.MAX_SAFE_INTEGER });
    return files.map(({ name }) => name.slice(prefix.length));
  }

  /** The number and size of the files in each bucket that has some. */
  totals(): BucketTotals[] {
    return this.metastore.table.totals();
  }

  /** Whether anybody has set anything except the quota, also if that was the default. */
  hasSettings(bucket: string): boolean {
    return OF_EXISTING.some((prefix) => this.row(prefix, bucket) !== null);
  }

  /** Whether `list` has the bucket. */
  exists(bucket: string): boolean {
    if (this.stored(bucket).createdMs !== null) return true; // known for most uploads through S3
    const { table } = this.metastore;
    if (this.row(PREFIX, bucket) !== null || table.list(bucket, { limit: 1 }).files.length > 0) return true;
    return this.hasSettings(bucket) || table.listVersions(bucket, { limit: 1, inSteps: false }).files.length > 0;
  }

  /** A bucket that an upload made has no time of its own: it is as old as its settings or its oldest file. */
  createdMs(bucket: string): number {
    const { createdMs } = this.stored(bucket);
    if (createdMs !== null) return createdMs;
    const rows = OF_EXISTING.map((prefix) => this.row(prefix, bucket));
    const times = [
      ...rows.map((row) => row && (row.details.shownMs ?? row.changedMs)),
      this.metastore.table.leastUsedMs(bucket),
    ];
    return Math.min(this.metastore.clock.wallMs(), ...times.filter((ms) => ms !== null));
  }

  /** Forgets the settings of a bucket, also those that only a node knows which is away. */
  async remove(bucket: string): Promise<void> {
    await this.setEventRules(bucket, []);
    for (const [prefix] of [...OWN_ROWS, [PREFIX], ...MIRRORED_ROWS]) {
      if (!LASTING.includes(prefix))
        await this.metastore.write("putDeleteMarker", SYSTEM_BUCKET, prefix + bucket, this.metastore.newId());
    }
  }

  settings(bucket: string): BucketSettings {
    const { isForAll: _notASetting, ...settings } = this.stored(bucket);
    return settings;
  }

  /** Whether everybody may read the file by its name. */
  isPublic({ bucket, name, acl }: Pick<ObjectVersion, "bucket" | "name"> & Pick<ObjectAttributes, "acl">): boolean {
    const sources = { key: [], anonymous: [], bucket: this.statements(bucket) };
    return evaluate(sources, { action: "s3:GetObject", bucket, scope: name, file: { acl } }, { isSecure: true })
      .isAllowed;
  }

  /** What the policy and the ACLs of a bucket allow and deny. Each request asks. */
  statements(bucket: string): readonly Statement[] {
    const settings = this.stored(bucket);
    const known = this.compiled.get(settings);
    if (known) return known;
    const all = [
      ...policyInEffect(settings, bucket),
      ...(ignoresPublicAcls(settings) ? [] : statementsOfAcl(settings.acl)),
    ];
    const row = settings.policy === null ? this.row(POLICY_ROW, bucket) : null;
    if (row?.details.metadata["settings"]?.includes("Deny")) all.push(denyAll(`the damaged policy of ${bucket}`));
    this.compiled.set(settings, all);
    return all;
  }

  /**
   * Throws QUOTA_EXCEEDED unless the bucket has room for a file of this size. Old versions count. Without
   * versioning, a file may always be replaced by one that is not larger. A part counts together with all other parts in its bucket.
   */
  checkQuota({ bucket, name }: Pick<ObjectVersion, "bucket" | "name">, sizeBytes: number): void {
    const { table } = this.metastore;
    const uploadId = bucket === SYSTEM_BUCKET ? uploadOf(name) : null;
    const upload = uploadId === null ? null : table.version(uploadId);
    if (!upload || this.stored(upload.bucket).quotaBytes === null) {
      this.checkRoom({ bucket, name }, sizeBytes, 0);
      return;
    }
    const unfinished = table.unfinishedBytes(upload.bucket, name);
    const ownBytes = unfinished.get(upload.name) ?? 0;
    this.checkRoom(
      upload,
      ownBytes + sizeBytes,
      [...unfinished.values()].reduce((sum, bytes) => sum + bytes, -ownBytes),
    );
  }

  /** `reservedBytes`: of unfinished uploads to other names. */
  private checkRoom(
    { bucket, name }: Pick<ObjectVersion, "bucket" | "name">,
    sizeBytes: number,
    reservedBytes: number,
  ): void {
    const { quotaBytes } = this.stored(bucket);
    if (quotaBytes === null) return;
    const used = this.totals().find((each) => each.bucket === bucket);
    const usedBytes = (used?.bytes ?? 0) + (used?.old?.bytes ?? 0) + reservedBytes;
    const replaced = isVersioned(this.stored(bucket)) ? null : this.metastore.table.nullVersion(bucket, name);
    const addedBytes = sizeBytes - Math.max(0, replaced?.sizeBytes ?? 0);
    if (addedBytes <= 0 || usedBytes + addedBytes <= quotaBytes) return;
    throw new CaskError(
      "QUOTA_EXCEEDED",
      `${bucket} uses ${usedBytes} of ${quotaBytes} bytes, and has no room for ${addedBytes} more: delete files, abort unfinished uploads, or raise its quota_bytes`,
    );
  }

  /** Of all buckets. It reads an index of all these versions. */
  endedTotals(): EndedTotals {
    return this.metastore.table.endedTotals();
  }

  /** The ACL for a copy of a version. The bucket may have blocked public ones since. */
  allowedAcl(bucket: string, acl: Acl | undefined): Acl | undefined {
    return acl === "public-read" && blocksPublicAcls(this.stored(bucket)) !== null ? undefined : acl;
  }

  /** Whether versioning is enabled or suspended. */
  hasVersioning(bucket: string): boolean {
    return isVersioned(this.stored(bucket)) !== undefined;
  }

  /** A faster `settings`, for each request. */
  history(bucket: string): Pick<BucketSettings, "versioning" | "objectLock" | "lifecycle" | "keep"> {
    return this.stored(bucket);
  }

  /** Whether the bucket has `max_bytes`. Each download asks. */
  evicts(bucket: string): boolean {
    return this.stored(bucket).maxBytes !== null;
  }

  /** Each upload asks. */
  encrypts(bucket: string): boolean {
    return this.stored(bucket).isEncrypted === true;
  }

  /** When the files of a bucket expire. */
  rule(bucket: string): Pick<StoredSettings, "ttlSeconds" | "isForAll"> {
    return this.stored(bucket);
  }

  private stored(bucket: string): StoredSettings {
    const { recordChanges } = this.metastore;
    if (this.known.asOf !== recordChanges) this.known = { asOf: recordChanges, settings: new Map() };
    const { settings } = this.known;
    const known = settings.get(bucket);
    if (known) return known;
    if (settings.size === KNOWN_MAX_COUNT) settings.clear();
    // A flipped bit must not delete files on all nodes.
    const isDamaged = [PREFIX, TTL, MAX_BYTES].some((prefix) => this.isDamaged(this.row(prefix, bucket)));
    const found = { ...this.read(bucket), ...(isDamaged && { ttlSeconds: null, maxBytes: null }) };
    settings.set(bucket, found);
    return found;
  }

  private read(bucket: string): StoredSettings {
    const common = this.row(PREFIX, bucket);
    const ttlFor = common?.details.metadata["ttlFor"];
    const own = [...OWN_ROWS, ...(ttlFor ? MIRRORED_ROWS : [])].map(([prefix]) => this.row(prefix, bucket));
    const isForAll = ttlFor
      ? ttlFor === "all" || this.row(TTL, bucket) !== null
      : common?.details.shownMs !== undefined;
    const intact = [common, ...own].filter((row) => !this.isDamaged(row));
    if (intact.length <= own.length) {
      this.log.error(
        { bucket },
        "the disk has damaged settings of a bucket, so they don't apply: set them again unless another node restores them",
      );
    }
    const settings = intact.map((row) => JSON.parse(row?.details.metadata["settings"] ?? "{}"));
    if (this.isDamaged(this.row(ENCRYPT_BUCKET_ROW, bucket))) settings.push({ isEncrypted: true });
    const eventRules = this.metastore.table.eventRules(bucket);
    return Object.assign({ ...DEFAULTS }, ...settings, eventRules.length > 0 && { eventRules }, { isForAll });
  }

  /** Their row outlives them while it has a backlog, so the common row makes the bucket exist. */
  private async setEventRules(bucket: string, rules: readonly EventRule[]): Promise<void> {
    const { metastore } = this;
    if (rules.length === 0 && metastore.table.queuesOf(bucket)?.length === 0) return;
    if (rules.length > 0 && !this.hasSettings(bucket)) await this.write(bucket, { createdMs: null });
    await metastore.write("setEventRules", bucket, rules, metastore.newId());
  }

  private isDamaged(row: ObjectVersion | null): boolean {
    return row !== null && !this.metastore.table.matchesChecksum(row.id);
  }

  private row(prefix: string, bucket: string): ObjectVersion | null {
    return this.metastore.table.find(SYSTEM_BUCKET, prefix + bucket);
  }

  /** Changes some settings. Resolves when this node has stored them. `yields`: as in `MetadataStore.add`. */
  async set(bucket: string, changes: Partial<BucketSettings>, { yields = false } = {}): Promise<void> {
    checkBucket(bucket);
    for (const name of ["ttlSeconds", "maxBytes", "quotaBytes", "createdMs"] as const) {
      const value = changes[name] ?? null;
      if (value === null || (Number.isSafeInteger(value) && value > 0)) continue;
      throw new CaskError("BAD_REQUEST", `${name}: expected a whole number above 0, or null`);
    }
    if ((changes.ttlSeconds ?? 0) > TTL_MAX_SECONDS) {
      throw new CaskError("BAD_REQUEST", `ttlSeconds: expected at most ${TTL_MAX_SECONDS}, or null`);
    }
    // One after the other, because each writes all settings of a row.
    await this.mutex.run(bucket, () => this.write(bucket, changes, yields));
  }

  private async write(bucket: string, changes: Partial<BucketSettings>, yields = false): Promise<void> {
    const { metastore } = this;
    const common = this.row(PREFIX, bucket);
    // The new row would replace the intact ones of other nodes.
    if (this.isDamaged(common) && !("ttlSeconds" in changes && "maxBytes" in changes)) {
      throw new CaskError(
        "DONT_KNOW",
        `the disk has damaged the settings of ${bucket}: use another node, or set ttl and max_bytes in one request`,
      );
    }
    const all = { ...this.read(bucket), ...("policy" in changes && { publicLists: undefined }), ...changes };
    const add = async ([prefix, names]: SettingsRow, more = {}) => {
      if (!names.some((name) => name in changes)) return;
      const settings = JSON.stringify(Object.fromEntries(names.map((name) => [name, all[name]])));
      await metastore.add(SYSTEM_BUCKET, prefix + bucket, { settings, ...more }, yields);
    };
    const ignored = common?.details.metadata["ttlFor"] ? [] : MIRRORED_ROWS;
    const outdated = ignored.flatMap(([prefix]) => this.row(prefix, bucket)?.id ?? []);
    for (const id of outdated) await metastore.write("end", id);
    for (const row of OWN_ROWS) await add(row);
    await add([PREFIX, COMMON], { ttlFor: all.isForAll ? "all" : "new" });
    for (const row of MIRRORED_ROWS) await add(row); // last, or another node would take them for outdated
    if ("eventRules" in changes) await this.setEventRules(bucket, changes.eventRules ?? []);
  }
}

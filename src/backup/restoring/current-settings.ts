import { isDeepStrictEqual } from "node:util";
import { expiryByRules } from "../../buckets/lifecycle-rules.ts";
import { accessSettingsOf, hasRestrictions, haveSameAccess, strictest } from "../../buckets/restrictions.ts";
import { type BucketSettings, DEFAULTS } from "../../buckets/settings.ts";
import type { SealedKey, SealedPolicy } from "../../iam/iam-records.ts";
import { withMeaningOf } from "../../iam/policy/minio.ts";
import { statementsIn } from "../../iam/policy/statement-json.ts";
import type { ObjectDetails } from "../../metadata/object-version.ts";
import { type SavedObject, sizeOf } from "../lines.ts";
import type { Listed } from "../listing.ts";

interface BucketState {
  settings: BucketSettings;
  readonly hasSettings: boolean;
  bytes: number;
  hasVersions?: true;
  /** The oldest of the objects that have no expiry of their own. */
  oldest: { readonly name: string; readonly modifiedMs: number } | null;
}

export interface SettingsRestoreOptions {
  readonly replace: boolean;
  /** Only a prefix or one object is restored, so the bucket gets only the saved restrictions. */
  readonly isPartial?: boolean;
  readonly nowMs: number;
  readonly onNote: (text: string) => void;
}

/** The settings that the cluster has during a restore. */
export class CurrentSettings {
  /** Stored access keys, by their names. */
  readonly keys = new Map<string, SealedKey>();
  readonly policies = new Map<string, SealedPolicy>();
  /** See `MinioOrigin`. */
  isFromMinio = false;
  private readonly buckets = new Map<string, BucketState>();

  static async read(lines: AsyncIterable<Listed>): Promise<CurrentSettings> {
    const current = new CurrentSettings();
    for await (const line of lines) current.add(line);
    return current;
  }

  private add(line: Listed): void {
    if (line.kind === "accessKey") this.keys.set(line.accessKey.name, line.accessKey);
    if (line.kind === "policy") this.policies.set(line.accessPolicy.name, line.accessPolicy);
    if (line.kind === "bucket") {
      const settings = { ...DEFAULTS, ...line.settings };
      this.isFromMinio ||= line.isFromMinio === true;
      this.buckets.set(line.bucket, { settings, hasSettings: line.hasSettings, bytes: 0, oldest: null });
    }
    if (line.kind === "noncurrent") this.of(line.file.bucket).hasVersions = true;
    if (line.kind !== "current") return;
    const { name, sizeBytes, expiresMs, details } = line.file;
    const bucket = this.of(line.file.bucket);
    bucket.bytes += sizeBytes;
    bucket.hasVersions = true;
    const isOldest = !bucket.oldest || details.modifiedMs < bucket.oldest.modifiedMs;
    if (expiresMs === null && isOldest) bucket.oldest = { name, modifiedMs: details.modifiedMs };
  }

  /**
   * Returns the settings that the bucket must get, or null. They never delete objects of the cluster at once. Throws
   * BAD_REQUEST if the two bucket policies can't be combined.
   */
  choose(name: string, saved: BucketSettings, options: SettingsRestoreOptions): BucketSettings | null {
    const { replace, isPartial, onNote } = options;
    const bucket = this.of(name);
    const now = bucket.settings;
    const next = withHistoryOf(now, saved);
    if (!replace) next.quotaBytes = now.quotaBytes ?? next.quotaBytes;
    if (areEqual(now, next)) return null;
    if (replace && !isPartial) {
      const safe = this.withoutDeletions(name, next, options);
      return areEqual(now, safe) ? null : safe;
    }

    const isRecreated = !bucket.hasSettings || now.createdMs !== next.createdMs;
    const awaitsSettings = isRecreated || (isBare(now) && hasOnlyRestrictionsOf(name, now, next));
    if (!isPartial && awaitsSettings && areCompatible(now, next)) {
      // The objects of a new bucket must not become public because a former bucket of that name was.
      const own = bucket.hasVersions ? now : withGrantsOf(next, now);
      const chosen = { ...next, ...explicitSettingsOf(now) };
      if (!areEqual(chosen, next))
        onNote(`${name} keeps its settings, and gets only the saved ones that it lacks; --replace replaces them`);
      return this.withoutDeletions(name, { ...chosen, ...strictest(name, next, own) }, options);
    }
    // The caller says how the access settings differ.
    if (!isPartial && !areEqual(now, { ...next, ...accessSettingsOf(now) }))
      onNote(`${name} keeps its settings, which differ from those in the backup; --replace replaces them`);
    // The original bucket may have been opened on purpose since the backup. A recreated one never had the restrictions.
    const access = isRecreated ? strictest(name, now, next) : now;
    return haveSameAccess(access, now) ? null : { ...now, ...access };
  }

  /** Whether the cluster has this very bucket, and not just one of its name, with these access settings. */
  hasAccessOf(name: string, saved: BucketSettings): boolean {
    const { hasSettings, settings } = this.of(name);
    return hasSettings && settings.createdMs === saved.createdMs && haveSameAccess(settings, saved);
  }

  /** Counts more bytes for a bucket, unless they would exceed its `max_bytes`. Returns whether it did. */
  reserve(name: string, addedBytes: number): boolean {
    const bucket = this.of(name);
    if (addedBytes > 0 && bucket.bytes + addedBytes > (bucket.settings.maxBytes ?? Number.POSITIVE_INFINITY))
      return false;
    bucket.bytes += addedBytes;
    return true;
  }

  bucketNames(): string[] {
    return [...this.buckets.keys()];
  }

  /** Notes that the cluster has stored what `choose` returned. */
  set(bucket: string, settings: BucketSettings): void {
    this.of(bucket).settings = settings;
  }

  get hasObjects(): boolean {
    return [...this.buckets.values()].some(({ hasVersions }) => hasVersions);
  }

  /** Whether the cluster has no bucket, stored access key or policy. It is reliable only before the restore begins. */
  get isEmpty(): boolean {
    return this.buckets.size + this.keys.size + this.policies.size === 0;
  }

  get(bucket: string): BucketSettings {
    return this.of(bucket).settings;
  }

  /**
   * Leaves out a saved `ttl`, size limit or lifecycle rule that could delete what the bucket holds now. Those objects
   * may be in no backup, so the operator must apply such a setting by hand.
   */
  private withoutDeletions(
    name: string,
    wanted: BucketSettings,
    { nowMs, onNote }: SettingsRestoreOptions,
  ): BucketSettings {
    const bucket = this.of(name);
    const next = { ...wanted };
    const { settings: now, oldest } = bucket;
    const { ttlSeconds, maxBytes } = next;
    if (ttlSeconds && ttlSeconds !== now.ttlSeconds && oldest && oldest.modifiedMs + 1_000 * ttlSeconds <= nowMs) {
      onNote(
        `${name}: ttl ${ttlSeconds} would delete objects such as ${oldest.name}; to confirm that, set it yourself`,
      );
      next.ttlSeconds = now.ttlSeconds;
    }
    if (maxBytes && maxBytes !== now.maxBytes && bucket.bytes > maxBytes) {
      onNote(`${name}: max_bytes ${maxBytes} would delete objects; to confirm that, set it yourself`);
      next.maxBytes = now.maxBytes;
    }
    if (next.lifecycle && bucket.hasVersions && !isDeepStrictEqual(next.lifecycle, now.lifecycle)) {
      onNote(`${name}: the saved lifecycle rules could delete objects; to confirm that, set them yourself`);
      next.lifecycle = now.lifecycle;
    }
    return next;
  }

  /** Returns when an object expires by its own expiry or the bucket's `ttl`, or infinity if it never does. */
  expiryOf({
    bucket,
    expiresMs,
    modifiedMs,
  }: Pick<SavedObject["file"], "bucket" | "expiresMs" | "modifiedMs">): number {
    return expiresMs ?? modifiedMs + 1_000 * (this.of(bucket).settings.ttlSeconds ?? Number.POSITIVE_INFINITY);
  }

  /** Like `expiryOf`, but includes lifecycle rules. Under those, an object stays visible until a worker deletes it. */
  endOf(saved: SavedObject): number {
    const { file } = saved;
    const { etag: _etag, checksums: _checksums, ...kept } = file;
    const details: ObjectDetails = { ...kept, parts: [] };
    const subject = { name: file.name, sizeBytes: sizeOf(saved), expiresMs: file.expiresMs, details };
    const due = expiryByRules(this.of(file.bucket).settings.lifecycle?.rules ?? [], subject);
    return Math.min(this.expiryOf(file), due?.atMs ?? Number.POSITIVE_INFINITY);
  }

  private of(name: string): BucketState {
    const bucket = this.buckets.get(name) ?? { settings: DEFAULTS, hasSettings: false, bytes: 0, oldest: null };
    this.buckets.set(name, bucket);
    return bucket;
  }
}

/** A setting that is undefined counts as missing, as it does once it is stored. */
function areEqual(a: BucketSettings, b: BucketSettings): boolean {
  return isDeepStrictEqual(JSON.parse(JSON.stringify(a)), JSON.parse(JSON.stringify(b)));
}

/**
 * Returns the saved settings, adjusted because versioning and object lock can't be switched off. Object lock requires
 * versioning, and versioning excludes `maxBytes`.
 */
function withHistoryOf({ versioning, objectLock }: BucketSettings, saved: BucketSettings) {
  const next = { ...saved };
  if (versioning) Object.assign(next, { versioning: saved.versioning ?? versioning, maxBytes: null });
  if (objectLock) Object.assign(next, { versioning, objectLock: saved.objectLock ?? objectLock });
  return next;
}

/**
 * Returns the settings that somebody gave a bucket after its creation, apart from those about access. After the loss of
 * a cluster, CASK_BUCKETS or an init script creates and configures the bucket before a restore can.
 */
function explicitSettingsOf(now: BucketSettings): Partial<BucketSettings> {
  const { createdMs, quotaBytes, keep } = now;
  const bare: Record<string, unknown> = {
    ...DEFAULTS,
    ...accessSettingsOf(now),
    createdMs,
    quotaBytes,
    keep,
    objectLock: {}, // enabled at the creation, which leaves the default retention open
  };
  const explicit = Object.entries(now).filter(
    ([name, value]) => value !== undefined && !isDeepStrictEqual(value, bare[name]),
  );
  return Object.fromEntries(explicit);
}

/**
 * Versioning would keep what a bucket's own `ttl` or size limit is meant to free. Object lock excludes suspended
 * versioning.
 */
function areCompatible(now: BucketSettings, saved: BucketSettings): boolean {
  const gainsVersioning = !now.versioning && saved.versioning;
  if (gainsVersioning && (now.ttlSeconds || now.maxBytes)) return false;
  return !(now.versioning === "Suspended" && saved.objectLock);
}

function isBare(now: BucketSettings): boolean {
  return Object.keys(explicitSettingsOf(now)).length === 0;
}

/** Recognizes a bucket that the restore of a prefix has created, if the saved one has no creation time either. */
function hasOnlyRestrictionsOf(bucket: string, now: BucketSettings, saved: BucketSettings): boolean {
  return now.createdMs === null && hasRestrictions(now) && haveSameAccess(now, strictest(bucket, DEFAULTS, saved));
}

function withGrantsOf({ policy, acl }: BucketSettings, settings: BucketSettings): BucketSettings {
  const Statement = [...statementsIn(policy), ...statementsIn(settings.policy)];
  return { ...settings, acl, policy: withMeaningOf(policy, JSON.stringify({ Statement })) };
}

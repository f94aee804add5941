/**
 * Decides which settings a restore gives a bucket.
 *
 * | The restore covers | The cluster's bucket | It gets |
 * | --- | --- | --- |
 * | the bucket, with `replace` | any | the saved settings, but no more access than it has: `replaced` |
 * | the bucket | is missing or recreated | the saved settings that it lacks: `completed` |
 * | the bucket | is recreated, with conflicting settings | the saved restrictions: `restricted` |
 * | a prefix or an object | is missing or recreated | the saved restrictions: `restricted` |
 * | either | is the original one | nothing, because it may have been changed on purpose |
 */

import { isDeepStrictEqual } from "node:util";
import {
  type AccessSettings,
  accessSettingsOf,
  hasRestrictions,
  haveSameAccess,
  strictest,
} from "../../../model/buckets/restrictions.ts";
import { type BucketSettings, DEFAULTS } from "../../../model/buckets/settings.ts";
import { withMeaningOf } from "../../../model/iam/policy/minio.ts";
import { statementsIn } from "../../../model/iam/policy/statement-json.ts";
import { type BucketContent, withoutDeletions } from "./deleting-settings.ts";

/** A bucket as the cluster has it. A missing one has the default settings. */
export interface PresentBucket extends BucketContent {
  /** False if the bucket is missing, or if an upload has created it. */
  readonly hasSettings: boolean;
}

export interface SettingsRestoreOptions {
  readonly replace: boolean;
  readonly rollbackAccess?: boolean | undefined;
  /** Only a prefix or one object is restored. */
  readonly isPartial?: boolean;
  readonly nowMs: number;
  readonly onNote: (text: string) => void;
}

/** Returns the settings to store, or null. Throws BAD_REQUEST if the two bucket policies can't be combined. */
export function chooseSettings(
  bucket: PresentBucket,
  saved: BucketSettings,
  options: SettingsRestoreOptions,
): BucketSettings | null {
  const attainable = withHistoryOf(bucket.settings, saved);
  if (options.isPartial) return forPrefix(bucket, attainable);
  return options.replace ? replaced(bucket, attainable, options) : forWholeBucket(bucket, attainable, options);
}

function forPrefix(bucket: PresentBucket, saved: BucketSettings): BucketSettings | null {
  return isOriginal(bucket, saved) ? null : restricted(bucket, saved);
}

function forWholeBucket(
  bucket: PresentBucket,
  saved: BucketSettings,
  options: SettingsRestoreOptions,
): BucketSettings | null {
  const { name, settings: present } = bucket;
  const wanted = { ...saved, quotaBytes: present.quotaBytes ?? saved.quotaBytes };
  if (areEqual(present, wanted)) return null;
  const awaitsSettings = !isOriginal(bucket, wanted) || isMadeForPrefix(bucket, wanted);
  if (awaitsSettings && areCompatible(present, wanted)) return completed(bucket, wanted, options);
  // The caller says how the access settings differ.
  if (!areEqual(present, { ...wanted, ...accessSettingsOf(present) }))
    options.onNote(`${name} keeps its settings, which differ from those in the backup; --replace replaces them`);
  return isOriginal(bucket, wanted) ? null : restricted(bucket, wanted);
}

/** No setting stays that the state lacks, because an intruder may have made it. Only restrictions of access do. */
function replaced(
  bucket: PresentBucket,
  saved: BucketSettings,
  options: SettingsRestoreOptions,
): BucketSettings | null {
  const present = bucket.settings;
  const keep = saved.keep ?? withDefaultPeriod(present.keep, options.nowMs);
  const access = options.rollbackAccess ? saved : accessWithoutWidening(bucket, saved);
  const safe = withoutDeletions(bucket, { ...saved, ...accessSettingsOf(access), ...(keep && { keep }) }, options);
  return areEqual(present, safe) ? null : safe;
}

/** What somebody has set since the bucket was created again stays. */
function completed(bucket: PresentBucket, saved: BucketSettings, options: SettingsRestoreOptions): BucketSettings {
  const { name, settings: present } = bucket;
  const merged = { ...saved, ...explicitSettingsOf(present) };
  if (!areEqual(merged, saved))
    options.onNote(`${name} keeps its settings, and gets only the saved ones that it lacks; --replace replaces them`);
  return withoutDeletions(bucket, { ...merged, ...accessOfNewBucket(bucket, saved) }, options);
}

/** A grant that the original bucket lacks was taken away, and a restriction that the state lacks was added since. */
function accessWithoutWidening(bucket: PresentBucket, saved: BucketSettings): AccessSettings {
  return isOriginal(bucket, saved) ? strictest(bucket.name, bucket.settings, saved) : accessOfNewBucket(bucket, saved);
}

/** The objects of a new bucket must not become public because a former bucket of that name was. */
function accessOfNewBucket({ name, settings, hasVersions }: PresentBucket, saved: BucketSettings): AccessSettings {
  return strictest(name, saved, hasVersions ? settings : withGrantsOf(saved, settings));
}

function restricted({ name, settings: present }: PresentBucket, saved: BucketSettings): BucketSettings | null {
  if (haveSameAccess(present, saved)) return null;
  const access = strictest(name, present, saved);
  return haveSameAccess(access, present) ? null : { ...present, ...access };
}

/** Whether it is the saved bucket itself, and not just one of its name. */
export function isOriginal({ hasSettings, settings }: PresentBucket, saved: BucketSettings): boolean {
  return hasSettings && settings.createdMs === saved.createdMs;
}

/** Recognizes a bucket that the restore of a prefix has created, if the saved one has no creation time either. */
function isMadeForPrefix({ name, settings: present }: PresentBucket, saved: BucketSettings): boolean {
  const isBare = present.createdMs === null && Object.keys(explicitSettingsOf(present)).length === 0;
  return isBare && hasRestrictions(present) && haveSameAccess(present, strictest(name, DEFAULTS, saved));
}

/** A setting that is undefined counts as missing, as it does once it is stored. */
function areEqual(a: BucketSettings, b: BucketSettings): boolean {
  return isDeepStrictEqual(JSON.parse(JSON.stringify(a)), JSON.parse(JSON.stringify(b)));
}

/**
 * Returns the saved settings, adjusted because versioning and object lock can't be switched off. A default retention
 * can. Object lock requires versioning, and versioning excludes `maxBytes`.
 */
function withHistoryOf({ versioning, objectLock }: BucketSettings, saved: BucketSettings): BucketSettings {
  const adjusted = { ...saved };
  if (versioning) Object.assign(adjusted, { versioning: saved.versioning ?? versioning, maxBytes: null });
  if (objectLock) Object.assign(adjusted, { versioning, objectLock: saved.objectLock ?? {} });
  return adjusted;
}

/** A keep period can't be removed, because it also records up to when the history may be gone. */
function withDefaultPeriod(keep: BucketSettings["keep"], nowMs: number): BucketSettings["keep"] {
  if (!keep || keep.seconds === null) return keep;
  return { seconds: null, sinceMs: Math.max(keep.sinceMs, Math.floor(nowMs - 1_000 * keep.seconds)) };
}

/**
 * Returns the settings that somebody gave a bucket after its creation, apart from those about access. After the loss of
 * a cluster, CASK_BUCKETS or an init script creates and configures the bucket before a restore can.
 */
function explicitSettingsOf(present: BucketSettings): Partial<BucketSettings> {
  const { createdMs, quotaBytes, keep } = present;
  const bare: Record<string, unknown> = {
    ...DEFAULTS,
    ...accessSettingsOf(present),
    createdMs,
    quotaBytes,
    keep,
    objectLock: {}, // enabled at the creation, which leaves the default retention open
  };
  const explicit = Object.entries(present).filter(
    ([name, value]) => value !== undefined && !isDeepStrictEqual(value, bare[name]),
  );
  return Object.fromEntries(explicit);
}

/**
 * Versioning would keep what a bucket's own `ttl` or size limit is meant to free. Object lock excludes suspended
 * versioning.
 */
function areCompatible(present: BucketSettings, saved: BucketSettings): boolean {
  const gainsVersioning = !present.versioning && saved.versioning;
  if (gainsVersioning && (present.ttlSeconds || present.maxBytes)) return false;
  return !(present.versioning === "Suspended" && saved.objectLock);
}

function withGrantsOf({ policy, acl }: BucketSettings, settings: BucketSettings): BucketSettings {
  const Statement = [...statementsIn(policy), ...statementsIn(settings.policy)];
  return { ...settings, acl, policy: withMeaningOf(policy, JSON.stringify({ Statement })) };
}

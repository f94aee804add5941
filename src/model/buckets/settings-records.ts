import * as v from "valibot";
import { text } from "../../core/json.ts";
import { type Collection, collection, json } from "../metadata/collection.ts";
import type { BucketSettings } from "./settings.ts";
import { ALL_SETTINGS, type SettingName } from "./settings-table.ts";

/** A record with some settings of a bucket. Its key is the bucket name. */
export interface SettingsRecord extends Collection<{ settings: Partial<BucketSettings>; ttlFor?: string | undefined }> {
  readonly names: readonly SettingName[];
  /** What applies while the record is corrupt. */
  readonly ifCorrupt: Partial<BucketSettings>;
}

function record(prefix: string, members: typeof ALL_SETTINGS): SettingsRecord {
  const shape = Object.fromEntries(members.map(({ name, storedShape }) => [name, storedShape]));
  const settings = json<Partial<BucketSettings>>(v.partial(v.object(shape)));
  const substituted = members.filter(({ ifCorrupt }) => ifCorrupt !== undefined);
  return {
    ...collection(prefix, { settings, ttlFor: v.optional(text) }),
    names: members.map(({ name }) => name),
    ifCorrupt: Object.fromEntries(substituted.map(({ name, ifCorrupt }) => [name, ifCorrupt])),
  };
}

const BY_PREFIX = Map.groupBy(
  ALL_SETTINGS.filter(({ name }) => name !== "eventRules"),
  (setting) => setting.record,
);
const RECORDS = [...BY_PREFIX].map(([prefix, members]) => record(prefix, members));

export function recordOf(name: SettingName): SettingsRecord {
  return RECORDS.find(({ names }) => names.includes(name)) as SettingsRecord;
}

/** The record in which the first releases stored all settings. */
export const COMMON = recordOf("createdMs");
export const SEPARATE = RECORDS.filter((each) => each !== COMMON);

/** While the policy's record is corrupt, `Buckets.statements` refuses all requests. */
export const POLICY = recordOf("policy");
export const QUOTA = recordOf("quotaBytes");
export const LIFECYCLE = recordOf("lifecycle");
export const KEEP = recordOf("keep");

/** The records that decide about access together with the policy. */
export const BESIDE_POLICY = [recordOf("acl"), recordOf("publicAccessBlock"), recordOf("ownership")];

function mirror(prefix: string, name: SettingName): SettingsRecord {
  return record(
    prefix,
    ALL_SETTINGS.filter((setting) => setting.name === name),
  );
}

/** While either limit is unknown, neither deletes objects. */
const NO_DELETION = { ttlSeconds: null, maxBytes: null };

export const TTL: SettingsRecord = { ...mirror("bucket-ttl/", "ttlSeconds"), ifCorrupt: NO_DELETION };

/**
 * Older releases read and write these settings only in the common record, so they are stored in both places. If such a
 * release wrote the common record last, it lacks `ttlFor`, and these records are out of date.
 */
export const MIRRORED: readonly SettingsRecord[] = [
  TTL,
  { ...mirror("bucket-max-bytes/", "maxBytes"), ifCorrupt: NO_DELETION },
  mirror("bucket-cors/", "cors"),
];

/**
 * A bucket exists while it has one of these records. The quota and the keep period are left out and survive its
 * deletion, or a user could lift those limits by deleting the bucket.
 */
export const OF_EXISTING = [...SEPARATE.filter((each) => each !== QUOTA && each !== KEEP), COMMON];

import * as v from "valibot";
import { mapOf, text } from "../core/json.ts";
import { type Collection, collection, json } from "../metadata/collection.ts";
import { LOCK_ROW, VERSIONING_ROW } from "../metadata/store/versions/versioning.ts";
import { ENCRYPT_BUCKET_ROW } from "../peer/encryption-protocol.ts";
import { BLOCKS, type BucketSettings, type PublicAccessBlock, TTL_MAX_SECONDS } from "./settings.ts";

type Name = keyof BucketSettings;

/** A record with some settings of a bucket. Its key is the bucket name. */
export interface SettingsRecord extends Collection<{ settings: Partial<BucketSettings>; ttlFor?: string | undefined }> {
  readonly names: readonly Name[];
  /** What applies while the record is corrupt, unless the defaults are safe. It must neither grant nor delete anything. */
  readonly ifCorrupt: Partial<BucketSettings>;
}

function record(
  prefix: string,
  shape: { [N in Name]?: v.GenericSchema },
  ifCorrupt: Partial<BucketSettings> = {},
): SettingsRecord {
  const settings = json<Partial<BucketSettings>>(v.partial(v.object(shape as v.ObjectEntries)));
  const names = Object.keys(shape) as Name[];
  return { ...collection(prefix, { settings, ttlFor: v.optional(text) }), names, ifCorrupt };
}

const number = v.nullable(v.number());
const object = v.object({});
const texts = v.array(text);

const NO_DELETION = { ttlSeconds: null, maxBytes: null };
const ALL_BLOCKED = Object.fromEntries(BLOCKS.map((name) => [name, true])) as PublicAccessBlock;
/** An empty list would allow the origins of CASK_S3_API_ORIGINS. */
const NO_ORIGINS = { cors: [{ origins: [], methods: [], headers: [], exposed: [] }] };

/** While it is corrupt, `Buckets.statements` refuses all requests. */
export const POLICY = record("bucket-policy/", { policy: v.nullable(text), publicPrefixes: texts, publicLists: texts });
export const QUOTA = record("bucket-quota/", { quotaBytes: number });
export const KEEP = record("bucket-keep/", { keep: object }, { keep: { seconds: TTL_MAX_SECONDS, sinceMs: 0 } });

/** The records that can refuse a request which something else allows. */
export const RESTRICTING = [
  POLICY,
  record("bucket-public-block/", { publicAccessBlock: object }, { publicAccessBlock: ALL_BLOCKED }),
  record("bucket-ownership/", { ownership: text }, { ownership: "BucketOwnerEnforced" }),
];

/** Add new settings here. Each has its own record, so that concurrent changes of different settings both take effect. */
export const SEPARATE = [
  record("bucket-acl/", { acl: text }),
  ...RESTRICTING,
  record(VERSIONING_ROW, { versioning: text }, { versioning: "Enabled" }),
  record(LOCK_ROW, { objectLock: object }, { objectLock: {} }),
  record("bucket-lifecycle/", { lifecycle: v.object({ rules: v.array(object) }) }),
  record(ENCRYPT_BUCKET_ROW, { isEncrypted: v.boolean(), kmsKeyId: text }, { isEncrypted: true }),
  record("bucket-tags/", { tags: v.nullable(mapOf(text)) }),
  QUOTA,
  KEEP,
];

const SHARED = { ttlSeconds: number, maxBytes: number, createdMs: number, cors: v.array(object) };
export const COMMON = record("buckets/", SHARED, { ...NO_DELETION, ...NO_ORIGINS });
export const TTL = record("bucket-ttl/", { ttlSeconds: number }, NO_DELETION);

/**
 * Older releases read and write these settings only in the common record, so they are stored in both places. If such a
 * release wrote the common record last, it lacks `ttlFor`, and these records are out of date.
 */
export const MIRRORED = [
  TTL,
  record("bucket-max-bytes/", { maxBytes: number }, NO_DELETION),
  record("bucket-cors/", { cors: SHARED.cors }, NO_ORIGINS),
];

/** A bucket exists while it has one of these. The quota and the keep period outlive it: those they limit may delete it. */
export const OF_EXISTING = [...SEPARATE.filter((each) => each !== QUOTA && each !== KEEP), COMMON];

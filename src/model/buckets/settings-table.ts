/** Declares each bucket setting. Its type, its record and its validation in a restore all follow from this table. */
import * as v from "valibot";
import { count, listOf, mapOf, text } from "../../core/json.ts";
import { ENCRYPT_BUCKET_ROW } from "../metadata/protocol/encryption-protocol.ts";
import { EVENT_RULES } from "../metadata/store/events/queues.ts";
import { LOCK_ROW, VERSIONING_ROW } from "../metadata/store/versions/versioning.ts";
import {
  CORS_RULE,
  EVENT_RULE,
  LIFECYCLE,
  OBJECT_LOCK,
  OWNERSHIPS,
  PUBLIC_ACCESS_BLOCK,
  TTL_MAX_SECONDS,
} from "./setting-values.ts";

interface Setting<Value> {
  /**
   * The prefix of the record that stores the setting. A record is replaced whole, so a setting needs its own unless it
   * always changes together with another one.
   */
  readonly record: string;
  /** The valid values. This gives the setting its type, and checks it when it is restored from a backup. */
  readonly schema: v.GenericSchema<unknown, Value>;
  /**
   * A stored value of another shape is corrupt. This is looser than `schema`, because a later release may have written
   * it.
   */
  readonly storedShape: v.GenericSchema;
  /** The value that applies while the record is corrupt. It must neither grant nor delete anything. */
  readonly ifCorrupt: NoInfer<Value> | undefined;
}

/**
 * Declares a setting without a default, which a backup contains only for the buckets that use it. Declare every new
 * setting this way: an older release, which does not know it, can then still restore all other buckets.
 */
export function optional<Value>(
  setting: Setting<Value> & {
    /** What happens to the bucket's present value when its settings are restored from a backup that has none. */
    readonly ifNotInBackup: "clear" | "keep";
  },
) {
  return { ...setting, schema: v.optional(setting.schema) };
}

/** Declares a setting that every bucket has. */
function withDefault<Value>(setting: Setting<Value> & { readonly byDefault: NoInfer<Value> }) {
  return setting;
}

const COMMON_PREFIX = "buckets/";
const POLICY_PREFIX = "bucket-policy/";

const anyNumber = v.nullable(v.number());
const anyObject = v.object({});

export const SETTINGS_TABLE = {
  /** Objects expire after this time unless their upload says otherwise. Null: never. */
  ttlSeconds: withDefault({
    record: COMMON_PREFIX,
    schema: v.nullable(count()),
    storedShape: anyNumber,
    ifCorrupt: null,
    byDefault: null,
  }),
  /** Above this size, the least recently used objects are evicted. Null: no limit. */
  maxBytes: withDefault({
    record: COMMON_PREFIX,
    schema: v.nullable(count()),
    storedShape: anyNumber,
    ifCorrupt: null,
    byDefault: null,
  }),
  /** Uploads are refused if the objects would exceed this size. Null: no limit. */
  quotaBytes: withDefault({
    record: "bucket-quota/",
    // Older backups lack it. Restoring one keeps the bucket's current quota, unless `--replace` is given.
    schema: v.nullish(count(), null),
    storedShape: anyNumber,
    ifCorrupt: null,
    byDefault: null,
  }),
  /** When an S3 client created the bucket. Null: an upload or a setting has created it. */
  createdMs: withDefault({
    record: COMMON_PREFIX,
    schema: v.nullable(count()),
    storedShape: anyNumber,
    ifCorrupt: null,
    byDefault: null,
  }),
  /** CORS rules. Without any, the origins of CASK_S3_API_ORIGINS are allowed. */
  cors: withDefault({
    record: COMMON_PREFIX,
    schema: v.array(CORS_RULE),
    storedShape: v.array(anyObject),
    ifCorrupt: [{ origins: [], methods: [], headers: [], exposed: [] }],
    byDefault: [],
  }),
  /**
   * The ACL of the objects that have none of their own. The console sets it, and so did PutBucketAcl up to 0.10. S3
   * clients see it as a statement of the bucket policy.
   */
  acl: withDefault({
    record: "bucket-acl/",
    schema: v.picklist(["private", "public-read"]),
    storedShape: text,
    ifCorrupt: "private",
    byDefault: "private",
  }),
  /** An S3 client has given the bucket the ACL `public-read`. That is only reported back, and publishes nothing. */
  hasReadGrant: optional({
    record: "bucket-read-grant/",
    schema: v.literal(true),
    storedShape: v.boolean(),
    ifCorrupt: undefined,
    ifNotInBackup: "clear",
  }),
  /** The bucket policy. `publicPrefixes` and `publicLists` are empty unless they say the same, see `StoredPolicy`. */
  policy: withDefault({
    record: POLICY_PREFIX,
    schema: v.nullable(text),
    storedShape: v.nullable(text),
    ifCorrupt: null,
    byDefault: null,
  }),
  /** Everybody may read the objects under these prefixes. */
  publicPrefixes: withDefault({
    record: POLICY_PREFIX,
    schema: v.array(text),
    storedShape: v.array(text),
    ifCorrupt: [],
    byDefault: [],
  }),
  /** Everybody may list the objects under these prefixes. Every change of `policy` replaces it. */
  publicLists: optional({
    record: POLICY_PREFIX,
    schema: v.array(text),
    storedShape: v.array(text),
    ifCorrupt: undefined,
    ifNotInBackup: "keep",
  }),
  tags: withDefault({
    record: "bucket-tags/",
    schema: v.nullable(mapOf(text)),
    storedShape: v.nullable(mapOf(text)),
    ifCorrupt: null,
    byDefault: null,
  }),
  publicAccessBlock: optional({
    record: "bucket-public-block/",
    schema: PUBLIC_ACCESS_BLOCK,
    storedShape: anyObject,
    ifCorrupt: { BlockPublicAcls: true, IgnorePublicAcls: true, BlockPublicPolicy: true, RestrictPublicBuckets: true },
    ifNotInBackup: "clear",
  }),
  /** With `BucketOwnerEnforced`, no ACL makes anything public. The other values change nothing. */
  ownership: optional({
    record: "bucket-ownership/",
    schema: v.picklist(OWNERSHIPS),
    storedShape: text,
    ifCorrupt: "BucketOwnerEnforced",
    ifNotInBackup: "clear",
  }),
  versioning: optional({
    record: VERSIONING_ROW,
    schema: v.picklist(["Enabled", "Suspended"]),
    storedShape: text,
    ifCorrupt: "Enabled",
    ifNotInBackup: "keep",
  }),
  /** Object Lock can't be switched off, and keeps versioning enabled. */
  objectLock: optional({
    record: LOCK_ROW,
    schema: OBJECT_LOCK,
    storedShape: anyObject,
    ifCorrupt: {},
    ifNotInBackup: "keep",
  }),
  lifecycle: optional({
    record: "bucket-lifecycle/",
    schema: LIFECYCLE,
    storedShape: v.object({ rules: v.array(anyObject) }),
    ifCorrupt: undefined,
    ifNotInBackup: "clear",
  }),
  /** Default encryption: new objects are encrypted with a master key, unless they use SSE-C. */
  isEncrypted: optional({
    record: ENCRYPT_BUCKET_ROW,
    schema: v.literal(true),
    storedShape: v.boolean(),
    ifCorrupt: true,
    ifNotInBackup: "keep",
  }),
  /** The key id of a default encryption of the type `aws:kms`. Empty: it names no master key. */
  kmsKeyId: optional({
    record: ENCRYPT_BUCKET_ROW,
    schema: text,
    storedShape: text,
    ifCorrupt: undefined,
    ifNotInBackup: "keep",
  }),
  /**
   * Bucket notification rules, at least one. Their record also tracks the backlog, so `Buckets` writes it separately.
   */
  eventRules: optional({
    record: EVENT_RULES.prefix,
    schema: listOf(EVENT_RULE, 100),
    storedShape: v.array(anyObject),
    ifCorrupt: undefined,
    ifNotInBackup: "clear",
  }),
  /** The keep period replaces CASK_FILES_KEEP, unless `seconds` is null. What ended before `sinceMs` may be gone. */
  keep: optional({
    record: "bucket-keep/",
    schema: v.strictObject({ seconds: v.nullable(count()), sinceMs: count() }),
    storedShape: anyObject,
    ifCorrupt: { seconds: TTL_MAX_SECONDS, sinceMs: 0 },
    ifNotInBackup: "keep",
  }),
} satisfies Record<string, Setting<unknown> & ({ byDefault: unknown } | { ifNotInBackup: string })>;

type Table = typeof SETTINGS_TABLE;
export type SettingName = keyof Table;
type ValueOf<Name extends SettingName> = Readonly<v.InferOutput<Table[Name]["schema"]>>;
type NameWithDefault = {
  [Name in SettingName]: Table[Name] extends { byDefault: unknown } ? Name : never;
}[SettingName];

export type DeclaredSettings = { readonly [Name in Exclude<SettingName, NameWithDefault>]?: ValueOf<Name> } & {
  readonly [Name in NameWithDefault]: ValueOf<Name>;
};

export const ALL_SETTINGS = Object.entries(SETTINGS_TABLE).map(([name, setting]) => ({
  ...setting,
  name: name as SettingName,
}));

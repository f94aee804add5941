import { statementsOfAcl, statementsOfPolicy } from "../iam/policy/bucket-policy.ts";
import type { Statement } from "../iam/policy/evaluate.ts";
import type { Acl } from "../metadata/object-version.ts";
import type { EventRule } from "../metadata/store/events/event.ts";
import type { Versioning } from "../metadata/store/versions/versioning.ts";
import type { Lifecycle } from "./lifecycle-rules.ts";
export interface BucketSettings extends Versioning {
  /** Objects expire after this time unless their upload says otherwise. Null: never. */
  readonly ttlSeconds: number | null;
  /** Above this size, the least recently used objects are evicted. Null: no limit. */
  readonly maxBytes: number | null;
  /** Uploads are refused if the objects would exceed this size. Null: no limit. */
  readonly quotaBytes: number | null;
  /** When an S3 client created the bucket. Null: an upload or a setting has created it. */
  readonly createdMs: number | null;
  readonly cors: readonly CorsRule[];
  /** Applies to objects without their own ACL. */
  readonly acl: Acl;
  /** Everybody may read the objects under these prefixes. */
  readonly publicPrefixes: readonly string[];
  /** Everybody may list the objects under these prefixes. Every change of `policy` replaces it. */
  readonly publicLists?: readonly string[] | undefined;
  /** The bucket policy. `publicPrefixes` and `publicLists` are empty unless they say the same, see `StoredPolicy`. */
  readonly policy: string | null;
  readonly tags: Readonly<Record<string, string>> | null;
  /** The following are missing unless they are set, so that older releases can restore other buckets. */
  readonly publicAccessBlock?: PublicAccessBlock | undefined;
  /** `BucketOwnerEnforced`: no ACL makes anything public. The others change nothing. */
  readonly ownership?: (typeof OWNERSHIPS)[number] | undefined;
  readonly lifecycle?: Lifecycle | undefined;
  /** Default encryption: new objects are encrypted with a master key, unless they use SSE-C. */
  readonly isEncrypted?: true | undefined;
  /** Set if the default encryption is `aws:kms`. Empty: it names no master key. */
  readonly kmsKeyId?: string | undefined;
  /** Bucket notification rules. Never empty. */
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

/** The prefixes of the objects that everybody may read, unless they have an ACL, and of those that everybody may list. */
function publicParts(settings: BucketSettings): Record<"files" | "lists", readonly string[]> {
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

/** What a bucket's policy and ACL allow and deny. */
export function statementsInEffect(settings: BucketSettings, bucket: string): Statement[] {
  return [...policyInEffect(settings, bucket), ...(ignoresPublicAcls(settings) ? [] : statementsOfAcl(settings.acl))];
}

/** Whether the ACL or the policy of a bucket lets everybody read, list or write some objects. */
export function isPublicBucket(settings: BucketSettings, bucket: string): boolean {
  const allowed = policyInEffect(settings, bucket).flatMap(({ denies, actions }) => (denies ? [] : [...actions]));
  return publicParts(settings).files.length > 0 || allowed.some((action) => action !== "s3:GetBucketLocation");
}

/** Matches requests from any of the origins with any of the methods. */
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

/** The latest time at which an object may expire: the end of the year 9999. */
export const EXPIRY_MAX_MS = Date.UTC(10_000, 0) - 1;

/** A thousand years. */
export const TTL_MAX_SECONDS = 31_557_600_000;

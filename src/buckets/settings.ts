import { statementsOfPolicy } from "../iam/policy/bucket-policy.ts";
import type { Statement } from "../iam/policy/evaluate.ts";
import type { Acl } from "../metadata/object-version.ts";
import type { EventRule } from "../metadata/store/events/event.ts";
import type { Versioning } from "../metadata/store/versions/versioning.ts";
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

/** The latest time at which a file may expire: the end of the year 9999. */
export const EXPIRY_MAX_MS = Date.UTC(10_000, 0) - 1;

/** A thousand years. */
export const TTL_MAX_SECONDS = 31_557_600_000;

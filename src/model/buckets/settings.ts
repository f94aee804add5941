import { statementsOfAcl, statementsOfPolicy } from "../iam/policy/bucket-policy.ts";
import type { Statement } from "../iam/policy/evaluate.ts";
import { ALL_SETTINGS, type DeclaredSettings } from "./settings-table.ts";

/** `SETTINGS_TABLE` describes each field. */
export type BucketSettings = DeclaredSettings;

export const DEFAULTS = Object.fromEntries(
  ALL_SETTINGS.flatMap((setting) => ("byDefault" in setting ? [[setting.name, setting.byDefault]] : [])),
) as Partial<BucketSettings> as BucketSettings;

export function ignoresPublicAcls({ publicAccessBlock, ownership }: BucketSettings): boolean {
  return publicAccessBlock?.IgnorePublicAcls === true || ownership === "BucketOwnerEnforced";
}

/** The bucket's ACL as S3 clients see it. */
export function bucketAclOf({ acl, hasReadGrant }: BucketSettings): BucketSettings["acl"] {
  return hasReadGrant ? "public-read" : acl;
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

/**
 * The prefixes of the objects that everybody may read, unless they have an ACL, and of those that everybody may list.
 */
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

/** The latest time at which an object may expire: the end of the year 9999. */
export const EXPIRY_MAX_MS = Date.UTC(10_000, 0) - 1;

import * as v from "valibot";
import { hasCode, messageOf } from "../../../core/errors.ts";
import { type BucketSettings, blocksPolicies } from "../../../model/buckets/settings.ts";
import { readBucketPolicy, type StoredPolicy, settingsOfPolicy } from "../../../model/iam/policy/bucket-policy.ts";
import type { Statement } from "../../../model/iam/policy/evaluate.ts";
import { isMarked, unmarked, withMeaningOf } from "../../../model/iam/policy/minio.ts";
import type { BaseContext } from "../context.ts";
import { notImplemented, S3Error } from "./s3-error.ts";

/** As on MinIO, a policy without statements removes the bucket policy. One with a misspelled field is still refused. */
const EMPTY_POLICY = v.pipe(
  v.string(),
  v.parseJson(),
  v.strictObject({
    Version: v.string(),
    Id: v.optional(v.string()),
    ID: v.optional(v.string()),
    Statement: v.nullish(v.strictTuple([])),
  }),
);

/** Returns what to store for a new bucket policy. Throws an S3Error. */
export function policyChange(
  { access }: BaseContext,
  bucket: string,
  former: BucketSettings,
  text: string,
): StoredPolicy {
  if (v.safeParse(EMPTY_POLICY, text).success) return { policy: null, publicPrefixes: [] };
  const statements = statementsIn(text, bucket);
  const blocked = blocksPolicies(former);
  if (access.isOpen && statements.some(({ denies }) => denies)) {
    throw notImplemented("a Deny while everybody may do everything: set CASK_ACCESS_KEYS");
  }
  if (blocked !== null && statements.some(({ denies }) => !denies)) throw new S3Error(403, "AccessDenied", blocked);
  return settingsOfPolicy(withMeaningOf(former.policy, text), bucket);
}

/** A stored policy as its author sent it. */
export function shownPolicy(policy: string): string {
  return isMarked(policy) ? JSON.stringify(unmarked(policy)) : policy;
}

function statementsIn(text: string, bucket: string): Statement[] {
  try {
    return readBucketPolicy(text, bucket);
  } catch (error) {
    throw hasCode(error, "BAD_REQUEST") ? new S3Error(400, "MalformedPolicy", messageOf(error)) : error;
  }
}

export function checkOwnership(ownership: BucketSettings["ownership"], acl: BucketSettings["acl"]): void {
  if (ownership !== "BucketOwnerEnforced" || acl === "private") return;
  throw new S3Error(400, "InvalidBucketAclWithObjectOwnership", "use the ACL private, and a policy for public objects");
}

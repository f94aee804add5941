import type { BucketSettings } from "../../buckets/settings.ts";
import type { PublicFolder } from "../../config/public-folders.ts";
import { settingsOfPolicy } from "../../iam/policy/bucket-policy.ts";
import { isCovered, type StatementJson, statementsIn } from "../../iam/policy/statement-json.ts";

const WRITING = ["s3:AbortMultipartUpload", "s3:DeleteObject", "s3:ListMultipartUploadParts", "s3:PutObject"];

/** Returns settings whose bucket policy also makes these prefixes public, or null if `policy` already does. */
export function withPublicPrefixes(
  bucket: string,
  policy: string | null,
  prefixes: readonly PublicFolder[],
): Partial<BucketSettings> | null {
  const document = JSON.parse(policy ?? '{"Version":"2012-10-17"}') as object;
  const statements = statementsIn(policy);
  const formerCount = statements.length;
  for (const wanted of prefixes.flatMap(statementsFor)) if (!isCovered(wanted, statements)) statements.push(wanted);
  if (statements.length === formerCount) return null;
  return settingsOfPolicy(JSON.stringify({ ...document, Statement: statements }), bucket);
}

/** These are the actions by which `mc anonymous get` recognises each mode. */
function statementsFor({ bucket, prefix, mode }: PublicFolder): StatementJson[] {
  const allow = (path: string, Action: readonly string[], more = {}) => {
    return { Effect: "Allow", Principal: { AWS: ["*"] }, Action, Resource: [`arn:aws:s3:::${path}`], ...more };
  };
  const objects = `${bucket}/${prefix}*`;
  if (mode === "read") return [allow(objects, ["s3:GetObject"])];
  const reads = mode !== "upload";
  const writes = mode !== "download";
  const below = prefix === "" ? {} : { Condition: { StringEquals: { "s3:prefix": [prefix] } } };
  return [
    allow(bucket, ["s3:GetBucketLocation", ...(writes && prefix === "" ? ["s3:ListBucketMultipartUploads"] : [])]),
    ...(reads ? [allow(bucket, ["s3:ListBucket"], below)] : []),
    allow(objects, [...(reads ? ["s3:GetObject"] : []), ...(writes ? WRITING : [])]),
  ];
}

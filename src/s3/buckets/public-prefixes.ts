import { isDeepStrictEqual } from "node:util";
import type { BucketSettings } from "../../buckets/settings.ts";
import type { PublicFolder } from "../../config/public-folders.ts";
import { settingsOfPolicy } from "../../iam/policy/bucket-policy.ts";
import { isCovered, type StatementJson, statementsIn } from "../../iam/policy/statement-json.ts";

const EMPTY_POLICY = '{"Version":"2012-10-17"}';
const DECLARED_SID = "CaskPublicFolders";

const WRITING = ["s3:AbortMultipartUpload", "s3:DeleteObject", "s3:ListMultipartUploadParts", "s3:PutObject"];

/** Returns settings whose bucket policy also makes these prefixes public, or null if `policy` already does. */
export function withPublicPrefixes(
  bucket: string,
  policy: string | null,
  prefixes: readonly PublicFolder[],
): Partial<BucketSettings> | null {
  const document = JSON.parse(policy ?? EMPTY_POLICY) as object;
  const statements = statementsIn(policy);
  const formerCount = statements.length;
  for (const wanted of prefixes.flatMap(statementsFor)) if (!isCovered(wanted, statements)) statements.push(wanted);
  if (statements.length === formerCount) return null;
  return settingsOfPolicy(JSON.stringify({ ...document, Statement: statements }), bucket);
}

/**
 * Returns settings whose bucket policy has exactly the statements for these prefixes of CASK_PUBLIC_FOLDERS, besides
 * those that others have set. Returns null if `policy` already does. The Sid tells the two kinds apart, so that a
 * prefix closes when it leaves the setting. An equal statement without a Sid is taken for one that a release up to 0.10
 * added.
 */
export function withDeclaredPrefixes(
  bucket: string,
  policy: string | null,
  prefixes: readonly PublicFolder[],
): Partial<BucketSettings> | null {
  const wanted = prefixes.flatMap(statementsFor);
  const former = statementsIn(policy);
  const statements = former.filter((each) => !isDeclared(each) && !wanted.some((own) => isDeepStrictEqual(own, each)));
  for (const [index, each] of wanted.entries()) {
    if (!isCovered(each, statements)) statements.push({ Sid: `${DECLARED_SID}${index + 1}`, ...each });
  }
  const isKept = (each: StatementJson) => statements.some((other) => isDeepStrictEqual(each, other));
  if (statements.length === former.length && former.every(isKept)) return null;
  if (statements.length === 0) return { policy: null, publicPrefixes: [] };
  const document = JSON.parse(policy ?? EMPTY_POLICY) as object;
  return settingsOfPolicy(JSON.stringify({ ...document, Statement: statements }), bucket);
}

export function isDeclared({ Sid }: StatementJson): boolean {
  return typeof Sid === "string" && Sid.startsWith(DECLARED_SID);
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

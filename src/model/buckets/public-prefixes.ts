import * as v from "valibot";
import { MODES, type PublicFolder } from "../../core/public-folders.ts";
import { settingsOfPolicy } from "../iam/policy/bucket-policy.ts";
import { isCovered, listed, type StatementJson, statementsIn } from "../iam/policy/statement-json.ts";
import type { BucketSettings } from "./settings.ts";

const EMPTY_POLICY = '{"Version":"2012-10-17"}';
const LOCATION = "s3:GetBucketLocation";
const ONLY_BELOW = v.strictObject({
  StringEquals: v.strictObject({ "s3:prefix": v.union([v.string(), v.array(v.string())]) }),
});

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

export function hasPublicPrefix(policy: string | null, folder: PublicFolder): boolean {
  const statements = statementsIn(policy);
  return statementsFor(folder).every((wanted) => isCovered(wanted, statements));
}

/**
 * Returns settings whose bucket policy no longer has the grants for these prefixes. Clients merge statements when they
 * change a policy, so this takes single actions, resources and prefixes out of them, and leaves the rest.
 */
export function withoutPublicPrefixes(
  bucket: string,
  policy: string | null,
  prefixes: readonly PublicFolder[],
): Pick<BucketSettings, "policy"> & Partial<BucketSettings> {
  let statements = statementsIn(policy);
  for (const grant of prefixes.flatMap(statementsFor)) statements = statements.flatMap((each) => without(each, grant));
  // The owner's own prefixes need the bucket's location too, so that goes only with the last of them.
  if (statements.every(({ Effect, Action }) => Effect === "Allow" && String(Action) === LOCATION)) {
    return { policy: null, publicPrefixes: [], publicLists: undefined };
  }
  return settingsOfPolicy(JSON.stringify({ ...JSON.parse(policy ?? EMPTY_POLICY), Statement: statements }), bucket);
}

/**
 * Returns the prefixes whose statements end the policy, spelled exactly as `withPublicPrefixes` appends them. A client
 * can send the same text, so this is a guess, for a policy whose origin is not recorded.
 */
export function guessPublicPrefixes(bucket: string, policy: string): PublicFolder[] {
  const start = `arn:aws:s3:::${bucket}/`;
  const statements = statementsIn(policy);
  const resources = statements.flatMap(({ Resource }) => listed(Resource)).filter((each) => each.startsWith(start));
  const prefixes = new Set(resources.map((each) => each.slice(start.length, -1)));
  const candidates = [...prefixes].flatMap((prefix) => MODES.map((mode) => ({ bucket, prefix, mode })));
  const spellings = new Set(candidates.flatMap(statementsFor).map((statement) => JSON.stringify(statement)));
  const texts = statements.map((statement) => JSON.stringify(statement));
  const appended = texts.slice(texts.findLastIndex((text) => !spellings.has(text) || !policy.includes(text)) + 1);
  return candidates.filter((folder) => appended.includes(JSON.stringify(statementsFor(folder).at(-1))));
}

/** `grant` has one resource, and at most one prefix as its condition. */
function without(statement: StatementJson, grant: StatementJson): StatementJson[] {
  const resources = listed(statement.Resource);
  const actions = listed(statement.Action);
  const otherResources = resources.filter((each) => each !== String(grant.Resource));
  const otherActions = actions.filter((each) => each === LOCATION || !listed(grant.Action).includes(each));
  const isConcerned = otherResources.length < resources.length && otherActions.length < actions.length;
  if (statement.Effect !== "Allow" || !isConcerned) return [statement];
  const [prefix] = listedPrefixesOf(grant);
  if (prefix !== undefined) {
    const prefixes = listedPrefixesOf(statement);
    if (!prefixes.includes(prefix)) return [statement];
    const others = prefixes.filter((each) => each !== prefix);
    return others.length === 0 ? [] : [{ ...statement, Condition: onlyBelow(others) }];
  }
  if (statement.Condition !== undefined) return [statement];
  const parts = [
    { ...statement, Resource: otherResources },
    { ...statement, Sid: undefined, Action: otherActions, Resource: grant.Resource },
  ];
  return parts.filter(({ Action, Resource }) => listed(Action).length > 0 && listed(Resource).length > 0);
}

function onlyBelow(prefixes: readonly string[]) {
  return { StringEquals: { "s3:prefix": prefixes } };
}

/** Empty unless the statement has no other condition than that of `onlyBelow`. */
function listedPrefixesOf({ Condition }: StatementJson): string[] {
  const parsed = v.safeParse(ONLY_BELOW, Condition);
  return parsed.success ? [parsed.output.StringEquals["s3:prefix"]].flat() : [];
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
  const below = prefix === "" ? {} : { Condition: onlyBelow([prefix]) };
  return [
    allow(bucket, [LOCATION, ...(writes && prefix === "" ? ["s3:ListBucketMultipartUploads"] : [])]),
    ...(reads ? [allow(bucket, ["s3:ListBucket"], below)] : []),
    allow(objects, [...(reads ? ["s3:GetObject"] : []), ...(writes ? WRITING : [])]),
  ];
}

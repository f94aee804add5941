/** Finds out what the source really serves without an access key. A server may show a policy that it does not apply. */

import { isPublicBucket, policyInEffect } from "../../buckets/settings.ts";
import { evaluate, type Statement } from "../../iam/policy/evaluate.ts";
import { hasStatus, isAbsent, SourceError, type SourceRequest } from "./connection.ts";
import type { Source } from "./server.ts";
import type { SourceBucket } from "./settings.ts";

const ABSENT_KEY = "cask-import-probe";

/** Whether cask would let some anonymous client download the object, if it had the source's policy. */
export function isUnderPolicy({ name: bucket, settings }: SourceBucket, name: string): boolean {
  if (settings.policy === null) return false;
  const sources = { key: [], anonymous: [], bucket: policyInEffect(settings, bucket) };
  const question = { action: "s3:GetObject", bucket, scope: name, file: {} } as const;
  return [true, false].some((isSecure) => evaluate(sources, question, { client: "some", isSecure }).isAllowed);
}

/** Whether the policy may refuse this command what it grants to other anonymous clients. */
export function dependsOnSender({ name, settings }: SourceBucket): boolean {
  const conditions = policyInEffect(settings, name).flatMap((statement) => statement.conditions ?? []);
  return conditions.some(({ conditionKey }) => conditionKey === "client" || conditionKey === "isSecure");
}

/** `unknown`: the policy allows nothing that this command can try. */
export type PolicyVerdict = "applied" | "refused" | "unknown";

/**
 * Sends one anonymous request for each kind of reading that the source's policy allows. An import never writes, so it can't
 * try a policy that only allows uploads. MinIO is known to apply its policies, so only a refused download counts against
 * it: a proxy in front of it may demand a login.
 *
 * `publicKey`: an object that the policy makes public, if there is one.
 */
export async function tryPolicy(source: Source, bucket: SourceBucket, publicKey?: string): Promise<PolicyVerdict> {
  const { name, settings } = bucket;
  if (!isPublicBucket(settings, name)) return "applied";
  const download: SourceRequest | undefined = publicKey ? { method: "HEAD", path: `${name}/${publicKey}` } : undefined;
  if (source.isMinio) {
    const isRefused = download && !dependsOnSender(bucket) && !(await isServed(source, download));
    return isRefused ? "refused" : "applied";
  }

  const allowing = policyInEffect(settings, name).filter(({ denies }) => !denies);
  const ofAbsentObject = absentObjectUnder(name, allowing);
  const requests = [download ?? ofAbsentObject, ...listingsUnder(name, allowing)];
  const probes = requests.filter((request) => request !== undefined);
  let verdict: PolicyVerdict = probes.length > 0 ? "applied" : "unknown";
  for (const probe of probes) {
    if (await isServed(source, probe)) continue;
    // Without the permission to list, Amazon also refuses an absent object.
    const mayBeExpected = dependsOnSender(bucket) || probe === ofAbsentObject;
    if (!mayBeExpected) return "refused";
    verdict = "unknown";
  }
  return verdict;
}

/** In an empty bucket, NoSuchKey shows that the request was allowed. */
function absentObjectUnder(bucket: string, allowing: readonly Statement[]): SourceRequest | undefined {
  const resources = allowing.filter(({ actions }) => actions.has("s3:GetObject")).flatMap((each) => each.resources);
  const prefix = resources.find(({ isPrefix, head }) => isPrefix && head.startsWith(`${bucket}/`));
  return prefix && { path: prefix.head + ABSENT_KEY };
}

function listingsUnder(bucket: string, allowing: readonly Statement[]): SourceRequest[] {
  return allowing
    .filter(({ actions }) => actions.has("s3:ListBucket"))
    .map(({ prefix = "" }) => ({ path: bucket, query: { prefix, "max-keys": "1" } }));
}

/** Rejects if the answer is unknown. */
async function isServed(source: Source, request: SourceRequest): Promise<boolean> {
  try {
    (await source.connection.open({ ...request, isAnonymous: true })).destroy();
    return true;
  } catch (error) {
    if (isAbsent(error)) return true;
    // Only a response with a body shows whether the object was just deleted, or a proxy hides it.
    if (request.method === "HEAD" && hasStatus(error, 404)) return isServed(source, { ...request, method: "GET" });
    if (error instanceof SourceError && !error.isTemporary) return false;
    throw error;
  }
}

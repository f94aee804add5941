/** Finds out what the source really serves without an access key. A server may show a policy that it does not apply. */

import type { IncomingHttpHeaders } from "node:http";
import { messageOf } from "../../../core/errors.ts";
import { isPublicBucket, policyInEffect } from "../../../model/buckets/settings.ts";
import { evaluate, type Statement } from "../../../model/iam/policy/evaluate.ts";
import { Pattern } from "../../../model/iam/policy/pattern.ts";
import { hasStatus, SourceError, type SourceRequest } from "./connection.ts";
import { unquoted } from "./listing.ts";
import type { Source } from "./server.ts";
import type { SourceBucket } from "./settings.ts";

export const ABSENT_KEY = "cask-import-probe";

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

/** Whether the policy may refuse this command for its address or for TLS, which no header can make up for. */
export function dependsOnConnection({ name, settings }: SourceBucket): boolean {
  const conditions = policyInEffect(settings, name).flatMap((statement) => statement.conditions ?? []);
  return conditions.some(
    ({ conditionKey, header }) => (conditionKey === "client" && !header) || conditionKey === "isSecure",
  );
}

/** Returns a request for the object with the headers that the policy wants for it. */
export function downloadOf({ name: bucket, settings }: SourceBucket, name: string): SourceRequest {
  const path = `${bucket}/${name}`;
  const matchesPath = (pattern: Pattern) => pattern.matches(path);
  const statements = policyInEffect(settings, bucket).filter(
    ({ actions, resources, exceptions = [] }) =>
      actions.has("s3:GetObject") && resources.some(matchesPath) && !exceptions.some(matchesPath),
  );
  return { path, headers: headersWantedBy(statements) };
}

/** `unknown`: the policy allows nothing that this command can try. */
export type PolicyVerdict = "applied" | "refused" | "unknown";

/**
 * Sends one anonymous request for each kind of reading that the source's policy allows. An import never writes, so it
 * can't try a policy that only allows uploads.
 *
 * `publicKey`: an object that the policy makes public, if there is one.
 */
export async function tryPolicy(source: Source, bucket: SourceBucket, publicKey?: string): Promise<PolicyVerdict> {
  const { name, settings } = bucket;
  if (!isPublicBucket(settings, name)) return "applied";
  const download = publicKey ? downloadOf(bucket, publicKey) : undefined;
  const allowing = policyInEffect(settings, name).filter(({ denies }) => !denies);
  const ofAbsentObject = absentObjectUnder(name, allowing);
  const requests = [download ?? ofAbsentObject, ...listingsUnder(bucket)];
  const readings = requests.filter((request) => request !== undefined);
  const probes = readings.length > 0 ? readings : uploadListingsUnder(name, allowing);
  let verdict: PolicyVerdict = probes.length > 0 ? "applied" : "unknown";
  const headers = headersWantedBy(policyInEffect(settings, name));
  for (const probe of probes) {
    const answer =
      probe === download
        ? await answerToDownload(source, probe)
        : await answerToAnonymous(source, { ...probe, headers });
    if (answer !== "refused") continue;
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
  const pattern = resources.find(({ head }) => head.startsWith(`${bucket}/`));
  return pattern && { path: pattern.example(ABSENT_KEY) };
}

/** Returns a `Referer` and a `User-Agent` that the policy admits, as a site with hotlink protection needs. */
function headersWantedBy(statements: readonly Statement[]): Record<string, string> {
  const headers: Record<string, string> = {};
  for (const { denies, conditions = [] } of statements) {
    for (const { conditionKey, header, test, values } of conditions) {
      const [value] = values;
      const isWanted = conditionKey === "client" && test === (denies ? "differs" : "matches");
      const text = isWanted && value instanceof Pattern ? value.example("www") : "";
      if (header && /^[!-~][ -~]*$/.test(text)) headers[header] ??= text;
    }
  }
  return headers;
}

/** Returns only listings that the policy as a whole allows: a statement may name another resource, or meet a Deny. */
function listingsUnder({ name: bucket, settings }: SourceBucket): SourceRequest[] {
  const statements = policyInEffect(settings, bucket);
  const sources = { key: [], anonymous: [], bucket: statements };
  const question = { action: "s3:ListBucket", bucket } as const;
  const isAllowed = (parameters: Record<string, string>) =>
    [true, false].some(
      (isSecure) => evaluate(sources, question, { ...parameters, client: "some", isSecure }).isAllowed,
    );
  return statements
    .filter(({ denies, actions }) => !denies && actions.has("s3:ListBucket"))
    .map(listingParametersOf)
    .filter(isAllowed)
    .map((parameters) => ({ path: bucket, query: { ...parameters, "max-keys": "1" } }));
}

/** Returns a prefix and a delimiter that meet the statement's conditions. */
function listingParametersOf({ prefix = "", conditions = [] }: Statement): Record<string, string> {
  const parameters: Record<string, string> = { prefix };
  for (const { conditionKey, test, values } of conditions) {
    const isOfListing = conditionKey === "prefix" || conditionKey === "delimiter";
    if (isOfListing && test === "matches") parameters[conditionKey] = values[0]?.head ?? "";
  }
  return parameters;
}

/** This is the only reading that `mc anonymous set upload` allows. */
function uploadListingsUnder(bucket: string, allowing: readonly Statement[]): SourceRequest[] {
  const isAllowed = allowing.some(({ actions }) => actions.has("s3:ListBucketMultipartUploads"));
  return isAllowed ? [{ path: bucket, query: { uploads: "", "max-uploads": "1" } }] : [];
}

/** `absent`: the request was allowed, but there is no such object. */
type Answer = "served" | "absent" | "refused";

/**
 * Asks for an object without an access key. A proxy may answer with its login page and the status 200, even for a
 * single folder, so only an answer with the object's ETag counts as served. Rejects if the answer is unknown.
 */
export async function answerToDownload(
  source: Source,
  { path, headers }: SourceRequest,
  listedEtag?: string | null,
): Promise<Answer> {
  const request = { method: "HEAD", path, headers: { ...headers, "accept-encoding": "identity" } } as const;
  const served = await send(source, request);
  if (typeof served === "string") return served;
  if (listedEtag && unquoted(served.etag) === listedEtag) return "served";
  // The object may have changed since it was listed. If it has no ETag, only its size tells it from a login page.
  try {
    const { headers: signed } = await source.connection.read(request);
    const hasSameEtag = unquoted(served.etag) === unquoted(signed.etag);
    return hasSameEtag && served["content-length"] === signed["content-length"] ? "served" : "refused";
  } catch (error) {
    if (hasStatus(error, 400, 403, 404)) return "refused";
    throw error;
  }
}

/** For listings and absent objects, which have no ETag. Rejects if the answer is unknown. */
export async function answerToAnonymous(source: Source, request: SourceRequest): Promise<Answer> {
  const answer = await send(source, request);
  if (typeof answer === "string") return answer;
  // A proxy may answer with its login page and the status 200. It then does so for an object that does not exist, too.
  const [bucket] = request.path.split("/");
  const ofAbsentObject = await send(source, { method: "HEAD", path: `${bucket}/${ABSENT_KEY}` });
  return typeof ofAbsentObject === "string" ? "served" : "refused";
}

/** Resolves with the headers of a successful response. */
async function send(source: Source, request: SourceRequest): Promise<IncomingHttpHeaders | "absent" | "refused"> {
  try {
    const response = await source.connection.open({ ...request, isAnonymous: true });
    if (request.method === "HEAD") response.resume();
    else response.destroy();
    return response.headers;
  } catch (error) {
    // Where accounts have their own bucket names, an anonymous client finds no bucket.
    if (hasStatus(error, 404) && error.code === "NoSuchKey") return "absent";
    // Only a response with a body shows whether the object was just deleted, or a proxy hides it.
    if (request.method === "HEAD" && hasStatus(error, 404)) return send(source, { ...request, method: "GET" });
    if (error instanceof SourceError && !error.isTemporary) return "refused";
    const advice = "If a proxy drops such requests, import from the address behind it";
    throw new Error(`a request without an access key has failed: ${messageOf(error)}. ${advice}`, { cause: error });
  }
}

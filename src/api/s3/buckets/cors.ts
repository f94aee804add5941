import type { ServerResponse } from "node:http";
import type { CorsRule } from "../../../model/buckets/setting-values.ts";
import { varyBy } from "../../http/transfer/shared-caches.ts";
import type { S3Context } from "../../serving/context.ts";
import {
  CORS_METHODS,
  corsInEffect,
  HEADER_NAME,
  problemOfRules,
  RULES_MAX_COUNT,
} from "../../serving/rules/cors-rules.ts";
import { type Answer, type S3Exchange, sendEmpty, sendXml } from "../context.ts";
import { S3Error } from "../errors.ts";
import type { S3Request } from "../request.ts";
import { checkCount, checkElements, listOf, malformed } from "../xml.ts";
import { bodyXml, changeSettings, currentSettings, exists, mustExist, noSuchBucket } from "./buckets.ts";

interface CrossOrigin {
  readonly bucket: string;
  readonly method: string;
  readonly origin: string | undefined;
  readonly isSigned: boolean;
}

export const getCors: Answer = async (exchange) => {
  const { cors } = await currentSettings(exchange);
  if (cors.length === 0) throw new S3Error(404, "NoSuchCORSConfiguration");
  sendXml(exchange, "CORSConfiguration", {
    CORSRule: cors.map(({ id, origins, methods, headers, exposed, maxAgeSeconds }) => ({
      ID: id,
      AllowedOrigin: origins,
      AllowedMethod: methods,
      AllowedHeader: headers,
      ExposeHeader: exposed,
      MaxAgeSeconds: maxAgeSeconds,
    })),
  });
};

export const putCors: Answer = async (exchange) => {
  await mustExist(exchange);
  const cors = corsIn(await bodyXml(exchange, "CORSConfiguration"));
  await changeSettings(exchange, { cors });
  sendEmpty(exchange, 200);
};

export function corsIn(body: Readonly<Record<string, unknown>>): CorsRule[] {
  const cors = listOf(body["CORSRule"]).map(ruleIn);
  if (cors.length === 0) throw malformed();
  checkCount(cors, RULES_MAX_COUNT, "rules");
  const problem = problemOfRules(cors);
  if (problem !== null) throw invalid(problem);
  return cors;
}

export const deleteCors: Answer = async (exchange) => {
  await mustExist(exchange);
  await changeSettings(exchange, { cors: [] });
  sendEmpty(exchange, 204);
};

function ruleIn(rule: Readonly<Record<string, unknown>>): CorsRule {
  checkElements(rule, ["ID", "AllowedOrigin", "AllowedMethod", "AllowedHeader", "ExposeHeader", "MaxAgeSeconds"]);
  const origins = textsIn(rule["AllowedOrigin"]);
  const methods = textsIn(rule["AllowedMethod"]);
  const headers = textsIn(rule["AllowedHeader"]);
  const exposed = textsIn(rule["ExposeHeader"]);
  if (origins.length === 0 || methods.length === 0) throw malformed();
  const maxAge = rule["MaxAgeSeconds"];
  if (maxAge !== undefined && !Number.isSafeInteger(Number(maxAge))) throw malformed();
  const id = rule["ID"] === undefined ? undefined : String(rule["ID"]);
  return { id, origins, methods, headers, exposed, maxAgeSeconds: maxAge === undefined ? undefined : Number(maxAge) };
}

function textsIn(value: unknown): string[] {
  if (value === undefined) return [];
  const list = Array.isArray(value) ? value : [value];
  if (list.every((each) => typeof each === "string")) return list;
  throw malformed();
}

function invalid(what: string): S3Error {
  return new S3Error(400, "InvalidRequest", what);
}

export async function answerPreflight(exchange: S3Exchange): Promise<void> {
  const { context, request, response } = exchange;
  // Preflight requests are anonymous, so they must not reveal which buckets exist.
  const { isOpen, closedBecause } = context.access;
  if (isOpen && closedBecause === null && !(await exists(exchange))) throw noSuchBucket();
  const { origin, "access-control-request-method": method = "" } = request.headers;
  const asked = request.headers["access-control-request-headers"] ?? "";
  const headers = asked.split(",").flatMap((name) => (name.trim() === "" ? [] : [name.trim().toLowerCase()]));
  const isValid =
    origin !== undefined &&
    origin !== "" &&
    CORS_METHODS.includes(method) &&
    headers.every((name) => HEADER_NAME.test(name));
  if (!isValid) {
    throw new S3Error(400, "BadRequest", "send Origin, Access-Control-Request-Method, and valid names of headers");
  }
  const willBeSigned = mayBeSigned({ method, query: request.query }, headers.includes("authorization"));
  const rule = rulesOf(context, request.bucket, willBeSigned).find(
    (each) => appliesTo(each, origin, method) && headers.every((name) => matches(each.headers, name)),
  );
  if (!rule) throw new S3Error(403, "AccessForbidden", "no CORS rule of the bucket allows this request");
  setCorsHeaders(response, rule, origin);
  if (headers.length > 0) response.setHeader("access-control-allow-headers", headers.join(", "));
  if (rule.maxAgeSeconds !== undefined) response.setHeader("access-control-max-age", rule.maxAgeSeconds);
  sendEmpty(exchange, 200);
}

/** Returns the CORS rule that allows this method and origin, if any. */
export function ruleFor(context: S3Context, { bucket, method, origin, isSigned }: CrossOrigin): CorsRule | undefined {
  if (origin === undefined) return undefined;
  return rulesOf(context, bucket, isSigned).find((each) => appliesTo(each, origin, method));
}

/** A form has its signature in the body. `checkAccess` decides again, once it knows who has sent the request. */
export function mayBeSigned(
  { method, query }: Pick<S3Request, "method" | "query">,
  hasAuthorization: boolean,
): boolean {
  return hasAuthorization || method === "POST" || query.has("X-Amz-Signature") || query.has("Signature");
}

/**
 * The `*` of CASK_S3_API_ORIGINS covers only signed requests. Any other one is authorized by where the browser is, and
 * every page that is open in it would get that access.
 */
function rulesOf({ objects, s3Origins }: S3Context, bucket: string, isSigned: boolean): readonly CorsRule[] {
  const origins = isSigned ? s3Origins : s3Origins.filter((origin) => origin !== "*");
  return corsInEffect(bucket === "" ? [] : objects.buckets.settings(bucket).cors, origins);
}

/** Adds the CORS response headers. */
export function setCorsHeaders(
  response: ServerResponse,
  { origins, methods, exposed }: CorsRule,
  origin: string,
): void {
  const isPublic = origins.includes("*");
  response.setHeader("access-control-allow-origin", isPublic ? "*" : origin);
  response.setHeader("access-control-allow-methods", methods.join(", "));
  // for multipart uploads
  response.setHeader("access-control-expose-headers", [...new Set([...exposed, "ETag"])].join(", "));
  response.setHeader("access-control-allow-credentials", String(!isPublic));
  varyBy(response, "Origin, Access-Control-Request-Headers, Access-Control-Request-Method");
}

function appliesTo({ origins, methods }: CorsRule, origin: string, method: string): boolean {
  return methods.includes(method) && matches(origins, origin);
}

function matches(patterns: readonly string[], text: string): boolean {
  return patterns.some((pattern) => {
    const [begin = "", end] = pattern.toLowerCase().split("*");
    const lower = text.toLowerCase();
    if (end === undefined) return lower === begin;
    return lower.length >= begin.length + end.length && lower.startsWith(begin) && lower.endsWith(end);
  });
}

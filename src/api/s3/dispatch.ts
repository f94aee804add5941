import { checkContradictions, ENCRYPTION } from "./attributes/encryption.ts";
import type { Operation } from "./context.ts";
import { invalidArgument, notImplemented, S3Error } from "./errors.ts";
import { COPY_SOURCE, namesOf } from "./headers.ts";
import { checkExtensions } from "./minio/extensions.ts";
import { OPERATIONS } from "./operations.ts";
import type { S3Request } from "./request.ts";
import { DEFAULT_VALUES, UNSUPPORTED_HEADERS, UNSUPPORTED_PARAMETERS } from "./unsupported.ts";

const UNSUPPORTED_HEADER = namesOf(UNSUPPORTED_HEADERS);

/** Headers that restrict a write. An operation that ignored them would change more than the client wants. */
const RESTRICTING_HEADER = namesOf(["if-*", "x-amz-if-*", "content-range", `${COPY_SOURCE}-*`]);
const RESTRICTING_PARAMETERS = ["versionId", "partNumber"];

/** Subresources: query parameters with which a request is never a plain GET, PUT or DELETE. */
const SUBRESOURCES = new Set([
  ...UNSUPPORTED_PARAMETERS,
  ...OPERATIONS.flatMap(({ request }) => request.split("?")[1] ?? []),
]);

/** Matches query parameters that are spelled like S3's subresources, which have no value. */
const LIKE_SUBRESOURCE = /^(?!x-|content-|cache-control$|expires$)[a-z][a-zA-Z-]*$/;

/** An operation, compiled for matching requests. */
interface Rule {
  readonly operation: Operation;
  /** The subresource, or "". */
  readonly parameter: string;
  readonly isCopy: boolean;
  readonly headers: RegExp;
}

const RULES = Map.groupBy(OPERATIONS, ({ request }) => request.split("?", 1)[0] as string);
const PREPARED = new Map([...RULES].map(([target, operations]) => [target, operations.map(ruleOf)]));

function ruleOf(operation: Operation): Rule {
  const { request, headers = [] } = operation;
  return {
    operation,
    parameter: request.split("?")[1] ?? "",
    isCopy: headers.includes(COPY_SOURCE),
    headers: namesOf(headers),
  };
}

/**
 * Finds the operation that a request asks for. Throws NotImplemented if there is none, or if it does
 * not carry out a parameter or header that S3 defines.
 */
export function operationOf(request: S3Request): Operation {
  const { method, bucket, key, query, headers } = request;
  const resource = key === "" ? "bucket" : "bucket/key";
  const target = `${method} /${bucket === "" ? "" : resource}`;
  const rules = PREPARED.get(target === "HEAD /" ? "GET /" : target) ?? [];
  const isCopy = headers[COPY_SOURCE] !== undefined;
  const named = query.size === 0 ? [] : rules.filter(({ parameter }) => parameter !== "" && query.has(parameter));
  const possible = named.length > 0 ? named : rules.filter(({ parameter }) => parameter === "");
  const rule = possible.find((each) => each.isCopy === isCopy) ?? possible[0];
  if (isCopy && method !== "PUT") throw invalidArgument(`${COPY_SOURCE} is for copies only`);
  if (isCopy && key === "") throw invalidArgument("the copy needs a key");
  if (method === "PUT" && query.has("partNumber") && !query.has("uploadId")) {
    throw invalidArgument("partNumber needs uploadId");
  }
  const refused = [...query].find((parameter) => isRefused(request, rule, parameter))?.[0];
  if (refused !== undefined)
    throw misplacedSubresourceError(request, refused) ?? notImplemented(`?${refused} in ${target}`);
  if (!rule) throw missing(request, target);
  checkHeaders(request, rule);
  checkExtensions(request, rule.operation.name);
  assertIntendedOperation(request, rule);
  return rule.operation;
}

function isRefused(
  { method, bucket, key }: S3Request,
  rule: Rule | undefined,
  [name, value]: [string, string],
): boolean {
  if (name === rule?.parameter || rule?.operation.parameters?.includes(name)) return false;
  if (name === "events" && (isChange(method) ? key !== "" && value !== "" : bucket !== "")) return false; // `events` is MinIO's parameter, which S3 does not define
  const isPlain = rule?.parameter === "";
  if (!isChange(method)) {
    const isDownload = isPlain && key !== "";
    return SUBRESOURCES.has(name) && !(isDownload && value !== ""); // web pages add parameters such as ?id=7
  }
  // A subresource that is newer than the SDK must not overwrite or delete the object either.
  const mayBeOperation = isPlain && value === "" && LIKE_SUBRESOURCE.test(name);
  return SUBRESOURCES.has(name) || RESTRICTING_PARAMETERS.includes(name) || mayBeOperation;
}

function isChange(method: string): boolean {
  return method !== "GET" && method !== "HEAD";
}

/** Returns S3's error for a bucket subresource used on an object, or the reverse. */
function misplacedSubresourceError({ method, key }: S3Request, parameter: string): S3Error | null {
  const others = PREPARED.get(`${method} /${key === "" ? "bucket/key" : "bucket"}`) ?? [];
  if (!others.some((rule) => rule.parameter === parameter)) return null;
  const place = key === "" ? "bucket" : "key";
  return new S3Error(400, "InvalidRequest", `There is no such thing as the ?${parameter} sub-resource for a ${place}`);
}

function missing({ method, bucket, key }: S3Request, target: string): S3Error {
  if (bucket !== "" && (key === "" || method !== "POST")) return notImplemented(target);
  const advice = bucket === "" ? "name a bucket" : "a parameter is missing in the URL";
  return new S3Error(405, "MethodNotAllowed", advice);
}

function checkHeaders({ method, headers }: S3Request, { headers: read }: Rule): void {
  checkContradictions(headers);
  for (const name in headers) {
    const isRefused =
      (UNSUPPORTED_HEADER.test(name) && headers[name] !== DEFAULT_VALUES[name]) ||
      (isChange(method) && RESTRICTING_HEADER.test(name) && !read.test(name));
    if (isRefused) throw notImplemented(`the header ${name} in this request`);
  }
  if (!isChange(method) && headers[ENCRYPTION] !== undefined) {
    throw invalidArgument(`${ENCRYPTION} is for uploads only`);
  }
}

/** Throws if the client meant another operation than the rule's: one that it names in `x-id`, or UploadPart. */
function assertIntendedOperation({ method, query }: S3Request, { operation, parameter }: Rule): void {
  const name = query.get("x-id") ?? operation.name;
  if (name !== operation.name && method !== "HEAD") throw notImplemented(name);
  if (method !== "PUT" || parameter !== "uploadId" || query.has("partNumber")) return;
  throw new S3Error(405, "MethodNotAllowed", "partNumber is missing in the URL");
}

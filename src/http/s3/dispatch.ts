import { notImplemented, S3Error } from "./errors.ts";
import { COPY_SOURCE, HINTS, namesOf } from "./headers.ts";
import { OPERATIONS, type Operation } from "./operations.ts";
import type { S3Request } from "./request.ts";

/** Read in every request: by the signature, or by the code that reads bodies. */
const COMMON = [
  "x-amz-date",
  "x-amz-content-sha256",
  "x-amz-security-token",
  "x-amz-expected-bucket-owner",
  "x-amz-sdk-checksum-algorithm",
];

/** Headers that ask for something. All others describe the connection, the client or the body. */
const ASKING = /^(x-amz-|if-|content-range$)/;

/** Parameters of signatures, headers in signed URLs, and those that S3 leaves to its users. */
const NO_OPERATION = /^(x-.*|AWSAccessKeyId|Signature|Expires|content-type|content-md5)$/i;

/** One row of the table, prepared for requests. */
interface Rule {
  readonly operation: Operation;
  /** Names the operation in the URL, or "". */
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
    headers: namesOf([...COMMON, ...HINTS, ...headers]),
  };
}

/**
 * Finds the operation that a request asks for. Throws NotImplemented if there is none, or if it does
 * not read a parameter or header: ignoring it would do something else.
 */
export function operationOf(request: S3Request): Operation {
  const { method, bucket, key, query, headers } = request;
  const target = `${method} /${bucket === "" ? "" : key === "" ? "bucket" : "bucket/key"}`;
  const rules = PREPARED.get(target === "HEAD /" ? "GET /" : target) ?? [];
  const isCopy = headers[COPY_SOURCE] !== undefined;
  const named = query.size === 0 ? [] : rules.filter(({ parameter }) => parameter !== "" && query.has(parameter));
  const possible = named.length > 0 ? named : rules.filter(({ parameter }) => parameter === "");
  const rule = possible.find((each) => each.isCopy === isCopy) ?? possible[0];
  if (isCopy && method !== "PUT") throw new S3Error(400, "InvalidArgument", `${COPY_SOURCE} is for copies only`);
  if (method === "PUT" && query.has("partNumber") && !query.has("uploadId")) {
    throw new S3Error(400, "InvalidArgument", "partNumber needs uploadId");
  }
  const unread = [...query].find((parameter) => !isRead(request, rule, parameter))?.[0];
  if (unread !== undefined) throw isElsewhere(request, unread) ?? notImplemented(`?${unread} in ${target}`);
  if (!rule) throw missing(request, target);
  checkHeaders(request, rule);
  checkName(request, rule);
  return rule.operation;
}

function isRead({ method, key }: S3Request, rule: Rule | undefined, [name, value]: [string, string]): boolean {
  if (NO_OPERATION.test(name) || name === rule?.parameter || rule?.operation.parameters?.includes(name)) return true;
  // Web pages add such parameters to get around caches. Operations have no value.
  return rule?.parameter === "" && key !== "" && value !== "" && (method === "GET" || method === "HEAD");
}

/** Returns S3's error for a parameter that is for buckets, but not for objects, or the reverse. */
function isElsewhere({ method, key }: S3Request, parameter: string): S3Error | null {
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

function checkHeaders({ method, headers }: S3Request, { headers: known }: Rule): void {
  const isChange = method !== "GET" && method !== "HEAD";
  for (const name in headers) {
    if (!ASKING.test(name) || known.test(name)) continue;
    // Without a condition, a client only gets a response that it has already.
    if (isChange || !name.startsWith("if-")) throw notImplemented(`the header ${name} in this request`);
  }
}

/** SDKs name some operations in `x-id`. */
function checkName({ method, query }: S3Request, { operation, parameter }: Rule): void {
  const name = query.get("x-id") ?? operation.name;
  if (name !== operation.name && method !== "HEAD") throw notImplemented(name);
  if (method !== "PUT" || parameter !== "uploadId" || query.has("partNumber")) return;
  throw new S3Error(405, "MethodNotAllowed", "partNumber is missing in the URL");
}

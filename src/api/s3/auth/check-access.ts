import { ANONYMOUS } from "../../../core/access-key.ts";
import type { ConditionValues } from "../../../model/iam/policy/evaluate.ts";
import type { Asked } from "../../access/access.ts";
import type { S3Context } from "../../serving/context.ts";
import { asksForGroups } from "../attributes/acl.ts";
import { ENCRYPTION } from "../attributes/encryption.ts";
import { ruleFor } from "../buckets/cors.ts";
import type { S3Exchange } from "../context.ts";
import { hostOf, type S3Request } from "../request.ts";

const CUSTOMER_ALGORITHM = `${ENCRYPTION}-customer-algorithm`;

/** Throws unless the request is authorized. `method` is matched against the bucket's CORS rules. */
export function checkAccess(exchange: S3Exchange, asked: Asked, method = exchange.request.method): void {
  const { context, request, response, signature } = exchange;
  const { http, isInHost } = request;
  // The secret of `anonymous` is public, so a cross-origin page can sign with it too.
  const isSigned = signature !== null && signature.accessKey !== ANONYMOUS;
  if (!isSigned && !ruleFor(context, { bucket: asked.bucket ?? "", method, origin: http.headers.origin, isSigned })) {
    if (!response.headersSent) response.removeHeader("access-control-allow-origin"); // it only looked signed
    context.browsers.check(
      isInHost ? { method: http.method, headers: { ...http.headers, host: hostOf(request) } } : http,
    );
  }
  context.access.admit(http, exchange, asked);
}

export function conditionValuesOf({ access }: S3Context, { http, query, headers, method }: S3Request): ConditionValues {
  const isPublic = method !== "GET" && asksForGroups({ headers });
  return {
    isSecure: access.isSecure(http),
    client: access.clientOf(http),
    s3Headers: headers,
    prefix: query.get("prefix"),
    delimiter: query.get("delimiter"),
    acl: headers["x-amz-acl"]?.toString() ?? (isPublic ? "public-read" : undefined),
    encryption: headers[ENCRYPTION]?.toString(),
    customerAlgorithm: headers[CUSTOMER_ALGORITHM]?.toString(),
    isContinued: method !== "GET" && method !== "HEAD" && query.has("uploadId"),
  };
}

/** A public ACL or an object lock outlasts the uploader's credentials, so each needs its own permission. */
export function checkNewObject(exchange: S3Exchange): void {
  const { bucket, key: scope, headers, http } = exchange.request;
  const check = (action: Asked["action"], unlessDenied = false) =>
    exchange.context.access.admit(http, exchange, { action, bucket, scope, isNew: true, unlessDenied });
  if (asksForGroups({ headers })) check("s3:PutObjectAcl");
  if (headers["x-amz-object-lock-mode"] !== undefined) check("s3:PutObjectRetention");
  if (headers["x-amz-object-lock-legal-hold"] !== undefined) check("s3:PutObjectLegalHold");
  if (headers["x-amz-tagging"] !== undefined) check("s3:PutObjectTagging", true);
}

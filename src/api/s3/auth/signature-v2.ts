import { createHmac } from "node:crypto";
import { expired } from "../errors.ts";
import { headersInUrl, latin1Of } from "../headers.ts";
import type { S3Request } from "../request.ts";

/**
 * Query parameters that SigV2 signs with the path. They include all subresources, or the holder of a presigned upload
 * URL could append `legal-hold`. `list-type` only selects the listing format, and clients don't sign it.
 */
export const SIGNED_PARAMETERS =
  /^(accelerate|acl|attributes|cors|delete|encryption|events|legal-hold|lifecycle|location|logging|notification|object-lock|ownershipControls|partNumber|policy|policyStatus|publicAccessBlock|replication|requestPayment|response-.+|retention|tagging|uploadId|uploads|versionId|versioning|versions|website)$/;

/**
 * Returns the expected signature of a SigV2 presigned URL, or null for any other URL. boto3 and aws-cli 1 still
 * generate them.
 */
export function signUrlV2(request: S3Request, secretOf: (accessKey: string) => string, nowMs: number) {
  const { query } = request;
  const accessKey = query.get("AWSAccessKeyId");
  const signature = query.get("Signature");
  const expires = query.get("Expires");
  if (accessKey === undefined || signature === undefined || expires === undefined) return null;
  if (!(Number(expires) * 1_000 > nowMs)) throw expired(Number(expires) * 1_000, nowMs);
  // The signature may be base64 that was not encoded.
  return { accessKey, signature: signature.replaceAll(" ", "+"), ...signV2(request, expires, secretOf(accessKey)) };
}

/** Computes a SigV2 signature. `time` is `Expires` of a presigned URL, or the `Date` header. */
export function signV2(request: S3Request, time: string, secret: string) {
  const { query, http, method } = request;
  const headers = { ...http.headers, ...Object.fromEntries(headersInUrl(query)) };
  const { "content-md5": md5 = "", "content-type": type = "" } = headers;
  const text = [method, md5, type, time, ...amzHeaders(headers), resourceOf(request)].join("\n");
  return { expected: createHmac("sha1", secret).update(text, "latin1").digest("base64"), text };
}

function amzHeaders(headers: S3Request["http"]["headers"]): string[] {
  const names = Object.keys(headers).filter((name) => name.startsWith("x-amz-"));
  return names.sort().map((name) => `${name}:${String(headers[name]).trim()}`);
}

function resourceOf({ rawPath, query, bucket, isInHost }: S3Request): string {
  const signed = [...query].filter(([name]) => SIGNED_PARAMETERS.test(name)).sort(([a], [b]) => (a < b ? -1 : 1));
  const parameters = signed.map(([name, value]) => (value === "" ? name : `${name}=${latin1Of(value)}`)).join("&");
  return `${isInHost ? `/${bucket}` : ""}${rawPath}${parameters === "" ? "" : `?${parameters}`}`;
}

/** MinIO's additions to the S3 API. Each is carried out or refused by name. */
import { invalidArgument, notImplemented } from "../errors.ts";
import type { S3Request } from "../request.ts";

export const FORCE_DELETE = "x-minio-force-delete";
export const SNOWBALL = "x-amz-meta-snowball-auto-extract";

const BUCKET_PARAMETER = /^(replication-(check|metrics|reset.*)|minio-inventory|qos(-metrics)?)$/;
const TRUE = /^(true|t|1)$/i;
const FALSE = /^(false|f|0|)$/i;

/** Throws NotImplemented for an extension that the named operation does not carry out. */
export function checkExtensions(request: S3Request, operation: string): void {
  const { headers, query, key, http } = request;
  for (const name in headers) {
    if (!name.startsWith("x-minio-") || FALSE.test(String(headers[name]))) continue;
    if (name === FORCE_DELETE && (operation === "DeleteObject" || operation === "DeleteBucket")) continue;
    if (name === "x-minio-extract" && !(key || query.get("prefix"))?.includes(".zip/")) continue;
    throw notImplemented(`MinIO's header ${name} in this request`);
  }
  for (const name of query.keys()) {
    if (key === "" ? BUCKET_PARAMETER.test(name) : name === "lambdaArn") throw notImplemented(`MinIO's ?${name}`);
  }
  if (http.method === "POST" && isSnowball(request))
    throw notImplemented(`${SNOWBALL} in a form or a multipart upload`);
}

export function isSnowball({ headers }: S3Request): boolean {
  return headers[SNOWBALL] === "true";
}

export function isForced({ headers }: S3Request): boolean {
  const value = String(headers[FORCE_DELETE] ?? "");
  if (TRUE.test(value) || FALSE.test(value)) return TRUE.test(value);
  throw invalidArgument(`${FORCE_DELETE} must be true or false`);
}

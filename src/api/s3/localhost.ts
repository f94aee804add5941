/**
 * A name below `localhost` is either a bucket (`photos.localhost`) or the endpoint itself (`minio.localhost`), and a
 * request does not say which. docs/internals/decisions/142-tell-endpoints-from-buckets-below-localhost.md explains the
 * rule.
 */
import type { IncomingMessage } from "node:http";
import type { S3Context } from "../serving/context.ts";
import { hostOf, parseRequest, type S3Request } from "./request.ts";

/** MinIO allows no bucket with these names, so only they may change anything in path style without being listed. */
const RESERVED_NAMES = ["minio", "s3"];

/** Matches `minio`, `minio1`, `s3-api` and `s3.myapp`, but not the likely buckets `s3-backups` and `photos.minio`. */
const ENDPOINT_NAME = /^(minio\d*|s3|cask\d*)(-api|-s3)?(\.|$)/;

/** Whether a virtual-hosted request could also be a path-style one. */
export function isAmbiguous({ isLocalhostListed }: S3Context, request: S3Request): boolean {
  return request.isInHost && !isLocalhostListed && /^localhost(:|$)/i.test(hostOf(request));
}

/** Returns an ambiguous request as its client meant it. Rejects with DONT_KNOW if the bucket in its host may exist. */
export async function disambiguate(context: S3Context, request: S3Request): Promise<S3Request> {
  if (!asPathStyle(context, request) || (await context.objects.bucketRequests.exists(request.bucket))) return request;
  // The read barrier may have revealed that the bucket was deleted.
  return asPathStyle(context, request) ?? request;
}

/** Parses a request by the buckets that this node knows now. That is enough for health checks and error messages. */
export function parseWithKnownBuckets(context: S3Context, http: IncomingMessage): S3Request {
  const request = parseRequest(http, context);
  if (!isAmbiguous(context, request) || context.objects.buckets.isKnown(request.bucket)) return request;
  return asPathStyle(context, request) ?? request;
}

/** Returns null if the request is virtual-hosted even though its bucket is missing. */
function asPathStyle({ s3ApiPath, objects }: S3Context, request: S3Request): S3Request | null {
  const { method, bucket, key, query } = request;
  const isForBucket = key === "" && (["HEAD", "PUT", "DELETE"].includes(method) || query.has("list-type"));
  if (isForBucket || objects.buckets.deleted.named(bucket).length > 0) return null;
  const pathStyle = parseRequest(request.http, { hosts: [], s3ApiPath });
  if (RESERVED_NAMES.includes(bucket)) return pathStyle;
  // Any other name may be a mistyped bucket, whose client must not change the objects of another.
  if (method !== "GET" && method !== "HEAD") return null;
  const namesBucket = pathStyle.bucket !== "" && objects.buckets.isKnown(pathStyle.bucket);
  return namesBucket || ENDPOINT_NAME.test(bucket) ? pathStyle : null;
}

export function adviceForEndpoint({ bucket }: S3Request): string {
  return `if ${bucket}.localhost is the endpoint and not a bucket, add it to CASK_ALLOWED_HOSTS or MINIO_DOMAIN`;
}

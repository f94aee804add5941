/** CASK_MINIO_COMPAT: the two behaviours of MinIO that give a valid S3 request another meaning. */

import { CaskError } from "../../../core/errors.ts";
import type { MinioOrigin } from "../../../model/buckets/minio-origin.ts";
import type { S3Context } from "../../serving/context.ts";
import { asksForGroups } from "../attributes/acl.ts";
import { S3Error } from "../errors.ts";
import { ACL, namesOf } from "../headers.ts";
import type { S3Request } from "../request.ts";

const ACL_HEADER = namesOf(ACL);

const hinted = new WeakMap<S3Context, Set<string>>();

export function effectiveCompat(
  setting: boolean | "auto" | "hint",
  origin: Pick<MinioOrigin, "isSet" | "isKnown">,
): S3Context["minioCompat"] {
  if (typeof setting === "boolean") return setting;
  if (origin.isSet) return true;
  return origin.isKnown ? setting === "hint" && setting : "unknown";
}

/** Returns the object key that a client means. Call it before authorization, so that policies see the stored key. */
export function objectKeyOf(context: S3Context, given: string): string {
  if (!given.startsWith("/")) return given;
  if (!isOn(context, "an object key begins with a slash, which MinIO drops and cask keeps")) return given;
  const key = given.replace(/^\/+/, "");
  // An empty key would address the bucket.
  if (key === "") throw new S3Error(400, "XMinioInvalidObjectName", "Object name contains unsupported characters.");
  return key;
}

/** MinIO reads the prefix of ListMultipartUploads as an object key. In other listings, it keeps the slash. */
export function withObjectKey(context: S3Context, request: S3Request): S3Request {
  const { key, query } = request;
  if (key.startsWith("/")) return { ...request, key: objectKeyOf(context, key) };
  const prefix = query.has("uploads") && query.get("prefix");
  if (!prefix || !/^\/+[^/]/.test(prefix)) return request;
  return { ...request, query: new Map(query).set("prefix", objectKeyOf(context, prefix)) };
}

/** Drops the ACL of an upload or a new bucket. */
export function withEffectiveAcl(context: S3Context, request: S3Request): S3Request {
  if (context.minioCompat !== true && !asksForGroups(request)) return request;
  if (!isOn(context, "an upload or a new bucket has an ACL such as public-read, which MinIO ignores and cask applies"))
    return request;
  const kept = Object.entries(request.headers).filter(([name]) => !ACL_HEADER.test(name));
  return { ...request, headers: Object.fromEntries(kept) };
}

function isOn(context: S3Context, difference: string): boolean {
  if (context.minioCompat === "unknown")
    throw new CaskError("DONT_KNOW", "this node has not fetched the cluster's metadata yet: try again");
  if (context.minioCompat !== "hint") return context.minioCompat;
  const logged = hinted.get(context) ?? new Set();
  if (!logged.has(difference)) {
    hinted.set(context, logged.add(difference));
    context.log.warn({}, `${difference}. If the application relies on MinIO's behaviour, set CASK_MINIO_COMPAT=true`);
  }
  return false;
}

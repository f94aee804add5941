/**
 * `mc anonymous` knows only bucket policies, and would call a bucket private that its ACL makes public. So mc reads the
 * bucket ACL as a statement of the policy, and the policy that it writes back replaces both.
 */
import { type BucketSettings, ignoresPublicAcls } from "../../buckets/settings.ts";
import { withPublicPrefixes } from "../buckets/public-prefixes.ts";
import type { S3Request } from "../request.ts";

/** MinIO's client sends its file name, which differs between packages, and its release. `cask mc` sends `mc/cask`. */
const MC_USER_AGENT = / (mc|mcli|minio-client)(\.exe)?\/|^MinIO .*\/(RELEASE|DEVELOPMENT)\./;

function isFromMc({ http }: S3Request): boolean {
  return MC_USER_AGENT.test(http.headers["user-agent"] ?? "");
}

/** Returns the bucket policy as the sender of this request must see it. */
export function policyFor(request: S3Request, settings: BucketSettings): string | null {
  const { bucket } = request;
  const { acl, policy } = settings;
  if (!isFromMc(request) || acl !== "public-read" || ignoresPublicAcls(settings)) return policy;
  return withPublicPrefixes(bucket, policy, [{ bucket, prefix: "", mode: "read" }])?.policy ?? policy;
}

/** Returns what must change along with the bucket policy that this request sets or deletes. */
export function aclChangeBy(request: S3Request): Partial<BucketSettings> {
  return isFromMc(request) ? { acl: "private" } : {};
}

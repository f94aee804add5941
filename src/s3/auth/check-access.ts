import { ANONYMOUS } from "../../core/access-key.ts";
import type { Scope } from "../../core/grants.ts";
import { ruleFor } from "../buckets/cors.ts";
import type { S3Exchange, S3Need } from "../context.ts";
import { hostOf } from "../request.ts";

/** Throws unless the request may do this in a bucket. */
export function checkAccess(
  { context, request, signature, key }: Pick<S3Exchange, "context" | "request" | "signature" | "key">,
  { need, bucket, scope, method = request.method }: { need: S3Need; bucket: string; scope?: Scope; method?: string },
): void {
  const { http, isInHost } = request;
  const rule = ruleFor(context, bucket, method, http.headers.origin);
  // Everybody knows the secret of `anonymous`, also pages of other sites.
  const isSigned = signature !== null && signature.accessKey !== ANONYMOUS;
  const headers = isInHost ? { ...http.headers, host: hostOf(request) } : http.headers;
  const asked = { need, bucket: bucket || null, key, isTrusted: isSigned || rule !== undefined };
  context.access.check({ method: http.method, headers }, { ...asked, scope });
}

import type { BucketSettings } from "../../files/buckets.ts";
import { shownTtl } from "../../files/history/rules.ts";
import type { FileExchange, HttpContext } from "../context.ts";
import { assertKnown } from "../transfer/responses.ts";

export function settingsJson({ files }: HttpContext, bucket: string) {
  const settings = files.buckets.settings(bucket);
  return { bucket, ttl: shownTtl(settings), max_bytes: settings.maxBytes, quota_bytes: settings.quotaBytes };
}

/** `ttl` and `max_bytes` are set together. The quota is set apart from them, because it needs another right. */
export async function changeSettings(
  { context, req }: FileExchange,
  bucket: string,
  given: Record<string, unknown>,
): Promise<void> {
  const { ttl: ttlSeconds = null, max_bytes: maxBytes = null, quota_bytes: quotaBytes, ...others } = given;
  assertKnown("setting", Object.keys(others), []);
  const hasQuota = quotaBytes !== undefined;
  if (hasQuota) context.access.check(req, { need: "limit", bucket });
  const isOnlyQuota = hasQuota && Object.keys(given).length === 1;
  const changes = { ...(isOnlyQuota ? {} : { ttlSeconds, maxBytes }), ...(hasQuota ? { quotaBytes } : {}) };
  await context.files.bucketRequests.set(bucket, changes as Partial<BucketSettings>); // checks the values
}

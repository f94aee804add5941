import { CaskError } from "../../../core/errors.ts";
import { effectiveTtl } from "../../../model/buckets/lifecycle-rules.ts";
import { TTL_MAX_SECONDS } from "../../../model/buckets/setting-values.ts";
import type { BucketSettings } from "../../../model/buckets/settings.ts";
import { assertKnown } from "../../http/transfer/responses.ts";
import { authorize } from "../../serving/authorize.ts";
import type { ObjectApiContext, ObjectExchange } from "../../serving/context.ts";

export function settingsJson({ objects }: ObjectApiContext, bucket: string) {
  const settings = objects.buckets.settings(bucket);
  const { maxBytes, quotaBytes, keep } = settings;
  return {
    bucket,
    ttl: effectiveTtl(settings),
    max_bytes: maxBytes,
    quota_bytes: quotaBytes,
    keep: keep?.seconds ?? undefined,
  };
}

/** Changes the settings that are given, and leaves the others. Null removes one. */
export async function changeSettings(
  { context, req }: ObjectExchange,
  bucket: string,
  given: Record<string, unknown>,
): Promise<void> {
  const { ttl: ttlSeconds, max_bytes: maxBytes, quota_bytes: quotaBytes, keep, ...others } = given;
  assertKnown("setting", Object.keys(others), []);
  const hasQuota = quotaBytes !== undefined;
  if (hasQuota) context.access.check(req, { action: "cask:Administer", bucket });
  const changes = {
    ...(ttlSeconds !== undefined && { ttlSeconds }),
    ...(maxBytes !== undefined && { maxBytes }),
    ...(hasQuota && { quotaBytes }),
    ...(keep !== undefined && { keep: await keepIn({ context, req }, bucket, keep) }),
  };
  await context.objects.bucketRequests.set(bucket, changes as Partial<BucketSettings>); // checks the values
}

/**
 * Parses `keep`. Only administrators may set it: a shorter period erases history, and a longer one fills the disks past
 * any quota.
 */
async function keepIn({ context, req }: Pick<ObjectExchange, "context" | "req">, bucket: string, given: unknown) {
  const { history, bucketRequests } = context.objects;
  context.access.check(req, { action: "cask:Administer", bucket });
  const seconds = given as number | null;
  if (seconds !== null && !(Number.isInteger(seconds) && seconds >= 0 && seconds <= TTL_MAX_SECONDS)) {
    throw new CaskError("BAD_REQUEST", `keep: expected a number of seconds up to ${TTL_MAX_SECONDS}, or null`);
  }
  await bucketRequests.describe(bucket); // the former period must be current
  // A shorter period erases history as a purge does, which a node without access keys also leaves to operators.
  const mayShorten = seconds === null || 1_000 * seconds < history.keepMs(bucket);
  if (mayShorten && context.access.isOpen) authorize(context, req, {});
  return history.keepSetting(bucket, seconds);
}

import type { BucketSettings } from "../../files/buckets.ts";
import type { HttpContext } from "../../serving/context.ts";
import type { Loss } from "../buckets/settings-page.ts";
import { SCANNED_MAX_COUNT, stepsOf } from "./long-lists.ts";

/** Returns the files that new settings would delete at once, or null if there certainly are none. */
export async function lossBy(
  { files, clock }: HttpContext,
  bucket: string,
  { ttlSeconds, maxBytes }: Partial<BucketSettings>,
): Promise<Loss | null> {
  if (!ttlSeconds && !maxBytes) return null;
  const { bytes } = await files.bucketRequests.describe(bucket);
  const former = files.buckets.rule(bucket);
  const isHarmless = ttlSeconds
    ? former.isForAll && ttlSeconds > (former.ttlSeconds ?? ttlSeconds)
    : bytes <= (maxBytes as number);
  if (isHarmless) return null;
  const untilMs = ttlSeconds ? clock.wallMs() - 1_000 * ttlSeconds : null;
  const found: { readonly usedMs: number; readonly sizeBytes: number }[] = [];
  let isComplete = false;
  for await (const step of stepsOf((part) => files.list(bucket, part), SCANNED_MAX_COUNT)) {
    for (const file of step.files) {
      const { modifiedMs, usedMs = modifiedMs } = file.details;
      const isAffected = untilMs === null || (modifiedMs <= untilMs && files.ownExpiryMs(file) === null);
      if (isAffected) found.push({ usedMs, sizeBytes: file.sizeBytes });
    }
    isComplete = step.next === null;
  }
  const loss = { files: 0, bytes: 0, isComplete };
  if (maxBytes) found.sort((a, b) => a.usedMs - b.usedMs);
  for (const { sizeBytes } of found) {
    if (maxBytes && bytes - loss.bytes <= maxBytes) break;
    loss.files++;
    loss.bytes += sizeBytes;
  }
  return loss.files === 0 && isComplete ? null : loss;
}

import type { BucketSettings } from "../../../files/buckets.ts";
import type { FileVersion } from "../../../files/file-version.ts";
import type { HttpContext } from "../../context.ts";
import type { Loss } from "../../pages/buckets/settings-page.ts";
import { SCANNED_MAX_COUNT, stepsOf } from "./long-lists.ts";

/** `file`: as lists show it, with the expiry that follows from the settings. */
export function hasOwnExpiry({ expiresMs, details }: FileVersion, { ttlSeconds }: BucketSettings): boolean {
  return expiresMs !== null && expiresMs !== details.modifiedMs + 1_000 * (ttlSeconds ?? Number.NaN);
}

/** Returns the files that new settings would delete at once, or null if there certainly are none. */
export async function lossBy(
  { files, clock }: HttpContext,
  bucket: string,
  { ttlSeconds, maxBytes }: Partial<BucketSettings>,
): Promise<Loss | null> {
  if (!ttlSeconds && !maxBytes) return null;
  const { settings, bytes } = await files.bucketRequests.describe(bucket);
  const isHarmless = ttlSeconds ? ttlSeconds > (settings.ttlSeconds ?? ttlSeconds) : bytes <= (maxBytes as number);
  if (isHarmless) return null;
  const untilMs = ttlSeconds ? clock.wallMs() - 1_000 * ttlSeconds : null;
  const found: { readonly usedMs: number; readonly sizeBytes: number }[] = [];
  let isComplete = false;
  for await (const step of stepsOf((part) => files.list(bucket, part), SCANNED_MAX_COUNT)) {
    for (const file of step.files) {
      const { modifiedMs, usedMs = modifiedMs } = file.details;
      const isAffected = untilMs === null || (modifiedMs <= untilMs && !hasOwnExpiry(file, settings));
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

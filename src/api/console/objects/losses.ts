import { expiryByRules, type LifecycleRule } from "../../../model/buckets/lifecycle-rules.ts";
import type { BucketSettings } from "../../../model/buckets/settings.ts";
import type { ObjectApiContext } from "../../serving/context.ts";
import { SCANNED_MAX_COUNT, stepsOf } from "./long-lists.ts";

/** Returns the objects that new settings would delete at once, or null if there certainly are none. */
export async function lossBy(
  { objects, clock }: ObjectApiContext,
  bucket: string,
  { ttlSeconds, maxBytes }: Partial<BucketSettings>,
): Promise<Loss | null> {
  if (!ttlSeconds && !maxBytes) return null;
  const { bytes } = await objects.bucketRequests.describe(bucket);
  const former = objects.buckets.rule(bucket);
  const isHarmless = ttlSeconds
    ? former.coversLegacyObjects && ttlSeconds > (former.ttlSeconds ?? ttlSeconds)
    : bytes <= (maxBytes as number);
  if (isHarmless) return null;
  const untilMs = ttlSeconds ? clock.wallMs() - 1_000 * ttlSeconds : null;
  const found: { readonly lastAccessMs: number; readonly sizeBytes: number }[] = [];
  let isComplete = false;
  for await (const step of stepsOf((part) => objects.list(bucket, part), SCANNED_MAX_COUNT)) {
    for (const object of step.files) {
      const { modifiedMs } = object.details;
      const isAffected = untilMs === null || (modifiedMs <= untilMs && objects.ownExpiryMs(object) === null);
      if (isAffected) found.push({ lastAccessMs: object.lastAccessMs, sizeBytes: object.sizeBytes });
    }
    isComplete = step.next === null;
  }
  const loss = { files: 0, bytes: 0, isComplete };
  if (maxBytes) found.sort((a, b) => a.lastAccessMs - b.lastAccessMs);
  for (const { sizeBytes } of found) {
    if (maxBytes && bytes - loss.bytes <= maxBytes) break;
    loss.files++;
    loss.bytes += sizeBytes;
  }
  return loss.files === 0 && isComplete ? null : loss;
}

/** Like `lossBy`, for a lifecycle rule that begins to apply. */
export async function lossByRule(
  { objects, clock }: ObjectApiContext,
  bucket: string,
  rule: LifecycleRule,
): Promise<Loss | null> {
  const { old } = await objects.bucketRequests.describe(bucket);
  const hasOld = Boolean(old?.files) && rule.oldDays !== undefined;
  const loss = { files: 0, bytes: 0, isComplete: true, hasOld };
  if ((rule.days ?? rule.dateMs) !== undefined) {
    const { prefix = "" } = rule;
    for await (const step of stepsOf((part) => objects.list(bucket, { ...part, prefix }), SCANNED_MAX_COUNT)) {
      const due = step.files.filter(
        (object) => (expiryByRules([rule], object)?.atMs ?? Number.POSITIVE_INFINITY) <= clock.wallMs(),
      );
      loss.files += due.length;
      loss.bytes += due.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
      loss.isComplete = step.next === null;
    }
  }
  return loss.files === 0 && loss.isComplete && !hasOld ? null : loss;
}

/** The objects that a setting would delete at once. */
export interface Loss {
  readonly files: number;
  readonly bytes: number;
  /** False if the bucket has too many objects to look at all. */
  readonly isComplete: boolean;
  /** A rule may also delete noncurrent versions, which are not counted. */
  readonly hasOld?: boolean;
}

import { dueForCurrent, dueForNoncurrent, type LifecycleRule } from "../buckets/lifecycle-rules.ts";
import type { Attributes } from "../protocol/import.ts";
import type { ListedVersion } from "./source/listing.ts";

/** Returns when the source's present rules let a listed version expire. `newer`: the versions before it in the listing. */
export function expiryMsInSource(
  rules: readonly LifecycleRule[],
  { name, sizeBytes, modifiedMs }: ListedVersion,
  { tags }: Attributes,
  newer: readonly ListedVersion[],
): number {
  const subject = { name, sizeBytes, details: { tags } };
  const successor = newer.at(-1);
  const due = successor
    ? dueForNoncurrent(rules, subject, successor.modifiedMs, newer.length - 1)
    : dueForCurrent(rules, subject, modifiedMs);
  return due?.atMs ?? Number.POSITIVE_INFINITY;
}

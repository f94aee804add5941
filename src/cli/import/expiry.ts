import type { Attributes } from "../../api/schemas/import.ts";
import { dueForCurrent, dueForNoncurrent, type LifecycleRule } from "../../model/buckets/lifecycle-rules.ts";
import type { ListedVersion } from "./source/listing.ts";

/** Returns when the source's present rules let one of an object's versions expire. The latest has the `position` 0. */
export function expiryMsInSource(
  rules: readonly LifecycleRule[],
  versions: readonly ListedVersion[],
  position: number,
  { tags }: Attributes,
): number {
  const { name, sizeBytes, modifiedMs } = versions[position] as ListedVersion;
  const subject = { name, sizeBytes, details: { tags } };
  const successor = versions[position - 1];
  const due = successor
    ? dueForNoncurrent(rules, subject, successor.modifiedMs, position - 1)
    : dueForCurrent(rules, subject, modifiedMs);
  return due?.atMs ?? Number.POSITIVE_INFINITY;
}

/** The bucket settings that delete objects: `ttl`, `max_bytes` and lifecycle rules. */

import { isDeepStrictEqual } from "node:util";
import type { LifecycleRule } from "../../../model/buckets/lifecycle-rules.ts";
import type { BucketSettings } from "../../../model/buckets/settings.ts";

/** What a bucket of the cluster holds. */
export interface BucketContent {
  readonly name: string;
  readonly settings: BucketSettings;
  readonly bytes: number;
  readonly hasVersions: boolean;
  /** The oldest of the objects that have no expiry of their own. */
  readonly oldest: { readonly name: string; readonly modifiedMs: number } | null;
}

/**
 * Leaves out each wanted setting that is new to the bucket and could delete what it holds. Those objects may be in no
 * backup, so the operator must apply such a setting by hand. The bucket's present value never takes its place.
 */
export function withoutDeletions(
  bucket: BucketContent,
  wanted: BucketSettings,
  { nowMs, onNote }: { readonly nowMs: number; readonly onNote: (text: string) => void },
): BucketSettings {
  const { name, settings: present, oldest } = bucket;
  const { ttlSeconds, maxBytes, lifecycle } = wanted;
  const safe = { ...wanted };
  if (ttlSeconds && ttlSeconds !== present.ttlSeconds && oldest && oldest.modifiedMs + 1_000 * ttlSeconds <= nowMs) {
    onNote(`${name}: ttl ${ttlSeconds} would delete objects such as ${oldest.name}; to confirm that, set it yourself`);
    safe.ttlSeconds = null;
  }
  if (maxBytes && maxBytes !== present.maxBytes && bucket.bytes > maxBytes) {
    onNote(`${name}: max_bytes ${maxBytes} would delete objects; to confirm that, set it yourself`);
    safe.maxBytes = null;
  }
  const withheld = bucket.hasVersions ? deletingRulesOf(wanted, present) : [];
  if (lifecycle && withheld.length > 0) {
    const ids = withheld.map(({ id }) => JSON.stringify(id)).join(", ");
    onNote(`${name}: the saved lifecycle rules ${ids} could delete objects; to confirm that, set them yourself`);
    const rules = lifecycle.rules.filter((rule) => !withheld.includes(rule));
    safe.lifecycle = rules.length > 0 ? { ...lifecycle, rules } : undefined;
  }
  return safe;
}

/** Names the deleting settings that `other` lacks. */
export function describeDeletingSettings(settings: BucketSettings, other: BucketSettings): string[] {
  const { ttlSeconds, maxBytes } = settings;
  const names: string[] = [];
  if (ttlSeconds && ttlSeconds !== other.ttlSeconds) names.push(`ttl ${ttlSeconds}`);
  if (maxBytes && maxBytes !== other.maxBytes) names.push(`max_bytes ${maxBytes}`);
  if (deletingRulesOf(settings, other).length > 0) names.push("lifecycle rules");
  return names;
}

/** Returns the lifecycle rules that can delete a version, and that `other` lacks. */
function deletingRulesOf({ lifecycle }: BucketSettings, other: BucketSettings): LifecycleRule[] {
  const isInOther = (rule: LifecycleRule) => other.lifecycle?.rules.some((each) => isDeepStrictEqual(each, rule));
  return (lifecycle?.rules ?? []).filter((rule) => canDelete(rule) && !isInOther(rule));
}

function canDelete({ isEnabled, days, dateMs, oldDays, oldKeptCount }: LifecycleRule): boolean {
  return isEnabled && [days, dateMs, oldDays, oldKeptCount].some((limit) => limit !== undefined);
}

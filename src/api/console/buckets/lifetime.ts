import { isForAllObjects } from "../../../model/buckets/lifecycle-rules.ts";
import type { BucketSettings } from "../../../model/buckets/settings.ts";

const DAY_SECONDS = 86_400;

/** How long objects live, by the bucket's TTL and its lifecycle rules together. The earliest of them applies. */
export interface Lifetime {
  /** After this time, every object expires. Null if some never do. */
  readonly seconds: number | null;
  /** The id of the lifecycle rule that gives that time, unless the TTL does. */
  readonly ruleId: string | undefined;
  /** Whether lifecycle rules let some objects expire earlier. */
  readonly hasEarlier: boolean;
}

export function lifetimeIn({ ttlSeconds, lifecycle }: BucketSettings): Lifetime {
  const rules = lifecycle?.rules.filter(({ isEnabled }) => isEnabled) ?? [];
  let seconds = ttlSeconds;
  let ruleId: string | undefined;
  const isShorter = (days: number) => seconds === null || days * DAY_SECONDS < seconds;
  for (const { id, days } of rules.filter(isForAllObjects)) {
    if (days === undefined || !isShorter(days)) continue;
    seconds = days * DAY_SECONDS;
    ruleId = id;
  }
  const hasEarlier = rules.some(({ days, dateMs }) => dateMs !== undefined || (days !== undefined && isShorter(days)));
  return { seconds, ruleId, hasEarlier };
}

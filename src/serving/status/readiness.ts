import type { StatusContext } from "../context.ts";
import type { Status } from "./status.ts";

/** Why `/readyz` answers 503; null when clients should send requests to this node. */
export function notReadyBecause({ cluster, writes, join, put, declaredBuckets }: StatusContext): string | null {
  if (!cluster.joined || join?.hasTried === false) return "has not joined its neighbors yet";
  if (declaredBuckets.areAwaited) return "has not created the declared buckets yet";
  if (writes.inConflict) return "another node with this UUID is alive";
  return put.outcomes.areFailing ? `uploads fail: ${put.outcomes.status()?.last_error}` : null;
}

/** Says how downloads of named files suffer. Null if they don't. */
export function doubtAboutNames({ serves_stale, cut_off }: Status["names"]): string | null {
  if (serves_stale) return "has served objects that may be out of date, because too few nodes respond";
  return cut_off ? "can't confirm that its metadata is current, because too few nodes respond" : null;
}

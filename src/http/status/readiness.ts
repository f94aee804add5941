import type { HttpContext } from "../context.ts";

/** Why `/readyz` answers 503; null when clients should send requests to this node. */
export function notReadyBecause({
  cluster,
  writes,
  join,
  put,
}: Pick<HttpContext, "cluster" | "writes" | "join" | "put">): string | null {
  if (!cluster.joined || join?.hasTried === false) return "has not joined its neighbors yet";
  if (writes.inConflict) return "another node with this UUID is alive";
  return put.outcomes.areFailing ? `uploads fail: ${put.outcomes.status()?.last_error}` : null;
}

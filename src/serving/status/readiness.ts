import type { StatusContext } from "../context.ts";
import type { Status } from "./status.ts";

type Port = "main" | "s3";

/** Why `/readyz` answers 503 on this port; null when clients should send requests to it. */
export function notReadyBecause(context: StatusContext, port: Port): string | null {
  const { cluster, writes, join, put, declaredBuckets, replicator } = context;
  if (!cluster.joined || join?.hasTried === false) return "has not joined its neighbors yet";
  if (writes.isMetadataStuck) return "can't write metadata, because its disk is full";
  if (replicator.catchUp) return replicator.catchUp;
  if (declaredBuckets.areAwaited) return "has not created the declared buckets yet";
  if (writes.inConflict) return "another node with this UUID is alive";
  if (isCutOff(context) && !servesStaleReads(context, port)) return "is cut off from most of the cluster";
  return put.outcomes.areFailing ? `uploads fail: ${put.outcomes.status()?.last_error}` : null;
}

/** Whether the voters that this node can't reach are enough to serve without it. Those that have shut down serve nobody. */
function isCutOff({ cluster, replicator }: StatusContext): boolean {
  if (!replicator.needsMajority) return false;
  const { voters } = replicator.voting();
  const unreachable = voters.filter((uuid) => cluster.member(uuid)?.state === "dead");
  return 2 * unreachable.length > voters.length;
}

/** A node that is cut off may be the last one alive, so a port that still serves downloads must stay in the load balancer. */
function servesStaleReads({ replicator }: StatusContext, port: Port): boolean {
  return port === "s3" ? replicator.staleReads === "always" : replicator.staleReads !== "never";
}

/** Describes how uncertain metadata affects object downloads, or returns null if it doesn't. */
export function doubtAboutNames({ serves_stale, cut_off, catching_up }: Status["names"]): string | null {
  if (serves_stale) return "has served objects that may be out of date, because too few nodes respond";
  return cut_off && !catching_up ? "can't confirm that its metadata is current, because too few nodes respond" : null;
}

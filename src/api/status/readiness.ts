import type { Condition } from "../schemas/overview.ts";
import type { StatusContext } from "../serving/context.ts";
import type { Status } from "./status.ts";

type Port = "main" | "s3";

/** Why `/readyz` answers 503 on this port; null when clients should send requests to it. */
export function notReadyBecause(context: StatusContext, port: Port): string | null {
  const [first] = unreadyConditions(context, port);
  return first?.reason ?? null;
}

/** Like `notReadyBecause`, for the question whether this node may stop. A closed node must, to get its keys. */
export function notReadyToStopBecause(context: StatusContext, port: Port): string | null {
  return unreadyConditions(context, port).find(({ code }) => code !== "closed")?.reason ?? null;
}

/** Everything that keeps a port from being ready, the most basic first. It depends on no other node's response. */
export function* unreadyConditions(context: StatusContext, port: Port): Generator<Condition> {
  const { access, cluster, writes, put, declaredBuckets, replicator } = context;
  // This comes first, because it also keeps a node from fetching metadata.
  if (cluster.isAddressShared) {
    const advice = "give each node a CASK_BASE_URL that leads only to itself";
    yield { code: "address_shared", reason: `shares the address ${cluster.baseUrl} with another node: ${advice}` };
  }
  yield* outOfServiceConditions(context);
  // A closed node is not out of service: it still works for its peers, and `cask wait` must return, or the rolling
  // restart that gives it keys would never reach it.
  if (access.closedBecause !== null) yield { code: "closed", reason: access.closedBecause };
  if (declaredBuckets.areAwaited) yield { code: "buckets_pending", reason: "has not created the declared buckets yet" };
  if (writes.inConflict) yield { code: "uuid_conflict", reason: "another node with this UUID is alive" };
  if (isCutOff(context) && !servesAlone(context, port)) {
    yield { code: "cut_off", reason: "is cut off from most of the cluster" };
  }
  if (replicator.isStuckInDoubt && !servesAlone(context, port)) {
    yield { code: "cut_off", reason: "has lost changes of its own, and can't fetch them from the node that has them" };
  }
  if (put.outcomes.areFailing) {
    yield { code: "uploads_failing", reason: `uploads fail: ${put.outcomes.status()?.last_error}` };
  }
}

/** The conditions under which a node can neither serve clients nor stand in for another node. */
export function* outOfServiceConditions({ cluster, join, writes, replicator }: StatusContext): Generator<Condition> {
  if (!cluster.joined || join?.hasTried === false)
    yield { code: "not_joined", reason: "has not joined its neighbors yet" };
  // A single node stays in service, because no other could serve its downloads.
  if (writes.isMetadataStuck && cluster.members().length > 0)
    yield { code: "metadata_stuck", reason: "can't write metadata, because its disk is full" };
  if (!replicator.provides("clientService"))
    yield { code: "fetching_metadata", reason: replicator.status().catching_up ?? "is fetching metadata" };
}

/**
 * Whether the voters that this node can't reach are enough to serve without it. Those that have shut down serve nobody.
 */
function isCutOff({ cluster, replicator }: StatusContext): boolean {
  const { voters, leastQuorum } = replicator.voting();
  const unreachable = voters.filter((uuid) => cluster.member(uuid)?.state === "dead");
  return 2 * unreachable.length > voters.length && unreachable.length >= leastQuorum;
}

/**
 * A node that is cut off may be the last one alive, so a port that still serves downloads must stay in the load
 * balancer. The main port still has the blobs by hash and the build cache.
 */
function servesAlone({ replicator }: StatusContext, port: Port): boolean {
  return port === "s3" ? replicator.staleReads === "always" : replicator.staleReads !== "never";
}

/** Describes how uncertain metadata affects object downloads, or returns null if it doesn't. */
export function doubtAboutNames({ serves_stale, cut_off, catching_up }: Status["names"]): string | null {
  if (serves_stale) return "has served objects that may be out of date, because too few nodes respond";
  return cut_off && !catching_up ? "can't confirm that its metadata is current, because too few nodes respond" : null;
}

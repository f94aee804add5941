import { formatCount } from "../../core/format.ts";
import { quoted } from "../../core/printable.ts";
import type { Condition, NodeHealth, NodeOverview } from "../schemas/overview.ts";
import type { StatusContext } from "../serving/context.ts";
import { outOfServiceConditions, unreadyConditions } from "./readiness.ts";
import { ownSpace } from "./space.ts";

const COMPARING = "compares its replicas with other nodes, and sends what they lack";

/** What this node contributes to a survey. */
export function ownReport(context: StatusContext) {
  const { cluster, writes, replicator, antiEntropy, departures } = context;
  const { incomplete, spread } = cluster.nodeInfo();
  const { reconcile, drain } = antiEntropy.status();
  const voting = replicator.voting();
  // Only a round raises the least quorum, and an idle node waits a minute for its next.
  if (voting.leastQuorum < voting.quorum) replicator.rounds.noteUse();
  const state = {
    acceptsBlobs: writes.isWriteable,
    isFailing: writes.isFailing || writes.isMetadataStuck,
    isRebuilding: incomplete,
    hasMetadata: replicator.provides("completeCopy"),
    isLearner: replicator.isLearner,
    isDraining: writes.isDraining,
    isCaughtUp: reconcile.caughtUp,
    waitsForSpace: Boolean(reconcile.postponedBlobs),
  };
  // Without the placement table, which differs while CASK_PLACEMENT is changed one node at a time.
  const [ring = ""] = cluster.view().ringDigest.split(" ");
  const removable = departures.removable.map(({ nodeInfo }) => nodeInfo.uuid);
  const health = ownHealth(context, voting.voters);
  return {
    report: {
      state,
      isTestingDrive: writes.isTestingDrive,
      spread,
      disk: context.diskId,
      secrets: context.secretsDigest(),
      ring,
      voting,
      drain: { state: drain.state, text: drain.text },
      removable,
      space: ownSpace(context),
      health,
    },
  } satisfies Partial<NodeOverview>;
}

function ownHealth(context: StatusContext, voters: string[]): NodeHealth {
  const { antiEntropy, gaps, replicator, clock } = context;
  const { untilMs, hasOverdue } = antiEntropy.progress();
  const { cleanSinceMs, lastLossMs, isPending } = antiEntropy.audit;
  const nowMs = clock.nowMs();
  const ageOf = (atMs: number | null) => (atMs === null ? null : nowMs - atMs);
  return {
    unready: [...unreadyConditions(context, "s3")],
    unfinished: unfinishedWork(context, voters),
    watermarkAgeMs: ageOf(untilMs),
    gapAgeMs: hasOverdue ? 0 : nowMs - gaps.lastMs,
    oneDomainGapAgeMs: nowMs - gaps.lastInOneDomainMs,
    audit: {
      cleanAgeMs: ageOf(cleanSinceMs),
      lossAgeMs: ageOf(lastLossMs),
      isPending,
      obstacle: antiEntropy.auditObstacle(),
    },
    slowPeers: replicator.status().slow_nodes ?? [],
  };
}

function unfinishedWork(context: StatusContext, voters: string[]): Condition | null {
  const { cluster, writes, replicator, antiEntropy, twins } = context;
  const [outOfService] = outOfServiceConditions(context);
  if (outOfService) return outOfService;
  const down = cluster.members().flatMap(({ state, nodeInfo }) => (state === "alive" ? [] : nodeInfo));
  const awaited = down.filter(({ uuid, draining }) => !draining || voters.includes(uuid));
  if (awaited.length > 0) {
    const alive = cluster.members().filter(({ state }) => state === "alive");
    const liveUrls = [cluster.baseUrl, ...alive.map(({ nodeInfo }) => nodeInfo.base_url)];
    const names = awaited.map(({ uuid, base_url: url }) => {
      const isReplaced = liveUrls.includes(url);
      return isReplaced ? `the former node at ${url} (run "cask remove ${quoted(uuid)}" if its disk is lost)` : url;
    });
    return { code: "node_down", reason: `waits for ${names.join(", ")}` };
  }
  const storage = context.backendKind === "s3" ? "S3 bucket" : "drive";
  if (writes.isFailing) return { code: "drive_failing", reason: `can't write to its ${storage}` };
  if (!replicator.provides("completeCopy")) return { code: "fetching_metadata", reason: "is fetching metadata" };
  if (cluster.nodeInfo().incomplete && !writes.isDraining) return { code: "rebuilding", reason: "is being rebuilt" };
  if (twins.openCount > 0)
    return { code: "comparing", reason: `checks the replicas of ${formatCount(twins.openCount, "failed upload")}` };
  return antiEntropy.progress().untilMs === null ? { code: "comparing", reason: COMPARING } : null;
}

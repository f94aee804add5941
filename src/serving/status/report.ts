import { formatCount } from "../../core/format.ts";
import type { NodeOverview } from "../../peer/overview-protocol.ts";
import type { StatusContext } from "../context.ts";
import { ownSpace } from "./space.ts";

/** What this node contributes to a survey. */
export function ownReport(context: StatusContext) {
  const { cluster, writes, replicator, antiEntropy, departures } = context;
  const { incomplete, spread } = cluster.nodeInfo();
  const { reconcile, drain } = antiEntropy.status();
  const voting = replicator.voting();
  // Only a round raises the least quorum, and an idle node makes none.
  if (voting.leastQuorum < voting.quorum) replicator.rounds.noteUse();
  const state = {
    acceptsBlobs: writes.isWriteable,
    isFailing: writes.isFailing || writes.isMetadataStuck,
    isRebuilding: incomplete,
    hasMetadata: replicator.isComplete,
    isLearner: replicator.isLearner,
    isDraining: writes.isDraining,
    isCaughtUp: reconcile.caughtUp,
    waitsForSpace: Boolean(reconcile.postponedBlobs),
  };
  // Without the placement table, which differs while CASK_PLACEMENT is changed one node at a time.
  const [ring = ""] = cluster.view().ringDigest.split(" ");
  const removable = departures.removable.map(({ nodeInfo }) => nodeInfo.uuid);
  return {
    recovering: unfinishedWork(context, voting.voters),
    report: {
      state,
      isTestingDrive: writes.isTestingDrive,
      spread,
      ring,
      voting,
      drain: { state: drain.state, text: drain.text },
      removable,
      space: ownSpace(context),
    },
  } satisfies Partial<NodeOverview>;
}

function unfinishedWork({ cluster, writes, replicator, antiEntropy }: StatusContext, voters: string[]): string | null {
  if (!cluster.joined) return "has not joined its neighbors yet";
  const down = cluster.members().flatMap(({ state, nodeInfo }) => (state === "alive" ? [] : nodeInfo));
  const awaited = down.filter(({ uuid, draining }) => !draining || voters.includes(uuid));
  if (awaited.length > 0) return `waits for ${awaited.map(({ base_url }) => base_url).join(", ")}`;
  if (writes.isMetadataStuck) return "can't write metadata, because its disk is full";
  if (writes.isFailing) return "can't write to its drive";
  if (replicator.catchUp) return replicator.catchUp;
  if (!replicator.isComplete) return "is fetching metadata";
  if (cluster.nodeInfo().incomplete && !writes.isDraining) return "is being rebuilt";
  const { reconcile, repair } = antiEntropy.status();
  if (!reconcile.caughtUp) return "compares its replicas with other nodes, and sends what they lack";
  return repair.retries > 0 ? `will try again to repair ${formatCount(repair.retries, "blob")}` : null;
}

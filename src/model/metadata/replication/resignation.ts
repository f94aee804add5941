import type { ViewNode } from "../../../dht/cluster/cluster-view.ts";
import { type FreshnessOptions, PATIENCE_MS } from "./freshness.ts";

/**
 * Resolves with what a draining node waits for, or with null once no quorum depends on it. A voter stops counting a
 * resigned node only after it has fetched all its metadata, so the vote and the metadata are handed over together.
 */
export async function pendingResignation(options: FreshnessOptions): Promise<string | null> {
  const { members, exchange, view } = options;
  const turn = exchange.turn + 1;
  await exchange.fetchUntil(() => false, PATIENCE_MS);
  const obstacleAt = ({ uuid }: ViewNode): string | null => {
    const { answer } = exchange.link(uuid);
    if (!answer || answer.turn < turn) return "does not respond: start it, or remove it";
    const { header } = answer;
    if (!header.isSaved) return "has not saved the list of voters: if this lasts, check its drive";
    if (!answer.hasMetadata) return "is fetching metadata";
    return members.isLearner && !members.isDroppedIn(header, view().self) ? "still counts this node" : null;
  };
  const blocking = members.nodes.filter(obstacleAt);
  const canTakeOver = (node: ViewNode) =>
    !blocking.includes(node) && !node.draining && exchange.link(node.uuid).answer?.isComplete;

  // As long as this node votes, the others count it in their quorums, however much metadata they have.
  const hasResigned = members.isLearner;
  // Each acknowledged change must be on a quorum without this node, and without others that are about to leave.
  const hasQuorumOfSuccessors = members.nodes.filter(canTakeOver).length >= members.quorum;
  // A voter that is down need not hold up the drain: after its return, it learns from a complete voter that this node
  // no longer counts. One that runs may be counting on this node right now.
  const onlyDownVotersBlock = !blocking.some(({ live }) => live);
  if (hasResigned && hasQuorumOfSuccessors && onlyDownVotersBlock) return null;
  return blocking.map((node) => `${node.baseUrl} (${obstacleAt(node)})`).join(", ") || "other nodes to take over";
}

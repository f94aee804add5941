import { untilAny } from "../../../core/async/deadlines.ts";
import { covers } from "../protocol/replication-protocol.ts";
import type { Freshness, FreshnessOptions } from "./freshness.ts";
import type { Link } from "./link.ts";
import type { Sync } from "./sync-state.ts";

/**
 * Under steady writes, a distant voter always lacks the last few changes, and may take longer to confirm them than a
 * health check can wait. It keeps up if it has missed no announcement, and has confirmed one that is at most this old.
 */
const KEEPING_UP_MS = 3_000;

export interface LaggingOptions extends FreshnessOptions {
  readonly freshness: Pick<Freshness, "isCurrent">;
  readonly sync: Sync;
}

/**
 * Returns the live voters that are not known to have stored what this node had at `cutoffMs`, and this node if it has
 * not stored what they send. A node can't tell by itself what it has missed, so this exchanges changes with each of
 * them, for at most `patienceMs`.
 */
export async function laggingVoters(options: LaggingOptions, cutoffMs: number, patienceMs: number): Promise<string[]> {
  const { exchange, freshness, metastore, sync, view, clock } = options;
  const links = exchange.all.filter(({ uuid }) => view().node(uuid)?.live);
  const ownVector = metastore.table.versionVector();
  const recentMs = clock.nowMs() - KEEPING_UP_MS;
  const hasCaughtUp = (link: Link) =>
    covers(link.versionVector, ownVector) ||
    link.confirmedUntilMs >= cutoffMs ||
    (!link.isLate && link.confirmedUntilMs >= recentMs);
  const announcements = links.filter((link) => !hasCaughtUp(link)).map((link) => link.announce.run());
  const announcing = untilAny(clock, patienceMs, announcements, () => links.every(hasCaughtUp));

  const isStored = ({ answer }: Link) => answer !== undefined && answer.askedMs >= cutoffMs;
  const hasFetched = freshness.isCurrent || (await exchange.fetchUntil(() => links.every(isStored), patienceMs, links));
  await announcing;

  // A peer that does not answer is no sign that this node is behind.
  const isBehind = !hasFetched && !sync.provides("barrierReads");
  // If this node is behind although it has stored all that a peer has, that peer lacks the same changes.
  const lagging = links.filter((link) => !hasCaughtUp(link) || (isBehind && isStored(link))).map(({ uuid }) => uuid);
  return isBehind ? [view().self, ...lagging] : lagging;
}

import type { Key } from "../../../../core/key.ts";
import type { ReplicaStatus, Tombstone } from "../../../../dht/peer/peer.ts";
import { askForReplicas, type ReplicaStatuses } from "../../../../dht/repair/ask-nodes.ts";
import { lacks } from "../../../../dht/repair/repair-plan.ts";
import type { Uses } from "../../services.ts";

export type TombstonesOptions = Uses<"view" | "log">;

/**
 * Tells a blob that a clean-up has deleted from one that was lost. That is all that a tombstone of another node means:
 * repair ignores it, so a disk that an operator brings back restores the blobs that it has.
 */
export class Tombstones {
  private readonly options: TombstonesOptions;

  constructor(options: TombstonesOptions) {
    this.options = options;
  }

  /**
   * Returns those of up to HAS_KEYS_MAX_COUNT blobs that are missing because a clean-up has deleted them, and not
   * because they were stored again and then lost.
   */
  async among(keys: readonly Key[], signal: AbortSignal): Promise<Set<Key>> {
    const deleted = new Set<Key>();
    for (const [key, statuses] of await this.askAll(keys, signal)) {
      const tombstone = lastTombstoneIn(statuses);
      if (!tombstone || [...statuses.values()].some(isPresent)) continue;
      if (this.doubtfulCount(tombstone, statuses) < this.options.view().leastReplicas) deleted.add(key);
    }
    return deleted;
  }

  /**
   * Counts the members that may have stored a blob since a clean-up. As for a 404, there has been no upload if they are
   * fewer than an upload has replicas.
   *
   * That a member lacks the blob proves nothing, because it may have lost it. But a node drops its tombstone when it
   * stores the blob. So each member without one counts, whether it is silent, removed, new, or has a new disk. Returns
   * Infinity if one of them knows that it has lost a replica.
   *
   * A member that has joined after the clean-up and was removed again leaves no trace here. But each removal lowers
   * `leastReplicas`, with which callers compare the count, until all blobs of this node are fully replicated again.
   */
  private doubtfulCount({ run, memberCount }: Tombstone, statuses: ReplicaStatuses): number {
    const all = [...statuses.values()];
    const hasTombstone = ({ tombstone }: ReplicaStatus) => tombstone !== undefined && tombstone.run >= run;
    const hasLost = (status: ReplicaStatus) => status.state === "unknown" && status.wasStored && !hasTombstone(status);
    if (all.some(hasLost)) return Number.POSITIVE_INFINITY;
    const certainCount = all.filter((status) => lacks(status) && hasTombstone(status)).length;
    return Math.max(memberCount, this.options.view().nodes.length) - certainCount;
  }

  private askAll(keys: readonly Key[], signal: AbortSignal) {
    const { view, log } = this.options;
    const live = view().nodes.filter((node) => node.live);
    return askForReplicas(keys, () => live, { log, signal });
  }
}

function isPresent(status: ReplicaStatus | undefined): boolean {
  return status?.state === "present";
}

function lastTombstoneIn(statuses: ReplicaStatuses): Tombstone | undefined {
  const tombstones = [...statuses.values()].flatMap(({ tombstone }) => tombstone ?? []);
  return tombstones.sort((a, b) => b.run - a.run)[0];
}

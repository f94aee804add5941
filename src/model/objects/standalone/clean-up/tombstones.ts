import type { Key } from "../../../../core/key.ts";
import type { ReplicaStatus, Tombstone } from "../../../../dht/peer/peer.ts";
import { askForReplicas, type ReplicaStatuses } from "../../../../dht/repair/ask-nodes.ts";
import type { RepairPermit } from "../../../../dht/repair/repair.ts";
import { lacks } from "../../../../dht/repair/repair-plan.ts";
import type { LocalPeer } from "../../../../dht/replica/local-peer.ts";
import type { Uses } from "../../services.ts";
import type { Participant } from "./participant.ts";
import type { RunNumbers } from "./run-numbers.ts";

export interface TombstonesOptions extends Uses<"view" | "log"> {
  readonly localPeer: Pick<LocalPeer, "uses" | "inTransit" | "knownTombstone">;
  readonly participant: Pick<Participant, "deleteUnused">;
  readonly runNumbers: Pick<RunNumbers, "atStart">;
}

/** What repair and the search for losses conclude from the tombstones of clean-ups. */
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
    const collected = new Set<Key>();
    for (const [key, statuses] of await this.askAll(keys, signal)) {
      const tombstone = lastTombstoneIn(statuses);
      if (!tombstone || [...statuses.values()].some(isPresent)) continue;
      if (this.doubtfulCount(tombstone, statuses) < this.options.view().leastReplicas) collected.add(key);
    }
    return collected;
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

  /**
   * Decides whether repair or a handover may copy a blob to a node that lacks it.
   *
   * A disk that has missed a clean-up still has the collected blobs, and repair would spread them again. But a replica
   * beside the tombstones of other nodes may just as well be a new upload, so tombstones alone never delete it. The
   * holder must know that its own replica is older: its disk had not heard of that clean-up when the process started,
   * and the process has not used the replica since.
   *
   * Even an old replica may be needed. The blob may have been uploaded again, and this replica be the last one after a
   * failure. Or an earlier process on the same disk has stored an upload in the seconds before it fetched the metadata.
   * So the holder also asks all members, and deletes its replica only if their tombstones rule out an upload. It waits
   * for silent members as long as repair would. In doubt the blob comes back, until the next clean-up.
   */
  async permitRepair(key: Key, statuses: ReplicaStatuses, signal: AbortSignal): Promise<RepairPermit> {
    const { localPeer, participant, runNumbers, view, log } = this.options;
    const { uses } = localPeer;
    const tombstone = lastTombstoneIn(statuses);
    const isHolder = isPresent(statuses.get(view().self));
    // Only a holder can tell how old its replica is.
    if (tombstone && !isHolder) return "later";

    if (tombstone && tombstone.run > runNumbers.atStart && !uses.mayHaveSince(key, uses.sinceMs)) {
      const answers = (await this.askAll([key], signal)).get(key) as ReplicaStatuses;
      const { nodes, leastReplicas } = view();
      const doubtfulCount = this.doubtfulCount(tombstone, answers);
      if (doubtfulCount < leastReplicas) {
        const gone = await participant.deleteUnused([key], tombstone, uses.sinceMs);
        if (!gone.has(key)) return "later";
        log.info({ key }, `deleted the replica of ${key}, which a clean-up had collected while this disk was away`);
        return "deleted";
      }
      const expected = nodes.filter(({ uuid, live, awaited }) => (live || awaited) && !answers.has(uuid));
      if (doubtfulCount - expected.length < leastReplicas) return "later";
    }
    return this.claim(key, isHolder) ? "now" : "later";
  }

  /**
   * Makes a clean-up that runs now keep the blob, or the replica that is about to be copied would bring it back.
   * Returns false if it is too late for that.
   *
   * The statuses are too old to tell. But a node writes its tombstone before it looks at its uses, so without a
   * tombstone, that look is still to come. With one, a holder may go on once the blob is no longer in transit: its
   * replica has then either been kept, or can't be read any more.
   */
  private claim(key: Key, isHolder: boolean): boolean {
    const { localPeer } = this.options;
    if (localPeer.knownTombstone(key) && (!isHolder || localPeer.inTransit.has(key))) return false;
    localPeer.uses.note(key);
    return true;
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

import type { Key } from "../../../../core/key.ts";
import type { ReplicaStatus, Tombstone } from "../../../../dht/peer/peer.ts";
import { askForReplicas, type ReplicaStatuses } from "../../../../dht/repair/ask-nodes.ts";
import type { RepairPermit } from "../../../../dht/repair/repair.ts";
import { lacks } from "../../../../dht/repair/repair-plan.ts";
import type { LocalPeer } from "../../../../dht/replica/local-peer.ts";
import type { Uses } from "../../services.ts";
import type { Participant } from "./participant.ts";
import type { RunNumbers } from "./run-numbers.ts";

export interface CollectedBlobsOptions extends Uses<"view" | "log"> {
  readonly localPeer: Pick<LocalPeer, "uses" | "inTransit" | "knownTombstone">;
  readonly participant: Pick<Participant, "deleteUnused">;
  readonly runNumbers: Pick<RunNumbers, "atStart">;
}

/** What repair and the search for losses conclude from the tombstones of clean-ups. */
export class CollectedBlobs {
  private readonly options: CollectedBlobsOptions;

  constructor(options: CollectedBlobsOptions) {
    this.options = options;
  }

  /**
   * Returns those of up to HAS_KEYS_MAX_COUNT blobs that are missing because a clean-up has deleted them, and not
   * because they were stored again and then lost. A node drops its tombstone when it stores the blob. So, as for a 404,
   * fewer members than an upload has replicas may lack theirs, whether they are silent, removed, new, or have a new
   * disk. And none of those may know that it has lost a replica.
   */
  async among(keys: readonly Key[], signal: AbortSignal): Promise<Set<Key>> {
    const { nodes, leastReplicas } = this.options.view();
    const collected = new Set<Key>();
    for (const [key, statuses] of await this.askAll(keys, signal)) {
      const all = [...statuses.values()];
      const last = lastTombstoneIn(statuses);
      if (!last || all.some(isPresent)) continue;
      const doubtful = all.filter(({ tombstone }) => tombstone?.run !== last.run);
      if (doubtful.some((status) => status.state === "unknown" && status.wasStored)) continue;
      const tombstoneCount = all.length - doubtful.length;
      const doubtCount = Math.max(last.memberCount, nodes.length) - tombstoneCount;
      const silentCount = nodes.length - all.filter(lacks).length;
      if (Math.max(doubtCount, silentCount) < leastReplicas) collected.add(key);
    }
    return collected;
  }

  /**
   * Decides whether repair or a handover may copy a blob to a node that lacks it.
   *
   * A disk that has missed a clean-up still has the collected blobs, and repair would spread them again. But a replica
   * beside the tombstones of other nodes may just as well be a new upload, so tombstones alone never delete it. The
   * holder must know that its own replica is older: its disk had not heard of that clean-up when the process started,
   * and the process has not used the replica since.
   *
   * That leaves an earlier process on the same disk, which may have stored an upload in the seconds before it fetched
   * the metadata, and then crashed. Such an upload has a whole write quorum of replicas, so the holder also asks all
   * members, and keeps its replica unless there are fewer. In doubt the blob comes back, until the next clean-up.
   */
  async permitRepair(key: Key, statuses: ReplicaStatuses, signal: AbortSignal): Promise<RepairPermit> {
    const { localPeer, participant, runNumbers, view, log } = this.options;
    const { uses } = localPeer;
    const tombstone = lastTombstoneIn(statuses);
    const isHolder = isPresent(statuses.get(view().self));
    // Only a holder can tell how old its replica is.
    if (tombstone && !isHolder) return "later";

    if (tombstone && tombstone.run > runNumbers.atStart && !uses.mayHaveSince(key, uses.sinceMs)) {
      const all = [...((await this.askAll([key], signal)).get(key)?.values() ?? [])];
      const holderCount = all.filter(isPresent).length;
      const mayHoldCount = view().nodes.length - all.filter(lacks).length;
      if (mayHoldCount < view().writeQuorum) {
        const gone = await participant.deleteUnused([key], tombstone, uses.sinceMs);
        if (!gone.has(key)) return "later";
        log.info({ key }, `deleted the replica of ${key}, which a clean-up had collected while this disk was away`);
        return "deleted";
      }
      if (holderCount < view().writeQuorum) return "later";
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

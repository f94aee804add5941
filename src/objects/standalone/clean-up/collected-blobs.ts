import type { Key } from "../../../core/key.ts";
import { HAS_KEYS_MAX_COUNT } from "../../../core/limits.ts";
import type { ReplicaStatus } from "../../../peer/peer.ts";
import { askForReplicas, type ReplicaStatuses } from "../../../repair/ask-nodes.ts";
import type { RepairPermit } from "../../../repair/repair.ts";
import { lacks } from "../../../repair/repair-plan.ts";
import type { LocalPeer } from "../../../replica/local-peer.ts";
import type { Uses } from "../../services.ts";
import type { CleanUpCoordinator } from "./coordinator.ts";
import type { Participant } from "./participant.ts";
import type { RunNumbers } from "./run-numbers.ts";

/** Blobs whose tombstones wait to be removed. Those beyond it wait until a backup lists them. */
const RETURNED_MAX_COUNT = 10_000;

export interface CollectedBlobsOptions extends Uses<"view" | "log"> {
  readonly localPeer: Pick<LocalPeer, "uses" | "knownTombstone">;
  readonly participant: Pick<Participant, "deleteUnused">;
  readonly coordinator: Pick<CleanUpCoordinator, "forget">;
  readonly runNumbers: Pick<RunNumbers, "atStart">;
}

/** What repair and the search for losses conclude from the tombstones of clean-ups. */
export class CollectedBlobs {
  private readonly options: CollectedBlobsOptions;
  /** Blobs that have a tombstone here, although they were uploaded or listed since. */
  private readonly returned = new Set<Key>();
  private isForgetting = false;

  constructor(options: CollectedBlobsOptions) {
    this.options = options;
  }

  /** Returns those of up to HAS_KEYS_MAX_COUNT blobs that are missing because a clean-up has deleted them. */
  async among(keys: readonly Key[], signal: AbortSignal): Promise<Set<Key>> {
    const { nodes, leastReplicas } = this.options.view();
    const collected = new Set<Key>();
    for (const [key, statuses] of await this.askAll(keys, signal)) {
      const all = [...statuses.values()];
      // As for a 404: fewer silent members than an upload has replicas can't hide one.
      const silentCount = nodes.length - all.filter(lacks).length;
      if (lastRunIn(statuses) > 0 && !all.some(isPresent) && silentCount < leastReplicas) collected.add(key);
    }
    return collected;
  }

  /**
   * Decides whether repair may copy a blob that some owners lack.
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
    const run = lastRunIn(statuses);
    // Only a holder can tell how old its replica is.
    if (run > 0 && !isPresent(statuses.get(view().self))) return "later";

    if (run > runNumbers.atStart && !uses.mayHaveSince(key, uses.sinceMs)) {
      const all = [...((await this.askAll([key], signal)).get(key)?.values() ?? [])];
      const holderCount = all.filter(isPresent).length;
      const mayHoldCount = view().nodes.length - all.filter(lacks).length;
      if (mayHoldCount < view().writeQuorum) {
        const gone = await participant.deleteUnused([key], { run, cutoffMs: uses.sinceMs });
        if (!gone.has(key)) return "later";
        log.info({ key }, `deleted the replica of ${key}, which a clean-up had collected while this disk was away`);
        return "deleted";
      }
      if (holderCount < view().writeQuorum) return "later";
    }
    // A clean-up that runs now must keep the blob, or the replica that is on its way would bring it back.
    uses.note(key);
    return "now";
  }

  /**
   * Must be called for blobs that were uploaded or listed. If they are stored again, all nodes drop their tombstones in
   * the background, so that a later loss is reported.
   */
  noteWitnessed(keys: readonly Key[]): void {
    for (const key of keys) {
      if (this.returned.size >= RETURNED_MAX_COUNT) break;
      if (this.options.localPeer.knownTombstone(key) !== null) this.returned.add(key);
    }
    if (this.returned.size > 0 && !this.isForgetting) void this.forgetReturned();
  }

  private async forgetReturned(): Promise<void> {
    const { coordinator, log } = this.options;
    const { signal } = new AbortController();
    this.isForgetting = true;
    try {
      while (this.returned.size > 0) {
        const keys = [...this.returned].slice(0, HAS_KEYS_MAX_COUNT);
        for (const key of keys) this.returned.delete(key);
        // A listing may have passed the blob just before a clean-up deleted it.
        const statuses = await this.askAll(keys, signal);
        const stored = keys.filter((key) => [...(statuses.get(key)?.values() ?? [])].some(isPresent));
        if (stored.length > 0) await coordinator.forget(stored, signal);
      }
    } catch (error) {
      log.debug({ err: error }, "could not remove the tombstones of blobs that were stored again");
    } finally {
      this.isForgetting = false;
    }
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

/** Returns the last clean-up of which any node has a tombstone, or 0. */
function lastRunIn(statuses: ReplicaStatuses): number {
  return Math.max(0, ...[...statuses.values()].map(({ tombstone = 0 }) => tombstone));
}

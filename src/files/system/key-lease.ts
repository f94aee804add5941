import type { ClusterView } from "../../cluster/cluster-view.ts";
import type { Clock } from "../../core/async/clock.ts";
import { majorityOf } from "../agreement/members.ts";
import type { Replication } from "../agreement/replication.ts";

/** A node trusts its stored keys for this time after it has asked enough others. */
export const LEASE_MS = 10_000;

export interface KeyLeaseOptions {
  readonly replication: Pick<Replication, "isComplete" | "fetchFromAll">;
  readonly view: () => ClusterView;
  readonly clock: Pick<Clock, "nowMs">;
}

/**
 * Says without a request whether this node knows of all acknowledged removals of keys. A removal
 * needs `quorum` nodes, and a renewal reaches one of them. A removal that misses a node waits for
 * LEASE_MS.
 */
export class KeyLease {
  private readonly options: KeyLeaseOptions;
  private renewedMs: number | null = null;

  constructor(options: KeyLeaseOptions) {
    this.options = options;
  }

  /** Nodes that must have a change of keys. With a majority, keys work while a minority is down. */
  get quorum(): number {
    const { nodes, writeQuorum } = this.options.view();
    return Math.max(majorityOf(nodes), writeQuorum);
  }

  get isValid(): boolean {
    const { replication, clock } = this.options;
    if (this.renewedMs === null || !replication.isComplete) return false;
    return clock.nowMs() - this.renewedMs < LEASE_MS || this.isInEachQuorum;
  }

  /** Returns false if too few members respond to know all acknowledged changes. */
  async renew(): Promise<boolean> {
    const { replication, clock, view } = this.options;
    if (!replication.isComplete || !view().joined) return false;
    const begunMs = clock.nowMs();
    const unsure = this.renewedMs !== null && this.isInEachQuorum ? [] : await replication.fetchFromAll();
    if (unsure.length >= this.leastQuorum) return false;
    this.renewedMs = Math.max(begunMs, this.renewedMs ?? begunMs);
    return true;
  }

  /** Other nodes may have a lower CASK_WRITE_QUORUM, or have had one. */
  private get leastQuorum(): number {
    const { nodes, leastReplicas } = this.options.view();
    return Math.max(majorityOf(nodes), leastReplicas);
  }

  private get isInEachQuorum(): boolean {
    return this.leastQuorum >= this.options.view().nodes.length;
  }
}

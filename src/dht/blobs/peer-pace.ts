/**
 * What an upload makes of the speed of a node. No verdict here decides whether the upload succeeds, only where its
 * replicas go first, and how long it waits for them.
 *
 * | The node | Who says so | The upload |
 * | --- | --- | --- |
 * | has stopped answering | the caller | tries it last |
 * | is reported dead, but answers | its connection | tries it if too few nodes are left |
 * | is persistently slow | `SlowPeers` | does not wait for it, and may leave its replica to repair |
 * | fails every request | its connection | does not wait for it |
 * | has a busy disk | the caller | waits only briefly |
 * | is behind a busy link | its connection | starts no other replica in its place |
 */

import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import type { SlowPeers } from "../cluster/slow-peers.ts";
import { failureDomainOf } from "../placement/failure-domains.ts";

/** A node that gossip reports as dead is alive after all if it has answered within this time. */
const HEARD_LATELY_MS = 2_000;

/** What the caller of an upload has learned from its own requests. */
export interface PaceHints {
  /** Whether the disk of a node is known to have much other work. */
  readonly isBusy?: ((node: ViewNode) => boolean) | undefined;
  /** Whether a node has stopped answering. Gossip takes some seconds longer to suspect it. */
  readonly isSilent?: ((node: ViewNode) => boolean) | undefined;
}

export interface PeerPaceOptions {
  readonly hints: PaceHints;
  readonly slowPeers: SlowPeers | undefined;
  readonly view: ClusterView;
  /** The replicas that the upload must have. */
  readonly neededCount: number;
}

export class PeerPace {
  private readonly options: PeerPaceOptions;

  constructor(options: PeerPaceOptions) {
    this.options = options;
  }

  /** Returns the nodes to try, in their order. `order` is that of the blob's placement. */
  candidates(order: readonly ViewNode[], nowMs: number): ViewNode[] {
    const { hints, view, neededCount } = this.options;
    const silent = order.filter((node) => hints.isSilent?.(node));
    const candidates = [...order.filter((node) => !silent.includes(node)), ...silent];
    if (candidates.length >= neededCount) return candidates;
    // Gossip reports a node as dead if its gossip port is blocked, although it still answers HTTP requests.
    const isAliveAfterAll = ({ live, draining, peer }: ViewNode) =>
      !live && !draining && nowMs - (peer.lastHeardMs ?? Number.NEGATIVE_INFINITY) < HEARD_LATELY_MS;
    return [...candidates, ...view.nodes.filter(isAliveAfterAll)];
  }

  /** Returns the slow owners without which the others suffice. */
  deferrable(owners: readonly ViewNode[]): ViewNode[] {
    const fast = owners.filter((node) => !this.isSlow(node));
    return owners.filter((node) => !fast.includes(node) && this.canDoWithout(node, fast));
  }

  /** Whether an upload that has its quorum on these holders need not wait for the node at all. */
  isDispensable(node: ViewNode, holders: readonly ViewNode[]): boolean {
    return node.peer.unreachableBecause != null || (this.isSlow(node) && this.canDoWithout(node, holders));
  }

  /** Whether an upload that has its quorum should wait only briefly for the node. */
  isBusy(node: ViewNode): boolean {
    return this.options.hints.isBusy?.(node) ?? false;
  }

  /**
   * Whether a replica on another node would only add to the load of a busy link. It does help if the quorum needs a
   * node that alone is slow.
   */
  isHeldUpByLink(node: ViewNode): boolean {
    const { view, neededCount } = this.options;
    return node.peer.isLinkBusy === true && !(this.isSlow(node) && neededCount >= view.replication);
  }

  private isSlow({ uuid }: ViewNode): boolean {
    return this.options.slowPeers?.has(uuid) ?? false;
  }

  /** Whether replicas on these nodes make it needless to wait for a slow one. Two drives of one machine do not. */
  private canDoWithout(slow: ViewNode, holders: readonly ViewNode[]): boolean {
    const domains = new Set(holders.map(failureDomainOf));
    return (
      holders.length >= Math.max(2, this.options.neededCount) &&
      (domains.size > 1 || domains.has(failureDomainOf(slow)))
    );
  }
}

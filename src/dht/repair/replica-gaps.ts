import type { Clock } from "../../core/async/clock.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import { countFailureDomains } from "../placement/failure-domains.ts";

interface StoredUpload {
  readonly copies: ReadonlyArray<{ readonly node: string }>;
  readonly wanted: number;
}

/**
 * When this node last saw a blob left with too few replicas. It may hold none of them itself, so a gap counts as closed
 * only when the `ReplicationWatermark` of every node has passed that time.
 */
export class ReplicaGaps {
  lastMs = 0;
  /** The last gap that may have left all replicas of a blob in one failure domain. */
  lastInOneDomainMs = 0;
  private readonly clock: Pick<Clock, "nowMs">;

  constructor(clock: Pick<Clock, "nowMs">) {
    this.clock = clock;
    // The previous process may have left gaps.
    this.noteUnknown();
  }

  /** Records a gap for which it is unknown where the remaining replicas are. */
  noteUnknown(): void {
    this.lastMs = this.clock.nowMs();
    this.lastInOneDomainMs = this.lastMs;
  }

  /** Must be called before the upload is acknowledged. */
  noteUpload({ copies, wanted }: StoredUpload, view: ClusterView): void {
    const holders = copies.flatMap(({ node }) => view.node(node) ?? []);
    const domainsCount = countFailureDomains(holders);
    if (domainsCount >= wanted) return;
    const staying = view.nodes.filter(({ draining }) => !draining);
    const isInAllDomains = domainsCount >= countFailureDomains(staying);
    if (isInAllDomains && copies.length >= Math.min(wanted, staying.length)) return;
    this.lastMs = this.clock.nowMs();
    if (domainsCount <= 1) this.lastInOneDomainMs = this.lastMs;
  }
}

import { FIRST_KEY, type KeyDigest, sameDigest } from "../../core/key-range.ts";
import { SMALL_CLUSTER_MAX_COUNT } from "../../core/limits.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import type { Peer } from "../peer/peer.ts";

/** Of so many passes in a row without a reason, only the last one is made. */
export const IDLE_PASSES_COUNT = 10;

/**
 * Leaves out passes that would find nothing new. In a large cluster, each takes requests to nearly all nodes. If this
 * node's blobs and the members are as they were in a pass that missed nothing, a replica can only be missing because
 * its node has lost it. That node fetches it as soon as it knows, so the remaining passes are only a precaution.
 */
export class IdlePasses {
  private readonly own: Pick<Peer, "digests">;
  private begun: { readonly view: ClusterView; readonly digest: KeyDigest } | null = null;
  private skippedCount = 0;

  constructor(own: Pick<Peer, "digests">) {
    this.own = own;
  }

  static appliesTo(view: ClusterView): boolean {
    return view.nodes.length > SMALL_CLUSTER_MAX_COUNT;
  }

  /** Must be called before each pass. `isNeeded`: the caller knows a reason for it. */
  async skips(view: ClusterView, isNeeded: boolean): Promise<boolean> {
    const [digest] = (await this.own.digests([{ from: FIRST_KEY, to: undefined }])) as [KeyDigest];
    const isUnchanged = this.begun?.view === view && sameDigest(this.begun.digest, digest);
    if (!isNeeded && isUnchanged && ++this.skippedCount < IDLE_PASSES_COUNT) return true;
    this.begun = { view, digest };
    this.skippedCount = 0;
    return false;
  }
}

import type { Clock } from "../../core/async/clock.ts";
import { messageOf } from "../../core/errors.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import type { Vouch, VouchRequest } from "../peer/peer.ts";
import type { BlobFates } from "./blob-fates.ts";
import type { LocalPeer } from "./local-peer.ts";
import type { MarkWatch } from "./trim-marks.ts";
import { verify } from "./verify.ts";
import type { WriteState } from "./write-state.ts";

export interface VouchServerOptions {
  readonly view: () => ClusterView;
  readonly replicas: Pick<LocalPeer, "marks" | "openReplica" | "isStored" | "store" | "spare">;
  readonly fates: Pick<BlobFates, "isEndangered">;
  readonly writes: Pick<WriteState, "isDraining" | "inConflict">;
  /** Nothing is confirmed for this time: an earlier delete may still reach the store. */
  readonly trimGraceMs: number;
  readonly clock: Clock;
}

const NO = (reason: string): Vouch => ({ vouched: false, reason });

/**
 * Vouches for replicas: after the request arrived, this node hashed its replica, it matched, it is
 * still stored, and this node was not trimming the key at any time since.
 */
export class VouchServer {
  private readonly options: VouchServerOptions;
  private readonly startedMs: number;

  constructor(options: VouchServerOptions) {
    this.options = options;
    this.startedMs = options.clock.nowMs();
  }

  /** Answers in the order of the keys. A key that can't be confirmed is an answer, not an error. */
  async vouch(request: VouchRequest, signal?: AbortSignal): Promise<Vouch[]> {
    // Must come before the first `await`, because marks count from here on.
    const { marks } = this.options.replicas;
    const watches = request.keys.map((key) => marks.watch(key));
    try {
      const vouches: Vouch[] = [];
      for (const watch of watches) {
        signal?.throwIfAborted();
        vouches.push(this.refused(request) ?? (await this.vouchFor(watch)));
      }
      // Checked again, because it must still hold when the answer is sent.
      const refused = this.refused(request);
      return vouches.map((vouch, i) => {
        if (!vouch.vouched) return vouch;
        return refused ?? (watches[i]?.wasMarked ? NO("is trimming it too") : vouch);
      });
    } finally {
      for (const watch of watches) marks.unwatch(watch);
    }
  }

  private async vouchFor(watch: Readonly<MarkWatch>): Promise<Vouch> {
    if (watch.wasMarked) return NO("is trimming it too");
    const { key } = watch;
    const { replicas, fates } = this.options;
    try {
      // The other node is about to delete its replica, which may be the only one that a use has saved from a clean-up.
      if (fates.isEndangered(key)) await replicas.spare(key, "store");
      const copy = await replicas.openReplica(key);
      if (!copy) return NO("has no replica");
      if (!(await verify(copy.body, key))) return NO("its replica is corrupt");
      if (!(await replicas.isStored(key, copy.generation))) return NO("its replica has just changed");
      return watch.wasMarked ? NO("is trimming it too") : { vouched: true, store: replicas.store };
    } catch (error) {
      return NO(messageOf(error));
    }
  }

  private refused({ replication, maxReplication, ring }: VouchRequest): Vouch | null {
    const { view, writes, clock, trimGraceMs } = this.options;
    if (writes.isDraining) return NO("is draining");
    if (writes.inConflict) return NO("another node with its UUID is alive");
    const waitMs = this.startedMs + trimGraceMs - clock.nowMs();
    if (waitMs > 0) {
      // Rounded, because the two clocks jitter, and the CLI prints this reason whenever it changes.
      const from = new Date(Math.ceil((clock.wallMs() + waitMs) / 1_000) * 1_000).toISOString();
      return NO(`was started less than CASK_TRIM_GRACE ago and confirms replicas from ${from} on`);
    }
    const own = view();
    if (own.replication !== replication || own.maxReplication !== maxReplication) {
      return NO(`keeps ${own.replication} to ${own.maxReplication} replicas, not ${replication} to ${maxReplication}`);
    }
    return own.ringDigest === ring ? null : NO("sees another ring");
  }
}

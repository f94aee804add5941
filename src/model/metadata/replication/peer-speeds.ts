import type { Clock } from "../../../core/async/clock.ts";
import type { ClusterView } from "../../../dht/cluster/cluster-view.ts";
import { SLOW_REMEMBERED_MS, SlowPeers, type Timing } from "../../../dht/cluster/slow-peers.ts";
import type { Link } from "./link.ts";

export interface PeerSpeedsOptions {
  /** Shares the verdicts with the replication of blobs. */
  readonly slowPeers?: SlowPeers | undefined;
  readonly view: () => ClusterView;
  readonly clock: Clock;
}

/** Times the answers of peers, and says which of them this node's writes leave behind. */
export class PeerSpeeds {
  private readonly options: PeerSpeedsOptions;
  private readonly slowPeers: SlowPeers;
  private writtenMs = Number.NEGATIVE_INFINITY;

  constructor(options: PeerSpeedsOptions) {
    this.options = options;
    this.slowPeers = options.slowPeers ?? new SlowPeers(options.clock);
  }

  noteWrite(): void {
    this.writtenMs = this.options.clock.nowMs();
  }

  isSlow(uuid: string): boolean {
    return this.slowPeers.has(uuid);
  }

  /**
   * A lease costs nothing while this node writes nothing, and the peer may be slow only because it has all the clients.
   */
  withholdsLease({ uuid }: Link): boolean {
    return this.isSlow(uuid) && this.options.clock.nowMs() < this.writtenMs + SLOW_REMEMBERED_MS;
  }

  /** `requests` has one entry for each link. */
  compare(kind: keyof Link["tookMs"], links: readonly Link[], requests: readonly Promise<unknown>[]): void {
    if (links.length < 2) return; // no node could be slower than the majority
    const view = this.options.view();
    const timingOf = (link: Link, i: number): Promise<Timing> | [] => {
      const node = view.node(link.uuid);
      const request = requests[i];
      if (!node || !request) return [];
      return request.then(
        () => ({ node, tookMs: link.tookMs[kind] }),
        () => ({ node, tookMs: Number.POSITIVE_INFINITY }),
      );
    };
    this.slowPeers.compare(kind, view.self, () => [{ node: view.ownNode, tookMs: 0 }, ...links.flatMap(timingOf)]);
  }
}

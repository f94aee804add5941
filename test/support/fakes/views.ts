import type { Shortage } from "../../../src/core/space-policy.ts";
import { type ClusterView, clusterView, type ViewNode } from "../../../src/dht/cluster/cluster-view.ts";
import type { Peer } from "../../../src/dht/peer/peer.ts";
import type { Segment } from "../../../src/dht/placement/placement.ts";

export interface ViewOptions {
  readonly peers: readonly Peer[];
  /** The UUID of this node. Default: the first peer. */
  readonly self?: string;
  readonly replication?: number;
  readonly writeQuorum?: number;
  readonly leastReplicas?: number;
  readonly joined?: boolean;
  readonly readOnly?: readonly string[];
  readonly suspect?: readonly string[];
  readonly dead?: readonly string[];
  /** Temporarily down, in grace period. */
  readonly awaited?: readonly string[];
  readonly draining?: readonly string[];
  /** With a replaced disk that the node has not yet acknowledged. */
  readonly unaware?: readonly string[];
  /** Volume ids that are known for nodes. */
  readonly knownStores?: Readonly<Record<string, string>>;
  readonly maxReplication?: number;
  readonly keptReplicas?: number;
  readonly shortages?: Readonly<Record<string, Shortage>>;
  readonly zones?: Readonly<Record<string, string>>;
  readonly isEverywhere?: boolean;
  readonly stableSinceMs?: number;
  readonly disagreements?: readonly string[];
  readonly segments?: readonly Segment[];
}

/** Returns a view of the given peers, which are the preference list of every key. */
export function viewOf(options: ViewOptions): ClusterView {
  const { peers, replication = 2, joined = true, readOnly = [], suspect = [], dead = [] } = options;
  const { awaited = [], draining = [], unaware = [], knownStores = {}, segments = [] } = options;
  const nodes = peers.map((peer): ViewNode => {
    const live = !dead.includes(peer.uuid) && !awaited.includes(peer.uuid);
    return {
      uuid: peer.uuid,
      baseUrl: `http://${peer.uuid}`,
      version: "",
      peer,
      writeable: live && !readOnly.includes(peer.uuid) && !draining.includes(peer.uuid),
      live,
      suspect: suspect.includes(peer.uuid),
      awaited: awaited.includes(peer.uuid),
      unaware: unaware.includes(peer.uuid),
      zone: options.zones?.[peer.uuid] ?? "",
      shortage: options.shortages?.[peer.uuid],
      knownStore: knownStores[peer.uuid] ?? "",
      draining: draining.includes(peer.uuid),
    };
  });
  const order = nodes.filter((node) => node.live).map((node) => node.uuid);
  const repairOrder = nodes.filter((node) => node.live || node.awaited).map((node) => node.uuid);
  return clusterView({
    self: options.self ?? (peers[0] as Peer).uuid,
    nodes,
    placement: { order: () => order, segments: () => [] },
    repairPlacement: { order: () => repairOrder, segments: () => segments },
    maxReplication: options.maxReplication ?? replication + 1,
    keptReplicas: options.keptReplicas,
    isEverywhere: options.isEverywhere ?? false,
    ringDigest: `ring of ${order.join(" ")}`,
    stableSinceMs: options.stableSinceMs ?? 0,
    disagreements: options.disagreements ?? [],
    replication,
    writeQuorum: options.writeQuorum ?? replication,
    leastReplicas: options.leastReplicas ?? options.writeQuorum ?? replication,
    joined,
  });
}

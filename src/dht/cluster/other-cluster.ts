import type { Clock } from "../../core/async/clock.ts";
import { MEMBERS_MAX_COUNT } from "../../core/limits.ts";
import type { NodeInfo } from "../peer/protocol.ts";

const SHOWN_MS = 60_000;

interface Refusal {
  readonly why: string;
  /** Whether this is the first refusal that concerns the other node. */
  readonly isNew: boolean;
}

/** Keeps clusters apart that have the same secret: to join them would mix their objects. */
export class OtherClusters {
  private readonly clock: Pick<Clock, "nowMs">;
  private readonly refused = new Map<string, { readonly why: string; readonly atMs: number }>();

  constructor(clock: Pick<Clock, "nowMs">) {
    this.clock = clock;
  }

  /**
   * Returns why a node is refused, or null. It belongs to another cluster if both nodes have data, they share
   * neither a cluster id nor a volume, and they do not name each other as neighbors. Members that have both lost
   * their volumes, as those in memory do, stay together.
   */
  refusalOf(other: NodeInfo, own: NodeInfo): Refusal | null {
    if (!own.has_data || !other.has_data) return null;
    if (own.layout?.cluster && own.layout.cluster === other.layout?.cluster) return null;
    const volumes = new Set(volumesOf(own));
    if (volumesOf(other).some((store) => volumes.has(store))) return null;
    if (hasNewVolume(own, other) && hasNewVolume(other, own)) return null;
    let stray: typeof own | null = null;
    if (hasStrayed(other, own)) stray = other;
    else if (hasStrayed(own, other)) stray = own;
    if (!stray && names(own, other) && names(other, own)) return null;
    const advice = stray
      ? `${stray.base_url} has joined the wrong one with a new disk: correct its CASK_NEIGHBORS, and empty its data folder`
      : `Correct CASK_NEIGHBORS, or to join the clusters, name ${own.base_url} and ${other.base_url} in CASK_NEIGHBORS of each other`;
    return this.note(
      other.base_url,
      `${other.base_url} belongs to another cluster with the same secret, and both clusters have objects. ${advice}`,
    );
  }

  /** Records a refusal between this node and the one at `baseUrl`, whichever of them refused. */
  note(baseUrl: string, why: string): Refusal {
    const isNew = !this.refused.has(baseUrl);
    if (this.refused.size < MEMBERS_MAX_COUNT) this.refused.set(baseUrl, { why, atMs: this.clock.nowMs() });
    return { why, isNew };
  }

  /** Why nodes were refused lately, for the console. */
  shown(): readonly string[] {
    const sinceMs = this.clock.nowMs() - SHOWN_MS;
    return [...this.refused.values()].filter(({ atMs }) => atMs > sinceMs).map(({ why }) => why);
  }
}

/** Whether `node` is a member that lost its volume. Clusters from one manifest have equal UUIDs and addresses. */
function hasNewVolume(node: NodeInfo, { neighbors }: NodeInfo): boolean {
  return node.incomplete && neighbors.some(({ uuid, base_url }) => uuid === node.uuid && base_url === node.base_url);
}

/**
 * Whether `node` is a member of the other's cluster, but has only members from elsewhere. If the two
 * name each other, that is left from the former disk, and is no request to join the clusters.
 */
function hasStrayed(node: NodeInfo, other: NodeInfo): boolean {
  const uuids = new Set([other, ...other.neighbors].map(({ uuid }) => uuid));
  return uuids.has(node.uuid) && node.neighbors.length > 0 && !node.neighbors.some(({ uuid }) => uuids.has(uuid));
}

function volumesOf({ store, neighbors }: NodeInfo): string[] {
  return [store, ...neighbors.map((neighbor) => neighbor.store)].filter((each) => each !== "");
}

function names(node: NodeInfo, other: NodeInfo): boolean {
  return node.layout?.may_merge !== false && isSeedOf(node, other);
}

export function isSeedOf({ seeds }: NodeInfo, { base_url: url, gossip_address: address }: NodeInfo): boolean {
  return seeds.includes(url) || (address !== "" && seeds.includes(address));
}

import { hash } from "node:crypto";
import { LRUCache } from "lru-cache";
import { hexOf, type Key } from "../../core/key.ts";
import { OrderCache } from "./order-cache.ts";
import type { PlacedNode, Placement, Segment } from "./placement.ts";

/** The default of CASK_VNODES. */
export const DEFAULT_POINTS = 128;

/** All points in ascending order. A ring of 1,000 nodes has 128,000, so there is no object for each. */
interface Points {
  readonly hexes: readonly string[];
  /** The node of each point, as an index into the sorted UUIDs. */
  readonly nodeIndexes: Uint32Array;
}

/** So many hexadecimal digits fit into 32 bits. */
const LEADING_DIGITS = 8;

/** Go Cask's ring: points at hex(sha1(uuid + i)). A key starts at the next greater point. */
export class Ring implements Placement {
  private readonly nodes: readonly PlacedNode[];
  /** Each node once, in ascending order. */
  private readonly uuids: readonly string[];
  /** The zone of each node, if they all have one. */
  private readonly zones: ReadonlyMap<string, string> | null;
  private readonly orders: OrderCache;
  private sorted: Points | undefined;
  private cut: readonly Segment[] | undefined;

  constructor(nodes: readonly PlacedNode[]) {
    this.nodes = [...nodes];
    this.uuids = [...new Set(nodes.map((node) => node.uuid))].sort();
    this.zones = zonesOf(nodes);
    this.orders = new OrderCache(countPoints(nodes));
  }

  order(key: Key): readonly string[] {
    if (this.points.hexes.length === 0) return [];
    return this.orderFrom(this.firstAfter(hexOf(key)));
  }

  segments(): readonly Segment[] {
    this.cut ??= this.cutAtPoints();
    return this.cut;
  }

  /** Returns the preference list of the keys just before a point. */
  orderFrom(index: number): readonly string[] {
    return this.orders.get(index) ?? this.orders.keep(index, this.walkFrom(index));
  }

  /** Returns the node of a point, and those of the equal points after it. */
  nodesAt(index: number): string[] {
    const { hexes, nodeIndexes } = this.points;
    const uuids = [this.uuids[nodeIndexes[index] as number] as string];
    return hexes[index + 1] === hexes[index] ? [...uuids, ...this.nodesAt(index + 1)] : uuids;
  }

  /**
   * Computed at the first use: a starting node meets its peers one by one, and never uses most of the rings on the way.
   */
  private get points(): Points {
    this.sorted ??= sortedPointsOf(this.nodes, this.uuids);
    return this.sorted;
  }

  private cutAtPoints(): Segment[] {
    const { hexes } = this.points;
    const segments: Segment[] = [];
    hexes.forEach((hex, index) => {
      const before = hexes.at(index - 1) as string;
      if (index > 0 && before === hex) return; // equal points have no keys between them
      // A key equal to a point belongs to the next one, so the range includes `before`.
      segments.push(new RingSegment(this, index, before, hex));
    });
    return segments;
  }

  private firstAfter(hex: string): number {
    const { hexes } = this.points;
    let low = 0;
    let high = hexes.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((hexes[middle] as string) > hex) high = middle;
      else low = middle + 1;
    }
    return low === hexes.length ? 0 : low;
  }

  private walkFrom(index: number): readonly string[] {
    const { nodeIndexes } = this.points;
    const isSeen = new Uint8Array(this.uuids.length);
    const order: string[] = [];
    for (let step = 0; step < nodeIndexes.length && order.length < this.uuids.length; step++) {
      const nodeIndex = nodeIndexes[(index + step) % nodeIndexes.length] as number;
      if (isSeen[nodeIndex]) continue;
      isSeen[nodeIndex] = 1;
      order.push(this.uuids[nodeIndex] as string);
    }
    return this.zones ? acrossZones(order, this.zones) : order;
  }
}

/** A class, because closures for each of a large ring's segments would take several times the memory. */
class RingSegment implements Segment {
  readonly from: string;
  readonly to: string;
  private readonly ring: Ring;
  private readonly index: number;

  constructor(ring: Ring, index: number, from: string, to: string) {
    this.ring = ring;
    this.index = index;
    this.from = from;
    this.to = to;
  }

  get order(): readonly string[] {
    return this.ring.orderFrom(this.index);
  }

  get nodesAtEnd(): readonly string[] {
    return this.ring.nodesAt(this.index);
  }
}

/** Returns each node's zone, or null unless all have one: incomplete zones would move blobs for no gain. */
export function zonesOf(nodes: readonly PlacedNode[]): ReadonlyMap<string, string> | null {
  const zones = nodes.flatMap(({ uuid, zone }) => (zone ? [[uuid, zone] as const] : []));
  return zones.length === nodes.length ? new Map(zones) : null;
}

/** The first node of each zone, then the second ones, and so on. Otherwise the order stays. */
export function acrossZones(order: readonly string[], zones: ReadonlyMap<string, string>): string[] {
  const counts = new Map<string, number>();
  const rounds: string[][] = [];
  for (const uuid of order) {
    const zone = zones.get(uuid) as string;
    const round = counts.get(zone) ?? 0;
    counts.set(zone, round + 1);
    rounds[round] ??= [];
    rounds[round].push(uuid);
  }
  return ([] as string[]).concat(...rounds);
}

function countPoints(nodes: readonly PlacedNode[]): number {
  return nodes.reduce((sum, node) => sum + node.points, 0);
}

function sortedPointsOf(nodes: readonly PlacedNode[], uuids: readonly string[]): Points {
  const indexByUuid = new Map(uuids.map((uuid, index) => [uuid, index]));
  const hexes: string[] = [];
  const nodeIndexes = new Uint32Array(countPoints(nodes));
  for (const { uuid, points } of nodes) {
    nodeIndexes.fill(indexByUuid.get(uuid) as number, hexes.length, hexes.length + points);
    for (let i = 0; i < points; i++) hexes.push(hash("sha1", `${uuid}${i}`));
  }
  // Numbers are faster to compare than text, and the first digits decide nearly always.
  const leading = new Uint32Array(hexes.map((hex) => Number.parseInt(hex.slice(0, LEADING_DIGITS), 16)));
  const byPosition = (a: number, b: number): number => {
    if (leading[a] !== leading[b]) return (leading[a] as number) < (leading[b] as number) ? -1 : 1;
    if (hexes[a] !== hexes[b]) return (hexes[a] as string) < (hexes[b] as string) ? -1 : 1;
    // Equal points (from "n" + "10" and "n1" + "0") are ordered by UUID, so that all nodes agree.
    return (nodeIndexes[a] as number) - (nodeIndexes[b] as number);
  };
  const sorted = hexes.map((_, point) => point).sort(byPosition);
  return {
    hexes: sorted.map((point) => hexes[point] as string),
    nodeIndexes: new Uint32Array(sorted.map((point) => nodeIndexes[point] as number)),
  };
}

/** Includes the rings that apply again when a node returns within CASK_REPAIR_GRACE. */
const KEPT_COUNT = 4;

/** Caches the rings of recent node lists. Most changes of the cluster do not change the ring. */
export class Rings {
  private readonly kept = new LRUCache<string, Ring>({ max: KEPT_COUNT });

  /** `digest` is the same for the same nodes and points, in any order. */
  of(nodes: readonly PlacedNode[]): { readonly ring: Ring; readonly digest: string } {
    const digest = digestOf(nodes);
    const ring = this.kept.get(digest) ?? new Ring(nodes);
    this.kept.set(digest, ring);
    return { ring, digest };
  }
}

function digestOf(nodes: readonly PlacedNode[]): string {
  const zones = zonesOf(nodes);
  const lines = nodes.map(({ uuid, points }) => [uuid, points, ...(zones ? [zones.get(uuid)] : [])].join(" ")).sort();
  return hash("sha1", lines.join("\n"));
}

import { hash } from "node:crypto";
import { LRUCache } from "lru-cache";
import { hexOf, type Key } from "../core/key.ts";
import { type PlacedNode, type Placement, type Segment, segmentOf } from "./placement.ts";

interface Point {
  readonly hex: string;
  readonly uuid: string;
}

/** Go Cask's ring: points at hex(sha1(uuid + i)). A key starts at the next greater point. */
export class Ring implements Placement {
  private readonly points: readonly Point[];
  private readonly hexes: readonly string[];
  private readonly nodeCount: number;
  /** The zone of each node, if they all have one. */
  private readonly zones: ReadonlyMap<string, string> | null;
  private readonly orders: Array<readonly string[] | undefined>;
  private cut: readonly Segment[] | undefined;

  constructor(nodes: readonly PlacedNode[]) {
    this.points = nodes.flatMap(pointsOf).sort(byPosition);
    this.hexes = this.points.map((point) => point.hex);
    this.zones = zonesOf(nodes);
    this.nodeCount = new Set(nodes.map((node) => node.uuid)).size;
    this.orders = new Array(this.points.length);
  }

  order(key: Key): readonly string[] {
    if (this.points.length === 0) return [];
    return this.orderFrom(this.firstAfter(hexOf(key)));
  }

  segments(): readonly Segment[] {
    this.cut ??= this.points.flatMap((point, i) => {
      const before = this.points[(i || this.points.length) - 1] as Point;
      if (i > 0 && before.hex === point.hex) return []; // equal points have no keys between them
      // A key equal to a point belongs to the next one, so the range includes `before`.
      return [segmentOf(before.hex, point.hex, () => this.orderFrom(i))];
    });
    return this.cut;
  }

  private firstAfter(hex: string): number {
    let low = 0;
    let high = this.hexes.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.hexes[middle] as string) > hex) high = middle;
      else low = middle + 1;
    }
    return low === this.hexes.length ? 0 : low;
  }

  private orderFrom(index: number): readonly string[] {
    const known = this.orders[index];
    if (known) return known;
    const order = new Set<string>();
    for (let i = 0; i < this.points.length && order.size < this.nodeCount; i++) {
      order.add((this.points[(index + i) % this.points.length] as Point).uuid);
    }
    const list = this.zones ? acrossZones([...order], this.zones) : [...order];
    this.orders[index] = list;
    return list;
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
  const ranked = order.map((uuid) => {
    const zone = zones.get(uuid) as string;
    const before = counts.get(zone) ?? 0;
    counts.set(zone, before + 1);
    return { uuid, before };
  });
  return ranked.sort((a, b) => a.before - b.before).map(({ uuid }) => uuid);
}

function pointsOf({ uuid, points }: PlacedNode): Point[] {
  return Array.from({ length: points }, (_, i) => ({ hex: hash("sha1", `${uuid}${i}`), uuid }));
}

/** Equal points (from "n" + "10" and "n1" + "0") are ordered by UUID, so that all nodes agree. */
function byPosition(a: Point, b: Point): number {
  if (a.hex !== b.hex) return a.hex < b.hex ? -1 : 1;
  if (a.uuid === b.uuid) return 0;
  return a.uuid < b.uuid ? -1 : 1;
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

import { zoneOf } from "./failure-domains.ts";
import type { PlacedNode } from "./placement.ts";
import { fairShares, type ZoneRule, zoneRules } from "./shares.ts";

/** For each partition, the UUIDs of its nodes in their order of preference. */
export type Partitions = ReadonlyArray<readonly string[]>;

/**
 * Returns partitions in which each node has copies by its weight, in as many zones as possible,
 * with as few moves from `before` as possible. `nodes`: all that may have copies.
 */
export function evenOut(before: Partitions, nodes: readonly PlacedNode[], copies: number): Partitions {
  const balance = new Balance(before, nodes, copies);
  balance.complete();
  balance.even();
  return balance.partitions;
}

interface Slot {
  readonly partition: number;
  readonly place: number;
}

/** Numbers in place of UUIDs make this fast enough for hundreds of nodes. */
class Balance {
  private readonly uuids: readonly string[];
  private readonly zones: readonly number[];
  private readonly rules: readonly ZoneRule[];
  private readonly shares: readonly number[];
  private readonly copies: number;
  /** The node at each place of a partition, or -1. */
  private readonly owners: number[][];
  /** Copies of each node. */
  private readonly counts: number[];

  constructor(before: Partitions, nodes: readonly PlacedNode[], copies: number) {
    const sorted = [...nodes].sort((a, b) => (a.uuid < b.uuid ? -1 : 1)); // all nodes get the same result
    const rules = zoneRules(sorted, copies);
    const names = [...rules.keys()];
    const shares = fairShares(sorted, copies, before.length);
    this.uuids = sorted.map(({ uuid }) => uuid);
    this.zones = sorted.map((node) => names.indexOf(zoneOf(node)));
    this.rules = [...rules.values()];
    this.shares = this.uuids.map((uuid) => shares.get(uuid) as number);
    this.copies = Math.min(copies, sorted.length);
    this.counts = this.uuids.map(() => 0);
    const indexes = new Map(this.uuids.map((uuid, i) => [uuid, i]));
    this.owners = before.map((uuids) =>
      Array.from({ length: this.copies }, (_, place) => indexes.get(uuids[place] as string) ?? -1),
    );
    for (const owners of this.owners) for (const node of owners) if (node >= 0) this.count(node, 1);
  }

  get partitions(): Partitions {
    return this.owners.map((owners) => owners.map((node) => this.uuids[node] as string));
  }

  /** Gives every place a node, and makes every partition follow the rules for zones. */
  complete(): void {
    for (const [partition, owners] of this.owners.entries()) {
      for (let place = 0; place < this.copies; place++) {
        const node = owners[place] as number;
        if (node >= 0 && this.isTooMany(owners, node)) this.put({ partition, place }, -1);
      }
      for (let place = 0; place < this.copies; place++) {
        if ((owners[place] as number) < 0) this.put({ partition, place }, this.neediest(owners));
      }
    }
  }

  /** Whether the zone of a node has more copies than a partition may have there. */
  private isTooMany(owners: readonly number[], node: number): boolean {
    const zone = this.zones[node] as number;
    const { least, most } = this.rules[zone] as ZoneRule;
    const count = this.inZone(owners, zone);
    return count > most || (count > least && this.missing(owners) > owners.filter((each) => each < 0).length);
  }

  /** Copies that zones lack to have their least number. */
  private missing(owners: readonly number[]): number {
    return this.rules.reduce((sum, { least }, zone) => sum + Math.max(0, least - this.inZone(owners, zone)), 0);
  }

  private inZone(owners: readonly number[], zone: number): number {
    let count = 0;
    for (const node of owners) if (node >= 0 && this.zones[node] === zone) count++;
    return count;
  }

  /** The node that lacks the greatest part of its share, among those that may have a copy. */
  private neediest(owners: readonly number[]): number {
    const free = owners.filter((node) => node < 0).length;
    const mustComplete = this.missing(owners) >= free;
    let best = -1;
    let bestRatio = Number.POSITIVE_INFINITY;
    for (const node of this.uuids.keys()) {
      const { least, most } = this.rules[this.zones[node] as number] as ZoneRule;
      const count = this.inZone(owners, this.zones[node] as number);
      if (owners.includes(node) || count >= (mustComplete ? least : most)) continue;
      const ratio = (this.counts[node] as number) / (this.shares[node] as number);
      if (ratio < bestRatio) {
        best = node;
        bestRatio = ratio;
      }
    }
    return best;
  }

  /** Moves copies from nodes above their share to nodes below. */
  even(): void {
    for (const partition of this.owners.keys()) this.evenPartition(partition);
    const isAbove = (node: number) => this.above(node) > 0;
    const isUnder = (node: number) => (this.counts[node] as number) < Math.ceil(this.shares[node] as number);
    const isOver = (node: number) => (this.counts[node] as number) > Math.floor(this.shares[node] as number);
    const isBelow = (node: number) => this.below(node) > 0;
    while (this.moveOne(isAbove, isUnder) || this.moveOne(isOver, isBelow));
  }

  private above(node: number): number {
    return (this.counts[node] as number) - Math.ceil(this.shares[node] as number);
  }

  private below(node: number): number {
    return Math.floor(this.shares[node] as number) - (this.counts[node] as number);
  }

  /** Most moves need no search: from a node far above its share to one far below. */
  private evenPartition(partition: number): void {
    const owners = this.owners[partition] as number[];
    for (let place = 0; place < this.copies; place++) {
      const from = owners[place] as number;
      if (this.above(from) <= 0) continue;
      let best = -1;
      for (const to of this.uuids.keys()) {
        const isBetter = this.below(to) > (best < 0 ? 0 : this.below(best));
        if (isBetter && this.canReplace(owners, from, to)) best = to;
      }
      if (best >= 0) this.put({ partition, place }, best);
    }
  }

  /**
   * Moves a replica from a node that meets `isFrom` to one that meets `isTo`, by the shortest chain of replacements.
   */
  private moveOne(isFrom: (node: number) => boolean, isTo: (node: number) => boolean): boolean {
    const reachedBy = new Map<number, Slot | null>();
    let edge = [...this.uuids.keys()].filter(isFrom);
    for (const node of edge) reachedBy.set(node, null);
    while (edge.length > 0) {
      const next: number[] = [];
      for (const node of edge) {
        for (const [to, slot] of this.replacements(node)) {
          if (reachedBy.has(to)) continue;
          reachedBy.set(to, slot);
          next.push(to);
          if (!isTo(to)) continue;
          this.apply(to, reachedBy);
          return true;
        }
      }
      edge = next;
    }
    return false;
  }

  /** Nodes that can take a place of this one, each with one such place. */
  private *replacements(node: number): Generator<[number, Slot]> {
    const found = new Set<number>([node]);
    for (const [partition, owners] of this.owners.entries()) {
      const place = owners.indexOf(node);
      if (place < 0) continue;
      for (const to of this.uuids.keys()) {
        if (found.has(to) || !this.canReplace(owners, node, to)) continue;
        found.add(to);
        yield [to, { partition, place }];
      }
      if (found.size === this.uuids.length) return;
    }
  }

  private canReplace(owners: readonly number[], from: number, to: number): boolean {
    if (owners.includes(to)) return false;
    const zone = this.zones[from] as number;
    const toZone = this.zones[to] as number;
    if (zone === toZone) return true;
    const { least } = this.rules[zone] as ZoneRule;
    const { most } = this.rules[toZone] as ZoneRule;
    return this.inZone(owners, zone) > least && this.inZone(owners, toZone) < most;
  }

  /** Replaces along the chain that ends at a node. */
  private apply(end: number, reachedBy: ReadonlyMap<number, Slot | null>): void {
    let to = end;
    for (let slot = reachedBy.get(to); slot; slot = reachedBy.get(to)) {
      const from = (this.owners[slot.partition] as number[])[slot.place] as number;
      this.put(slot, to);
      to = from;
    }
  }

  private put({ partition, place }: Slot, node: number): void {
    const owners = this.owners[partition] as number[];
    const before = owners[place] as number;
    if (before >= 0) this.count(before, -1);
    if (node >= 0) this.count(node, 1);
    owners[place] = node;
  }

  private count(node: number, change: number): void {
    this.counts[node] = (this.counts[node] as number) + change;
  }
}

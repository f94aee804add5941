import { zoneOf } from "./failure-domains.ts";
import type { PlacedNode } from "./placement.ts";

/** How the copies of every partition are spread over zones. */
export interface ZoneRule {
  /** Copies that each partition has in the zone. */
  readonly least: number;
  /** One more than `least` if the zone may have an additional copy of some partitions. */
  readonly most: number;
}

interface Zone {
  readonly name: string;
  readonly nodes: readonly PlacedNode[];
}

/**
 * Each partition has a copy in every zone, then a second one in every zone with a second node, and
 * so on. Only the last of these rounds may leave out zones.
 */
export function zoneRules(nodes: readonly PlacedNode[], copies: number): Map<string, ZoneRule> {
  const zones = zonesOf(nodes);
  let left = Math.min(copies, nodes.length);
  let round = 0;
  for (;;) {
    const able = zones.filter((zone) => zone.nodes.length > round).length;
    if (able === 0 || able > left) break;
    left -= able;
    round++;
  }
  return new Map(
    zones.map(({ name, nodes: { length } }) => {
      const least = Math.min(length, round);
      return [name, { least, most: left > 0 && length > round ? least + 1 : least }];
    }),
  );
}

/** Returns how many copies each node should have: by weight, as far as the zones allow. */
export function fairShares(nodes: readonly PlacedNode[], copies: number, partitions: number): Map<string, number> {
  const rules = zoneRules(nodes, copies);
  const zones = zonesOf(nodes);
  const least = zones.map(({ name }) => (rules.get(name) as ZoneRule).least * partitions);
  const most = zones.map(({ name }) => (rules.get(name) as ZoneRule).most * partitions);
  const weights = zones.map((zone) => zone.nodes.reduce((sum, { points }) => sum + points, 0));
  const total = Math.min(copies, nodes.length) * partitions;
  const ofZones = divide(total, weights, { least, most });
  return new Map(
    zones.flatMap((zone, i) => {
      const own = zone.nodes.map(({ points }) => points);
      const limits = { least: own.map(() => 0), most: own.map(() => partitions) };
      const shares = divide(ofZones[i] as number, own, limits);
      return zone.nodes.map(({ uuid }, j) => [uuid, shares[j] as number] as const);
    }),
  );
}

function zonesOf(nodes: readonly PlacedNode[]): Zone[] {
  const names = [...new Set(nodes.map(zoneOf))];
  return names.map((name) => ({ name, nodes: nodes.filter((node) => zoneOf(node) === name) }));
}

interface Limits {
  readonly least: readonly number[];
  readonly most: readonly number[];
}

/** Divides a total in proportion to weights, within limits. The limits must allow the total. */
function divide(total: number, weights: readonly number[], { least, most }: Limits): number[] {
  const at = (level: number) =>
    weights.map((weight, i) => Math.min(Math.max(level * weight, least[i] as number), most[i] as number));
  const sum = (level: number) => at(level).reduce((all, share) => all + share, 0);
  let low = 0;
  let high = total; // weights are at least 1
  for (let i = 0; i < 100; i++) {
    const middle = (low + high) / 2;
    if (sum(middle) < total) low = middle;
    else high = middle;
  }
  return at(high);
}

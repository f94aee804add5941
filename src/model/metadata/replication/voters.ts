import type { ViewNode } from "../../../dht/cluster/cluster-view.ts";

export const VOTERS_MAX_COUNT = 5;

/** This share of the surplus voters resigns at once. They count as silent for a moment, so they must be few. */
const RESIGNING_SHARE = 1 / 4;

/**
 * How often each node has changed between voting and learning, by UUID. A node begins as a voter, so an odd number
 * means a learner. Of two numbers for a node, the greater one holds.
 */
export type Seats = Readonly<Record<string, number>>;

export function isLearnerIn(seats: Seats | undefined, uuid: string): boolean {
  return (seats?.[uuid] ?? 0) % 2 === 1;
}

export interface Applicant extends Pick<ViewNode, "uuid" | "zone"> {
  /** Lower ranks are preferred. */
  readonly rank: number;
}

/** Returns the nodes that should vote: at most two of a zone, and one of each before any has two. */
export function pickVoters(nodes: readonly Applicant[], writeQuorum: number): string[] {
  const [firsts = [], seconds = []] = layersOf(nodes);
  // With 2, 1 and 1 voters, one zone would have half of them.
  const isLopsided = firsts.length === 3 && seconds.length === 1 && writeQuorum <= 2;
  return isLopsided ? firsts : [...firsts, ...seconds].slice(0, VOTERS_MAX_COUNT);
}

/** Returns the members that resign next. Those of the largest zones go first. */
export function pickResigning(members: readonly Applicant[], wanted: readonly string[]): string[] {
  const surplus = layersOf(members)
    .flat()
    .filter((uuid) => !wanted.includes(uuid));
  return surplus.slice(-Math.ceil(surplus.length * RESIGNING_SHARE));
}

/** The best node of each zone, then the second best, and so on. With a single zone, each node is its own zone. */
function layersOf(nodes: readonly Applicant[]): string[][] {
  const hasSeveralZones = new Set(nodes.map(({ zone }) => zone)).size > 1;
  const counts = new Map<string, number>();
  const layers: string[][] = [];
  for (const { uuid, zone } of nodes.toSorted((a, b) => a.rank - b.rank || (a.uuid < b.uuid ? -1 : 1))) {
    const depth = hasSeveralZones && zone ? (counts.get(zone) ?? 0) : 0;
    counts.set(zone, depth + 1);
    layers[depth] = [...(layers[depth] ?? []), uuid];
  }
  return layers;
}

/**
 * `npm run campaign bench-placement`: measures how evenly the placement table fills nodes, what a join moves,
 * and how long the event loop is blocked. Times are processor time, so that other programs hardly matter.
 */

import type { PlacedNode, Placement } from "../../src/dht/placement/placement.ts";
import { Ring } from "../../src/dht/placement/ring.ts";
import { fairShares } from "../../src/dht/placement/shares.ts";
import {
  idOf,
  makeTables,
  movesBetween,
  type PlacementTable,
  parseTable,
  uuidsIn,
} from "../../src/dht/placement/table.ts";
import { TablePlacement } from "../../src/dht/placement/table-placement.ts";
import { Division } from "../../src/dht/repair/division.ts";
import { DIVIDED_PER_STEP_COUNT } from "../../src/dht/repair/reconcile.ts";
import { FakePeer } from "../support/fakes/fake-peer.ts";
import { viewOf } from "../support/fakes/views.ts";

const COPIES = 3;
const RUNS_COUNT = 15;

const nothing = () => undefined;

interface Cluster {
  readonly name: string;
  readonly nodes: readonly PlacedNode[];
}

function clusterOf(count: number, { weights = [128], zones = 0 } = {}): Cluster {
  const nodes = Array.from({ length: count }, (_, i) => ({
    uuid: `6ba7b810-9dad-11d1-80b4-${String(i).padStart(12, "0")}`,
    points: weights[i % weights.length] as number,
    ...(zones > 0 ? { zone: `room${i % zones}` } : {}),
  }));
  const weighted = weights.length > 1 ? `, weights ${weights.map((weight) => weight / 32).join(":")}` : "";
  return { name: `${count} nodes${weighted}${zones > 0 ? `, ${zones} zones` : ""}`, nodes };
}

/** The fullest node, in percent of its share by weight. */
function fullest(table: PlacementTable): string {
  const counts = new Map<string, number>();
  for (const uuid of uuidsIn(table).flat()) counts.set(uuid, (counts.get(uuid) ?? 0) + 1);
  const shares = fairShares(table.nodes, COPIES, table.partitions.length);
  const ratios = [...shares].map(([uuid, share]) => (counts.get(uuid) ?? 0) / share);
  return `${(100 * Math.max(...ratios)).toFixed(1)} %`;
}

/** The mean processor time of this thread in milliseconds. `prepare` is not measured. */
function msOf<T>(prepare: () => T, work: (prepared: T) => void): number {
  let totalMs = 0;
  for (let i = 0; i <= RUNS_COUNT; i++) {
    const prepared = prepare();
    const before = process.threadCpuUsage();
    work(prepared);
    const { user, system } = process.threadCpuUsage(before);
    if (i > 0) totalMs += (user + system) / 1_000; // the first run compiles the code
  }
  return totalMs / RUNS_COUNT;
}

function compare({ name, nodes }: Cluster): void {
  const wanted = { nodes: nodes.slice(1), copies: COPIES };
  const { next: table } = makeTables(null, wanted);
  const { next: joined } = makeTables(table, { nodes, copies: COPIES });
  const { current: ring, next: first } = makeTables(null, { nodes, copies: COPIES });
  const [newest] = nodes as [PlacedNode];
  const least = uuidsIn(joined)
    .flat()
    .filter((uuid) => uuid === newest.uuid).length;
  const moved = movesBetween(table, joined);
  console.log(
    [
      name.padEnd(30),
      `fullest node: ring ${fullest(ring)}, table ${fullest(joined)}`,
      `moved from the ring ${((100 * movesBetween(ring, first)) / (COPIES * table.partitions.length)).toFixed(1)} %`,
      `a join moves ${(100 * (moved / least - 1)).toFixed(1)} % more than the least possible`,
      `made in ${msOf(nothing, () => makeTables(null, wanted)).toFixed(0)} ms (first), ` +
        `${msOf(nothing, () => makeTables(table, { nodes, copies: COPIES })).toFixed(0)} ms (join)`,
    ].join("; "),
  );
}

/** What runs in the main thread when the members or the table change. */
function blocks({ name, nodes }: Cluster): void {
  const { next: table } = makeTables(null, { nodes, copies: COPIES });
  const text = JSON.stringify(table);
  const peers = nodes.map(({ uuid }) => new FakePeer(uuid));
  const placements = { ring: () => new Ring(nodes), table: () => new TablePlacement(new Ring(nodes), nodes, table) };
  const show = (what: string, ms: number) => console.log(`${name}: ${what}: ${ms.toFixed(1)} ms`);
  show(
    "ring after a change of the members",
    msOf(nothing, () => new Ring(nodes)),
  );
  show(
    "table parsed and compared",
    msOf(nothing, () => idOf(parseTable(JSON.parse(text)))),
  );
  show(
    "table written",
    msOf(nothing, () => JSON.stringify(table, null, 2)),
  );
  for (const [kind, placementOf] of Object.entries(placements)) {
    const divisionOf = (placement: Placement) =>
      new Division(viewOf({ peers, replication: COPIES, segments: placement.segments() }));
    const begin = (placement: Placement) => divisionOf(placement).advance(DIVIDED_PER_STEP_COUNT);
    show(`first step of a comparison, ${kind}`, msOf(placementOf, begin));
    const next = (division: Division) => division.advance(DIVIDED_PER_STEP_COUNT);
    show(
      `each further step, ${kind}`,
      msOf(() => divisionOf(placementOf()), next),
    );
  }
}

for (const count of [4, 5, 8, 12, 20, 50]) compare(clusterOf(count));
compare(clusterOf(8, { weights: [32, 32, 64, 128] }));
compare(clusterOf(12, { zones: 3 }));
blocks(clusterOf(50));

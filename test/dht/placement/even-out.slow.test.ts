import * as fc from "fast-check";
import { evenOut, type Partitions } from "../../../src/dht/placement/even-out.ts";
import { zoneOf } from "../../../src/dht/placement/failure-domains.ts";
import type { PlacedNode } from "../../../src/dht/placement/placement.ts";
import { Ring } from "../../../src/dht/placement/ring.ts";
import { fairShares, zoneRules } from "../../../src/dht/placement/shares.ts";
import { makeTables, PARTITIONS_COUNT, uuidsIn } from "../../../src/dht/placement/table.ts";

function nodesOf(count: number, { zones = 0, weights = [128] } = {}): PlacedNode[] {
  return Array.from({ length: count }, (_, i) => ({
    uuid: `node${i}`,
    points: weights[i % weights.length] as number,
    zone: zones === 0 ? undefined : `zone${i % zones}`,
  }));
}

function countsOf(partitions: Partitions): Map<string, number> {
  const counts = new Map<string, number>();
  for (const uuid of partitions.flat()) counts.set(uuid, (counts.get(uuid) ?? 0) + 1);
  return counts;
}

function movesBetween(before: Partitions, after: Partitions): number {
  return after.reduce((sum, uuids, i) => sum + uuids.filter((uuid) => !before[i]?.includes(uuid)).length, 0);
}

/** The fullest node, compared with its share by weight. */
function fullest(partitions: Partitions, nodes: readonly PlacedNode[], copies = 3): number {
  const counts = countsOf(partitions);
  const points = nodes.reduce((sum, node) => sum + node.points, 0);
  return Math.max(
    ...nodes.map((node) => (counts.get(node.uuid) ?? 0) / ((partitions.length * copies * node.points) / points)),
  );
}

const first = (nodes: readonly PlacedNode[]) => uuidsIn(makeTables(null, { nodes, copies: 3 }).next);

test.each([
  ["4 nodes", nodesOf(4)],
  ["8 nodes", nodesOf(8)],
  ["50 nodes", nodesOf(50)],
  ["12 nodes in 3 zones", nodesOf(12, { zones: 3 })],
  ["8 nodes with the weights 1:1:2:4", nodesOf(8, { weights: [64, 64, 128, 256] })],
])("%s have at most 101 %% of their shares, and few copies move from the ring", (_name, nodes) => {
  const ring = new Ring(nodes);
  const before = Array.from({ length: PARTITIONS_COUNT }, (_, i) =>
    ring.order(`sha1:${i.toString(16).padStart(3, "0").padEnd(40, "0")}` as never).slice(0, 3),
  );
  const table = first(nodes);
  expect(fullest(table, nodes)).toBeLessThan(1.01);
  expect(fullest(before, nodes)).toBeGreaterThan(1.04);
  expect(movesBetween(before, table)).toBeLessThan(0.1 * 3 * PARTITIONS_COUNT);
});

test.each([4, 10, 50])("a node that joins %i others gets its share, and hardly anything else moves", (count) => {
  const before = first(nodesOf(count));
  const nodes = [...nodesOf(count), { uuid: "new", points: 128 }];
  const after = evenOut(before, nodes, 3);
  expect(fullest(after, nodes)).toBeLessThan(1.01);
  expect(movesBetween(before, after)).toBeLessThan(1.01 * (countsOf(after).get("new") as number));
});

test("a removed node's copies move, and no others", () => {
  const before = first(nodesOf(10));
  const after = evenOut(before, nodesOf(9), 3);
  expect(movesBetween(before, after)).toBeLessThan(1.01 * (countsOf(before).get("node9") as number));
});

test("with unequal zones, each partition has a copy in every zone before nodes have their shares", () => {
  const nodes = [...nodesOf(6, { zones: 2 }), { uuid: "alone", points: 1, zone: "small" }];
  const table = first(nodes);
  expect(countsOf(table).get("alone")).toBe(PARTITIONS_COUNT);
});

test("every partition follows the rules for zones, and every node has its share, whatever was before", async () => {
  const node = fc.record({ points: fc.integer({ min: 1, max: 256 }), zone: fc.constantFrom("a", "b", "c") });
  const partition = fc.uniqueArray(fc.integer({ min: 0, max: 12 }), { maxLength: 5 });
  const property = fc.property(
    fc.array(node, { minLength: 1, maxLength: 12 }),
    fc.boolean(),
    fc.integer({ min: 1, max: 5 }),
    fc.array(partition, { minLength: 64, maxLength: 64 }),
    (given, hasZones, copies, numbers) => {
      const nodes = given.map(({ points, zone }, i) => ({ uuid: `n${i}`, points, zone: hasZones ? zone : undefined }));
      const before = numbers.map((owners) => owners.map((i) => `n${i}`));
      const after = evenOut(before, nodes, copies);
      const rules = zoneRules(nodes, copies);
      const zones = new Map(nodes.map((node) => [node.uuid, zoneOf(node)]));
      const wrong = after.filter((uuids) => {
        const inZone = (zone: string) => uuids.filter((uuid) => zones.get(uuid) === zone).length;
        const followsRules = [...rules].every(
          ([zone, { least, most }]) => inZone(zone) >= least && inZone(zone) <= most,
        );
        return !followsRules || new Set(uuids).size !== Math.min(copies, nodes.length);
      });
      expect(wrong).toEqual([]);
      const counts = countsOf(after);
      for (const [uuid, share] of fairShares(nodes, copies, after.length)) {
        expect(Math.abs((counts.get(uuid) ?? 0) - share)).toBeLessThan(1.001);
      }
      expect(evenOut(after, nodes, copies)).toEqual(after); // nothing is left to do
    },
  );
  await fc.assert(property, { numRuns: 300 });
});

test("only the last round of copies leaves out zones, and shares follow the weights within these rules", () => {
  const nodes = nodesOf(4, { zones: 3, weights: [1, 1, 1, 3] });
  const rules = (copies: number) =>
    [...zoneRules(nodes, copies).values()].map(({ least, most }) => `${least}-${most}`).join(" ");
  expect([2, 3, 4, 5].map(rules)).toEqual(["0-1 0-1 0-1", "1-1 1-1 1-1", "2-2 1-1 1-1", "2-2 1-1 1-1"]);
  expect([...fairShares(nodes, 2, 2).values()]).toEqual([0.5, 1.5, 1, 1].map((share) => expect.closeTo(share)));
});

// Two coordinators with different results would move blobs back and forth. A digit is a node.
test("the result is the same for any order of the nodes, and in all versions", () => {
  const before = "01 03 012 30 240 0369 - 19 0241 420 51 02"
    .split(" ")
    .map((owners) => [...owners].map((i) => `node${i}`));
  const results = [0, 2, 3, 5].flatMap((zones) =>
    [2, 3, 4].map((copies) => {
      const nodes = nodesOf(7, { zones, weights: [3, 1, 2, 7] });
      const after = evenOut(before, nodes, copies);
      expect(evenOut(before, nodes.toReversed(), copies)).toEqual(after);
      return `${zones} zones: ${after.map((uuids) => uuids.join("").replaceAll("node", "")).join(" ")}`;
    }),
  );
  expect(results).toMatchInlineSnapshot(`
[
  "0 zones: 34 43 31 30 34 03 63 36 02 42 51 02",
  "0 zones: 043 036 362 304 340 036 356 134 324 423 513 023",
  "0 zones: 0463 0345 0123 3064 2403 0364 3645 1364 0243 4203 5132 0236",
  "2 zones: 43 03 03 30 34 03 63 16 32 32 41 52",
  "2 zones: 413 036 312 305 340 036 346 134 324 320 534 023",
  "2 zones: 4356 0354 0123 3065 3405 0361 3465 1342 3241 3201 3146 0235",
  "3 zones: 34 43 31 40 34 53 64 13 02 62 53 02",
  "3 zones: 345 435 312 432 246 426 345 132 024 420 513 024",
  "3 zones: 3165 0345 0123 3042 2403 4362 3645 1362 0243 4203 5634 0234",
  "5 zones: 34 63 34 30 34 03 63 13 02 42 51 02",
  "5 zones: 463 036 302 304 340 036 356 134 324 423 513 023",
  "5 zones: 0634 0364 0123 3064 2403 0364 5364 1352 0243 4203 5134 0263",
]
`);
});

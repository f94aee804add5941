import type { ClusterView } from "../../../src/dht/cluster/cluster-view.ts";
import { Ring } from "../../../src/dht/placement/ring.ts";
import { findDistantSegments } from "../../../src/dht/repair/distant-segments.ts";
import { Division, type Part } from "../../../src/dht/repair/division.ts";
import { ownersOf } from "../../../src/dht/repair/repair-plan.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { viewOf } from "../../support/fakes/views.ts";

function partsOf(view: ClusterView): Part[] {
  const division = new Division(view);
  while (!division.advance(100));
  return division.parts;
}

/** The names make equal points: "n1" + "10" is "n11" + "0". */
function randomView(seed: number): ClusterView {
  const random = new SeededRandom(seed);
  const below = (count: number) => Math.floor(random.next() * count);
  const uuids = Array.from({ length: 5 + below(25) }, (_, i) => `n${i + 1}`);
  const zoneCount = [0, 1, 2, 3, 4, 10][below(6)] as number;
  const zones = Object.fromEntries(uuids.map((uuid) => [uuid, zoneCount > 0 ? `zone${below(zoneCount)}` : ""]));
  if (below(8) === 0) zones["n2"] = "";
  const troubledShare = [0, 0.05, 0.3][below(3)] as number;
  const some = () => uuids.filter(() => random.next() < troubledShare);
  const ring = new Ring(uuids.map((uuid) => ({ uuid, points: 1 + below(16), zone: zones[uuid] })));
  const replication = 1 + below(3);
  return viewOf({
    peers: uuids.map((uuid) => new FakePeer(uuid)),
    zones,
    readOnly: some(),
    draining: some(),
    awaited: some().filter((uuid) => uuid !== "n1"),
    replication,
    maxReplication: replication + below(2),
    segments: ring.segments(),
  });
}

test("a node owns no distant segment, whatever the zones, and whichever nodes are read-only, draining or down", () => {
  let distantCount = 0;
  for (let seed = 1; seed <= 400; seed++) {
    const view = randomView(seed);
    const isDistant = findDistantSegments(view.repairSegments(), view);
    const distant = view.repairSegments().filter((_, i) => isDistant[i]);
    const owned = distant.filter(({ order }) => {
      const nodes = order.flatMap((uuid) => view.node(uuid) ?? []);
      return ownersOf(nodes, view.replication).includes(view.ownNode);
    });
    expect({ seed, ownedCount: owned.length }).toEqual({ seed, ownedCount: 0 });
    distantCount += distant.length;
  }
  expect(distantCount).toBeGreaterThan(10_000);
});

describe.each([0, 3])("with 300 nodes in %i zones", (zoneCount) => {
  const nodes = Array.from({ length: 300 }, (_, i) => ({
    uuid: `node${i}-`,
    points: 8,
    zone: zoneCount > 0 ? `zone${i % zoneCount}` : "",
  }));
  const ring = new Ring(nodes);
  const view = viewOf({
    peers: nodes.map(({ uuid }) => new FakePeer(uuid)),
    zones: Object.fromEntries(nodes.map(({ uuid, zone }) => [uuid, zone])),
    replication: 3,
    segments: ring.segments(),
  });

  test("a node computes the preference lists of few segments", () => {
    const orderFrom = jest.spyOn(ring, "orderFrom");
    partsOf(view);
    expect(orderFrom.mock.calls.length).toBeGreaterThan(0);
    expect(orderFrom.mock.calls.length).toBeLessThan(ring.segments().length / 10);
    orderFrom.mockRestore();
  });

  test("the divided parts cover all keys once, each with its owners", () => {
    const divided = (part: Part): Part[] => part.divide?.().flatMap(divided) ?? [part];
    const parts = partsOf(view)
      .flatMap(divided)
      .sort((a, b) => (a.range.from < b.range.from ? -1 : 1));
    expect(parts.map(({ range }) => range.from)).toEqual([
      `sha1:${"0".repeat(40)}`,
      ...parts.slice(0, -1).map(({ range }) => range.to),
    ]);
    expect(parts.at(-1)?.range.to).toBeUndefined();
    expect(parts.map(({ owners }) => [...owners].map(({ uuid }) => uuid).sort())).toEqual(
      parts.map(({ range }) => ring.order(range.from).slice(0, 3).sort()),
    );
  });
});

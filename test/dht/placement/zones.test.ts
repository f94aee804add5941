import { keyOfBytes } from "../../../src/core/key.ts";
import type { PlacedNode } from "../../../src/dht/placement/placement.ts";
import { Ring, Rings } from "../../../src/dht/placement/ring.ts";

const KEYS = Array.from({ length: 2_000 }, (_, i) => keyOfBytes(Buffer.from(`${i}`)));

/** "a1" is a node in zone "a". */
const nodesIn = (...uuids: string[]): PlacedNode[] =>
  uuids.map((uuid) => ({ uuid, points: 128, zone: uuid.slice(0, 1) }));

const zonesOf = (order: readonly string[], count: number) => new Set(order.slice(0, count).map((uuid) => uuid[0])).size;

const UNEVEN = nodesIn("a1", "a2", "a3", "b1", "b2", "c1");

test("the first three nodes of each key are in three zones", () => {
  const ring = new Ring(UNEVEN);
  for (const key of KEYS) expect(zonesOf(ring.order(key), 3)).toBe(3);
  for (const { order } of ring.segments()) {
    expect(zonesOf(order, 3)).toBe(3);
    expect(order.length).toBe(6);
  }
});

test("with two zones, the first two nodes are in both", () => {
  const ring = new Ring(nodesIn("a1", "a2", "a3", "b1"));
  for (const key of KEYS) expect(zonesOf(ring.order(key), 2)).toBe(2);
});

test("zones have no effect until every node has one", () => {
  const plain = UNEVEN.map(({ uuid, points }) => ({ uuid, points }));
  const partly = [...UNEVEN.slice(1), plain[0] as PlacedNode];
  const orders = (nodes: readonly PlacedNode[]) => {
    const ring = new Ring(nodes);
    return KEYS.map((key) => ring.order(key));
  };
  expect(orders(partly.slice(0, 6)).slice(0, 50)).toEqual(orders(plain).slice(0, 50));
  const rings = new Rings();
  expect(rings.of(partly).digest).toBe(rings.of(plain).digest);
  expect(rings.of(UNEVEN).digest).not.toBe(rings.of(plain).digest);
});

test("the first node of a key is the same with and without zones", () => {
  const zoned = new Ring(UNEVEN);
  const plain = new Ring(UNEVEN.map(({ uuid, points }) => ({ uuid, points })));
  for (const key of KEYS) expect(zoned.order(key)[0]).toBe(plain.order(key)[0]);
});

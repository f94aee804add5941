import { createHash } from "node:crypto";
import * as fc from "fast-check";
import HashRing from "hashring";
import { type Key, keyOfHex } from "../../../src/core/key.ts";
import type { PlacedNode, Segment } from "../../../src/dht/placement/placement.ts";
import { DEFAULT_POINTS, Ring } from "../../../src/dht/placement/ring.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";

const sha1 = (text: string) => createHash("sha1").update(text).digest("hex");

const hex = fc.string({ unit: fc.constantFrom(..."0123456789abcdef"), minLength: 40, maxLength: 40 });
/** Names with which the virtual nodes of different nodes collide: "n" + "10" is "n1" + "0". */
const colliding = fc.constantFrom("n", "n1", "n11", "n2");
const node = fc.record({ uuid: fc.oneof(fc.uuid(), colliding), points: fc.integer({ min: 1, max: 20 }) });
const nodes = fc.uniqueArray(node, { minLength: 1, maxLength: 8, selector: ({ uuid }) => uuid });

/** The position of a virtual node and the two beside it, where mistakes are likely. */
const nearPoints = (placed: readonly PlacedNode[]): string[] =>
  placed.flatMap(({ uuid, points }) =>
    Array.from({ length: points }, (_, i) => BigInt(`0x${sha1(`${uuid}${i}`)}`)).flatMap((at) =>
      [at - 1n, at, at + 1n].map((position) => BigInt.asUintN(160, position).toString(16).padStart(40, "0")),
    ),
  );

const holds = ({ from, to }: Segment, position: string): boolean =>
  from < to ? position >= from && position < to : position >= from || position < to;

test("each preference list has every node once, and depends only on the nodes' ids", async () => {
  await fc.assert(
    fc.property(nodes, fc.array(hex, { minLength: 1, maxLength: 20 }), (placed, keys) => {
      const ring = new Ring(placed);
      const other = new Ring([...placed].reverse());
      for (const key of keys.map(keyOfHex)) {
        const order = ring.order(key);
        expect([...order].sort()).toEqual(placed.map(({ uuid }) => uuid).sort());
        expect(other.order(key)).toEqual(order);
      }
    }),
  );
});

test("the token ranges cover the ring exactly, and each has the preference list of its keys", async () => {
  await fc.assert(
    fc.property(nodes, fc.array(hex, { maxLength: 20 }), (placed, random) => {
      const ring = new Ring(placed);
      const segments = ring.segments();
      segments.forEach(({ to }, i) => {
        expect(segments[(i + 1) % segments.length]?.from).toBe(to);
      });
      expect(new Set(segments.map(({ from }) => from)).size).toBe(segments.length);
      for (const position of [...random, ...nearPoints(placed), "0".repeat(40), "f".repeat(40)]) {
        const found = segments.filter((segment) => holds(segment, position));
        expect(found).toHaveLength(1);
        expect(found[0]?.order).toEqual(ring.order(keyOfHex(position)));
      }
    }),
    { numRuns: 40 },
  );
});

test("one node with one virtual node has one token range", () => {
  const ring = new Ring([{ uuid: "a", points: 1 }]);
  const segments = ring.segments().map(({ from, to, order }) => ({ from, to, order }));
  expect(segments).toEqual([{ from: sha1("a0"), to: sha1("a0"), order: ["a"] }]);
  expect(ring.order(keyOfHex(sha1("a0")))).toEqual(["a"]);
});

test("the npm package hashring returns the same preference lists where its 32 bits suffice", async () => {
  const first32 = (text: string) => [...Buffer.from(text.slice(0, 8), "hex")].reverse();
  // hashring hashes "<name>-<i>" for virtual nodes and the key itself for keys.
  const hash = (text: string) => {
    const [, uuid, i] = /^(.{36})-(\d+)$/.exec(text) ?? [];
    return first32(uuid === undefined ? text : sha1(`${uuid}${i}`));
  };
  const realNodes = fc.uniqueArray(fc.record({ uuid: fc.uuid(), points: fc.constantFrom(16, 64, 128) }), {
    minLength: 1,
    maxLength: 12,
    selector: ({ uuid }) => uuid,
  });
  await fc.assert(
    fc.property(realNodes, fc.array(hex, { minLength: 20, maxLength: 40 }), (placed, keys) => {
      const servers = Object.fromEntries(placed.map(({ uuid, points }) => [uuid, { vnodes: points }]));
      const oracle = new HashRing(servers, hash, { "vnode count": 7, replicas: 1 });
      const ring = new Ring(placed);
      for (const key of keys) {
        expect(ring.order(keyOfHex(key))).toEqual(oracle.range(key, placed.length, true));
      }
    }),
    { numRuns: 30 },
  );
});

describe("balance", () => {
  const POINTS = DEFAULT_POINTS;
  const RING = 2n ** 160n;

  /** Returns how many replicas the fullest node holds, as a multiple of the mean. */
  function fullest(seed: number, points: number, nodeCount = 20, copies = 3): number {
    const random = new SeededRandom(seed);
    const placed = Array.from({ length: nodeCount }, () => ({ uuid: random.uuid(), points }));
    const held = new Map<string, bigint>();
    for (const { from, to, order } of new Ring(placed).segments()) {
      const length = BigInt.asUintN(160, BigInt(`0x${to}`) - BigInt(`0x${from}`));
      for (const uuid of order.slice(0, copies)) held.set(uuid, (held.get(uuid) ?? 0n) + length);
    }
    const mean = (RING * BigInt(copies)) / BigInt(nodeCount);
    return Math.max(...[...held.values()].map((amount) => Number((amount * 10_000n) / mean) / 10_000));
  }

  const seeds = Array.from({ length: 12 }, (_, i) => i + 1);
  const average = (values: readonly number[]) => values.reduce((sum, value) => sum + value, 0) / values.length;

  test("with the default number of virtual nodes, the fullest of 20 nodes holds less than 1.13 times the mean, and never 1.2", () => {
    const ratios = seeds.map((seed) => fullest(seed, POINTS));
    expect(average(ratios)).toBeLessThan(1.13);
    expect(Math.max(...ratios)).toBeLessThan(1.2);
  });

  test("with the 16 virtual nodes of Go Cask, the fullest node holds 1.28 times the mean", () => {
    expect(average(seeds.map((seed) => fullest(seed, 16)))).toBeCloseTo(1.28, 1);
  });

  test("a node with twice as many virtual nodes holds twice as much", () => {
    const random = new SeededRandom(1);
    const placed = Array.from({ length: 10 }, (_, i) => ({ uuid: random.uuid(), points: i === 0 ? 512 : 256 }));
    const ring = new Ring(placed);
    const led = Array.from({ length: 20_000 }, (_, i) => ring.order(keyOfHex(sha1(`key ${i}`)))[0]);
    const share = led.filter((uuid) => uuid === placed[0]?.uuid).length / led.length;
    expect(share).toBeGreaterThan((2 / 11) * 0.85);
    expect(share).toBeLessThan((2 / 11) * 1.15);
  });
});

describe("a node that joins", () => {
  test("is inserted into preference lists without changing the order of the others", async () => {
    await fc.assert(
      fc.property(nodes, fc.uuid(), fc.array(hex, { minLength: 1, maxLength: 20 }), (placed, uuid, keys) => {
        fc.pre(!placed.some((each) => each.uuid === uuid));
        const before = new Ring(placed);
        const after = new Ring([...placed, { uuid, points: 16 }]);
        for (const key of [...keys, ...nearPoints(placed)].map(keyOfHex)) {
          expect(after.order(key).filter((each) => each !== uuid)).toEqual(before.order(key));
        }
      }),
      { numRuns: 40 },
    );
  });

  test.each([2, 5, 10, 20])("receives about 1/n of the keys, from %p nodes on", (count) => {
    const random = new SeededRandom(count);
    const placed = Array.from({ length: count }, () => ({
      uuid: random.uuid(),
      points: DEFAULT_POINTS,
    }));
    const newcomer = { uuid: random.uuid(), points: DEFAULT_POINTS };
    const before = new Ring(placed);
    const after = new Ring([...placed, newcomer]);
    const keys = Array.from({ length: 10_000 }, (_, i): Key => keyOfHex(sha1(`key ${i}`)));
    const moved = keys.filter((key) => before.order(key)[0] !== after.order(key)[0]);
    expect(moved.every((key) => after.order(key)[0] === newcomer.uuid)).toBe(true);
    const share = moved.length / keys.length;
    expect(share).toBeGreaterThan(0.75 / (count + 1));
    expect(share).toBeLessThan(1.25 / (count + 1));
  });
});

test("a preference list is computed once and then reused", () => {
  const ring = new Ring([
    { uuid: "a", points: 4 },
    { uuid: "b", points: 4 },
  ]);
  const key = keyOfHex(sha1("some key"));
  expect(ring.order(key)).toBe(ring.order(key));
});

describe("the preference lists are those of version 0.8.0", () => {
  /** The ring as that version defined it, without any optimisation. */
  function referenceRing(placed: readonly PlacedNode[]): (position: string) => string[] {
    const points = placed
      .flatMap(({ uuid, points }) => Array.from({ length: points }, (_, i) => `${sha1(`${uuid}${i}`)}${uuid}`))
      .sort();
    const zones = new Map(placed.map(({ uuid, zone }) => [uuid, zone]));
    return (position) => {
      const next = Math.max(
        0,
        points.findIndex((point) => point.slice(0, 40) > position),
      );
      const clockwise = [...points.slice(next), ...points.slice(0, next)];
      const order = [...new Set(clockwise.map((point) => point.slice(40)))];
      if (!placed.every(({ zone }) => zone)) return order;
      const rankInZone = (uuid: string) => order.filter((other) => zones.get(other) === zones.get(uuid)).indexOf(uuid);
      const ranks = new Map(order.map((uuid) => [uuid, rankInZone(uuid)]));
      return order.toSorted((a, b) => (ranks.get(a) as number) - (ranks.get(b) as number));
    };
  }

  test("with any weights, equal points, and complete or incomplete zones", async () => {
    const zoneNames = fc.array(fc.constantFrom("a", "b", "c", "d", ""), { minLength: 1, maxLength: 5 });
    await fc.assert(
      fc.property(nodes, zoneNames, fc.array(hex, { maxLength: 10 }), (unzoned, zones, random) => {
        const placed = unzoned.map((each, i) => ({ ...each, zone: zones[i % zones.length] }));
        const positions = [...random, ...nearPoints(placed), "0".repeat(40), "f".repeat(40)];
        const ring = new Ring(placed);
        expect(positions.map((position) => ring.order(keyOfHex(position)))).toEqual(
          positions.map(referenceRing(placed)),
        );
      }),
      { seed: 135, numRuns: 40 },
    );
  });

  test("where two points differ only after their first 32 bits", () => {
    const placed = ["node127630-", "node147126-", "other"].map((uuid) => ({ uuid, points: 1 }));
    expect(sha1("node127630-0").slice(0, 8)).toBe(sha1("node147126-0").slice(0, 8));
    const positions = nearPoints(placed);
    const ring = new Ring(placed);
    expect(positions.map((position) => ring.order(keyOfHex(position)))).toEqual(positions.map(referenceRing(placed)));
  });

  test("in a ring of 1,000 nodes, which keeps only some of its lists", () => {
    const random = new SeededRandom(135);
    const placed = Array.from({ length: 1_000 }, () => ({ uuid: random.uuid(), points: 4 }));
    const ring = new Ring(placed);
    const positions = Array.from({ length: 10 }, (_, i) => sha1(`key ${i}`));
    const orders = () => positions.map((position) => ring.order(keyOfHex(position)));
    const first = orders();
    expect(first).toEqual(positions.map(referenceRing(placed)));
    expect(ring.segments().every(({ order }) => order.length === 1_000)).toBe(true);
    expect(orders()).toEqual(first);
    expect(orders()[0]).not.toBe(first[0]);
  });
});

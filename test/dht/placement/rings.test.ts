import { keyOfBytes } from "../../../src/core/key.ts";
import { Ring, Rings } from "../../../src/dht/placement/ring.ts";

const nodes = (...uuids: string[]) => uuids.map((uuid) => ({ uuid, points: 16 }));
const KEYS = Array.from({ length: 50 }, (_, i) => keyOfBytes(Buffer.from(`${i}`)));
const orders = (ring: Pick<Ring, "order">) => KEYS.map((key) => ring.order(key));

test("returns the same ring for the same nodes, in any order and after other lists", () => {
  const rings = new Rings();
  const first = rings.of(nodes("a", "b", "c"));
  expect(rings.of(nodes("a", "b")).ring).not.toBe(first.ring);
  const again = rings.of(nodes("c", "a", "b"));
  expect(again.ring).toBe(first.ring);
  expect(again.digest).toBe(first.digest);
});

test("returns the right ring for each list, even after an earlier one was evicted", () => {
  const rings = new Rings();
  const lists = [
    nodes("a"),
    nodes("a", "b"),
    nodes("a", "b", "c"),
    nodes("b", "c"),
    nodes("c", "d"),
    nodes("a", "b", "c", "d"),
    [...nodes("a", "b"), { uuid: "c", points: 32 }],
  ];
  for (let round = 0; round < 2; round++) {
    for (const list of lists) expect(orders(rings.of(list).ring)).toEqual(orders(new Ring(list)));
  }
  expect(new Set(lists.map((list) => rings.of(list).digest)).size).toBe(lists.length);
});

test("does not evict the ring in use when other lists are requested", () => {
  const rings = new Rings();
  const used = rings.of(nodes("a", "b")).ring;
  for (let i = 0; i < 20; i++) {
    rings.of(nodes("a", "b", `other${i}`));
    expect(rings.of(nodes("a", "b")).ring).toBe(used);
  }
});

test.each([
  [3, true],
  [4, false],
])("after %i other lists, a ring is still cached: %s", (count, isKept) => {
  const rings = new Rings();
  const { ring } = rings.of(nodes("a"));
  for (let i = 0; i < count; i++) rings.of(nodes(`b${i}`));
  expect(rings.of(nodes("a")).ring === ring).toBe(isKept);
});

test("nodes of all versions compute the same digest, with and without zones", () => {
  const lists = [nodes("b", "a"), [{ uuid: "a", points: 1, zone: "z" }]];
  expect(lists.map((list) => `sha1:${new Rings().of(list).digest}`)).toEqual(
    ["a 16\nb 16", "a 1 z"].map((text) => keyOfBytes(Buffer.from(text))),
  );
});

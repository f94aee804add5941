import { keyOfHex } from "../../../src/core/key.ts";
import { Ring } from "../../../src/dht/placement/ring.ts";
import type { PlacementTable } from "../../../src/dht/placement/table.ts";
import {
  firstKey,
  givenTable,
  idOf,
  isFor,
  isLater,
  makeTables,
  movesBetween,
  parseTable,
  uuidsIn,
} from "../../../src/dht/placement/table.ts";
import { TablePlacement } from "../../../src/dht/placement/table-placement.ts";
import { outcomeOf } from "../../support/fakes/stub.ts";

const NODES = ["a", "b", "c"].map((uuid) => ({ uuid, points: 4 }));
const TABLE: PlacementTable = { version: 3, copies: 2, nodes: NODES, partitions: Array(4_096).fill([2, 0]) };
const many = (count: number) => Array.from({ length: count }, (_, i) => ({ uuid: `n${i}`, points: 1 }));
const withFirst = (owners: unknown) => ({ partitions: [owners, ...TABLE.partitions.slice(1)] });
const withNode = (fields: object) => ({ nodes: [...NODES, { uuid: "d", points: 1, ...fields }] });
const withOwners = (count: number) => ({ nodes: many(count), ...withFirst([...Array(count).keys()]) });

test.each<[string, object, object]>([
  ["a version of at least 0", { version: 0 }, { version: -1 }],
  ["a whole version", { version: 2 }, { version: 1.5 }],
  ["at least one copy", { copies: 1 }, { copies: 0 }],
  ["at most 100 copies", { copies: 100 }, { copies: 101 }],
  ["at most 1,000 nodes", { nodes: many(1_000) }, { nodes: many(1_001) }],
  ["weights up to 4,096", withNode({ points: 4_096 }), withNode({ points: 4_097 })],
  ["a UUID for each node", withNode({}), withNode({ uuid: 1 })],
  ["names as zones", withNode({ zone: "z" }), withNode({ zone: 1 })],
  ["4,096 partitions", {}, { partitions: TABLE.partitions.slice(1) }],
  ["at most 100 owners of a partition", withOwners(100), withOwners(101)],
  ["different owners", withFirst([0, 1]), withFirst([1, 1])],
  ["known owners", withFirst([2]), withFirst([3])],
  ["numbers as owners", withFirst([]), withFirst(["1"])],
])("a table needs %s", (_name, valid, invalid) => {
  expect(JSON.stringify(parseTable({ ...TABLE, ...valid }))).toBe(JSON.stringify({ ...TABLE, ...valid }));
  expect(outcomeOf(() => parseTable({ ...TABLE, ...invalid }))).toBe("BAD_REQUEST");
});

test("tables are ordered by version, then by hash", () => {
  expect(idOf(TABLE)).toMatch(/^3\.[0-9a-f]{8}$/);
  expect(["8.f", "9.a", "9.b", "9.c", "10.a"].filter((id) => isLater(id, "9.b"))).toEqual(["9.c", "10.a"]);
});

test("a table is for the same nodes in any order, with the same number of copies", () => {
  const changes = [{ nodes: NODES.toReversed() }, { copies: 3 }, withNode({})];
  expect(changes.map((change) => isFor(TABLE, { ...TABLE, ...change }))).toEqual([true, false, false]);
});

test("an operator's table loses the nodes that are gone, and only new copies count as moves", () => {
  const nodes = NODES.slice(1);
  const given = givenTable(TABLE, 7, { nodes: nodes.toReversed(), copies: 2 });
  expect(given).toEqual({ version: 7, copies: 2, nodes, partitions: Array(4_096).fill([1]) });
  expect(movesBetween(TABLE, given)).toBe(0);
  expect(movesBetween(given, TABLE)).toBe(4_096);
});

test("the first table follows a version 0 that has the owners of the ring", () => {
  const { current, next } = makeTables(null, TABLE);
  expect(current.version).toBe(0);
  expect(next.version).toBe(1);
  expect(uuidsIn(current)[7]).toEqual(new Ring(NODES).order(firstKey(7)).slice(0, 2));
});

test("a partition has its live owners first, and the last one ends where the first begins", () => {
  const live = NODES.slice(1);
  const from = "fff".padEnd(40, "0");
  const placement = new TablePlacement(new Ring(live), live, TABLE);
  expect(placement.segments().at(-1)).toEqual({ from, to: "0".repeat(40), order: ["c", "b"] });
  expect(placement.order(keyOfHex("f".repeat(40)))).toBe(placement.segments().at(-1)?.order);
});

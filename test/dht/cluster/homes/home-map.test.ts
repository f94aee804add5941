import { keyOfHex } from "../../../../src/core/key.ts";
import { HomeCheck } from "../../../../src/dht/cluster/homes/home-check.ts";
import { HomeMap, type HomePlan, parseHomePlan } from "../../../../src/dht/cluster/homes/home-map.ts";
import { Placements } from "../../../../src/dht/cluster/placements.ts";
import { makeTables } from "../../../../src/dht/placement/table.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";

const random = new SeededRandom(1);
const KEYS = Array.from({ length: 200 }, () => keyOfHex(random.hex(20)));

function planOf(zonesCount = 0, draining: string[] = []): HomePlan {
  const nodes = Array.from({ length: 12 }, (_, i) => ({
    uuid: `n${i}`,
    points: 8,
    zone: zonesCount ? `z${i % zonesCount}` : "",
    store: `s${i}`,
    draining: draining.includes(`n${i}`),
  }));
  return { nodes, table: null, size: 6, leastCount: 2 };
}

const mapOf = (plan: HomePlan) => new HomeMap(plan, new Placements());

test("a home has two nodes of each of three zones, and no draining one", () => {
  const homes = mapOf(planOf(3, ["n0", "n1"]));
  for (const key of KEYS) {
    const numbers = homes.homeOf(key).map((uuid) => Number(uuid.slice(1)));
    expect(numbers.map((i) => i % 3).sort()).toEqual([0, 0, 1, 1, 2, 2]);
    expect(Math.min(...numbers)).toBeGreaterThan(1);
  }
});

test("a plan with a table gives the same homes on a node that has no table", () => {
  const { nodes } = planOf();
  const placed = nodes.slice(0, 4).map(({ uuid, points }) => ({ uuid, points }));
  const plan = { ...planOf(), table: makeTables(null, { nodes: placed, copies: 3 }).next };
  const received = mapOf(parseHomePlan(JSON.parse(JSON.stringify(plan))));
  expect(received.id).toBe(mapOf(plan).id);
  expect(received.id).not.toBe(mapOf(planOf()).id);
  const owners = new Set(KEYS.flatMap((key) => received.homeOf(key).slice(0, 3)));
  expect([...owners].sort()).toEqual(["n0", "n1", "n2", "n3"]);
});

test.each([{ store: "new" }, { points: 9 }, { zone: "z" }, { draining: true }])("%j changes the id", (change) => {
  const plan = planOf();
  const changed = { ...plan, nodes: plan.nodes.map((node, i) => (i === 3 ? { ...node, ...change } : node)) };
  expect(mapOf(changed).id).not.toBe(mapOf(plan).id);
});

test("a check passes once no blob was astray in all comparisons", () => {
  const onPassed = jest.fn();
  const check = new HomeCheck(mapOf(planOf()), onPassed);
  check.noteStrays(new Set(KEYS.slice(0, 2)));
  check.noteStrays(new Set(KEYS.slice(1, 3)));
  expect(check.hasPassed).toBe(false);
  check.noteStrays(new Set(KEYS.slice(2, 4)));
  expect(check.hasPassed).toBe(true);
  expect(onPassed).toHaveBeenCalledTimes(1);
});

import { countZones, spreadReplicas } from "../../../src/dht/placement/failure-domains.ts";

/** The letter of a drive is its machine. */
const ORDER = ["a1", "b1", "c1", "b2", "a2", "b3"].map((name) => ({ name, uuid: name, zone: name.charAt(0) }));

function choose(full: string, order = ORDER) {
  const { chosen } = spreadReplicas(order, ({ name }) => !full.includes(name), 3);
  return { chosen: chosen.map(({ name }) => name).join(" "), zoneCount: countZones(chosen) };
}

test.each([
  { full: "", chosen: "a1 b1 c1", zoneCount: 3 },
  { full: "a1", chosen: "b1 c1 a2", zoneCount: 3 },
  { full: "c1", chosen: "a1 b1 b2", zoneCount: 2 },
  { full: "a1 a2 c1", chosen: "b1 b2 b3", zoneCount: 1 },
])("with the full drives [$full], the replicas go to $chosen", ({ full, ...expected }) => {
  expect(choose(full)).toEqual(expected);
});

test("zones don't change the order until all nodes have one", () => {
  expect(choose("a1", [...ORDER, { name: "d1", uuid: "d1", zone: "" }]).chosen).toBe("b1 c1 b2");
});

test("making a node eligible never causes a further node to be considered", () => {
  const consideredWith = (eligibleBits: number) =>
    spreadReplicas(ORDER, (node) => (eligibleBits & (1 << ORDER.indexOf(node))) !== 0, 3).considered;
  for (let bits = 0; bits < 2 ** ORDER.length; bits++) {
    for (const added of ORDER.keys()) {
      expect(consideredWith(bits)).toEqual(expect.arrayContaining(consideredWith(bits | (1 << added))));
    }
  }
});

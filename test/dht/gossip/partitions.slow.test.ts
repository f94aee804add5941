import { GossipSimulator, type SimulatedNode } from "../../support/gossip/gossip-simulator.ts";

const SEEDS = [1, 2, 3];
const MINUTE_MS = 60_000;

type Nodes = [SimulatedNode, SimulatedNode, SimulatedNode, SimulatedNode, SimulatedNode];
type Cut = (from: SimulatedNode, to: SimulatedNode) => boolean;

function cluster(seed: number) {
  const sim = new GossipSimulator({ seed, profile: "lan" });
  const nodes = sim.ready(5) as Nodes;
  sim.run(6_000);
  for (const node of nodes) sim.keepSeeds(node, nodes.slice(0, 3));
  return { sim, nodes };
}

/**
 * Returns how often a node changed between alive and dead as one node sees it. These changes move
 * data, suspicions do not.
 */
function flaps(sim: GossipSimulator, node: SimulatedNode, sinceMs: number): number {
  return sim.seen.filter(
    ({ by, atMs, event }) =>
      by === node.name &&
      atMs >= sinceMs &&
      (event.kind === "dead" || event.kind === "joined" || event.kind === "left"),
  ).length;
}

describe.each(SEEDS)("seed %i", (seed) => {
  const oneWay: Array<[string, (nodes: Nodes) => Cut]> = [
    [
      "one node cannot send to one other",
      ([a, b]) =>
        (from, to) =>
          from === a && to === b,
    ],
    [
      "two nodes cannot reach each other",
      ([a, b]) =>
        (from, to) =>
          [from, to].every((n) => n === a || n === b),
    ],
    ["no node can reach the next one in a ring", (nodes) => (from, to) => nodes[(nodes.indexOf(from) + 1) % 5] === to],
  ];
  test.each(oneWay)("no member dies in a partial partition, thanks to indirect probes: %s", (_name, cutOf) => {
    const { sim, nodes } = cluster(seed);
    sim.setCut(cutOf(nodes));
    const startMs = sim.nowMs;
    sim.run(10 * MINUTE_MS);
    for (const node of nodes) expect(flaps(sim, node, startMs)).toBeLessThanOrEqual(10);
    sim.heal();
    expect(sim.runUntil(() => sim.agreeOn(nodes), 2 * MINUTE_MS)).toBeLessThan(30_000);
  });

  test("a node that receives nothing, but can send, changes its state at most once a minute, and recovers with the network", () => {
    const { sim, nodes } = cluster(seed);
    const deaf = nodes[4];
    sim.setCut((_from, to) => to === deaf);
    const startMs = sim.nowMs;
    sim.run(10 * MINUTE_MS);
    for (const node of nodes.slice(0, 4)) expect(flaps(sim, node, startMs)).toBeLessThanOrEqual(10);
    sim.heal();
    expect(sim.runUntil(() => sim.agreeOn(nodes), 2 * MINUTE_MS)).toBeLessThan(30_000);
  });

  test("a node that cannot send is dead for the others, and recovers with the network", () => {
    const { sim, nodes } = cluster(seed);
    const mute = nodes[4];
    sim.setCut((from) => from === mute);
    const startMs = sim.nowMs;
    sim.run(5 * MINUTE_MS);
    for (const node of nodes.slice(0, 4)) {
      expect(node.swim.member(mute.name)?.state ?? "forgotten").not.toBe("alive");
      expect(flaps(sim, node, startMs)).toBeLessThanOrEqual(5);
    }
    sim.heal();
    expect(sim.runUntil(() => sim.agreeOn(nodes), 2 * MINUTE_MS)).toBeLessThan(30_000);
  });
});

import type { Encryption } from "../../../src/dht/gossip/wire/encryption-mode.ts";
import { ClusterNetwork, type NetworkNode, statesSeenBy } from "../../support/gossip/cluster-network.ts";

let network: ClusterNetwork;
beforeEach(() => {
  network = new ClusterNetwork();
});
afterEach(() => network.stop());

async function clusterOf(...encryptions: readonly Encryption[]): Promise<NetworkNode[]> {
  const nodes: NetworkNode[] = [];
  for (const [i, encryption] of encryptions.entries()) {
    const seeds = nodes.slice(0, 1).map(({ gossipAddress }) => gossipAddress);
    nodes.push(await network.node({ uuid: `n${i}`, seeds, encryption }));
  }
  return nodes;
}

const aliveSeenBy = (node: NetworkNode) =>
  Object.values(statesSeenBy(node)).filter((state) => state === "alive").length;

describe("CASK_GOSSIP_ENCRYPTION=accept, used to change from unencrypted to encrypted gossip,", () => {
  const steps: Encryption[][] = [
    ["false", "accept", "false"],
    ["accept", "false", "accept"],
    ["accept", "accept", "accept"],
    ["accept", "true", "accept"],
    ["true", "accept", "true"],
  ];
  test.each(steps.map((step) => [step.join(", "), step] as const))(
    "keeps one cluster without dead members in %s",
    async (_name, step) => {
      const nodes = await clusterOf(...step);
      await network.until("all nodes have joined", 20_000, () => nodes.every((node) => aliveSeenBy(node) === 2));
      for (let second = 0; second < 60; second++) {
        await network.pass(1_000);
        for (const node of nodes) expect(aliveSeenBy(node)).toBe(2);
      }
    },
  );
});

test("nodes with and without encryption ignore each other's messages", async () => {
  const nodes = await clusterOf("true", "false");
  await network.pass(30_000);
  expect(nodes.map(aliveSeenBy)).toEqual([0, 0]);
});

test("a member without the secret is ignored when gossip is unencrypted, as by Go nodes", async () => {
  const a = await network.node({ uuid: "a", encryption: "false" });
  const stranger = await network.node({
    uuid: "x",
    seeds: [a.gossipAddress],
    encryption: "false",
    secret: "another one",
  });
  await network.pass(10_000);
  expect([statesSeenBy(a), statesSeenBy(stranger)]).toEqual([{}, {}]);
});

describe("a change of the secret as described in the README", () => {
  const former = "the former secret";
  const next = "the next secret";
  const steps: Array<[string, { secret: string; oldSecret?: string }, { secret: string; oldSecret?: string }]> = [
    ["first", { secret: former }, { secret: former, oldSecret: next }],
    ["second", { secret: former, oldSecret: next }, { secret: next, oldSecret: former }],
    ["third", { secret: next, oldSecret: former }, { secret: next }],
  ];
  test.each(steps)("keeps old and new nodes in one cluster in the %s step", async (_name, before, after) => {
    const a = await network.node({ uuid: "a", ...before });
    const b = await network.node({ uuid: "b", seeds: [a.gossipAddress], ...after });
    await network.until("the nodes have joined", 5_000, () => aliveSeenBy(a) === 1 && aliveSeenBy(b) === 1);
    await network.pass(30_000);
    expect(aliveSeenBy(a)).toBe(1);
    expect(aliveSeenBy(b)).toBe(1);
  });

  test("splits the cluster if the first step is left out", async () => {
    const a = await network.node({ uuid: "a", secret: former });
    const b = await network.node({ uuid: "b", seeds: [a.gossipAddress], secret: next, oldSecret: former });
    await network.pass(20_000);
    expect(aliveSeenBy(a)).toBe(0);
    expect(aliveSeenBy(b)).toBe(0);
  });
});

import { OtherClusters } from "../../../src/dht/cluster/other-cluster.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { nodeInfoOf } from "../../support/gossip/node-infos.ts";

const production = { uuid: "p", base_url: "http://p", store: "volume p", has_data: true };
const test = { uuid: "t", base_url: "http://t", store: "volume t", has_data: true };
const neighborWith = (store: string) => [{ uuid: "n", base_url: "http://n", store, replication: 1 }];
const inCluster = (cluster: string) => ({ layout: { cluster, quorums: "majority", may_merge: false } });

it.each([
  ["refuses a cluster with other volumes", {}, {}, true],
  ["accepts a node without data", {}, { has_data: false }, false],
  ["accepts a node that a member of this one knows", { neighbors: neighborWith("volume t") }, {}, false],
  [
    "accepts a node that has known the same member",
    { neighbors: neighborWith("x") },
    { neighbors: neighborWith("x") },
    false,
  ],
  ["refuses a node that only names this one as its neighbor", {}, { seeds: ["http://p"] }, true],
  ["accepts a node if both name each other", { seeds: ["http://t"] }, { seeds: ["http://p"] }, false],
  ["accepts a node with the same cluster id", inCluster("a"), inCluster("a"), false],
  [
    "refuses another cluster that only a distributed command line names",
    { seeds: ["http://t"], ...inCluster("a") },
    { seeds: ["http://p"], ...inCluster("b") },
    true,
  ],
])("%s", (_, own, other, isRefused) => {
  const clusters = new OtherClusters(new ManualClock());
  const refusal = clusters.refusalOf(
    nodeInfoOf("t", { ...test, ...other }),
    nodeInfoOf("p", { ...production, ...own }),
  );
  expect(refusal !== null).toBe(isRefused);
  expect(clusters.shown()).toHaveLength(isRefused ? 1 : 0);
});

it("a refusal is new once, and shown for a minute", async () => {
  const clock = new ManualClock();
  const clusters = new OtherClusters(clock);
  const refuse = () => clusters.refusalOf(nodeInfoOf("t", test), nodeInfoOf("p", production));
  expect(refuse()?.isNew).toBe(true);
  expect(refuse()?.isNew).toBe(false);
  await clock.advance(59_999);
  expect(clusters.shown()).toEqual([expect.stringContaining("http://t belongs to another cluster")]);
  await clock.advance(1);
  expect(clusters.shown()).toEqual([]);
});

it("remembers 1,000 refusals", () => {
  const clusters = new OtherClusters(new ManualClock());
  for (let i = 0; i <= 1_000; i++)
    clusters.refusalOf(nodeInfoOf(`t${i}`, { has_data: true }), nodeInfoOf("p", production));
  expect(clusters.shown()).toHaveLength(1_000);
});

it.each([
  ["t:1", false],
  ["x:1", true],
])("a neighbor may be named by its gossip address: %s", (seed, isRefused) => {
  const other = nodeInfoOf("t", { ...test, gossip_address: "t:1", seeds: ["p:1"] });
  const own = nodeInfoOf("p", { ...production, gossip_address: "p:1", seeds: [seed] });
  expect(new OtherClusters(new ManualClock()).refusalOf(other, own) !== null).toBe(isRefused);
});

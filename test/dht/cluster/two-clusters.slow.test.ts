import { KnownMembers } from "../../../src/dht/cluster/known-members.ts";
import { IncomingChanges } from "../../../src/model/metadata/replication/incoming-changes.ts";
import { stub } from "../../support/fakes/stub.ts";
import { ClusterNetwork, type NetworkNode, statesSeenBy } from "../../support/gossip/cluster-network.ts";
import { nodeInfoOf } from "../../support/gossip/node-infos.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

let network: ClusterNetwork;
afterEach(() => network?.stop());

/** Production and test, with two nodes each. */
async function twoClusters() {
  network = new ClusterNetwork();
  const start = (uuid: string, seed: string) => network.node({ uuid, seeds: [`http://${seed}`], hasData: true });
  const p0 = await start("p0", "p1");
  const p1 = await start("p1", "p0");
  const t0 = await start("t0", "t1");
  const t1 = await start("t1", "t0");
  await network.pass(2_000);
  return { p0, p1, t0, t1 };
}

const membersOf = (...nodes: NetworkNode[]) => nodes.map((node) => Object.keys(statesSeenBy(node)).sort().join(" "));
const noticesOf = (node: NetworkNode) => node.cluster.otherClusters.shown().join();

describe.each(["url", "gossipAddress"] as const)("with neighbors given by %s", (by) => {
  test("an empty node that names two clusters joins one, and both sides keep reporting the other", async () => {
    const { p0, p1, t0, t1 } = await twoClusters();
    const x = await network.node({ uuid: "x", seeds: [t0[by], p0[by]] });
    await network.pass(70_000);
    expect([
      ["p1", "p0", "t1 x", "t0 x", "t0 t1"],
      ["p1 x", "p0 x", "t1", "t0", "p0 p1"],
    ]).toContainEqual(membersOf(p0, p1, t0, t1, x));
    expect(Object.values(statesSeenBy(x))).toEqual(["alive", "alive"]);
    for (const node of [x, x.cluster.member("t0") ? p0 : t0]) expect(noticesOf(node)).toContain("another cluster");
  });

  test("a node that is still empty stays in its cluster after a restart, when only the other one responds", async () => {
    const { p0, p1, t0, t1 } = await twoClusters();
    const first = await network.node({ uuid: "x", seeds: [t0[by]] });
    await network.pass(2_000);
    await network.kill(first);
    const x = await network.node({ uuid: "x", seeds: [t0[by], p0[by]], known: first.saved, haveData: first.haveData });
    network.partition([t0, t1], [p0, p1, x]);
    await network.pass(5_000);
    expect(membersOf(p0, p1, x)).toEqual(["p1", "p0", "t0 t1"]);
  });

  test("a node with a new disk that has joined the wrong cluster is refused by its own", async () => {
    const { p0, p1, t0, t1 } = await twoClusters();
    await network.kill(p1);
    const x = await network.node({ uuid: "p1", store: "new", seeds: [t0[by], p0[by]] });
    network.partition([p0], [t0, t1, x]);
    await network.pass(3_000);
    network.partition();
    await network.pass(20_000);
    expect([statesSeenBy(p0), ...membersOf(x, t0)]).toEqual([{ p1: "dead" }, "t0 t1", "p1 t1"]);
    expect(noticesOf(p0)).toContain("http://p1 has joined the wrong one with a new disk");
  });
});

test("a cluster does not learn the members of an empty node that joins another one", async () => {
  const { p0, t0 } = await twoClusters();
  const y = await network.node({ uuid: "y" });
  const x = await network.node({ uuid: "x", seeds: [t0.url, p0.url] });
  await x.heartbeat.meet(y.url);
  await network.pass(15_000);
  expect(membersOf(p0)).toEqual(["p1"]);
});

test("two empty nodes that are added together join at once, also if one of them gets an upload", async () => {
  const { p0, p1 } = await twoClusters();
  const x = await network.node({ uuid: "x", seeds: [p0.url, p1.url] });
  const options = { uuid: "y", seeds: [x.url], hasData: false };
  await network.node(options);
  await network.pass(500);
  expect(x.cluster.member("p0")).toBeDefined();
  options.hasData = true;
  await network.pass(3_000);
  expect(statesSeenBy(p0)).toEqual({ p1: "alive", x: "alive", y: "alive" });
});

test("members whose volumes are all new accept each other, unlike other nodes with their UUIDs", async () => {
  const { p0, p1 } = await twoClusters();
  const [own, other] = [p0, p1].map(({ cluster }) => ({
    ...cluster.nodeInfo(),
    store: `new ${cluster.uuid}`,
    incomplete: true,
    seeds: [],
  }));
  const refusalOf = (changes: object) => p0.cluster.otherClusters.refusalOf({ ...other!, ...changes }, own!);
  expect(refusalOf({})).toBeNull();
  for (const changes of [{ base_url: "http://elsewhere" }, { incomplete: false }])
    expect(refusalOf(changes)?.why).toContain("another cluster");
});

test("names of a dead member are stored unless it responds from another cluster", async () => {
  const { p0, p1, t0 } = await twoClusters();
  await network.kill(p1);
  await network.pass(15_000);
  const stored: unknown[] = [];
  const apply = async (parts: AsyncIterable<unknown>) => {
    for await (const part of parts) stored.push(part);
  };
  const assertSameCluster = (uuid: string) => p0.heartbeat.assertSameCluster(uuid);
  const incoming = new IncomingChanges(
    stub({ metastore: { apply, backlog: {} }, assertSameCluster, clock: network.clock }),
  );
  const fetch = () => incoming.store("p1", (use) => use(stub([{ versions: [] }]), () => undefined));
  await fetch();
  const x = await network.node({ uuid: "p1", store: "new" });
  await x.heartbeat.meet(t0.url);
  await expect(fetch()).rejects.toMatchObject({ code: "OTHER_CLUSTER" });
  expect(stored).toEqual([{ versions: [] }]);
});

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

test("members.json records that the members have data", async () => {
  const known = { members: [], forgotten: [], leastReplicas: 1, haveData: true };
  const folder = await folders.make();
  await new KnownMembers(folder).save(known);
  expect(await new KnownMembers(folder).load()).toEqual(known);
});

test.each(["url", "gossipAddress"] as const)("a node of version 0.10 that joins by %s counts as down", async (by) => {
  network = new ClusterNetwork();
  const current = await network.node({ uuid: "current", seeds: [] });
  network.version = "0.10.0";
  await network.node({ uuid: "old", seeds: [current[by]] });
  await network.pass(20_000);
  expect(current.cluster.view().node("old")).toMatchObject({ version: "0.10.0", live: false, writeable: false });
});

test.each([true, false])("a node with data counts a later node of 0.10 only if it is a seed: %s", async (isSeed) => {
  const { p0 } = await twoClusters();
  const old = nodeInfoOf("old", { version: "0.10.0" });
  const own = { ...p0.cluster.nodeInfo(), seeds: isSeed ? [old.base_url] : [] };
  expect(own.has_data).toBe(true);
  jest.spyOn(p0.cluster, "nodeInfo").mockReturnValue(own);
  await p0.cluster.observedTooOld(old);
  expect(p0.cluster.member("old")?.state).toBe(isSeed ? "dead" : undefined);
});

test.each(["url", "gossipAddress"] as const)("a node that finds only version 0.10 by %s does not join", async (by) => {
  network = new ClusterNetwork();
  network.version = "0.10.0";
  const old = await network.node({ uuid: "old", seeds: [] });
  network.version = "0.11.0";
  const current = await network.node({ uuid: "current", seeds: [old[by]] });
  await network.pass(20_000);
  expect(current.cluster.joined).toBe(false);
});

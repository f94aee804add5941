import { Heartbeat } from "../../../src/dht/cluster/heartbeat.ts";
import type { NodeInfo } from "../../../src/dht/peer/protocol.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { ClusterNetwork, type NetworkNode, statesSeenBy } from "../../support/gossip/cluster-network.ts";
import { nodeInfoOf } from "../../support/gossip/node-infos.ts";

let network: ClusterNetwork;
beforeEach(() => {
  network = new ClusterNetwork();
});
afterEach(() => network.stop());

const aliveSeenBy = (node: NetworkNode) =>
  Object.values(statesSeenBy(node)).filter((state) => state === "alive").length;

/** "a" has no seeds, and the others have "a" as their seed. */
async function clusterOf(...uuids: string[]): Promise<NetworkNode[]> {
  const nodes: NetworkNode[] = [];
  for (const uuid of uuids) nodes.push(await network.node({ uuid, seeds: uuid === "a" ? [] : ["http://a"] }));
  await network.until("all nodes have joined", 5_000, () =>
    nodes.every((node) => aliveSeenBy(node) === nodes.length - 1),
  );
  return nodes;
}

test("nodes that know one member discover all members and stay alive", async () => {
  const nodes = await clusterOf("a", "b", "c", "d");
  await network.pass(20_000);
  for (const node of nodes) {
    expect(node.cluster.joined).toBe(true);
    expect(Object.values(statesSeenBy(node))).toEqual(["alive", "alive", "alive"]);
  }
});

test("the cluster view follows gossip when a member becomes read-only, dies and returns", async () => {
  const [a, b] = (await clusterOf("a", "b", "c")) as [NetworkNode, NetworkNode, NetworkNode];
  expect(a.cluster.view().node("b")).toMatchObject({ live: true, writeable: true });
  await network.kill(b);
  await network.until("b is suspect", 5_000, () => statesSeenBy(a)["b"] === "suspect");
  expect(a.cluster.view().node("b")).toMatchObject({ live: true, suspect: true });
  await network.until("b is dead", 20_000, () => statesSeenBy(a)["b"] === "dead");
  expect(a.cluster.view().node("b")).toMatchObject({ live: false, writeable: false });
  const again = await network.node({ uuid: "b", seeds: ["http://a"] });
  // With another gossip address, like a restarted container.
  await network.until("b is alive again", 5_000, () => statesSeenBy(a)["b"] === "alive");
  expect(again.refusals).toEqual([]);
  expect(again.cluster.joined).toBe(true);
});

test("a node that shuts down leaves the cluster within a second, and is not contacted again", async () => {
  const [a, b, c] = (await clusterOf("a", "b", "c")) as [NetworkNode, NetworkNode, NetworkNode];
  void b.gossip.leave(1_500);
  await network.until("both have detected the conflict", 1_000, () =>
    [a, c].every((node) => statesSeenBy(node)["b"] === "left"),
  );
  await network.kill(b);
  network.requests.length = 0;
  await network.pass(30_000);
  expect(network.requests.filter((request) => request.endsWith("> http://b"))).toEqual([]);
  expect(statesSeenBy(a)["b"]).toBe("left");
});

test("a newly joined member is asked before a 404, even before gossip reports it", async () => {
  const a = await network.node({ uuid: "a" });
  const b = await network.node({ uuid: "b" });
  await a.heartbeat.meet("http://b");
  expect(a.cluster.view().nodes.map(({ uuid }) => uuid)).toEqual(["a", "b"]);
  expect(a.saved).toMatchObject([{ uuid: "b", baseUrl: "http://b" }]);
  expect(b.cluster.members()).toHaveLength(0); // it has responded, but sent no request
});

test("a node detects that it contacted itself", async () => {
  const a = await network.node({ uuid: "a", seeds: ["http://a"] });
  expect(await a.heartbeat.meet("http://a")).toBeNull();
  await network.pass(5_000);
  expect(a.cluster.members()).toEqual([]);
  expect(a.refusals).toEqual([]);
});

test("a node with another secret neither receives nor changes anything", async () => {
  const [a] = (await clusterOf("a", "b")) as [NetworkNode];
  const stranger = await network.node({ uuid: "x", seeds: [a.gossipAddress], secret: "another secret" });
  await network.pass(20_000);
  expect(statesSeenBy(stranger)).toEqual({});
  expect(stranger.gossip.members()).toHaveLength(1);
  expect(statesSeenBy(a)).toEqual({ b: "alive" });
});

describe("of two processes with one UUID,", () => {
  test("the second is refused and the first continues", async () => {
    const [a, b] = (await clusterOf("a", "b")) as [NetworkNode, NetworkNode];
    const second = await network.node({ uuid: "b", url: "http://b-again", seeds: ["http://a"] });
    await network.until("it is refused", 3_000, () => second.refusals.length > 0);
    expect(second.refusals[0]).toMatchObject({ code: "UUID_IN_USE", message: expect.stringContaining("http://b") });
    expect(second.cluster.joined).toBe(false);
    expect(b.refusals).toEqual([]);
    expect(b.cluster.isWriteable).toBe(true);
    expect(a.cluster.member("b")?.nodeInfo.base_url).toBe("http://b");
  });

  test("the second is refused even if it knows only a gossip address", async () => {
    const [a, b] = (await clusterOf("a", "b")) as [NetworkNode, NetworkNode];
    const second = await network.node({ uuid: "b", url: "http://b-again", seeds: [a.gossipAddress] });
    await network.until("it is refused", 5_000, () => second.refusals.length > 0);
    expect(b.refusals).toEqual([]);
    expect(b.cluster.isWriteable).toBe(true);
  });

  test("the one that started later is refused, whichever contacts the other", async () => {
    for (const [caller, called] of [
      [0, 1],
      [1, 0],
    ] as const) {
      const first = await network.node({ uuid: "x", url: "http://x0", seeds: ["http://nobody"] });
      await network.clock.advance(10);
      const second = await network.node({ uuid: "x", url: "http://x1", seeds: ["http://nobody"] });
      await [first, second][caller]?.heartbeat.meet(`http://x${called}`).catch(() => undefined);
      expect(first.refusals).toEqual([]);
      expect(second.refusals).toEqual([expect.objectContaining({ code: "UUID_IN_USE" })]);
    }
  });

  test("both are read-only and report it after a partition, until one of them stops", async () => {
    const a = await network.node({ uuid: "a" });
    const c = await network.node({ uuid: "c" });
    const one = await network.node({ uuid: "x", url: "http://x1", seeds: ["http://a"] });
    const two = await network.node({ uuid: "x", url: "http://x2", seeds: ["http://c"] });
    network.partition([a, one], [c, two]);
    await network.until("each has joined", 5_000, () => one.cluster.joined && two.cluster.joined);
    expect(one.cluster.isWriteable).toBe(true);
    expect(two.cluster.isWriteable).toBe(true);
    network.partition();
    await a.join.joinNow({ kind: "url", url: "http://c" });
    await network.until(
      "both have detected the conflict",
      30_000,
      () => !one.cluster.isWriteable && !two.cluster.isWriteable,
    );
    for (const node of [one, two]) {
      expect(node.refusals).toEqual([]);
      expect(node.cluster.isWriteable).toBe(false);
      expect(node.cluster.view().ownNode.writeable).toBe(false);
    }
    await network.kill(two);
    await network.until("the remaining node is writeable again", 120_000, () => one.cluster.isWriteable);
    expect(one.refusals).toEqual([]);
  }, 60_000);

  test("the second is accepted if it is a restart of the first", async () => {
    const [, b] = (await clusterOf("a", "b")) as [NetworkNode, NetworkNode];
    await network.kill(b);
    await network.clock.advance(10);
    const again = await network.node({ uuid: "b", seeds: ["http://a"] });
    await network.until("it has joined", 5_000, () => again.cluster.joined);
    expect(again.refusals).toEqual([]);
  });
});

describe("a replaced disk under a known UUID", () => {
  test("is reported to the node, which then counts as rebuilding", async () => {
    const [a, b] = (await clusterOf("a", "b")) as [NetworkNode, NetworkNode];
    expect(b.incomplete).toBe(false);
    await network.kill(b);
    await network.clock.advance(10);
    const wiped = await network.node({ uuid: "b", store: "a-new-one", seeds: ["http://a"] });
    await network.until("it has joined", 5_000, () => wiped.cluster.joined);
    expect(wiped.incomplete).toBe(true);
    await network.until("a reports b as rebuilding", 60_000, () => a.cluster.member("b")?.nodeInfo.incomplete === true);
    expect(a.saved).toMatchObject([{ uuid: "b", store: "a-new-one" }]);
  });

  test("is reported even to a node that joined by a gossip address, before it counts as joined", async () => {
    const [a, b] = (await clusterOf("a", "b")) as [NetworkNode, NetworkNode];
    await network.kill(b);
    await network.clock.advance(10);
    const wiped = await network.node({ uuid: "b", store: "a-new-one", seeds: [a.gossipAddress] });
    await network.until("it has joined", 5_000, () => wiped.cluster.joined);
    expect(wiped.incomplete).toBe(true);
  });
});

describe("a replaced disk is reported to the node", () => {
  async function wipedWhileDown(seeds: (a: NetworkNode) => string[]): Promise<[NetworkNode, NetworkNode]> {
    const [a, b] = (await clusterOf("a", "b")) as [NetworkNode, NetworkNode];
    await network.kill(b);
    await network.clock.advance(10);
    network.losesAnswers = true;
    return [a, await network.node({ uuid: "b", store: "a-new-one", seeds: seeds(a) })];
  }

  test('even if the first responses are lost; until then "absent" from it means "unknown"', async () => {
    const [a, wiped] = await wipedWhileDown((node) => [node.gossipAddress]);
    const storeOf = () => a.cluster.member("b")?.nodeInfo.store;
    await network.until("a sees the new volume id", 60_000, () => storeOf() === "a-new-one");
    await network.pass(10_000);
    expect(wiped.incomplete).toBe(false);
    expect(a.cluster.view().node("b")).toMatchObject({ live: true, unaware: true });
    network.losesAnswers = false;
    await network.until("b is rebuilding", 10_000, () => wiped.incomplete);
    await network.until(
      "a has received the acknowledgement",
      60_000,
      () => a.cluster.view().node("b")?.unaware === false,
    );
  });

  test("by a member that knows the old volume only from others", async () => {
    const [a, b] = (await clusterOf("a", "b")) as [NetworkNode, NetworkNode];
    await network.kill(b);
    await network.pass(120_000); // gossip does not report it any more
    const c = await network.node({ uuid: "c", seeds: ["http://a"] });
    await network.until("c has heard of b", 5_000, () => c.cluster.member("b") !== undefined);
    await network.kill(a);
    const wiped = await network.node({ uuid: "b", store: "a-new-one", seeds: ["http://c"] });
    await network.until("it has joined", 5_000, () => wiped.cluster.joined);
    expect(wiped.incomplete).toBe(true);
  });

  test("when the member that remembers the old volume contacts it", async () => {
    const [a, wiped] = await wipedWhileDown((node) => [node.gossipAddress]);
    expect(wiped.incomplete).toBe(false);
    network.losesAnswers = false;
    await a.heartbeat.meet("http://b");
    expect(wiped.incomplete).toBe(true);
  });
});

test("contacting an unreachable node rejects with the reason", async () => {
  const a = await network.node({ uuid: "a" });
  await expect(a.heartbeat.meet("http://nobody")).rejects.toMatchObject({ code: "PEER_FAILED" });
});

describe("a single meeting", () => {
  const { signal } = new AbortController();
  const B = nodeInfoOf("b");

  function setUp(own: Partial<NodeInfo> = {}) {
    const cluster = {
      uuid: "a",
      nodeInfo: () => nodeInfoOf("a", own),
      member: jest.fn(),
      learn: jest.fn(),
      otherClusters: { refusalOf: jest.fn() },
    };
    const options = {
      cluster,
      client: { exchange: jest.fn().mockResolvedValue(B) },
      identity: { markIncomplete: jest.fn() },
      onRefused: jest.fn(),
      onConflict: jest.fn(),
      log: spyLog(),
    };
    return { ...options, heartbeat: new Heartbeat(stub({ ...IDLE.heartbeat, ...options })) };
  }

  test.each([
    [false, false, "1", [1, 0, 0]],
    [false, false, "3", [0, 0, 0]],
    [false, true, "3", [1, 0, 0]],
    [true, false, "1", [0, 0, 0]],
    [true, true, "1", [0, 1, 1]],
  ])(
    "of processes with one UUID and start time is decided by who has joined (%s, %s), then by the nonce (%s)",
    async (hasJoined, joined, start_nonce, counts) => {
      const { heartbeat, client, onRefused, onConflict, log } = setUp({ joined: hasJoined, start_nonce: "2" });
      client.exchange.mockResolvedValue(nodeInfoOf("a", { joined, start_nonce }));
      await expect(heartbeat.meet("http://b")).rejects.toMatchObject({ code: "UUID_IN_USE" });
      expect([onRefused, onConflict, log.error].map(({ mock }) => mock.calls.length)).toEqual(counts);
    },
  );

  test("with another cluster is refused each time, and logged once", async () => {
    const { heartbeat, cluster, log } = setUp();
    for (const isNew of [true, false, false]) {
      cluster.otherClusters.refusalOf.mockReturnValue({ why: "why", isNew });
      await expect(heartbeat.receive(B)).rejects.toMatchObject({ code: "OTHER_CLUSTER" });
    }
    expect(log.error.mock.calls).toEqual([[{}, "why"]]);
  });

  test("fails if what it has learned can't be saved", async () => {
    const { heartbeat, cluster, identity, log } = setUp();
    cluster.learn.mockRejectedValue(new Error("members"));
    identity.markIncomplete.mockRejectedValue(new Error("identity"));
    await expect(heartbeat.meet("http://b")).rejects.toThrow("members");
    await expect(heartbeat.receive(B)).rejects.toThrow("members");
    await expect(heartbeat.receive({ ...B, known_store: "old" })).rejects.toThrow("identity");
    expect(log.warn.mock.calls).toEqual([[{}, expect.stringContaining("the disk was replaced")]]);
  });

  test("with a node that has moved to a new disk asks its old address, and reports the old volume", async () => {
    const { heartbeat, cluster, client, log } = setUp();
    const own = cluster.nodeInfo();
    cluster.member.mockReturnValue({
      nodeInfo: { ...B, base_url: "http://old", start_nonce: "old" },
      knownStore: "old",
    });
    await heartbeat.meet("http://b", signal);
    client.exchange.mockRejectedValue(new Error("refused"));
    expect(await heartbeat.receive(B, signal)).toEqual({ ...own, known_store: "old" });
    expect(client.exchange.mock.calls).toEqual([
      ["http://b", { ...own, pledged: 0 }, signal],
      ["http://old", own, signal],
      ["http://b", { ...own, known_store: "old" }, signal],
      ["http://old", own, signal],
    ]);
    expect(log.info.mock.calls).toEqual([
      [{}, "b has moved from http://old, which does not respond (refused), to http://b:8080"],
    ]);
  });

  test.each([{ base_url: "http://old" }, { start_nonce: "old" }, { base_url: "http://old", start_nonce: "" }])(
    "asks nobody else about a member that was known with %j",
    async (before) => {
      const { heartbeat, cluster, client } = setUp();
      cluster.member.mockReturnValue({ nodeInfo: { ...B, ...before } });
      await heartbeat.receive(B);
      expect(client.exchange).not.toHaveBeenCalled();
    },
  );
});

import { hash } from "node:crypto";
import { NO_KEYS } from "../../../src/core/access-key.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { Cluster } from "../../../src/dht/cluster/cluster.ts";
import { clusterView } from "../../../src/dht/cluster/cluster-view.ts";
import { OPEN_KEYS } from "../../../src/dht/cluster/key-comparison.ts";
import { ALL_NODES } from "../../../src/dht/peer/protocol.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { isPending, spyLog, stub } from "../../support/fakes/stub.ts";
import { unwired } from "../../support/fakes/unwired.ts";
import { viewOf } from "../../support/fakes/views.ts";
import { nodeInfoOf } from "../../support/gossip/node-infos.ts";

const KEY = keyOfBytes(Buffer.from("x"));
const peers = ["a", "b", "c", "d"].map((uuid) => new FakePeer(uuid));
const uuids = (nodes: ReadonlyArray<{ uuid: string }>) => nodes.map(({ uuid }) => uuid);

test("lists live nodes in a key's preference list, including suspect and read-only ones", () => {
  const view = viewOf({ peers, suspect: ["b"], dead: ["c"], readOnly: ["d"] });
  expect(uuids(view.order(KEY))).toEqual(["a", "b", "d"]);
  expect(uuids(view.nodes)).toEqual(["a", "b", "c", "d"]);
});

test("sends new replicas to writeable nodes in the order of the preference list, and to suspect nodes last", () => {
  const view = viewOf({ peers, suspect: ["a"], readOnly: ["c"] });
  expect(uuids(view.writeOrder(KEY))).toEqual(["b", "d", "a"]);
  expect(viewOf({ peers, readOnly: ["a", "b", "c", "d"] }).writeOrder(KEY)).toEqual([]);
});

test("makes this node an owner of a key if it is among the first writeable nodes", () => {
  const isOwner = (order: readonly string[], readOnly: readonly string[] = []) => {
    const { nodes } = viewOf({ peers, readOnly });
    const placement = { order: () => order, segments: () => [] };
    const rest = {
      writeQuorum: 2,
      leastReplicas: 2,
      maxReplication: 3,
      ringDigest: "",
      stableSinceMs: 0,
      disagreements: [],
      joined: true,
    };
    const options = { self: "a", nodes, placement, repairPlacement: placement, replication: 2 };
    return clusterView({ ...options, ...rest }).isOwner(KEY);
  };
  expect(isOwner(["a", "b", "c", "d"])).toBe(true);
  expect(isOwner(["b", "a", "c", "d"])).toBe(true);
  expect(isOwner(["b", "c", "a", "d"])).toBe(false);
  expect(isOwner(["b", "c", "a", "d"], ["b"])).toBe(true);
  expect(isOwner(["a", "b", "c", "d"], ["a"])).toBe(false);
});

test("returns this node as the local peer", () => {
  const view = viewOf({ peers });
  expect(view.ownNode.peer).toBe(peers[0]);
  expect(view.node("c")?.peer).toBe(peers[2]);
  expect(view.node("nobody")).toBeUndefined();
});

test("the digest of the members is the same in all versions, whatever their order and state", () => {
  expect(viewOf({ peers: peers.toReversed(), dead: ["b"] }).membersDigest).toBe(
    hash("sha1", "a\nb\nc\nd").slice(0, 16),
  );
});

describe("the view of a cluster", () => {
  const B = nodeInfoOf("b");
  const C = nodeInfoOf("c");

  function setUp(more: object = {}) {
    const clock = new ManualClock();
    const log = spyLog();
    const save = jest.fn().mockResolvedValue(undefined);
    const close = jest.fn();
    const cluster = new Cluster(
      stub({
        ...unwired().cluster,
        self: nodeInfoOf("a"),
        state: () => ({ writeable: true, draining: false }),
        hasData: () => false,
        settings: {},
        hasNeighbors: true,
        known: { members: [] },
        repairGraceMs: 1_000,
        makePeer: () => ({ baseUrl: B.base_url, isGo: false, close }),
        clock,
        log,
        save,
        ...more,
      }),
    );
    return { cluster, clock, log, save, close };
  }

  test("costs no query of the metadata while nothing changes", () => {
    const hasData = jest.fn(() => true);
    const { cluster } = setUp({ hasData });
    const first = cluster.view();
    hasData.mockClear();
    expect(cluster.view()).toBe(first);
    expect(hasData).not.toHaveBeenCalled();
  });

  test("awaits each dead member for exactly the grace period", async () => {
    const { cluster, clock } = setUp();
    await cluster.observed(B, "dead");
    await clock.advance(999);
    await cluster.observed(C, "dead");
    const awaited = () => uuids(cluster.view().nodes.filter((node) => node.awaited));
    expect([awaited(), cluster.view().repairOrder(KEY).length]).toEqual([["b", "c"], 3]);
    await clock.advance(1);
    expect(awaited()).toEqual(["c"]);
    expect(cluster.view()).toBe(cluster.view());
    expect(cluster.view().ownNode).toMatchObject({ suspect: false, unaware: false });
  });

  test("is announced with each new member, and a failure is logged as a warning", async () => {
    const onViewChange = jest.fn();
    const { cluster, log } = setUp({ onViewChange });
    await cluster.learn([B]);
    for (const state of ["alive", "suspect", "left"] as const) await cluster.observed(B, state);
    expect(onViewChange).toHaveBeenCalledTimes(4);
    expect(log.warn.mock.calls).toEqual([[{}, "node b at http://b:8080 is suspect (was alive)"]]);
  });

  test("compares the access keys again when they change", async () => {
    const accessKeys = ["k"];
    const { cluster, log } = setUp({ accessKeys });
    await cluster.observed({ ...B, access_keys: "k" }, "alive");
    expect(cluster.nodeInfo().access_keys).toBe("k");
    accessKeys[0] = NO_KEYS;
    cluster.view();
    expect(cluster.keyComparison.closedBecause).toContain("has no access keys");
    expect(log.warn.mock.calls).toEqual([[{}, cluster.keyComparison.closedBecause]]);
  });

  test("keeps a node closed after the member with keys is removed, until its own keys open everything", async () => {
    const { cluster, save } = setUp({ accessKeys: [NO_KEYS] });
    await cluster.observed({ ...B, access_keys: "k" }, "dead");
    await cluster.forget(B.uuid);
    cluster.view();
    expect(cluster.keyComparison.closedBecause).toContain("has no access keys");

    const known = save.mock.lastCall[0];
    const restarted = setUp({ accessKeys: [NO_KEYS], known }).cluster;
    expect(restarted.keyComparison.closedBecause).toContain("has no access keys");
    expect(restarted.nodeInfo().access_keys).toBe("!");

    const opened = setUp({ accessKeys: [OPEN_KEYS], known });
    await opened.cluster.start();
    expect(opened.cluster.keyComparison.closedBecause).toBeNull();
    expect(opened.save.mock.lastCall[0]).not.toHaveProperty("needsKeys");
  });

  test("shares its address only with a member that is alive", async () => {
    const { cluster } = setUp();
    const twin = { ...B, base_url: cluster.baseUrl };
    await cluster.observed(twin, "alive");
    expect(cluster.isAddressShared).toBe(true);
    await cluster.observed(twin, "dead");
    expect(cluster.isAddressShared).toBe(false);
  });

  test("reports two other members with one volume", async () => {
    const { cluster } = setUp();
    for (const info of [B, C]) await cluster.observed({ ...info, store: "same" }, "alive");
    expect(cluster.view().disagreements).toEqual([expect.stringContaining("b:8080 and http://c:8080 have copies")]);
  });

  test.each([
    [false, false, 3],
    [true, false, 1],
    [false, true, 1],
  ])(
    "is that of a single node if all neighbors are the node itself (waited: %s, data: %s)",
    async (hasWaited, hasData, leastReplicas) => {
      const save = jest.fn(async () => undefined);
      const known = { members: [], forgotten: [], leastReplicas: null };
      const { cluster } = setUp({ save, isNew: true, known, hasData: () => hasData });
      await cluster.start();
      await cluster.noteNoNeighbors(hasWaited);
      expect(save).toHaveBeenLastCalledWith(expect.objectContaining({ leastReplicas }));
      expect(cluster.view()).toMatchObject({ joined: true, replication: 1, leastReplicas });
    },
  );

  test("wants no replica on this node while it drains", async () => {
    const { cluster } = setUp({ settings: { replication: ALL_NODES }, state: () => ({ draining: true }) });
    await cluster.learn([B, C]);
    expect(cluster.view().replication).toBe(2);
  });

  test("is saved before a change is reported as done, and only if something has changed", async () => {
    const { cluster, save, close } = setUp();
    await cluster.observed(B, "alive");
    for (const step of [save, close]) step.mockReturnValue(new Promise(() => undefined));
    const steps = [
      cluster.start(),
      cluster.noteFullyReplicated(),
      cluster.noteFullyReplicated(),
      cluster.learn([B]),
      cluster.learn([C]),
      cluster.stop(),
    ];
    expect(await Promise.all(steps.map(isPending))).toEqual([true, true, false, false, true, true]);
  });

  test("counts on at least one replica after removals, and does not save a removed member again", async () => {
    const { cluster, save } = setUp();
    await cluster.observed(B, "dead");
    await cluster.forget("b");
    await cluster.observed(C, "alive");
    expect(save.mock.lastCall).toMatchObject([{ members: [{ uuid: "c" }], forgotten: ["b"], leastReplicas: 1 }]);
  });
});

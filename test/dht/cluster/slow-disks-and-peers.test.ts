import { CaskError } from "../../../src/core/errors.ts";
import { Cluster } from "../../../src/dht/cluster/cluster.ts";
import { Forget } from "../../../src/dht/cluster/forget.ts";
import { GossipMembers } from "../../../src/dht/cluster/gossip-members.ts";
import { Heartbeat } from "../../../src/dht/cluster/heartbeat.ts";
import { Identity } from "../../../src/dht/cluster/identity.ts";
import { Join } from "../../../src/dht/cluster/join.ts";
import type { Member } from "../../../src/dht/cluster/membership.ts";
import { encodeMetadata } from "../../../src/dht/cluster/metadata.ts";
import { readHostPort } from "../../../src/dht/cluster/neighbor-address.ts";
import { type NodeInfo, parseNodeInfo } from "../../../src/dht/peer/protocol.ts";
import { systemError } from "../../conformance/steps.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { slow, whileBlocked } from "../../support/fakes/slow.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";
import { IDLE, unwired } from "../../support/fakes/unwired.ts";

const { signal } = new AbortController();
const EIO = systemError("EIO");
const infoOf = (uuid: string, more = {}) =>
  parseNodeInfo({
    uuid,
    base_url: `http://${uuid}`,
    store: uuid,
    version: "0.11.0",
    start_nonce: "m",
    started_ms: 5,
    gossip_address: "b:1",
    ...more,
  });

function setUp(own = {}) {
  const members: Member[] = [];
  const cluster = {
    uuid: "a",
    nodeInfo: () => infoOf("a", own),
    members: () => members,
    member: () => members[0],
    otherClusters: { refusalOf: jest.fn() },
    learn: slow(),
    observed: slow(),
    forget: slow(true),
    noteMeeting: jest.fn(),
    noteNoNeighbors: jest.fn(),
  };
  const add = (nodeInfo: NodeInfo, state = "alive") =>
    members.push(stub({ nodeInfo, state, knownStore: nodeInfo.store }));
  return {
    ...IDLE.heartbeat,
    add,
    cluster,
    clock: new ManualClock(),
    log: spyLog(),
    client: { exchange: slow(infoOf("b")), forget: slow() },
    heartbeat: { meet: slow(infoOf("b")) },
    identity: { markIncomplete: slow() },
    onRefused: jest.fn(),
    onConflict: jest.fn(),
  };
}

describe("a heartbeat", () => {
  test("is answered when a replaced disk and new members are saved", async () => {
    const parts = setUp();
    const receive = () => new Heartbeat(stub(parts)).receive(infoOf("b", { known_store: "old" }));
    await whileBlocked(parts.identity.markIncomplete, receive);
    expect(parts.log.warn).toHaveBeenCalledWith({}, expect.stringContaining("the disk was replaced"));
    await whileBlocked(parts.cluster.learn, receive);
  });

  test("of another cluster is refused, changes nothing, and is logged once", async () => {
    const parts = setUp();
    const receive = () => new Heartbeat(stub(parts)).receive(infoOf("b", { known_store: "old" }));
    parts.cluster.otherClusters.refusalOf.mockReturnValueOnce({ isNew: true }).mockReturnValue({ isNew: false });
    for (let i = 0; i < 2; i++) await expect(receive()).rejects.toMatchObject({ code: "OTHER_CLUSTER" });
    expect(parts.log.error).toHaveBeenCalledTimes(1);
    expect(parts.cluster.learn).not.toHaveBeenCalled();
    expect(parts.identity.markIncomplete).not.toHaveBeenCalled();
  });

  test("of a node that has moved is checked at its former address, and each request can be aborted", async () => {
    const parts = setUp();
    const { exchange } = parts.client;
    const heartbeat = new Heartbeat(stub(parts));
    parts.add(infoOf("b", { base_url: "http://former", start_nonce: "former", store: "former" }));
    exchange.mockImplementation(async (url) => (url === "http://former" ? Promise.reject(EIO) : infoOf("b")));
    await whileBlocked(parts.cluster.learn, () => heartbeat.meet("http://b", signal));
    expect(parts.log.info).toHaveBeenCalledWith({}, expect.stringContaining("has moved from http://former"));
    await whileBlocked(exchange, () => heartbeat.receive(infoOf("b"), signal));
    for (const request of exchange.mock.calls) expect(request.at(-1)).toBe(signal);
  });

  test("tells a peer that its disk was replaced before the meeting ends", async () => {
    const parts = setUp();
    const told = slow();
    parts.add(infoOf("b", { store: "former" }));
    parts.client.exchange.mockImplementation(async (_url, sent) =>
      sent.known_store === "former" ? told() : infoOf("b"),
    );
    await whileBlocked(told, () => new Heartbeat(stub(parts)).meet("http://b", signal));
  });

  test.each([
    [false, { joined: false, started_ms: 4 }, "stops"],
    [false, { joined: false, started_ms: 6, start_nonce: "a" }, "continues"],
    [false, { joined: false, start_nonce: "a" }, "stops"],
    [false, { joined: false }, "continues"],
    [false, { started_ms: 6 }, "stops"],
    [true, { joined: false, started_ms: 4 }, "continues"],
    [true, {}, "conflict"],
  ])("with the same UUID stops at most one process (joined: %s, the other: %j)", async (joined, other, expected) => {
    const parts = setUp({ joined });
    const receiving = new Heartbeat(stub(parts)).receive(infoOf("a", { start_nonce: "z", ...other }));
    await expect(receiving).rejects.toMatchObject({ code: "UUID_IN_USE" });
    expect(parts.onRefused).toHaveBeenCalledTimes(expected === "stops" ? 1 : 0);
    expect(parts.onConflict).toHaveBeenCalledTimes(expected === "conflict" ? 1 : 0);
    expect(parts.log.error).toHaveBeenCalledTimes(expected === "conflict" ? 1 : 0);
  });
});

test("the removal of a member is saved before others are told", async () => {
  const parts = setUp();
  parts.add(infoOf("b"), "dead");
  parts.add(infoOf("c"));
  const forget = () => new Forget(stub(parts)).forget("b", false, signal);
  const { told } = await whileBlocked(parts.cluster.forget, forget, () =>
    expect(parts.client.forget).not.toHaveBeenCalled(),
  );
  expect(told).toContain("http://c");
  expect(parts.client.forget).toHaveBeenCalledWith("http://c", "b", signal);
  expect(parts.log.warn).toHaveBeenCalledWith({}, expect.stringContaining("removed member b"));
  await whileBlocked(parts.client.forget, forget);
});

describe("joining", () => {
  const SEED = { kind: "url", url: "http://b" } as const;
  function joining(seeds: object[]) {
    const parts = setUp();
    const gossip = {
      own: () => ({ endpoint: { addr: Uint8Array.of(10, 0, 0, 1), port: 1 } }),
      members: () => [],
      join: slow(),
    };
    const gossipMembers = { introduced: slow(), announce: jest.fn() };
    const resolve = slow([Uint8Array.of(10, 0, 0, 2)]);
    return {
      ...parts,
      gossip,
      gossipMembers,
      join: new Join(stub({ ...parts, seeds, gossip, gossipMembers, resolve, betterEndpoint: async () => null })),
    };
  }

  test.each<[string, (join: Join) => Promise<unknown>]>([
    ["a neighbor", (join) => join.step(signal)],
    ["at an operator's request", (join) => join.joinNow(SEED, signal)],
  ])("%s is announced after the gossip exchange and the introductions, and can be aborted", async (_how, work) => {
    for (const late of ["exchange", "introductions"]) {
      const { join, cluster, heartbeat, gossip, gossipMembers } = joining([SEED]);
      await whileBlocked(
        late === "exchange" ? gossip.join : gossipMembers.introduced,
        () => work(join),
        () => {
          expect(gossip.join).toHaveBeenCalledWith(expect.anything(), signal);
          expect(cluster.noteMeeting).not.toHaveBeenCalled();
          expect(gossipMembers.announce).not.toHaveBeenCalled();
        },
      );
      expect(cluster.noteMeeting).toHaveBeenCalled();
      expect(gossipMembers.announce).toHaveBeenCalled();
      expect(heartbeat.meet).toHaveBeenCalledWith("http://b", signal);
    }
  });

  test("is repeated after doubling waits, with a warning at the fifth failure", async () => {
    const { heartbeat, log, join, clock } = joining([SEED]);
    heartbeat.meet.mockRejectedValue(EIO);
    for (const [i, ms] of [1_000, 2_000, 4_000, 8_000, 10_000, 10_000].entries()) {
      await join.step(signal);
      expect(heartbeat.meet).toHaveBeenCalledTimes(i + 1);
      expect(log.warn).toHaveBeenCalledTimes(i < 4 ? 0 : 1);
      await clock.advance(ms - 1);
      await join.step(signal);
      expect(heartbeat.meet).toHaveBeenCalledTimes(i + 1);
      await clock.advance(1);
    }
  });

  test("tries four dead members in turn every five seconds", async () => {
    const { heartbeat, join, clock, add } = joining([]);
    for (const uuid of "bcdef") add(infoOf(uuid), "dead");
    heartbeat.meet.mockResolvedValue(null);
    await whileBlocked(heartbeat.meet, () => join.step(signal));
    for (const [ms, last] of [
      [4_999, "e"],
      [1, "d"],
    ] as const) {
      await clock.advance(ms);
      await join.step(signal);
      expect(heartbeat.meet).toHaveBeenLastCalledWith(`http://${last}`, signal);
    }
  });
});

describe("the cluster", () => {
  function clusterOf(leastReplicas: number) {
    const parts = setUp();
    const save = slow();
    const close = slow();
    const onChange = jest.fn();
    const onViewChange = jest.fn();
    const cluster = new Cluster(
      stub({
        ...unwired().cluster,
        ...parts,
        self: infoOf("a"),
        state: () => ({ writeable: true }),
        hasData: () => false,
        settings: { replication: 2 },
        known: { members: [], leastReplicas },
        repairGraceMs: 10,
        makePeer: () => ({ close }),
        save,
        onChange,
        onViewChange,
      }),
    );
    return { ...parts, cluster, save, close, onChange, onViewChange };
  }
  const B = infoOf("b", { replication: 2, max_replication: 3, writeable: true });

  test("saves each change before it is used", async () => {
    const { cluster, clock, save, close, onChange, onViewChange, log } = clusterOf(1);
    await whileBlocked(save, () => cluster.start());
    await whileBlocked(
      save,
      () => cluster.learn([B]),
      () => expect(onViewChange).not.toHaveBeenCalled(),
    );
    expect(onViewChange).toHaveBeenCalledTimes(1);
    await whileBlocked(
      save,
      () => cluster.observed(B, "alive"),
      () => expect(cluster.member("b")?.state).not.toBe("alive"),
    );
    expect(onViewChange).toHaveBeenCalledTimes(2);
    expect(log.info).toHaveBeenCalledTimes(1);
    await whileBlocked(save, () => cluster.noteFullyReplicated());
    save.mockClear();
    await cluster.learn([B]);
    await cluster.noteFullyReplicated();
    expect(save).not.toHaveBeenCalled();
    await whileBlocked(
      save,
      () => cluster.observed(B, "dead"),
      () => expect(onChange).toHaveBeenCalledTimes(1),
    );
    expect(onChange).toHaveBeenCalledTimes(2);
    expect(log.warn).toHaveBeenCalledTimes(1);
    for (const ms of [9, 1]) {
      await clock.advance(ms);
      expect(cluster.view().node("b")?.awaited).toBe(ms === 9);
    }
    await whileBlocked(save, () => cluster.forget("b"));
    expect(save.mock.lastCall).toEqual([
      {
        members: [],
        forgotten: ["b"],
        leastReplicas: 1,
        haveData: false,
        removals: { removed: { b: expect.any(Number) }, alive: {}, retired: {} },
      },
    ]);
    await whileBlocked(close, () => cluster.stop());
  });

  test("starts although its disk fails or hangs, and says so", async () => {
    const { cluster, clock, save, log } = clusterOf(1);
    save.mockRejectedValue(EIO);
    await cluster.start();
    expect(log.error).toHaveBeenCalledWith({ err: EIO }, expect.stringContaining("could not save"));
    save.mockImplementation(() => clock.sleep(1e6));
    await Promise.all([cluster.start(), clock.advance(500)]);
    expect(log.warn).toHaveBeenCalledWith(expect.anything(), expect.stringContaining("the disk is slow"));
  });
});

test("the identity and its copy are on disk when a change resolves, and are not written without one", async () => {
  const saved = new Set<string>();
  const done = async () => undefined;
  const files = {
    readFile: () => Promise.reject(systemError("ENOENT")),
    mkdir: done,
    open: async () => ({ writeFile: done, sync: done, close: done }),
    rename: slow((_from: string, to: string) => saved.add(to)),
  };
  const filesSavedBy = async (change: () => Promise<unknown>) => {
    saved.clear();
    await change();
    return saved.size;
  };
  const options = { stateFolder: "/data", configuredUuid: "a", store: "s", files };
  const identity = await Identity.load(stub({ ...unwired().identity, ...options }));
  expect(saved.size).toBe(2);
  expect(await filesSavedBy(() => Identity.uuidOf(stub(options)))).toBe(2);
  for (const change of [
    () => identity.markIncomplete(),
    () => identity.markComplete(),
    () => identity.markDraining(1),
  ]) {
    expect(await filesSavedBy(change)).toBe(2);
    expect(await filesSavedBy(change)).toBe(0);
  }
  expect(await filesSavedBy(() => identity.setNamesToken("t"))).toBe(2);
  expect(await filesSavedBy(() => identity.setNamesToken("t"))).toBe(1);
});

test("a gossip address has a port from 1 to 65535", () => {
  expect([1, 65_535].map((port) => readHostPort(`a:${port}`).port)).toEqual([1, 65_535]);
  for (const port of [0, 65_536]) expect(() => readHostPort(`a:${port}`)).toThrow("neither");
});

describe("a member with data that gossip reports", () => {
  function gossiping() {
    const parts = setUp({ has_data: true });
    const members = new GossipMembers(stub(parts));
    const report = (kind: string, meta = encodeMetadata(infoOf("b", { has_data: true }), undefined)) => {
      members.onEvent(stub({ kind, member: { name: "b", meta, state: "alive" }, otherMeta: meta }));
      return members.introduced();
    };
    return { ...parts, report };
  }

  test("is added with its last state after twelve attempts if it is silent", async () => {
    const { report, heartbeat, cluster, clock } = gossiping();
    heartbeat.meet.mockRejectedValue(EIO);
    await whileBlocked(heartbeat.meet, () => report("joined"));
    await report("dead");
    await clock.advance(54_999);
    expect(cluster.observed).not.toHaveBeenCalled();
    await clock.advance(1);
    expect(heartbeat.meet).toHaveBeenCalledTimes(12);
    expect(cluster.observed.mock.lastCall?.[1]).toBe("dead");
  });

  test("is neither added nor asked again if it belongs to another cluster", async () => {
    const { report, heartbeat, cluster } = gossiping();
    heartbeat.meet.mockRejectedValue(new CaskError("OTHER_CLUSTER", "no"));
    await report("joined");
    await report("joined");
    expect(heartbeat.meet).toHaveBeenCalledTimes(1);
    expect(cluster.observed).not.toHaveBeenCalled();
  });

  test("is logged if it can't be saved, has invalid metadata, or is in a conflict", async () => {
    const { report, heartbeat, cluster, log } = gossiping();
    heartbeat.meet.mockResolvedValue(null);
    cluster.observed.mockRejectedValue(EIO);
    await whileBlocked(cluster.observed, () => report("joined"));
    expect(log.error).toHaveBeenCalledTimes(1);
    for (let i = 0; i < 2; i++) await report("joined", Buffer.from("x"));
    expect(log.warn).toHaveBeenCalledTimes(1);
    await report("conflict");
    expect(log.warn).toHaveBeenCalledTimes(2);
    await report("unrefuted");
    expect(log.error).toHaveBeenCalledTimes(2);
  });
});

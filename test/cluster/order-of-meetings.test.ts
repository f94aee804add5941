import { Cluster } from "../../src/cluster/cluster.ts";
import { Forget } from "../../src/cluster/forget.ts";
import { GossipMembers } from "../../src/cluster/gossip-members.ts";
import { Heartbeat } from "../../src/cluster/heartbeat.ts";
import { Identity } from "../../src/cluster/identity.ts";
import { Join } from "../../src/cluster/join.ts";
import type { Member } from "../../src/cluster/membership.ts";
import { encodeMetadata } from "../../src/cluster/metadata.ts";
import { readHostPort } from "../../src/cluster/neighbor-address.ts";
import { CaskError } from "../../src/core/errors.ts";
import { type NodeInfo, parseNodeInfo } from "../../src/peer/protocol.ts";
import { Steps, systemError } from "../conformance/steps.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { stub } from "../support/fakes/stub.ts";

const { signal } = new AbortController();
const EIO = systemError("EIO");
const infoOf = (uuid: string, more = {}) =>
  parseNodeInfo({
    uuid,
    base_url: `http://${uuid}`,
    store: uuid,
    version: "0.2.0",
    start_nonce: "m",
    started_ms: 5,
    gossip_address: "b:1",
    ...more,
  });

function setUp(own = {}) {
  const steps = new Steps();
  const members: Member[] = [];
  const cluster = {
    uuid: "a",
    nodeInfo: () => infoOf("a", own),
    members: () => members,
    member: () => members[0],
    otherClusters: { refusalOf: jest.fn() },
    ...steps.slow({ learn: null, observed: null, forget: true }),
    ...steps.instant("noteMeeting", "noteNoNeighbors"),
  };
  const add = (nodeInfo: NodeInfo, state = "alive") =>
    members.push(stub({ nodeInfo, state, knownStore: nodeInfo.store }));
  return {
    steps,
    add,
    cluster,
    clock: new ManualClock(),
    log: steps.instant("debug", "info", "warn", "error"),
    client: steps.slow({ exchange: infoOf("b"), forget: null }),
    heartbeat: steps.slow({ meet: infoOf("b") }),
    identity: steps.slow({ markIncomplete: null }),
    ...steps.instant("onRefused", "onConflict"),
  };
}

describe("a heartbeat", () => {
  test("is answered when a replaced disk and new members are saved", async () => {
    const parts = setUp();
    const receive = () => parts.steps.of(() => new Heartbeat(stub(parts)).receive(infoOf("b", { known_store: "old" })));
    expect(await receive()).toBe("warn markIncomplete learn");
    parts.cluster.otherClusters.refusalOf.mockReturnValueOnce({ isNew: true }).mockReturnValue({ isNew: false });
    expect([await receive(), await receive()]).toEqual(["error !OTHER_CLUSTER", "!OTHER_CLUSTER"]);
  });

  test("of a node that has moved is checked at its former address, and each request can be aborted", async () => {
    const parts = setUp();
    const { steps } = parts;
    const exchange = jest.spyOn(parts.client, "exchange");
    const heartbeat = new Heartbeat(stub(parts));
    parts.add(infoOf("b", { base_url: "http://former", start_nonce: "former", store: "former" }));
    steps.answer("exchange", infoOf("b"), EIO, infoOf("b"));
    expect(await steps.of(() => heartbeat.meet("http://b", signal))).toBe("exchange exchange info learn exchange");
    expect(await steps.of(() => heartbeat.receive(infoOf("b"), signal))).toBe("exchange learn");
    expect(exchange.mock.calls.map((args) => args[2])).toEqual(Array(4).fill(signal));
  });

  test.each([
    [false, { joined: false, started_ms: 4 }, "onRefused "],
    [false, { joined: false, started_ms: 6, start_nonce: "a" }, ""],
    [false, { joined: false, start_nonce: "a" }, "onRefused "],
    [false, { joined: false }, ""],
    [false, { started_ms: 6 }, "onRefused "],
    [true, { joined: false, started_ms: 4 }, ""],
    [true, {}, "onConflict error "],
  ])("with the same UUID stops at most one process (joined: %s, the other: %j)", async (joined, other, expected) => {
    const parts = setUp({ joined });
    expect(
      await parts.steps.of(() => new Heartbeat(stub(parts)).receive(infoOf("a", { start_nonce: "z", ...other }))),
    ).toBe(`${expected}!UUID_IN_USE`);
  });
});

test("the removal of a member is saved before others are told", async () => {
  const parts = setUp();
  parts.add(infoOf("b"), "dead");
  parts.add(infoOf("c"));
  expect(await parts.steps.of(() => new Forget(stub(parts)).forget("b", false, signal))).toBe("forget warn forget");
  expect(parts.steps.args["forget"]).toEqual(["http://c", "b", signal]);
});

describe("joining", () => {
  const SEED = { kind: "url", url: "http://b" } as const;
  function joining(seeds: object[]) {
    const parts = setUp();
    const { steps } = parts;
    const gossip = {
      own: () => ({ endpoint: { addr: Uint8Array.of(10, 0, 0, 1), port: 1 } }),
      members: () => [],
      ...steps.slow({ join: null }),
    };
    const gossipMembers = { ...steps.slow({ introduced: null }), ...steps.instant("announce") };
    return {
      ...parts,
      join: new Join(
        stub({ ...parts, seeds, gossip, gossipMembers, ...steps.slow({ resolve: [Uint8Array.of(10, 0, 0, 2)] }) }),
      ),
    };
  }

  test("is announced after the introductions, and can be aborted", async () => {
    const { steps, join } = joining([SEED]);
    for (const work of [() => join.step(signal), () => join.joinNow(SEED, signal)]) {
      expect(await steps.of(work)).toBe("meet resolve join introduced noteMeeting announce");
      expect([steps.args["meet"]?.[1], steps.args["join"]?.[1]]).toEqual([signal, signal]);
    }
  });

  test("is repeated after doubling waits, with a warning at the fifth failure", async () => {
    const { steps, join, clock } = joining([SEED]);
    steps.answer("meet", EIO);
    for (const [i, ms] of [1_000, 2_000, 4_000, 8_000, 10_000, 10_000].entries()) {
      expect(await steps.of(() => join.step(signal))).toBe(i === 4 ? "meet warn" : "meet debug");
      await clock.advance(ms - 1);
      expect(await steps.of(() => join.step(signal))).toBe("");
      await clock.advance(1);
    }
  });

  test("tries four dead members in turn every five seconds", async () => {
    const { steps, join, clock, add } = joining([]);
    for (const uuid of "bcdef") add(infoOf(uuid), "dead");
    steps.answer("meet", null);
    for (const [ms, last] of [
      [0, "e"],
      [4_999, "e"],
      [1, "d"],
    ] as const) {
      await clock.advance(ms);
      expect(await steps.of(() => join.step(signal))).not.toContain("unfinished");
      expect(steps.args["meet"]).toEqual([`http://${last}`, signal]);
    }
  });
});

describe("the cluster", () => {
  function clusterOf(leastReplicas: number) {
    const parts = setUp();
    const { steps } = parts;
    const cluster = new Cluster(
      stub({
        ...parts,
        self: infoOf("a"),
        state: () => ({ writeable: true }),
        settings: { replication: 2 },
        known: { members: [], leastReplicas },
        repairGraceMs: 10,
        makePeer: () => steps.slow({ close: null }),
        ...steps.slow({ save: null }),
        ...steps.instant("onChange"),
      }),
    );
    Object.assign(cluster, steps.instant("onViewChange"));
    return { ...parts, cluster };
  }
  const B = infoOf("b", { replication: 2, max_replication: 3, writeable: true });

  test("saves each change before it is used", async () => {
    const { steps, cluster, clock } = clusterOf(1);
    expect(await steps.of(() => cluster.start())).toBe("save");
    for (const expected of ["save onViewChange", ""]) expect(await steps.of(() => cluster.learn([B]))).toBe(expected);
    expect(await steps.of(() => cluster.observed(B, "alive"))).toBe("save info onChange onViewChange");
    expect(await steps.of(() => cluster.noteFullyReplicated())).toBe("save");
    expect(await steps.of(() => cluster.noteFullyReplicated())).not.toContain("save");
    expect(await steps.of(() => cluster.observed(B, "dead"))).toBe("save warn onChange onViewChange");
    for (const ms of [9, 1]) {
      await clock.advance(ms);
      expect(cluster.view().node("b")?.awaited).toBe(ms === 9);
    }
    expect(await steps.of(() => cluster.forget("b"))).toBe("save");
    expect(steps.args["save"]).toEqual([
      {
        members: [],
        forgotten: ["b"],
        leastReplicas: 1,
        haveData: false,
        removals: { removed: { b: expect.any(Number) }, alive: {}, retired: {} },
      },
    ]);
    expect(await steps.of(() => cluster.stop())).toBe("close");
  });

  test("starts although its disk fails or hangs, and says so", async () => {
    const { steps, cluster, clock } = clusterOf(1);
    steps.answer("save", EIO, () => clock.sleep(1e6));
    expect(await steps.of(() => cluster.start())).toBe("save error");
    expect(await steps.of(() => Promise.all([cluster.start(), clock.advance(500)]))).toBe("save warn");
  });
});

test("the identity is on disk when a change resolves, and is not written without one", async () => {
  const steps = new Steps();
  const done = async () => undefined;
  const files = {
    readFile: () => Promise.reject(systemError("ENOENT")),
    mkdir: done,
    open: async () => ({ writeFile: done, sync: done, close: done }),
    ...steps.slow({ rename: null }),
  };
  const options = { stateFolder: "/data", configuredUuid: "a", store: "s", files };
  const withCopy = "rename rename";
  expect(await steps.of(() => Identity.uuidOf(stub(options)))).toBe(withCopy);
  expect(await steps.of(() => Identity.load(stub(options)))).toBe(withCopy);
  const identity = steps.result as Identity;
  for (const change of [() => identity.markIncomplete(), () => identity.markComplete(), () => identity.markDraining(1)])
    expect([await steps.of(change), await steps.of(change)]).toEqual([withCopy, ""]);
  for (const expected of [withCopy, "rename"]) expect(await steps.of(() => identity.setNamesToken("t"))).toBe(expected);
});

test("a gossip address has a port from 1 to 65535", () => {
  expect([1, 65_535].map((port) => readHostPort(`a:${port}`).port)).toEqual([1, 65_535]);
  for (const port of [0, 65_536]) expect(() => readHostPort(`a:${port}`)).toThrow("neither");
});

test("a silent member with data is added after twelve attempts, one of another cluster never", async () => {
  const parts = setUp({ has_data: true });
  const { steps, clock } = parts;
  const members = new GossipMembers(stub(parts));
  const report = (kind: string, meta = encodeMetadata(infoOf("b", { has_data: true }), undefined)) =>
    steps.of(() => {
      members.onEvent(stub({ kind, member: { name: "b", meta, state: "alive" }, otherMeta: meta }));
      return members.introduced();
    });
  steps.answer("meet", EIO);
  expect([await report("joined"), await report("dead")]).toEqual(["meet", ""]);
  expect(await steps.of(() => clock.advance(55_000))).toBe(`${"meet ".repeat(11)}observed`);
  expect(steps.args["observed"]?.[1]).toBe("dead");
  steps.answer("meet", null, new CaskError("OTHER_CLUSTER", "no")).answer("observed", EIO);
  for (const expected of ["meet observed error", "meet", ""]) expect(await report("joined")).toBe(expected);
  for (const expected of ["warn", ""]) expect(await report("joined", Buffer.from("x"))).toBe(expected);
  expect([await report("conflict"), await report("unrefuted")]).toEqual(["warn", "error"]);
});

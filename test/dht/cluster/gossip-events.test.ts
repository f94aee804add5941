import { CaskError } from "../../../src/core/errors.ts";
import { GossipMembers } from "../../../src/dht/cluster/gossip-members.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";

const INTRODUCTION_RETRY_MS = 5_000;
jest.mock("../../../src/dht/cluster/metadata.ts", () => ({
  parseMetadata: (meta: Buffer) => JSON.parse(meta.toString()),
}));

function setUp() {
  const clock = new ManualClock();
  const log = spyLog();
  const updateMeta = jest.fn();
  const meet = jest.fn().mockResolvedValue(null);
  const observed = jest.fn().mockResolvedValue(null);
  const cluster = {
    uuid: "self",
    observed,
    member: jest.fn(),
    noteMeeting: jest.fn(),
    nodeInfo: () => ({ joined: true, has_data: true, started_ms: 5 }),
  };
  const members = new GossipMembers(
    stub({
      cluster,
      heartbeat: { meet },
      gossip: { updateMeta },
      metadata: () => Buffer.of(1),
      secretInClear: "s",
      wantsSecretInClear: true,
      clock,
      log,
    }),
  );
  const notify = (kind: string, info: object | null, secret = "s") => {
    const meta = Buffer.from(
      JSON.stringify(
        info && {
          secret,
          nodeInfo: { uuid: "b", base_url: "B", start_nonce: "1", store: "v", version: "0.11.0", ...info },
        },
      ),
    );
    members.onEvent(stub({ kind, member: { name: secret, meta, state: "alive" }, otherMeta: meta }));
    return members.introduced();
  };
  return { clock, log, updateMeta, meet, observed, cluster, notify };
}

test("a node of another cluster is asked as long as it lives, and added only when it is accepted", async () => {
  const { clock, meet, observed, notify } = setUp();
  meet.mockRejectedValueOnce(new CaskError("OTHER_CLUSTER", "")).mockRejectedValue(new Error("silent"));
  await notify("joined", {});
  await clock.advance(20 * INTRODUCTION_RETRY_MS);
  await notify("dead", {});
  await clock.advance(20 * INTRODUCTION_RETRY_MS);
  expect(meet.mock.calls.length).toBe(22);
  expect(observed.mock.calls).toEqual([]);
  meet.mockResolvedValue(null);
  await notify("joined", { start_nonce: "2" });
  expect(observed.mock.calls).toMatchObject([[{ start_nonce: "2" }, "alive"]]);
});

test("a node with data that never responds is added after twelve attempts", async () => {
  const { clock, meet, observed, notify } = setUp();
  meet.mockRejectedValue(new Error("silent"));
  await notify("joined", { has_data: true });
  await clock.advance(11 * INTRODUCTION_RETRY_MS);
  expect(meet.mock.calls.length).toBe(12);
  expect(observed.mock.calls.length).toBe(1);
});

test("only nodes that started earlier are asked, and equal metadata is announced once", async () => {
  const { cluster, updateMeta, notify } = setUp();
  for (const started_ms of [3, 4, 6]) await notify("joined", { started_ms });
  expect(cluster.noteMeeting.mock.calls.length).toBe(2);
  expect(updateMeta.mock.calls.length).toBe(1);
});

test("foreign members are logged once, and so are conflicts", async () => {
  const { log, meet, observed, notify } = setUp();
  for (let i = 0; i < 2; i++) await Promise.all([notify("joined", null), notify("joined", {}, "other")]);
  for (const uuid of ["b", "self"]) await notify("conflict", { uuid });
  await notify("unrefuted", {});
  expect(log.warn.mock.calls.map(([, text]) => text)).toEqual([
    "ignored gossip member s, because it is not a cask node",
    "ignored gossip member other, because it has another secret",
    "two nodes have the UUID b, one of them at B",
  ]);
  expect(meet.mock.calls).toEqual([["B"]]);
  expect(observed.mock.calls).toEqual([]);
  expect(log.error.mock.calls.length).toBe(1);
});

test("a member that announces its volume at another address is not called a duplicate", async () => {
  const { cluster, log, notify } = setUp();
  cluster.member.mockReturnValue({ nodeInfo: { store: "v" } });
  await notify("conflict", { uuid: "b", store: "v" });
  expect(log.warn.mock.calls).toEqual([]);
  expect(log.info.mock.calls).toEqual([[{}, expect.stringContaining("has a new address")]]);
});

test.each([
  ["alive", "1", 2],
  ["dead", "1", 1],
  ["alive", "restarted", 1],
])("a silent member that is %s (process %s) is asked %i times in 5 s", async (state, start_nonce, count) => {
  const { clock, cluster, log, meet, notify } = setUp();
  cluster.member.mockReturnValue({ state, nodeInfo: { uuid: "b", started_ms: 4, start_nonce, store: "v" } });
  meet.mockRejectedValue(new Error("silent"));
  await notify("joined", { started_ms: 4 });
  await clock.advance(5_000);
  expect([meet, log.debug, cluster.noteMeeting].map(({ mock }) => mock.calls.length)).toEqual([count, count, 0]);
});

test("a Go node need not respond, and is asked once at a time", async () => {
  const { clock, cluster, meet, notify } = setUp();
  meet.mockRejectedValue(new Error("404"));
  await Promise.all([4, 4].map((started_ms) => notify("joined", { started_ms, version: "unknown", start_nonce: "" })));
  expect(cluster.noteMeeting.mock.calls.length).toBe(1);
  expect(clock.pendingTimers).toBe(0);
});

test("a silent node is not asked again once it is a member", async () => {
  const { clock, cluster, meet, observed, notify } = setUp();
  meet.mockRejectedValue(new Error("silent"));
  await notify("joined", { has_data: true });
  cluster.member.mockReturnValue({ nodeInfo: { store: "v" } });
  await notify("left", { has_data: false });
  await clock.advance(60_000);
  expect([meet.mock.calls.length, observed.mock.calls]).toMatchObject([1, [[{ uuid: "b" }, "left"]]]);
});

test("logs at most 1,000 foreign members, with 100 characters of their names", async () => {
  const { log, notify } = setUp();
  for (let i = 0; i <= 1_000; i++) await notify("joined", null, `${i}`.padEnd(101, "x"));
  expect(log.warn).toHaveBeenCalledTimes(1_000);
  expect(log.warn).toHaveBeenLastCalledWith({}, expect.stringMatching(/ 999x{97}, /));
});

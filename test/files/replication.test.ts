import { Readable } from "node:stream";
import type { ClusterView } from "../../src/cluster/cluster-view.ts";
import { silentLogger } from "../../src/core/log.ts";
import { SystemRandom } from "../../src/core/random.ts";
import { majorityOf } from "../../src/files/agreement/members.ts";
import { Replication } from "../../src/files/agreement/replication.ts";
import { Directory } from "../../src/files/directory/directory.ts";
import { DirectoryTable } from "../../src/files/directory/table.ts";
import type { ChangesPart, ChangesRequest } from "../../src/peer/directory-protocol.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { isPending, stub } from "../support/fakes/stub.ts";

it("does not take the few nodes that it has met for the whole cluster", async () => {
  const parts = { clock: new ManualClock(), random: new SystemRandom(), log: silentLogger() };
  const directory = await Directory.open({ path: ":memory:", ...parts });
  const peer = { member: { fetchChanges: async () => undefined } };
  const nodes = ["a", "b"].map((uuid) => ({ uuid, baseUrl: uuid, peer }));
  const node = (uuid: string) => nodes.find((each) => each.uuid === uuid);
  // An acknowledged change is on three nodes, so there must be a third one.
  const view = () => ({ self: "a", nodes, node, joined: true, leastReplicas: 3 }) as unknown as ClusterView;
  const replication = new Replication({ directory, view, onRemoval: () => undefined, ...parts });
  expect(await replication.catchUp()).toHaveLength(1);
  expect(await replication.catchUpWithAll()).toBe(false);
});

it("lets a new node without others accept files at once", async () => {
  const parts = { clock: new ManualClock(), random: new SystemRandom(), log: silentLogger() };
  const directory = await Directory.open({ path: ":memory:", ...parts });
  expect(directory.table.isComplete()).toBe(false);
  const view = () => ({ self: "a", nodes: [{ uuid: "a" }], joined: true, leastReplicas: 1 }) as unknown as ClusterView;
  const replication = new Replication({ directory, view, onRemoval: () => undefined, ...parts });
  const waiting = await Promise.race([replication.catchUp(), new Promise((resolve) => setImmediate(resolve, "hangs"))]);
  expect(waiting).toEqual([]);
});

it("tells all members of its changes just after its start, because it does not know yet who is alive", async () => {
  const clock = new ManualClock();
  const parts = { clock, random: new SystemRandom(), log: silentLogger() };
  const directory = await Directory.open({ path: ":memory:", ...parts });
  const told: string[] = [];
  const peerOf = (uuid: string) => ({
    member: { announceChanges: async () => void told.push(uuid) },
    unreachableBecause: null,
  });
  const nodes = ["a", "b", "c"].map((uuid) => ({ uuid, baseUrl: uuid, live: uuid !== "c", peer: peerOf(uuid) }));
  const node = (uuid: string) => nodes.find((each) => each.uuid === uuid);
  const view = () => ({ self: "a", nodes, node, writeQuorum: 2 }) as unknown as ClusterView;
  const replication = new Replication({ directory, view, onRemoval: () => undefined, ...parts });
  expect(await replication.spread()).toMatchObject({ copies: 3 });
  await clock.advance(10_000);
  expect(await replication.spread()).toMatchObject({ copies: 2 });
  expect(told).toEqual(["b", "c", "b"]);
});

it.each([
  [0, ["b"]],
  [30_000, []],
])(
  "counts a node as silent that did not respond in time, unless it was suspended itself: for %i ms",
  async (ms, silent) => {
    const clock = new ManualClock();
    const parts = { clock, random: new SystemRandom(), log: silentLogger() };
    const directory = await Directory.open({ path: ":memory:", ...parts });
    let respond: () => void = () => undefined;
    const response = new Promise<void>((resolve) => {
      respond = resolve;
    });
    const nodes = ["a", "b"].map((uuid) => ({
      uuid,
      baseUrl: uuid,
      peer: { member: { fetchChanges: () => response } },
    }));
    const node = (uuid: string) => nodes.find((each) => each.uuid === uuid);
    const view = () => ({ self: "a", nodes, node, joined: true, leastReplicas: 1 }) as unknown as ClusterView;
    const replication = new Replication({ directory, view, onRemoval: () => undefined, ...parts });
    const caughtUp = replication.catchUp();
    await clock.advance(1_000); // after its start, it first waits for all others
    const nowMs = clock.nowMs();
    clock.nowMs = () => nowMs + 1_000 + ms;
    await clock.advance(1_000);
    respond();
    expect(await caughtUp).toEqual(silent);
  },
);

describe("a node that lacks names", () => {
  /** Node "a" of three, whose others answer at once. Their lists lack names as given. */
  async function openAmong(others: ReadonlyArray<"complete" | "incomplete" | "silent">, leastReplicas: number) {
    const parts = { clock: new ManualClock(), random: new SystemRandom(), log: silentLogger() };
    const directory = await Directory.open({ path: ":memory:", ...parts });
    const nodes = [{ uuid: "a", baseUrl: "a" }, ...others.map((state, i) => nodeOf(`b${i}`, state))];
    const node = (uuid: string) => nodes.find((each) => each.uuid === uuid);
    const view = () => ({ self: "a", nodes, node, joined: true, leastReplicas }) as unknown as ClusterView;
    const replication = new Replication({ directory, view, onRemoval: () => undefined, ...parts });
    return { directory, replication };
  }
  function nodeOf(uuid: string, state: string) {
    const fetchChanges = async (_: unknown, use: (parts: AsyncIterable<ChangesPart>) => Promise<unknown>) => {
      if (state === "silent") throw new Error("is down");
      const end = { seen: {}, purged: {}, isComplete: false, wallMs: 0, lacksNames: state === "incomplete" };
      return use(Readable.from([{ versions: [], end }]));
    };
    return { uuid, baseUrl: uuid, peer: { member: { fetchChanges } } };
  }

  it.each([
    [
      "is certain of a 404 if one complete list of two is missing, with three replicas",
      ["complete", "silent"],
      3,
      true,
    ],
    ["is uncertain if one is missing, with two replicas", ["complete", "silent"], 2, false],
    ["is uncertain if one that responds lacks names, too", ["incomplete", "silent"], 3, false],
    ["is certain if all respond, because nobody knows more", ["incomplete", "incomplete"], 2, true],
  ] as const)("%s", async (_, others, leastReplicas, isCertain) => {
    const { directory, replication } = await openAmong(others, leastReplicas);
    expect((await replication.catchUp()).length === 0).toBe(isCertain);
    await replication.step();
    expect(directory.table.isComplete()).toBe(isCertain);
  });

  it("does not count as a witness when it asks another node", async () => {
    const { directory, replication } = await openAmong(["complete", "silent"], 2);
    await directory.write("markComplete");
    await replication.catchUp(); // until now, "b0" had all names
    expect(await replication.catchUp({ member: "b0", seen: {}, lacksNames: true })).toEqual(["b0", "b1"]);
    expect(await replication.catchUp({ member: "b0", seen: {}, lacksNames: false })).toEqual([]); // only out of date
  });

  it("needs all but `maySilent` nodes for a decision, because other changes may be on few", async () => {
    const { replication } = await openAmong(["complete", "complete", "complete", "silent"], 2);
    await expect(replication.fetchFromMajority()).resolves.toBeUndefined();
    await expect(replication.fetchFromMajority(1)).rejects.toMatchObject({ code: "DONT_KNOW" });
  });
});

it("does not answer for names whose changes its disk does not store, nor for any after a later change", async () => {
  const clock = new ManualClock();
  const parts = { clock, random: new SystemRandom(), log: silentLogger() };
  const other = await Directory.open({ path: ":memory:", ...parts });
  await other.add("docs", "a");
  const hanging = { call: () => new Promise<never>(() => undefined), close: async () => undefined };
  const table = new DirectoryTable(":memory:", "series");
  table.transaction(() => table.markComplete());
  const directory = new Directory({ path: ":memory:", ...parts }, table, hanging);
  const fetchChanges = (request: ChangesRequest, use: (parts: AsyncIterable<ChangesPart>) => Promise<unknown>) =>
    use(Readable.from([...other.changes(request.seen)]));
  const nodes = [{ uuid: "a" }, { uuid: "b", baseUrl: "b", peer: { member: { fetchChanges } } }];
  const node = (uuid: string) => nodes.find((each) => each.uuid === uuid);
  const view = () => ({ self: "a", nodes, node, joined: true, leastReplicas: 1 }) as unknown as ClusterView;
  const replication = new Replication({ directory, view, onRemoval: () => undefined, ...parts });
  expect(replication.isCurrent).toBe(true);
  void replication.fetchFrom("b");
  await new Promise(setImmediate);
  await clock.advance(500);
  expect(replication.isCurrent).toBe(false);
  expect([replication.mayBeNewer("docs", "a"), replication.mayBeNewer("docs", "b")]).toEqual([true, false]);
  void replication.fetchFrom("b");
  expect(replication.mayBeNewer("docs", "b")).toBe(true);
});

test("a majority is more than half of the nodes", () => {
  expect([1, 2, 3, 4, 5].map((count) => majorityOf(Array(count)))).toEqual([1, 2, 2, 3, 3]);
});

it("does not answer after a slow write while further changes are on their way", async () => {
  const clock = new ManualClock();
  const parts = { clock, random: new SystemRandom(), log: silentLogger() };
  const own = await Directory.open({ path: ":memory:", ...parts });
  await own.write("markComplete");
  const writes: PromiseWithResolvers<number>[] = [];
  own.apply = () => {
    writes.push(Promise.withResolvers());
    return (writes.at(-1) as PromiseWithResolvers<number>).promise;
  };
  const fetchChanges = (_: ChangesRequest, use: (parts: AsyncIterable<ChangesPart>) => Promise<unknown>) =>
    use(Readable.from([]));
  const nodes = [{ uuid: "a" }, { uuid: "b", baseUrl: "b", peer: { member: { fetchChanges } } }];
  const node = (uuid: string) => nodes.find((each) => each.uuid === uuid);
  const view = () => ({ self: "a", nodes, node, joined: true, leastReplicas: 1 }) as unknown as ClusterView;
  const replication = new Replication({ directory: own, view, onRemoval: () => undefined, ...parts });
  void replication.fetchFrom("b");
  void replication.fetchFrom("b"); // a later change
  await clock.advance(500);
  expect(replication.isCurrent).toBe(false);
  writes[0]?.resolve(1);
  await clock.advance(0);
  expect([writes.length, replication.isCurrent]).toEqual([2, false]);
  writes[1]?.resolve(1);
  await clock.advance(0);
  expect(replication.isCurrent).toBe(true);
});

describe("a node with two members", () => {
  async function setUp() {
    const clock = new ManualClock();
    const memberOf = () => ({ announceChanges: jest.fn(), fetchChanges: jest.fn() });
    const [b, c] = [memberOf(), memberOf()];
    const nodes = Object.entries({ a: {}, b, c }).map(([uuid, member]) => ({
      uuid,
      baseUrl: uuid,
      live: true,
      peer: { member },
    }));
    const view = () => ({
      self: "a",
      nodes,
      node: (id: string) => nodes.find(({ uuid }) => uuid === id),
      joined: true,
      writeQuorum: 2,
      leastReplicas: 2,
    });
    const directory = { clock: {}, isComplete: true, table: { seen: () => ({ s: 2 }) } };
    const replication = new Replication(stub({ directory, view, clock, random: { next: () => 0.9 } }));
    await replication.ready();
    await clock.advance(5_000);
    jest.clearAllMocks();
    return { clock, replication, directory, nodes, b, c };
  }

  it("waits a second for a slow one, and not again until that has responded", async () => {
    const { clock, replication, c } = await setUp();
    c.announceChanges.mockReturnValue(clock.sleep(9_000));
    const spread = replication.spread();
    await clock.advance(999);
    expect([await isPending(spread), replication.isAnyAway]).toEqual([true, false]);
    await clock.advance(1);
    expect(await isPending(spread)).toBe(false);
    expect(await spread).toMatchObject({ copies: 2, failures: ["c did not respond in time"] });
    expect([
      await isPending(replication.spread()),
      await isPending(replication.spread(3)),
      replication.isAnyAway,
    ]).toEqual([false, true, true]);
    await clock.advance(8_000);
    expect(replication.isAnyAway).toBe(false);
  });

  it("knows which of them have its changes", async () => {
    const { clock, replication, c } = await setUp();
    c.announceChanges.mockRejectedValueOnce(new Error("full"));
    expect(await replication.spread()).toMatchObject({ failures: ["c: full"], confirmed: [{ uuid: "b" }] });
    expect([replication.nameReplicas(), replication.seenByAll(), clock.pendingTimers]).toEqual([2, { s: 0 }, 0]);
    replication.answer({ member: "c", seen: { s: 3 }, wallMs: 0, lacksNames: false });
    expect([replication.nameReplicas(), replication.seenByAll()]).toEqual([3, { s: 2 }]);
  });

  it("compares with a random one in each step from 5 s after its start", async () => {
    const { replication, b, c } = await setUp();
    c.fetchChanges.mockRejectedValue(new Error("down"));
    expect(await replication.step()).toBe("idle");
    expect([b.fetchChanges.mock.calls, c.fetchChanges.mock.calls]).toMatchObject([
      [],
      [[{ member: "a", lacksNames: false }, expect.anything()]],
    ]);
  });

  it("is part of a majority only with all names, and does not ask a member that has just asked", async () => {
    const { replication, directory, b, c } = await setUp();
    const asker = { member: "b", seen: {}, wallMs: 0, lacksNames: false };
    replication.answer(asker);
    c.fetchChanges.mockRejectedValue(new Error("down"));
    expect([await replication.catchUp(asker), b.fetchChanges.mock.calls]).toEqual([[], []]);
    await replication.fetchFromMajority();
    directory.isComplete = false;
    await expect(replication.fetchFromMajority()).rejects.toThrow("these do not: c");
    await expect(replication.fetchFrom("d")).rejects.toMatchObject({ code: "DONT_KNOW" });
  });
});

it("waits 20 seconds for a member that the quorum needs", async () => {
  const clock = new ManualClock();
  const parts = { clock, random: new SystemRandom(), log: silentLogger() };
  const directory = await Directory.open({ path: ":memory:", ...parts });
  const peer = { member: { announceChanges: () => new Promise(() => undefined) } };
  const nodes = ["a", "b"].map((uuid) => ({ uuid, baseUrl: uuid, live: true, peer }));
  const view = () => stub<ClusterView>({ self: "a", nodes, node: () => nodes[1], writeQuorum: 2 });
  const spread = new Replication({ directory, view, onRemoval: () => undefined, ...parts }).spread();
  await clock.advance(19_999);
  expect(await isPending(spread)).toBe(true);
  await clock.advance(1);
  expect(await spread).toMatchObject({ copies: 1, failures: ["b did not respond in time"] });
});

import { keyOfBytes, keyOfHex } from "../../../src/core/key.ts";
import type { KeyRange } from "../../../src/core/key-range.ts";
import type { Peer } from "../../../src/dht/peer/peer.ts";
import { Reconcile } from "../../../src/dht/repair/reconcile.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { slow } from "../../support/fakes/slow.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import type { ViewOptions } from "../../support/fakes/views.ts";
import { viewOf } from "../../support/fakes/views.ts";

const KEY = keyOfBytes(Buffer.of(1));
const hex = (position: number) => String(position).padStart(40, "0");

/** Node a is this one, and has one key. `orders`: of the token ranges. */
function setUp(orders = ["ab"], options: Partial<ViewOptions> = {}) {
  const caller = new AbortController();
  const log = spyLog();
  const onRebuilt = jest.fn();
  const theirs = { count: 1, sum: "a" };
  const digestsOf = (digest: object) => jest.fn(async (ranges: KeyRange[]) => ranges.map(() => ({ ...digest })));
  const own = { uuid: "a", digests: digestsOf({ ...theirs }), keysIn: async () => ({ keys: [KEY] }) };
  const other = { digests: digestsOf(theirs), keysIn: slow({ keys: [KEY] }), has: slow([{ state: "absent" }]) };
  const peers = stub<Peer[]>([own, { ...other, uuid: "b" }, { ...other, uuid: "c" }]);
  const segments = orders.map((order, i) => ({ from: hex(i), to: hex(i + 1), order: [...order] }));
  const state = { view: viewOf({ peers, segments, ...options }), isReady: true };
  const queue = { isFull: false, isBusy: false, add: jest.fn(), helpWith: jest.fn() };
  const onSurplus = jest.fn(() => true);
  const reconcile = new Reconcile(
    stub({
      ...IDLE.reconcile,
      own,
      queue,
      onSurplus,
      view: () => state.view,
      isReady: () => state.isReady,
      clock: new ManualClock(),
      random: { next: () => 0.5 },
      log,
      onFullyReplicated: jest.fn(),
      onRebuilt,
    }),
  );
  const step = async () => {
    onRebuilt.mockClear();
    queue.add.mockClear();
    const next = await reconcile.step(caller.signal);
    return { next, isRebuilt: onRebuilt.mock.calls.length > 0, queued: queue.add.mock.calls };
  };
  const change = (more: Partial<ViewOptions>) => {
    state.view = viewOf({ peers, segments, ...options, ...more });
  };
  return { log, caller, theirs, own, other, state, queue, onSurplus, reconcile, step, change };
}

test.each([
  [false, {}],
  [true, { isFull: true }],
  [true, { isBusy: true }],
])("waits 500 ms if the inventory is ready: %s, and the queue %j", async (isReady, load) => {
  const { step, state, queue } = setUp();
  state.isReady = isReady;
  Object.assign(queue, load);
  expect(await step()).toEqual({ next: { afterMs: 500 }, isRebuilt: false, queued: [] });
});

test("divides 100 token ranges in a step, then compares 1,000 parts in each, from a random one", async () => {
  const { step, own, reconcile, queue } = setUp(Array.from({ length: 1_002 }, (_, i) => (i % 2 ? "ab" : "ac")));
  for (let i = 0; i < 11; i++) expect(await step()).toEqual({ next: "busy", isRebuilt: false, queued: [] });
  expect(reconcile.status()).toMatchObject({ parts: 1_002, partsDone: 1_000 });
  queue.isBusy = true;
  expect(await step()).toEqual({ next: "idle", isRebuilt: true, queued: [] });
  expect(own.digests.mock.calls.map(([ranges]) => [ranges[0]?.from, ranges.length])).toEqual([
    [keyOfHex(hex(501)), 1_000],
    [keyOfHex(hex(499)), 2],
  ]);
});

test("looks again after 2 s if a peer sends no digests, and stops when it is aborted", async () => {
  const { step, other, caller, log } = setUp();
  other.digests.mockRejectedValue(new Error("down"));
  expect(await step()).toEqual({ next: { afterMs: 2_000 }, isRebuilt: false, queued: [] });
  caller.abort();
  await expect(step()).rejects.toThrow("down");
  expect(log.debug).toHaveBeenCalledTimes(1);
});

test.each([
  ["ab", "the listing of its keys"],
  ["ba", "the request for single keys"],
])("in the order %s, a failure of %s leaves the part open", async (order) => {
  const { step, other, log, theirs } = setUp([order], { replication: order === "ab" ? 2 : 1 });
  theirs.sum = "b";
  const failing = jest.fn().mockRejectedValue(new Error("down"));
  other.keysIn.mockImplementation(failing);
  other.digests.mockImplementation(async (ranges) => (ranges[0]?.from === KEY ? failing() : [theirs]));
  for (let i = 0; i < 2; i++) expect(await step()).toMatchObject({ isRebuilt: false, queued: [] });
  expect(failing).toHaveBeenCalledTimes(2);
  expect(log.debug).toHaveBeenCalledTimes(2);
});

test("queues a key with its number of replicas in each pass", async () => {
  const { step, theirs } = setUp();
  theirs.count = 0;
  for (let i = 0; i < 2; i++)
    expect(await step()).toEqual({ next: { afterMs: 2_000 }, isRebuilt: true, queued: [[KEY, 1]] });
});

test("queues a key that a writeable and a read-only owner lack", async () => {
  const { step, theirs, reconcile } = setUp(["abc"], { replication: 3, readOnly: ["c"] });
  theirs.count = 0;
  expect(await step()).toMatchObject({ isRebuilt: true, queued: [[KEY, 1]] });
  expect(reconcile.status().missingCopies).toBe(2);
});

test("is not complete if the queue fills up meanwhile", async () => {
  const { step, other, queue } = setUp();
  other.digests.mockImplementation(async () => {
    queue.isFull = true;
    return [];
  });
  expect(await step()).toEqual({ next: "idle", isRebuilt: false, queued: [] });
});

test("offers over-replicated keys again in every 32nd pass, and when the ring changes", async () => {
  const { step, onSurplus, change } = setUp(["bca"], { replication: 1, maxReplication: 1 });
  const passes: number[] = [];
  for (let pass = 1; pass <= 40; pass++) {
    if (pass === 40) change({ maxReplication: 2 });
    onSurplus.mockImplementation(() => passes.push(pass) > 0);
    await step();
  }
  expect(passes).toEqual([1, 32, 40]);
});

describe("in a large cluster", () => {
  async function setUpLarge() {
    const parts = setUp();
    const others = [..."bcdefg"].map((uuid) => ({ ...parts.other, uuid }));
    const segments = [{ from: hex(0), to: hex(1), order: [..."abcdefg"] }];
    const changeView = () => {
      parts.state.view = viewOf({ peers: stub<Peer[]>([parts.own, ...others]), segments });
    };
    changeView();
    await parts.step();
    const passesIn = async (stepsCount: number) => {
      const before = parts.reconcile.status().passes;
      for (let i = 0; i < stepsCount; i++) await parts.step();
      return parts.reconcile.status().passes - before;
    };
    return { ...parts, changeView, passesIn };
  }

  test("an idle node makes one pass in ten", async () => {
    expect(await (await setUpLarge()).passesIn(30)).toBe(3);
  });

  test("a request, a new view and a new blob each bring a pass", async () => {
    const { reconcile, changeView, own, theirs, passesIn } = await setUpLarge();
    reconcile.request();
    expect(await passesIn(2)).toBe(1);
    changeView();
    expect(await passesIn(2)).toBe(1);
    theirs.sum = "b";
    own.digests.mockImplementation(async (ranges) => ranges.map(() => ({ ...theirs })));
    expect(await passesIn(2)).toBe(1);
  });

  test("no pass is left out while a peer does not answer", async () => {
    const { reconcile, other, passesIn } = await setUpLarge();
    other.digests.mockRejectedValue(new Error("down"));
    reconcile.request();
    expect(await passesIn(5)).toBe(5);
  });
});

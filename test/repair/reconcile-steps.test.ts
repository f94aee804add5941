import { keyOfBytes, keyOfHex } from "../../src/core/key.ts";
import type { KeyRange } from "../../src/core/key-range.ts";
import type { Peer } from "../../src/peer/peer.ts";
import { Reconcile } from "../../src/repair/reconcile.ts";
import { Steps } from "../conformance/steps.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { stub } from "../support/fakes/stub.ts";
import type { ViewOptions } from "../support/fakes/views.ts";
import { viewOf } from "../support/fakes/views.ts";

const KEY = keyOfBytes(Buffer.of(1));
const hex = (position: number) => String(position).padStart(40, "0");

/** Node a is this one, and has one key. `orders`: of the token ranges. */
function setUp(orders = ["ab"], options: Partial<ViewOptions> = {}) {
  const [steps, caller] = [new Steps(), new AbortController()];
  const theirs = { count: 1, sum: "a" };
  const digestsOf = (digest: object) => jest.fn(async (ranges: KeyRange[]) => ranges.map(() => ({ ...digest })));
  const own = { uuid: "a", digests: digestsOf({ ...theirs }), keysIn: async () => ({ keys: [KEY] }) };
  const other = { digests: digestsOf(theirs), ...steps.slow({ keysIn: { keys: [KEY] }, has: [{ state: "absent" }] }) };
  const peers = stub<Peer[]>([own, { ...other, uuid: "b" }, { ...other, uuid: "c" }]);
  const segments = orders.map((order, i) => ({ from: hex(i), to: hex(i + 1), order: [...order] }));
  const state = { view: viewOf({ peers, segments, ...options }), isReady: true };
  const [queue, onSurplus] = [{ isFull: false, isBusy: false, ...steps.instant("add") }, jest.fn(() => true)];
  const reconcile = new Reconcile(
    stub({
      own,
      queue,
      onSurplus,
      view: () => state.view,
      isReady: () => state.isReady,
      clock: new ManualClock(),
      random: { next: () => 0.5 },
      log: steps.instant("debug"),
      onFullyReplicated: jest.fn(),
      ...steps.instant("onRebuilt"),
    }),
  );
  const step = async () => [await steps.of(() => reconcile.step(caller.signal)), steps.result];
  const change = (more: Partial<ViewOptions>) => {
    state.view = viewOf({ peers, segments, ...options, ...more });
  };
  return { steps, caller, theirs, own, other, state, queue, onSurplus, reconcile, step, change };
}

test.each([
  [false, {}],
  [true, { isFull: true }],
  [true, { isBusy: true }],
])("waits 500 ms if the inventory is ready: %s, and the queue %j", async (isReady, load) => {
  const { step, state, queue } = setUp();
  state.isReady = isReady;
  Object.assign(queue, load);
  expect(await step()).toEqual(["", { afterMs: 500 }]);
});

test("divides 100 token ranges in a step, then compares 1,000 parts in each, from a random one", async () => {
  const { step, own, reconcile, queue } = setUp(Array.from({ length: 1_002 }, (_, i) => (i % 2 ? "ab" : "ac")));
  for (let i = 0; i < 11; i++) expect(await step()).toEqual(["", "busy"]);
  expect(reconcile.status()).toMatchObject({ parts: 1_002, partsDone: 1_000 });
  queue.isBusy = true;
  expect(await step()).toEqual(["onRebuilt", "idle"]);
  expect(own.digests.mock.calls.map(([ranges]) => [ranges[0]?.from, ranges.length])).toEqual([
    [keyOfHex(hex(501)), 1_000],
    [keyOfHex(hex(499)), 2],
  ]);
});

test("looks again after 2 s if a peer sends no digests, and stops when it is aborted", async () => {
  const { step, other, caller } = setUp();
  other.digests.mockRejectedValue(new Error("down"));
  expect(await step()).toEqual(["debug", { afterMs: 2_000 }]);
  caller.abort();
  expect((await step())[0]).toBe("!down");
});

test.each([
  ["ab", "keysIn"],
  ["ba", "has"],
])("in the order %s, a failure of %s leaves the part open", async (order, request) => {
  const { step, steps, theirs } = setUp([order], { replication: order === "ab" ? 2 : 1 });
  theirs.sum = "b";
  steps.answer(request, new Error("down"));
  for (let i = 0; i < 2; i++) expect((await step())[0]).toBe(`${request} debug`);
});

test("queues a key with its number of replicas in each pass", async () => {
  const { step, steps, theirs } = setUp();
  theirs.count = 0;
  for (let i = 0; i < 2; i++)
    expect([await step(), steps.args["add"]]).toEqual([
      ["add onRebuilt", { afterMs: 2_000 }],
      [KEY, 1],
    ]);
});

test("queues a key that a writeable and a read-only owner lack", async () => {
  const { step, theirs, reconcile } = setUp(["abc"], { replication: 3, readOnly: ["c"] });
  theirs.count = 0;
  expect([(await step())[0], reconcile.status().missingCopies]).toEqual(["add onRebuilt", 2]);
});

test("is not complete if the queue fills up meanwhile", async () => {
  const { step, other, queue } = setUp();
  other.digests.mockImplementation(async () => {
    queue.isFull = true;
    return [];
  });
  expect(await step()).toEqual(["", "idle"]);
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

import { CaskError } from "../../src/core/errors.ts";
import type { Key } from "../../src/core/key.ts";
import { keyOfBytes } from "../../src/core/key.ts";
import type { KeyRange } from "../../src/core/key-range.ts";
import type { BlobSource, Peer } from "../../src/peer/peer.ts";
import { AntiEntropy } from "../../src/repair/anti-entropy.ts";
import { askForVouches } from "../../src/repair/ask-nodes.ts";
import { Drain } from "../../src/repair/drain.ts";
import { ForegroundLoad } from "../../src/repair/foreground-load.ts";
import { Reconcile } from "../../src/repair/reconcile.ts";
import { Repair, type RepairOutcome } from "../../src/repair/repair.ts";
import { RepairQueue } from "../../src/repair/repair-queue.ts";
import { parseScrubPlace, Scrub } from "../../src/repair/scrub.ts";
import { Trim } from "../../src/repair/trim.ts";
import { listOf, Steps, systemError } from "../conformance/steps.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { isPending, outcomeOf, streamOf, stub } from "../support/fakes/stub.ts";
import { viewOf } from "../support/fakes/views.ts";

const BYTES = Buffer.from("abcd");
const KEY = keyOfBytes(BYTES);
const EIO = systemError("EIO");
const { signal } = new AbortController();
const PRESENT = { state: "present", sizeBytes: 4 };

/** Node a is this one. */
function setUp(holders: string, order = "ab", more = {}) {
  const steps = new Steps();
  const get = () => ({
    sizeBytes: 4,
    chunks: streamOf(BYTES),
    hashed: async () => undefined,
    ...steps.instant("close"),
  });
  const peers = [...order].map((uuid) =>
    stub<Peer>({
      uuid,
      ...steps.slow({
        get,
        put: {},
        has: [holders.includes(uuid) ? PRESENT : { state: "absent" }],
        vouch: [{ vouched: true, store: uuid }],
      }),
    }),
  );
  const view = viewOf({ peers, self: "a", ...more });
  const lastArgs = (...names: string[]) => names.map((name) => steps.args[name]?.at(-1));
  return {
    steps,
    lastArgs,
    view: () => view,
    own: view.ownNode.peer,
    clock: new ManualClock(),
    random: { next: () => 0.5, hex: () => "n" },
    log: steps.instant("debug", "info", "warn", "error"),
    rate: steps.slow({ take: null }),
    foreground: steps.slow({ yieldTo: null, yieldToAll: null }),
  };
}

test.each([
  ["a", {}, "get close take put debug", { result: "repaired", copies: 2, sentBytes: 4, error: null }],
  ["b", {}, "get take put close info", { result: "repaired", copies: 2, sentBytes: 0, error: null }],
  ["b", EIO, "get take put close", { result: "failed", copies: 1, sentBytes: 0, error: "EIO" }],
  [
    "a",
    new CaskError("DELETED", "no"),
    "get close take put",
    { result: "repaired", copies: 1, sentBytes: 0, error: null },
  ],
  [
    "a",
    new CaskError("KEY_COLLISION", "no"),
    "get close take put error",
    { result: "failed", copies: 1, sentBytes: 0, error: "http://b: no" },
  ],
])(
  "a repair from %s waits for clients and the rate, and can be aborted (%#)",
  async (holders, receipt, expected, outcome) => {
    const parts = setUp(holders);
    expect(await parts.steps.answer("put", receipt).of(() => new Repair(stub(parts)).repair([KEY], signal))).toBe(
      `has+has yieldTo ${expected}`,
    );
    expect(parts.steps.result).toEqual([{ key: KEY, ...outcome }]);
    expect(parts.lastArgs("has", "get", "take", "put")).toEqual(Array(4).fill(signal));
  },
);

test("a node that vouches has ten seconds, and time to read the replicas", async () => {
  const parts = setUp("ab");
  const { steps, clock } = parts;
  const view = parts.view();
  const ask = () =>
    askForVouches(stub({ ...parts, view, signal, sizes: new Map([[KEY, 1e7]]), nodesOf: () => [view.node("b")] }));
  expect([[...(await ask()).confirmedBy(1)], steps.args["vouch"]?.[1], clock.pendingTimers]).toEqual([[KEY], 1e7, 0]);
  steps.answer("vouch", () => clock.sleep(1e6));
  const asking = ask();
  await clock.advance(10_999);
  expect(await isPending(asking)).toBe(true);
  await clock.advance(1);
  expect([...(await asking).refusals.values()]).toEqual(["failed: did not respond in time"]);
  expect(steps.args["vouch"]?.[2]).toHaveProperty("aborted", true);
});

test("a trim that fails takes its mark back, and is repeated after a random wait", async () => {
  const parts = setUp("ab", "ba", { maxReplication: 1 });
  const { steps, clock } = parts;
  const localPeer = steps.slow({ beginTrim: PRESENT, finishTrim: true, cancelTrim: null, resolveTrims: null });
  const trim = new Trim(stub({ ...parts, localPeer, graceMs: 2_000, ...steps.instant("onDeleted") }));
  const stepAfter = (ms: number) => clock.advance(ms).then(() => steps.of(() => trim.step(signal)));
  steps.answer("finishTrim", EIO, true);
  expect([trim.add(KEY), trim.add(KEY), await stepAfter(1_999)]).toEqual([true, true, "resolveTrims"]);
  expect(await stepAfter(1)).toBe("has beginTrim vouch finishTrim warn cancelTrim resolveTrims");
  expect(await stepAfter(2_999)).toBe("resolveTrims");
  expect(await stepAfter(1)).toBe("has beginTrim vouch finishTrim onDeleted debug cancelTrim resolveTrims");
  expect(trim.status()).toMatchObject({ waiting: 0, deleted: 1, refused: 0 });
});

test("a drain tells the operator what is saved, what it waits for, and when it is done", async () => {
  const parts = setUp("ab", "ba", { replication: 1 });
  const { steps } = parts;
  const inventory = { ready: true, count: 1, keysIn: ({ from }: KeyRange) => (from <= KEY ? [KEY] : []) };
  const drain = new Drain(
    stub({
      ...parts,
      inventory,
      sinceMs: () => steps.args["begin"]?.[0] ?? null,
      repair: steps.slow({ repair: [{ key: KEY, error: "full" }] }),
      ...steps.slow({ begin: null, pendingHandover: null, markDrained: null }),
    }),
  );
  const step = () => steps.of(() => drain.step(signal));
  steps.answer("vouch", [{ reason: "is full" }], [{ vouched: true, store: "b" }]);
  expect([await steps.of(() => drain.begin()), await step()]).toEqual(["begin warn", "repair has vouch debug info"]);
  expect(drain.status()).toMatchObject({
    vouched: 0,
    lacking: 1,
    text: expect.stringContaining("waiting for http://b (is full)"),
  });
  expect([await step(), steps.result, await step()]).toEqual(["warn", { afterMs: 10_000 }, "repair has vouch"]);
  expect(drain.status().text).toMatch(/^1 of 1 .* nodes$/);
  expect([await step(), await step(), parts.lastArgs("has")]).toEqual([
    "pendingHandover markDrained warn",
    "",
    [signal],
  ]);
  expect(await steps.of(() => drain.cancel())).toBe("begin warn");
  expect(drain.status()).toMatchObject({ state: "no", keys: 1, vouched: 0, lacking: 0 });
});

test("a scrub waits for clients and the rate, and saves a pass also if its audit fails", async () => {
  const parts = setUp("a");
  const { steps, clock } = parts;
  const scrub = new Scrub(
    stub({
      ...parts,
      own: { getForScrub: parts.own.get },
      backend: { keys: () => streamOf(KEY) },
      count: () => 3,
      intervalMs: 0,
      ...steps.slow({ load: null, save: null, audit: EIO }),
      ...steps.instant("onVerified"),
    }),
  );
  const stepAfter = (ms: number) => clock.advance(ms).then(() => steps.of(() => scrub.step(signal)));
  expect(scrub.status()).toMatchObject({ passes: 0, visited: 0, bytes: 0, storedBytes: null });
  expect(await stepAfter(10_000)).toBe("load yieldToAll get take close onVerified");
  expect(parts.lastArgs("get", "take")).toEqual([signal, signal]);
  expect(await stepAfter(2_000)).toBe("audit warn save");
  expect(await stepAfter(10_001)).toBe("yieldToAll get take close onVerified save");
  expect(scrub.status()).toMatchObject({ passes: 1, visited: 1, bytes: 8, storedBytes: 12, lastPassSeconds: 2 });
  await stepAfter(0);
  expect(scrub.status().lastPassSeconds).toBe(0);
});

test("the saved progress of a scrub is checked field by field", () => {
  const place = { next: null, passBegunMs: 0, visited: 0, passes: 0 };
  expect(parseScrubPlace(place)).toEqual(place);
  for (const name of Object.keys(place))
    expect(outcomeOf(() => parseScrubPlace({ ...place, [name]: -1 }))).toBe("BAD_ROOT");
});

test("a comparison reports its duration, and waits until its result is saved", async () => {
  const parts = setUp("ab", "ab", { segments: [{ from: "0", to: "0", order: ["a", "b"] }] });
  const { steps, clock } = parts;
  const digests = jest.fn(async (..._args: unknown[]) => clock.advance(1_000).then(() => [{ count: 0, sum: "" }]));
  for (const { peer } of parts.view().nodes) Object.assign(peer, { digests });
  const reconcile = new Reconcile(
    stub({ ...parts, isReady: () => true, queue: {}, ...steps.slow({ onRebuilt: null, onFullyReplicated: null }) }),
  );
  await clock.advance(5);
  expect(await steps.of(() => reconcile.step(signal))).toBe("onFullyReplicated onRebuilt");
  expect(reconcile.status()).toEqual({
    passes: 1,
    parts: 0,
    partsDone: 0,
    missingCopies: 0,
    lastPassSeconds: 2,
    caughtUp: true,
  });
  expect(digests.mock.calls.map((args) => args[1])).toEqual([signal, signal]);
});

test("background work waits only while clients are served, and can be aborted then", async () => {
  const steps = new Steps();
  let nowMs = 0;
  const load = new ForegroundLoad(stub({ ...steps.slow({ sleep: null }), nowMs: () => nowMs }));
  const [first, second] = [load.begin(), load.begin()];
  first();
  first();
  nowMs = 100;
  expect([await steps.of(() => load.yieldTo(signal)), steps.args["sleep"]]).toEqual(["sleep", [5, signal]]);
  second();
  expect([await steps.of(() => load.yieldTo(signal, 25)), steps.args["sleep"]]).toEqual(["sleep", [25, signal]]);
  nowMs += 5;
  expect(await steps.of(() => load.yieldTo(signal))).toBe("");
});

test("the status estimates the rest of a repair, and counts from zero when the queue was empty", async () => {
  const parts = setUp("a");
  const { clock } = parts;
  const [queue, rebalanced] = [new RepairQueue(), jest.fn()];
  const repair = jest
    .spyOn(Repair.prototype, "repair")
    .mockImplementation((keys) =>
      clock.sleep(2_000).then(() => keys.map((key) => stub<RepairOutcome>({ key, sentBytes: 2 }))),
    );
  const all = new AntiEntropy(
    stub({
      ...parts,
      queue,
      cluster: { view: parts.view },
      backend: {},
      localPeer: {},
      settings: {},
      identity: { drainingSinceMs: null },
      counters: { rebalanced },
    }),
  );
  const worker = all.workers.find(({ name }) => name === "repair")!;
  worker.start();
  await clock.advance(7);
  for (let i = 0; i < 160; i++) queue.add(keyOfBytes(Uint8Array.of(i)), 1);
  expect(all.status().repair.seconds_left).toBeNull();
  await clock.advance(2_000);
  expect(all.status().repair).toEqual({ waiting: 32, retries: 0, sent_bytes: 128, done: 64, seconds_left: 1 });
  await clock.advance(4_000);
  expect(all.status().repair).toMatchObject({ sent_bytes: 320, done: 0, seconds_left: null });
  expect(rebalanced).toHaveBeenCalledTimes(160);
  await worker.stop();
  repair.mockRestore();
});

test("four keys are repaired at a time", async () => {
  const parts = setUp("ab");
  const yieldTo = jest.fn(() => new Promise(() => undefined));
  await isPending(new Repair(stub({ ...parts, foreground: { yieldTo } })).repair(Array(5).fill(KEY), signal));
  expect(yieldTo).toHaveBeenCalledTimes(4);
});

test("a node far behind the owners asks only a few of those ahead of it", async () => {
  const parts = setUp("", "bcdefghia", { replication: 1, maxReplication: 2 });
  const { steps } = parts;
  expect(await steps.of(() => new Repair(stub(parts)).repair([KEY], signal))).toBe(`${"has+".repeat(4)}has yieldTo`);
  expect(steps.result).toEqual([{ key: KEY, result: "gone", copies: 0, sentBytes: 0, error: "no node has it" }]);
  const trim = new Trim(stub({ ...parts, localPeer: steps.instant("resolveTrims"), graceMs: 0 }));
  trim.add(KEY);
  expect(await steps.of(() => trim.step(signal))).toBe(`${"has+".repeat(5)}has resolveTrims`);
});

test("a large replica is opened again for each target, by a request that can be aborted", async () => {
  const parts = setUp("a");
  const { steps } = parts;
  steps
    .answer("get", { sizeBytes: 2e6, ...steps.instant("close") }, null)
    .answer("put", (_key: Key, source: BlobSource) => listOf(source.read()));
  expect(await steps.of(() => new Repair(stub(parts)).repair([KEY], signal))).toBe(
    "has+has yieldTo get close take put get",
  );
  expect([steps.result, parts.lastArgs("get")]).toMatchObject([
    [{ error: "http://b: the local replica was deleted" }],
    [signal],
  ]);
});

test.each(["has", "put"])("a repair that is aborted during %s rejects", async (request) => {
  const [parts, caller] = [setUp("a"), new AbortController()];
  parts.steps.answer(request, () => caller.abort(new Error("stopped")));
  const order = await parts.steps.of(() => new Repair(stub(parts)).repair([KEY], caller.signal));
  expect(order).toMatch(request === "has" ? /^has\+has\+debug\+debug !stopped/ : /put !stopped$/);
});

test.each([
  [0, 1_500],
  [100_000, 90_000],
])("with a grace period of %i ms after the start, a trim is repeated after %i ms", async (graceMs, waitMs) => {
  const parts = setUp("ab", "ba", { maxReplication: 1 });
  const { steps, clock } = parts;
  await clock.advance(1e6);
  const trim = new Trim(stub({ ...parts, localPeer: { resolveTrims: jest.fn() }, graceMs }));
  const stepAfter = (ms: number) => clock.advance(ms).then(() => steps.answer("has", EIO).of(() => trim.step(signal)));
  trim.add(KEY);
  expect(trim.status().blockedBecause === null).toBe(graceMs === 0);
  expect([await stepAfter(graceMs), await stepAfter(waitMs - 1), await stepAfter(1)]).toEqual([
    "has debug",
    "",
    "has debug",
  ]);
});

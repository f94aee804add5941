import { CaskError } from "../../../src/core/errors.ts";
import type { Key } from "../../../src/core/key.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import type { KeyRange } from "../../../src/core/key-range.ts";
import type { BlobSource, Peer } from "../../../src/dht/peer/peer.ts";
import { AntiEntropy } from "../../../src/dht/repair/anti-entropy.ts";
import { askForVouches } from "../../../src/dht/repair/ask-nodes.ts";
import { Drain } from "../../../src/dht/repair/drain.ts";
import { ForegroundLoad } from "../../../src/dht/repair/foreground-load.ts";
import { Reconcile } from "../../../src/dht/repair/reconcile.ts";
import { Repair, type RepairOutcome } from "../../../src/dht/repair/repair.ts";
import { RepairQueue } from "../../../src/dht/repair/repair-queue.ts";
import { parseScrubCheckpoint, Scrub } from "../../../src/dht/repair/scrub.ts";
import { DISK_SCHEDULE } from "../../../src/dht/repair/scrub-schedule.ts";
import { Trim } from "../../../src/dht/repair/trim.ts";
import { NO_REPLICAS } from "../../../src/dht/storage/inventory.ts";
import { listOf, systemError } from "../../conformance/steps.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { NO_EPOCHS } from "../../support/fakes/no-epochs.ts";
import { slow, whileBlocked } from "../../support/fakes/slow.ts";
import { isPending, outcomeOf, spyLog, streamOf, stub } from "../../support/fakes/stub.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { viewOf } from "../../support/fakes/views.ts";

const BYTES = Buffer.from("abcd");
const KEY = keyOfBytes(BYTES);
const EIO = systemError("EIO");
const { signal } = new AbortController();
const PRESENT = { state: "present", sizeBytes: 4 };

/** Node a is this one. */
function setUp(holders: string, order = "ab", more = {}) {
  const close = jest.fn();
  const peers = [...order].map((uuid) => ({
    uuid,
    get: slow(() => ({ sizeBytes: 4, chunks: streamOf(BYTES), hashed: async () => undefined, close })),
    put: slow({}),
    has: slow([holders.includes(uuid) ? PRESENT : { state: "absent" }]),
    vouch: slow([{ vouched: true, store: uuid }]),
  }));
  const view = viewOf({ peers: stub<Peer[]>(peers), self: "a", ...more });
  return {
    ...IDLE.repair,
    peers,
    close,
    view: () => view,
    own: peers[order.indexOf("a")]!,
    other: peers[order.indexOf("b")]!,
    clock: new ManualClock(),
    random: { next: () => 0.5, hex: () => "n" },
    log: spyLog(),
    rate: { take: slow() },
    foreground: { yieldTo: slow(), yieldToAll: slow() },
  };
}

test.each([
  ["a", 4, "debug"],
  ["b", 0, "info"],
] as const)("a repair from %s waits for clients and the rate, and can be aborted", async (holder, sentBytes, level) => {
  for (const limit of ["clients", "rate"]) {
    const parts = setUp(holder);
    const source = holder === "a" ? parts.own : parts.other;
    const target = holder === "a" ? parts.other : parts.own;
    const repair = new Repair(stub(parts));
    const outcomes = await whileBlocked(
      limit === "rate" ? parts.rate.take : parts.foreground.yieldTo,
      () => repair.repair([KEY], signal),
      () => expect(target.put).not.toHaveBeenCalled(),
    );
    expect(repair.sentBytes).toBe(sentBytes);
    expect(outcomes).toEqual([{ key: KEY, result: "repaired", copies: 2, sentBytes, error: null }]);
    expect(parts.close).toHaveBeenCalledTimes(1);
    expect(parts.log[level]).toHaveBeenCalledTimes(1);
    for (const request of [source.has, source.get, parts.rate.take, target.put])
      expect(request.mock.lastCall).toContain(signal);
  }
});

test.each([
  ["b", EIO, { result: "failed", error: "EIO" }, 0],
  ["a", new CaskError("DELETED", "no"), { result: "repaired", error: null }, 0],
  ["a", new CaskError("KEY_COLLISION", "no"), { result: "failed", error: "http://b: no" }, 1],
])(
  "a repair from %s whose target refuses reports that, and closes its source (%#)",
  async (holder, refusal, outcome, errors) => {
    const parts = setUp(holder);
    for (const { put } of parts.peers) put.mockRejectedValue(refusal);
    expect(await new Repair(stub(parts)).repair([KEY], signal)).toEqual([
      { key: KEY, copies: 1, sentBytes: 0, ...outcome },
    ]);
    expect(parts.close).toHaveBeenCalledTimes(1);
    expect(parts.log.error).toHaveBeenCalledTimes(errors);
  },
);

test("a node that vouches has ten seconds, and time to read the replicas", async () => {
  const parts = setUp("ab");
  const { other, clock } = parts;
  const view = parts.view();
  const ask = () =>
    askForVouches(stub({ ...parts, view, signal, sizes: new Map([[KEY, 1e7]]), nodesOf: () => [view.node("b")] }));
  expect([...(await ask()).confirmedBy(1)]).toEqual([KEY]);
  expect(other.vouch.mock.lastCall[1]).toBe(1e7);
  expect(clock.pendingTimers).toBe(0);
  other.vouch.mockImplementation(() => clock.sleep(1e6));
  const asking = ask();
  await clock.advance(10_999);
  expect(await isPending(asking)).toBe(true);
  await clock.advance(1);
  expect([...(await asking).refusals.values()]).toEqual(["failed: did not respond in time"]);
  expect(other.vouch.mock.lastCall[2]).toHaveProperty("aborted", true);
});

describe("a trim", () => {
  function trimming(graceMs: number) {
    const parts = setUp("ab", "ba", { replication: 1, maxReplication: 1 });
    const replica = { isMarked: false, isDeleted: false };
    const localPeer = {
      beginTrim: slow(() => {
        replica.isMarked = true;
        return PRESENT;
      }),
      finishTrim: slow(() => {
        replica.isDeleted = replica.isMarked;
        return replica.isDeleted;
      }),
      cancelTrim: slow(() => {
        replica.isMarked = false;
      }),
      resolveTrims: jest.fn(),
    };
    const onDeleted = jest.fn();
    const trim = new Trim(stub({ epochs: NO_EPOCHS, ...parts, localPeer, graceMs, onDeleted }));
    trim.add(KEY);
    const stepAfter = (ms: number) => parts.clock.advance(ms).then(() => trim.step(signal));
    return { ...parts, replica, localPeer, onDeleted, trim, stepAfter };
  }

  test("keeps the replica, marked, until a peer has vouched for it", async () => {
    const { other, replica, localPeer, onDeleted, log, stepAfter } = trimming(0);
    await whileBlocked(
      other.vouch,
      () => stepAfter(0),
      () => expect(replica).toEqual({ isMarked: true, isDeleted: false }),
    );
    expect(replica).toEqual({ isMarked: false, isDeleted: true });
    expect(onDeleted).toHaveBeenCalledWith(KEY);
    expect(log.debug).toHaveBeenCalledWith({ key: KEY }, "deleted a surplus replica");
    await whileBlocked(localPeer.resolveTrims, () => stepAfter(0));
  });

  test("that fails takes its mark back, and is repeated after a random wait", async () => {
    const { trim, replica, localPeer, log, stepAfter } = trimming(2_000);
    localPeer.finishTrim.mockRejectedValueOnce(EIO);
    expect(trim.add(KEY)).toBe(true);
    expect(await stepAfter(1_999)).toBe("idle");
    await stepAfter(1);
    expect(replica).toEqual({ isMarked: false, isDeleted: false });
    expect(log.warn).toHaveBeenCalledTimes(1);
    expect(await stepAfter(2_999)).toBe("idle");
    await stepAfter(1);
    expect(trim.status()).toMatchObject({ waiting: 0, deleted: 1, refused: 0 });
  });
});

test("a drain tells the operator what is saved, what it waits for, and when it is done", async () => {
  const parts = setUp("ab", "ba", { replication: 1 });
  const { own, other, log } = parts;
  const inventory = { ready: true, count: 1, keysIn: ({ from }: KeyRange) => (from <= KEY ? [KEY] : []) };
  let savedMs: number | null = null;
  const begin = slow((ms: number | null) => {
    savedMs = ms;
  });
  const repair = slow([{ key: KEY, error: "full" }]);
  const markDrained = slow();
  const drain = new Drain(
    stub({
      ...parts,
      inventory,
      sinceMs: () => savedMs,
      repair: { repair },
      begin,
      pendingResignation: slow(null),
      markDrained,
    }),
  );
  const step = () => drain.step(signal);
  const lastWarning = () => log.warn.mock.lastCall[1];
  await drain.begin();
  expect(drain.status().state).toBe("draining");
  expect(lastWarning()).toContain("started to drain");

  other.vouch.mockResolvedValueOnce([{ reason: "is full" }]);
  await whileBlocked(repair, step, () => expect(other.vouch).not.toHaveBeenCalled());
  expect(drain.status()).toMatchObject({
    vouched: 0,
    lacking: 1,
    text: expect.stringContaining("waiting for http://b (is full)"),
  });
  expect(await step()).toEqual({ afterMs: 10_000 });
  expect(lastWarning()).toContain("1 of 1 blobs do not have enough replicas");

  await step();
  expect(drain.status().text).toMatch(/^1 of 1 .* nodes$/);
  expect(log.info.mock.calls).toEqual([[{ key: KEY }, expect.stringContaining("can't be moved yet: full")]]);
  expect(own.has).toHaveBeenLastCalledWith([KEY], signal);
  await whileBlocked(markDrained, step, () => expect(drain.status().state).toBe("draining"));
  expect(await step()).toBe("idle");
  expect(markDrained).toHaveBeenCalledTimes(1);
  expect(lastWarning()).toContain("Shut this node down");

  await drain.cancel();
  expect(drain.status()).toMatchObject({ state: "no", keys: 1, vouched: 0, lacking: 0 });
  expect(lastWarning()).toContain("canceled");
});

test("a scrub waits for clients and the rate, and saves a pass also if its audit fails", async () => {
  const parts = setUp("a");
  const { clock, own, rate, foreground, log } = parts;
  const saved: object[] = [];
  const save = slow((place: object) => saved.push(place));
  const audit = jest.fn().mockRejectedValue(EIO);
  const onVerified = jest.fn();
  const scrub = new Scrub(
    stub({
      ...parts,
      own: { getForScrub: own.get },
      backend: { keys: () => streamOf(KEY), added: NO_REPLICAS },
      count: () => 3,
      schedule: DISK_SCHEDULE,
      mayRest: () => false,
      intervalMs: 0,
      bytesPerSecond: () => 1e6,
      load: slow(null),
      save,
      audit,
      onVerified,
    }),
  );
  const stepAfter = (ms: number) => clock.advance(ms).then(() => scrub.step(signal));
  expect(scrub.status()).toMatchObject({ passes: 0, visited: 0, bytes: 0, storedBytes: null });
  await whileBlocked(
    foreground.yieldToAll,
    () => stepAfter(10_000),
    () => expect(own.get).not.toHaveBeenCalled(),
  );
  expect(onVerified).toHaveBeenCalledWith(KEY);
  expect(own.get).toHaveBeenCalledWith(KEY, signal);
  expect(rate.take).toHaveBeenCalledWith(4, signal);
  await whileBlocked(audit, () => stepAfter(2_000));
  expect(saved).toMatchObject([{ passes: 1, visited: 0 }]);
  expect(log.warn).toHaveBeenCalledTimes(1);
  await whileBlocked(
    rate.take,
    () => stepAfter(10_001),
    () => expect(scrub.status().bytes).toBe(4),
  );
  expect(saved.at(-1)).toMatchObject({ passes: 1, visited: 1 });
  expect(parts.close).toHaveBeenCalledTimes(2);
  expect(scrub.status()).toMatchObject({ passes: 1, visited: 1, bytes: 8, storedBytes: 12, lastPassSeconds: 2 });
  await stepAfter(0);
  expect(scrub.status().lastPassSeconds).toBe(0);
});

test("the saved progress of a scrub is checked field by field", () => {
  const place = { next: null, passBegunMs: 0, visited: 0, passes: 0 };
  expect(parseScrubCheckpoint(place)).toEqual(place);
  for (const name of Object.keys(place))
    expect(outcomeOf(() => parseScrubCheckpoint({ ...place, [name]: -1 }))).toBe("BAD_ROOT");
});

test.each(["onFullyReplicated", "onRebuilt"] as const)(
  "a comparison reports its duration, and waits until %s has saved its result",
  async (hook) => {
    const parts = setUp("ab", "ab", { segments: [{ from: "0", to: "0", order: ["a", "b"] }] });
    const { clock } = parts;
    const hooks = { onFullyReplicated: slow(), onRebuilt: slow() };
    const digests = jest.fn(async (..._args: unknown[]) => clock.advance(1_000).then(() => [{ count: 0, sum: "" }]));
    for (const { peer } of parts.view().nodes) Object.assign(peer, { digests });
    const reconcile = new Reconcile(
      stub({ ...IDLE.reconcile, ...parts, isReady: () => true, queue: { helpWith: jest.fn() }, ...hooks }),
    );
    await clock.advance(5);
    await whileBlocked(hooks[hook], () => reconcile.step(signal));
    expect(reconcile.status()).toEqual({
      passes: 1,
      postponedBlobs: 0,
      extraReplicas: 0,
      parts: 0,
      partsDone: 0,
      missingCopies: 0,
      lastPassSeconds: 2,
      caughtUp: true,
    });
    expect(digests.mock.calls.map((args) => args[1])).toEqual([signal, signal]);
  },
);

test("background work waits only while clients are served, and can be aborted then", async () => {
  const sleep = slow();
  let nowMs = 0;
  const load = new ForegroundLoad(stub({ sleep, nowMs: () => nowMs }));
  const first = load.begin();
  const second = load.begin();
  first();
  first();
  nowMs = 100;
  await whileBlocked(sleep, () => load.yieldTo(signal));
  second();
  await whileBlocked(sleep, () => load.yieldTo(signal, 25));
  nowMs += 5;
  await load.yieldTo(signal);
  expect(sleep.mock.calls).toEqual([
    [5, signal],
    [25, signal],
  ]);
});

test("the status estimates the rest of a repair, and counts from zero when the queue was empty", async () => {
  const parts = setUp("a");
  const { clock } = parts;
  const onAdd = jest.fn();
  const queue = new RepairQueue({ onAdd });
  const rebalanced = jest.fn();
  const repair = jest.spyOn(Repair.prototype, "repair").mockImplementation(async function (this: Repair, keys) {
    await clock.sleep(2_000);
    this.sentBytes += 2 * keys.length;
    return keys.map((key) => stub<RepairOutcome>({ key }));
  });
  const all = new AntiEntropy(
    stub({
      epochs: NO_EPOCHS,
      ...parts,
      queue,
      cluster: { view: parts.view },
      backend: {},
      localPeer: {},
      settings: {},
      rates: { newLimit: jest.fn(), settings: {} },
      identity: { drainingSinceMs: null },
      counters: { rebalanced },
    }),
  );
  const worker = all.workers.find(({ name }) => name === "repair")!;
  onAdd.mockImplementation(() => worker.wake());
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
  const asked = () => parts.peers.filter(({ has }) => has.mock.calls.length > 0).map(({ uuid }) => uuid);
  const outcomes = await whileBlocked(
    parts.other.has,
    () => new Repair(stub({ ...parts, mayBeHere: () => true })).repair([KEY], signal),
    () => expect(asked()).toEqual([..."bcdea"]),
  );
  expect(outcomes).toEqual([{ key: KEY, result: "gone", copies: 0, sentBytes: 0, error: "no node has it" }]);
  for (const { has } of parts.peers) has.mockClear();
  const trim = new Trim(stub({ epochs: NO_EPOCHS, ...parts, localPeer: { resolveTrims: jest.fn() }, graceMs: 0 }));
  trim.add(KEY);
  await trim.step(signal);
  expect(asked()).toEqual([..."bcdefg"]);
});

test("a large replica is opened again for each target, by a request that can be aborted", async () => {
  const parts = setUp("a");
  const { own, other, close } = parts;
  own.get.mockResolvedValueOnce({ sizeBytes: 2e6, close }).mockResolvedValue(null);
  other.put.mockImplementation((_key: Key, source: BlobSource) => listOf(source.read()));
  expect(await new Repair(stub(parts)).repair([KEY], signal)).toMatchObject([
    { error: "http://b: the local replica was deleted" },
  ]);
  expect(close).toHaveBeenCalledTimes(1);
  expect(own.get).toHaveBeenLastCalledWith(KEY, undefined, signal);
});

test.each(["has", "put"] as const)("a repair that is aborted during %s rejects", async (request) => {
  const parts = setUp("a");
  const caller = new AbortController();
  parts.other[request].mockImplementation(async () => caller.abort(new Error("stopped")));
  await expect(new Repair(stub(parts)).repair([KEY], caller.signal)).rejects.toThrow("stopped");
  if (request === "has") expect(parts.foreground.yieldTo).not.toHaveBeenCalled();
});

test.each([
  [0, 1_500],
  [100_000, 90_000],
])("with a grace period of %i ms after the start, a trim is repeated after %i ms", async (graceMs, waitMs) => {
  const parts = setUp("ab", "ba", { maxReplication: 1 });
  const { other, clock, log } = parts;
  other.has.mockRejectedValue(EIO);
  await clock.advance(1e6);
  const trim = new Trim(stub({ epochs: NO_EPOCHS, ...parts, localPeer: { resolveTrims: jest.fn() }, graceMs }));
  const stepAfter = (ms: number) => clock.advance(ms).then(() => trim.step(signal));
  trim.add(KEY);
  expect(trim.status().blockedBecause === null).toBe(graceMs === 0);
  expect(await stepAfter(graceMs)).toBe("busy");
  expect(await stepAfter(waitMs - 1)).toBe("idle");
  expect(await stepAfter(1)).toBe("busy");
  expect(log.debug).toHaveBeenCalledTimes(2);
});

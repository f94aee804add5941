import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { REPAIR_BATCH_COUNT } from "../../../src/core/limits.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { DRAIN_RETRY_MS, Drain } from "../../../src/dht/repair/drain.ts";
import type { RepairOutcome } from "../../../src/dht/repair/repair.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { type ViewOptions, viewOf } from "../../support/fakes/views.ts";

const never = new AbortController().signal;

function setUp({ keys: count = 5, ...options }: { keys?: number } & Partial<ViewOptions> = {}) {
  const peers = ["self", "b", "c", "d"].map((name) => new FakePeer(name));
  const [own] = peers as [FakePeer, ...FakePeer[]];
  const keys = Array.from({ length: count }, (_, i) => keyOfBytes(Buffer.from(`${i}`))).sort();
  for (const key of keys) own.blobs.set(key, Buffer.from("x"));
  const clock = new ManualClock();
  const commits = { activeCommits: 0 };
  const disk: { sinceMs: number | null } = { sinceMs: null };
  const extra: Partial<ViewOptions> = {};
  const handedOver: Key[][] = [];
  const view = () =>
    viewOf({ peers, replication: 2, draining: disk.sinceMs === null ? [] : ["self"], ...options, ...extra });
  /** Sends each key to the next owners, like repair. */
  const repair = async (batch: readonly Key[]): Promise<RepairOutcome[]> => {
    handedOver.push([...batch]);
    for (const key of batch) for (const peer of peers.slice(1, 3)) peer.blobs.set(key, Buffer.from("x"));
    return batch.map((key) => ({ key, result: "repaired", copies: 3, sentBytes: 1, error: null }));
  };
  const handover = { pendingResignation: jest.fn().mockResolvedValue(null), markDrained: jest.fn() };
  const isInUse = jest.fn().mockResolvedValue(false);
  const drain = () =>
    new Drain({
      isInUse,
      view,
      ...handover,
      inventory: {
        ready: true,
        get count() {
          return own.blobs.size;
        },
        keysIn: ({ from }, limit) =>
          ([...own.blobs.keys()] as Key[])
            .sort()
            .filter((key) => key >= from)
            .slice(0, limit),
      },
      own: Object.assign(commits, { has: (wanted: readonly Key[]) => own.has(wanted) }),
      store: own.store,
      repair: { repair },
      sinceMs: () => disk.sinceMs,
      begin: async (sinceMs) => {
        disk.sinceMs = sinceMs;
      },
      clock,
      random: new SeededRandom(1),
      log: silentLogger(),
    });
  return {
    peers: peers as [FakePeer, FakePeer, FakePeer, FakePeer],
    keys,
    clock,
    disk,
    extra,
    handedOver,
    commits,
    isInUse,
    ...handover,
    drain,
  };
}

/** Runs steps until there is nothing to do or the drain waits. */
async function run(drain: Drain) {
  for (let i = 0; i < 100; i++) {
    const result = await drain.step(never);
    if (result !== "busy") return result;
  }
  throw new Error("it does not end");
}

describe("is refused", () => {
  test.each([
    ["if too few other nodes are alive", { dead: ["c", "d"] }],
    ["if too few other nodes accept blobs", { readOnly: ["b", "c"] }],
    ["if the other nodes are draining too", { draining: ["b", "c"] }],
    ["if the other nodes are temporarily down", { awaited: ["b", "d"] }],
    ["if every node holds all blobs and another one is down", { replication: 4, isEverywhere: true, dead: ["b"] }],
  ] as Array<[string, Partial<ViewOptions>]>)("%s", async (_name, options) => {
    const { drain, disk } = setUp(options);
    await expect(drain().begin()).rejects.toMatchObject({ code: "BAD_REQUEST" });
    expect(disk.sinceMs).toBeNull();
  });

  test("but not if every node holds all blobs and the others are up", async () => {
    const { drain, disk } = setUp({ replication: 4, isEverywhere: true });
    await drain().begin();
    expect(disk.sinceMs).not.toBeNull();
  });

  test("if a Go node is in the cluster, because it cannot vouch for its replicas", async () => {
    const { drain, peers, disk } = setUp();
    peers[3].isGo = true;
    await expect(drain().begin()).rejects.toThrow("http://d is in the cluster, because a Go Cask node");
    expect(disk.sinceMs).toBeNull();
  });
});

test("is recorded on disk, sends replicas in batches, and completes when other nodes vouched for all keys", async () => {
  const { drain, keys, handedOver, disk, clock } = setUp({ keys: REPAIR_BATCH_COUNT + 3 });
  const made = drain();
  expect(await made.step(never)).toBe("idle");
  expect(made.status()).toMatchObject({ state: "no", since: null });
  await made.begin();
  expect(disk.sinceMs).toBe(clock.wallMs());
  expect(made.status()).toMatchObject({ state: "draining", keys: keys.length, vouched: 0 });
  expect(await run(made)).toBe("idle");
  expect(handedOver.map((batch) => batch.length)).toEqual([REPAIR_BATCH_COUNT, 3]);
  expect(made.status()).toMatchObject({ state: "done", vouched: keys.length, lacking: 0 });
  expect(made.status().text).toContain("Shut this node down");
});

describe("does not complete", () => {
  test("before the vote is handed over, or if it is canceled meanwhile", async () => {
    const { drain, pendingResignation, markDrained } = setUp();
    const made = drain();
    await made.begin();
    pendingResignation.mockResolvedValueOnce("http://b");
    await run(made);
    expect(made.status()).toMatchObject({ state: "draining", text: expect.stringContaining("waits for http://b") });
    pendingResignation.mockImplementationOnce(() => made.cancel().then(() => null));
    await run(made);
    expect(markDrained).not.toHaveBeenCalled();
  });

  test("without checking all blobs again, if it was canceled and begun again during a batch", async () => {
    const { drain, peers, keys } = setUp();
    const made = drain();
    await made.begin();
    const vouch = peers[2].vouch.bind(peers[2]);
    jest.spyOn(peers[2], "vouch").mockImplementationOnce(async (...request) => {
      await made.cancel();
      await made.begin();
      return vouch(...request);
    });
    await made.step(never);
    peers[2].onVouch = () => ({ vouched: false, reason: "has no replica" });
    await run(made);
    expect(made.status()).toMatchObject({ state: "draining", keys: keys.length });
  });

  test("while other nodes have replicas but too few volumes have vouched for them", async () => {
    const { drain, peers, keys } = setUp();
    peers[2].onVouch = () => ({ vouched: false, reason: "its replica is corrupt" });
    const made = drain();
    await made.begin();
    expect(await run(made)).toEqual({ afterMs: DRAIN_RETRY_MS });
    expect(made.status()).toMatchObject({
      state: "draining",
      text: expect.stringContaining("; waiting for http://c (its replica is corrupt)"),
    });
    peers[2].onVouch = () => ({ vouched: true, store: peers[2].store });
    expect(await run(made)).toBe("idle");
    expect(made.status()).toMatchObject({ state: "done", vouched: keys.length });
  });

  test("if the only vouches are from one volume twice, or from the volume of this node", async () => {
    const { drain, peers } = setUp();
    const made = drain();
    await made.begin();
    for (const store of [peers[2].store, peers[0].store]) {
      peers[1].onVouch = () => ({ vouched: true, store });
      expect(await run(made)).toEqual({ afterMs: DRAIN_RETRY_MS });
    }
  });

  test("before the vouches, which are requested after the replicas were made and with a new nonce each time", async () => {
    const { drain, peers } = setUp({ keys: REPAIR_BATCH_COUNT + 1 });
    const made = drain();
    await made.begin();
    await run(made);
    const nonces = peers[1].vouchRequests.map(({ nonce }) => nonce);
    expect(nonces).toHaveLength(2);
    expect(new Set(nonces).size).toBe(2);
    expect(peers[0].vouchRequests).toEqual([]);
  });

  test("while a node that must vouch does not respond, but tries it again", async () => {
    const { drain, peers } = setUp();
    peers[1].vouch = () => Promise.reject(new Error("down"));
    const made = drain();
    await made.begin();
    expect(await run(made)).toEqual({ afterMs: DRAIN_RETRY_MS });
    expect(made.status().state).toBe("draining");
  });
});

test("waits for uploads that were active at its start, because their keys might otherwise be missed", async () => {
  const { drain, keys, peers, commits } = setUp();
  commits.activeCommits = 1;
  const made = drain();
  await made.begin();
  expect(await run(made)).toEqual({ afterMs: expect.any(Number) });
  expect(made.status().state).toBe("draining");
  const late = keyOfBytes(Buffer.from("came last"));
  peers[0].blobs.set(late, Buffer.from("x"));
  commits.activeCommits = 0;
  expect(await run(made)).toBe("idle");
  expect(made.status()).toMatchObject({ state: "done", vouched: keys.length + 1 });
});

test("starts from the beginning after a restart, because earlier vouches no longer count", async () => {
  const { drain, keys, peers } = setUp();
  const before = drain();
  await before.begin();
  await before.step(never);
  expect(before.status().vouched).toBe(keys.length);
  const after = drain();
  expect(after.status()).toMatchObject({ state: "draining", vouched: 0 });
  const asked = peers[1].vouchRequests.length;
  await run(after);
  expect(peers[1].vouchRequests.length).toBeGreaterThan(asked);
  expect(after.status().state).toBe("done");
});

test("is cancelled on disk, and starts from the beginning the next time", async () => {
  const { drain, disk, handedOver } = setUp();
  const made = drain();
  await made.begin();
  await run(made);
  await made.cancel();
  expect(disk.sinceMs).toBeNull();
  expect(made.status().state).toBe("no");
  expect(await made.step(never)).toBe("idle");
  const before = handedOver.length;
  await made.begin();
  await run(made);
  expect(handedOver.length).toBeGreaterThan(before);
});

test("does not start again if it is already running", async () => {
  const { drain, disk, clock } = setUp();
  const made = drain();
  await made.begin();
  const { sinceMs } = disk;
  await clock.advance(5_000);
  await made.begin();
  expect(disk.sinceMs).toBe(sinceMs);
});

test("needs no vouches for a key whose replica is no longer on this node", async () => {
  const { drain, peers, keys } = setUp();
  const made = drain();
  await made.begin();
  const gone = keys[2] as Key;
  peers[0].has = async (asked) =>
    asked.map((key) =>
      key === gone ? { state: "absent" } : { state: "present", sizeBytes: 1, verifiedAtMs: null, store: "s" },
    );
  for (const peer of peers.slice(1)) {
    peer.onVouch = (key) =>
      key === gone ? { vouched: false, reason: "has no copy" } : { vouched: true, store: peer.store };
  }
  expect(await run(made)).toBe("idle");
});

test("does not send a replica whose status is unknown", async () => {
  const { drain, peers } = setUp();
  const made = drain();
  await made.begin();
  peers[0].onHas = "unknown";
  expect(await run(made)).toEqual({ afterMs: DRAIN_RETRY_MS });
});

describe("after a node that vouched was lost", () => {
  test("is no longer complete until the other nodes have vouched again", async () => {
    const { drain, extra, peers, keys, handedOver } = setUp();
    const made = drain();
    await made.begin();
    await run(made);
    expect(made.status().state).toBe("done");
    const asked = peers[3].vouchRequests.length;
    Object.assign(extra, { dead: ["b"] });
    peers[2].blobs.clear(); // and the earlier vouch of the other node no longer counts
    await made.step(never);
    expect(made.status().state).toBe("draining");
    expect(handedOver.slice(1).flat()).toEqual(keys);
    for (const key of keys) for (const peer of [peers[2], peers[3]]) peer.blobs.set(key, Buffer.from("x"));
    await run(made);
    await run(made);
    expect(made.status().state).toBe("done");
    expect(peers[3].vouchRequests.length).toBeGreaterThan(asked);
  });

  test("requests all vouches again before it completes", async () => {
    const { drain, extra, handedOver } = setUp({ keys: 2 * REPAIR_BATCH_COUNT });
    const made = drain();
    await made.begin();
    await made.step(never);
    Object.assign(extra, { dead: ["d"] });
    await run(made);
    expect(made.status()).toMatchObject({ state: "done", vouched: 2 * REPAIR_BATCH_COUNT, lacking: 0 });
    expect(handedOver.flat()).toHaveLength(4 * REPAIR_BATCH_COUNT);
  });
});

test.each([1, 2])("if every node holds all blobs, a replication of %i needs one other node", async (replication) => {
  const { drain, commits } = setUp({ replication, dead: ["c", "d"], isEverywhere: true });
  const made = drain();
  await made.begin();
  commits.activeCommits = 1;
  expect(await made.step(never)).toEqual({ afterMs: 500 });
});

test("lists the nodes that it waits for in the same order, whichever answers first", async () => {
  const { drain, disk, peers } = setUp({ keys: 1 });
  disk.sinceMs = 0;
  const made = drain();
  for (const peer of peers) peer.onVouch = () => ({ vouched: false, reason: "no" });
  peers[1].vouch = async ({ keys }) => {
    await new Promise((resolve) => setImmediate(resolve));
    return keys.map((key) => peers[1].onVouch(key));
  };
  await made.step(never);
  expect(made.status().text).toContain("waiting for http://b (no), http://c (no)");
});

test("reports nothing as done or lacking after a restart, and lists every node that it waits for", async () => {
  const { drain, disk, peers } = setUp({ keys: 1 });
  disk.sinceMs = 0;
  const made = drain();
  for (const peer of peers) peer.onVouch = () => ({ vouched: false, reason: "no" });
  await made.step(never);
  expect(made.status()).toEqual({
    state: "draining",
    since: "1970-01-01T00:00:00.000Z",
    keys: 1,
    vouched: 0,
    lacking: 1,
    text: "0 of 1 blobs have 2 confirmed replicas on other nodes; waiting for http://b (no), http://c (no)",
  });
  expect(peers[1].vouchRequests[0]?.nonce).toHaveLength(32);
});

test.each([
  { deleted: "collected", otherVouches: true, state: "done" },
  { deleted: "collected", otherVouches: false, state: "draining" },
  { deleted: "banned", otherVouches: true, state: "draining" },
] as const)(
  "an owner's garbage collection replaces only its own vouch: %j",
  async ({ deleted, otherVouches, state }) => {
    const { peers, drain } = setUp({ keys: 1 });
    const refuse = () => ({ vouched: false, reason: "has no replica" }) as const;
    peers[1].has = async () => [{ state: "absent", deleted }];
    peers[1].onVouch = refuse;
    if (!otherVouches) peers[2].onVouch = refuse;
    const draining = drain();
    await draining.begin();
    await run(draining);
    expect(draining.status().state).toBe(state);
  },
);

test.each([
  ["is live on this node", async () => true],
  ["can't be looked up", () => Promise.reject(new Error("EIO"))],
])("a drain waits for an owner that has collected a blob, if its version %s", async (_, lookUp) => {
  const { peers, drain, isInUse } = setUp({ keys: 1 });
  isInUse.mockImplementation(lookUp);
  peers[1].has = async () => [{ state: "absent", deleted: "collected" }];
  peers[1].onVouch = () => ({ vouched: false, reason: "has no replica" });
  const draining = drain();
  await draining.begin();
  await run(draining);
  expect(draining.status().state).toBe("draining");
});

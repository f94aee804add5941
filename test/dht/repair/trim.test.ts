import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { TRIM_RETRY_MS, VOUCH_BYTES_MAX, VOUCH_KEYS_MAX_COUNT, VOUCH_TIMEOUT_MS } from "../../../src/core/limits.ts";
import { createLogger, LogRing } from "../../../src/core/log.ts";
import { TRIM_QUEUE_MAX_COUNT, Trim, type TrimOptions } from "../../../src/dht/repair/trim.ts";
import type { Generation } from "../../../src/dht/storage/backend.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { NO_EPOCHS } from "../../support/fakes/no-epochs.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { type ViewOptions, viewOf } from "../../support/fakes/views.ts";

const never = new AbortController().signal;
const GRACE_MS = 10_000;
const keyOf = (name: string | number) => keyOfBytes(Buffer.from(String(name)));
const KEY = keyOf("surplus");
const GENERATION = "as it was seen" as Generation;

/**
 * This node is the last one in each preference list, after b, c and d. The replication and its
 * maximum are 2.
 */
async function setUp(
  options: Partial<TrimOptions> & { seen?: Partial<ViewOptions>; started?: boolean; sizeBytes?: number } = {},
) {
  const own = new FakePeer("self");
  const others = ["b", "c", "d"].map((name) => new FakePeer(name)) as [FakePeer, FakePeer, FakePeer];
  const clock = new ManualClock();
  const ring = new LogRing();
  const state: { view: Partial<ViewOptions> } = { view: options.seen ?? {} };
  const events: string[] = [];
  const marks = new Map<Key, string>();
  const localPeer = {
    store: own.store,
    has: own.has.bind(own),
    beginTrim: async (key: Key, nonce: string) => {
      if (!own.blobs.has(key) || marks.has(key)) return null;
      marks.set(key, nonce);
      events.push(`mark ${key}`);
      return { sizeBytes: options.sizeBytes ?? 1, generation: GENERATION };
    },
    cancelTrim: async (key: Key, nonce: string) => {
      if (marks.get(key) === nonce) marks.delete(key);
    },
    finishTrim: async (key: Key, nonce: string, generation: Generation) => {
      events.push(`delete ${key}`);
      return marks.get(key) === nonce && generation === GENERATION && own.blobs.delete(key);
    },
    resolveTrims: async () => undefined,
  };
  for (const peer of others) {
    const vouch = peer.vouch.bind(peer);
    peer.vouch = async (request) => {
      events.push(`ask ${peer.uuid} for ${request.keys.length}`);
      for (const key of request.keys) if (marks.get(key) !== request.nonce) events.push("NOT MARKED");
      return vouch(request);
    };
  }
  const deleted: Key[] = [];
  const view = () => {
    // The first node given is this one. It is moved to the end of the preference list.
    const made = viewOf({ peers: [own, ...others], replication: 2, maxReplication: 2, ...state.view });
    const live = made.order(KEY);
    jest.spyOn(made, "order").mockReturnValue([...live.slice(1), ...live.slice(0, 1)]);
    return made;
  };
  const trim = new Trim({
    epochs: NO_EPOCHS,
    view,
    localPeer,
    graceMs: GRACE_MS,
    dryRun: false,
    onDeleted: (key) => void deleted.push(key),
    clock,
    random: new SeededRandom(1),
    log: createLogger({ level: "info", ring, output: { write: () => true } }),
    ...options,
  } as TrimOptions);
  const hold = (...keys: Key[]) => {
    for (const key of keys) for (const peer of [own, ...others]) peer.blobs.set(key, Buffer.from("x"));
  };
  hold(KEY);
  if (options.started !== false) await clock.advance(GRACE_MS);
  return { own, others, clock, ring, state, events, marks, deleted, trim, hold, localPeer };
}

test("marks the key, requests vouches of CASK_MAX_REPLICATION other volumes, then deletes the replica", async () => {
  const { trim, own, events, deleted, marks } = await setUp();
  expect(trim.add(KEY)).toBe(true);
  expect(await trim.step(never)).toBe("busy");
  expect(events).toEqual([`mark ${KEY}`, "ask b for 1", "ask c for 1", `delete ${KEY}`]);
  expect([own.blobs.size, deleted, marks.size, trim.status().waiting]).toEqual([0, [KEY], 0, 0]);
  expect(await trim.step(never)).toBe("idle");
});

test("continues while another replica can't be deleted", async () => {
  const { trim, own, localPeer } = await setUp();
  localPeer.resolveTrims = async () => Promise.reject(new Error("EIO"));
  trim.add(KEY);
  await expect(trim.step(never)).rejects.toThrow("EIO");
  expect(own.blobs.size).toBe(0);
});

test("marks all keys of a batch before it asks, and sends one request to each node", async () => {
  const { trim, events, hold, deleted } = await setUp();
  const keys = Array.from({ length: 20 }, (_, i) => keyOf(i));
  hold(...keys);
  for (const key of keys) trim.add(key);
  await trim.step(never);
  expect(events.slice(0, 20).every((event) => event.startsWith("mark"))).toBe(true);
  expect(events.slice(20, 22)).toEqual(["ask b for 20", "ask c for 20"]);
  expect(deleted).toHaveLength(20);
});

describe("keeps the replica and removes the mark", () => {
  type Bed = Awaited<ReturnType<typeof setUp>>;
  const cases: Array<[string, (bed: Bed) => void]> = [
    [
      "if one node refuses to vouch",
      ({ others }) => (others[1].onVouch = () => ({ vouched: false, reason: "is trimming it too" })),
    ],
    ["if one node does not respond", ({ others }) => (others[1].vouch = () => Promise.reject(new Error("down")))],
    [
      "if two vouches are from the same volume",
      ({ others }) => (others[1].onVouch = () => ({ vouched: true, store: others[0].store })),
    ],
    [
      "if one vouch is from this node's own volume",
      ({ own, others }) => (others[1].onVouch = () => ({ vouched: true, store: own.store })),
    ],
    ["if one response has too few keys", ({ others }) => (others[1].vouch = async () => [])],
  ];
  test.each(cases)("%s", async (_name, arrange) => {
    const bed = await setUp();
    arrange(bed);
    bed.trim.add(KEY);
    await bed.trim.step(never);
    expect(bed.own.blobs.size).toBe(1);
    expect(bed.deleted).toEqual([]);
    expect(bed.marks.size).toBe(0);
    expect(bed.trim.status()).toMatchObject({ waiting: 1, refused: 1 });
    // It is tried again after a random time.
    expect(await bed.trim.step(never)).toBe("idle");
    await bed.clock.advance(2 * TRIM_RETRY_MS);
    bed.events.length = 0;
    await bed.trim.step(never);
    expect(bed.events[0]).toBe(`mark ${KEY}`);
  });

  test("if one node responds too late", async () => {
    const { trim, others, own, marks, clock } = await setUp();
    let answer: () => void = () => undefined;
    others[1].vouch = (request) =>
      new Promise((resolve) => {
        answer = () => resolve(request.keys.map(() => ({ vouched: true, store: others[1].store })));
      });
    trim.add(KEY);
    const step = trim.step(never);
    await settle();
    expect(marks.size).toBe(1);
    await clock.advance(VOUCH_TIMEOUT_MS + 1);
    await step;
    answer();
    await settle();
    expect(own.blobs.size).toBe(1);
    expect(marks.size).toBe(0);
  });

  test("if this node is stopped while it waits for vouches", async () => {
    const { trim, others, own, marks } = await setUp();
    others[1].vouch = () => new Promise(() => undefined);
    const controller = new AbortController();
    trim.add(KEY);
    const step = expect(trim.step(controller.signal)).rejects.toThrow("stopped");
    await settle();
    controller.abort(new Error("stopped"));
    await step;
    expect(own.blobs.size).toBe(1);
    expect(marks.size).toBe(0);
  });
});

describe("a candidate for trimming", () => {
  test("leaves the queue if too few nodes before this one have a replica; reconcile finds it again", async () => {
    const { trim, others, events } = await setUp();
    for (const peer of others.slice(1)) peer.blobs.clear();
    trim.add(KEY);
    await trim.step(never);
    expect([events, trim.status().waiting]).toEqual([[], 0]);
  });

  test("stays in the queue if one of these nodes returned unknown", async () => {
    const { trim, others, events } = await setUp();
    for (const peer of others.slice(1)) peer.onHas = "failing";
    trim.add(KEY);
    await trim.step(never);
    expect([events, trim.status().waiting]).toEqual([[], 1]);
  });

  test("leaves the queue if these nodes have lost their replicas", async () => {
    const { trim, others } = await setUp();
    for (const peer of others.slice(1)) peer.onHas = "quarantined";
    trim.add(KEY);
    await trim.step(never);
    expect(trim.status()).toMatchObject({ waiting: 0, deleted: 0 });
  });

  test("is not vouched for by draining nodes, which are not asked", async () => {
    const { trim, events } = await setUp({ seen: { draining: ["b", "c"] } });
    trim.add(KEY);
    await trim.step(never);
    expect(events).toEqual([]);
  });

  test("leaves the queue if its replica is no longer on this node", async () => {
    const { trim, own, events } = await setUp();
    own.blobs.clear();
    trim.add(KEY);
    await trim.step(never);
    expect([events, trim.status().waiting]).toEqual([[], 0]);
  });
});

describe("trims nothing, and reports the reason,", () => {
  test.each([
    ["while the cluster has not been stable for CASK_TRIM_GRACE", { stableSinceMs: 1 }, /changed less than/],
    ["while nodes have different settings", { disagreements: ["http://b keeps 1 to 4 copies"] }, /http:\/\/b keeps/],
    ["while no neighbor has been joined", { joined: false }, /not joined its neighbors/],
  ] as Array<[string, Partial<ViewOptions>, RegExp]>)("%s", async (_name, seen, reason) => {
    const { trim, events, state } = await setUp({ seen });
    trim.add(KEY);
    expect(await trim.step(never)).toBe("idle");
    expect([events, trim.status().blockedBecause]).toEqual([[], expect.stringMatching(reason)]);
    state.view = {};
    expect([await trim.step(never), trim.status()]).toMatchObject(["busy", { blockedBecause: null, deleted: 1 }]);
  });

  test("in the first CASK_TRIM_GRACE after the start", async () => {
    const { trim, events, clock } = await setUp({ started: false });
    trim.add(KEY);
    await clock.advance(GRACE_MS - 1);
    await trim.step(never);
    expect([events, trim.status().blockedBecause]).toEqual([[], expect.stringContaining("was started")]);
    await clock.advance(1);
    await trim.step(never);
    expect(trim.status().deleted).toBe(1);
  });
});

test("a dry run requests vouches, reports what it would delete, and deletes nothing", async () => {
  const { trim, own, ring, marks, deleted } = await setUp({ dryRun: true });
  trim.add(KEY);
  await trim.step(never);
  expect([own.blobs.size, deleted, marks.size, trim.status().dryRun]).toEqual([1, [], 0, true]);
  expect(ring.lines.map(({ message }) => message)).toContainEqual(
    expect.stringContaining(`would delete the surplus replica of ${KEY.slice(0, 13)}`),
  );
});

test("limits the queue, the keys per request, and the bytes that other nodes must read for one request", async () => {
  const { trim } = await setUp();
  for (let i = 0; i < TRIM_QUEUE_MAX_COUNT; i++) trim.add(keyOf(i));
  expect(trim.add(KEY)).toBe(false);
  expect(trim.add(keyOf(3))).toBe(true);
  const many = await setUp();
  const keys = Array.from({ length: VOUCH_KEYS_MAX_COUNT + 1 }, (_, i) => keyOf(i));
  many.hold(...keys);
  for (const key of keys) many.trim.add(key);
  await many.trim.step(never);
  expect(many.events).toContain(`ask b for ${VOUCH_KEYS_MAX_COUNT}`);
  const large = await setUp({ sizeBytes: VOUCH_BYTES_MAX + 1 });
  large.hold(keyOf(1));
  for (const key of [KEY, keyOf(1)]) large.trim.add(key);
  await large.trim.step(never);
  expect(large.events.filter((event) => event.startsWith("ask"))).toEqual(["ask b for 1", "ask c for 1"]);
  expect(large.trim.status().waiting).toBe(1);
});

test.each([
  [1, 200],
  [67_108_863, 2],
  [67_108_864, 1],
])("of replicas with %i bytes, %i leave the queue in a step, also in a dry run", async (sizeBytes, count) => {
  const { trim, hold, others } = await setUp({ sizeBytes, dryRun: true });
  for (let i = 0; i < 201; i++) {
    hold(keyOf(i));
    trim.add(keyOf(i));
  }
  await trim.step(never);
  expect(trim.status().waiting).toEqual(201 - count);
  expect(others[0].vouchRequests[0]?.nonce.length).toBe(32);
});

test("50,000 keys can wait", async () => {
  const { trim } = await setUp();
  for (let i = 0; i <= 50_000; i++) trim.add(`${i}` as Key);
  expect(trim.status().waiting).toBe(50_000);
});

describe("a node that is short of space", () => {
  async function trimmed(seen: Partial<ViewOptions>) {
    const { trim, own, events } = await setUp({ seen: { maxReplication: 4, keptReplicas: 2, ...seen } });
    trim.add(KEY);
    await trim.step(never);
    return { isDeleted: own.blobs.size === 0, asked: events.filter((event) => event.startsWith("ask")) };
  }

  test("deletes a replica that it would keep with room, after vouches for CASK_REPLICATION others", async () => {
    expect((await trimmed({ keptReplicas: 4 })).isDeleted).toBe(false);
    expect(await trimmed({})).toEqual({ isDeleted: true, asked: ["ask b for 1", "ask c for 1"] });
  });

  test("relies on replicas in different zones", async () => {
    const zones = { b: "x", c: "x", d: "y", self: "y" };
    expect(await trimmed({ zones })).toEqual({ isDeleted: true, asked: ["ask b for 1", "ask d for 1"] });
  });

  test("keeps the only replica outside one zone", async () => {
    expect((await trimmed({ zones: { b: "x", c: "x", d: "x", self: "y" } })).isDeleted).toBe(false);
  });
});

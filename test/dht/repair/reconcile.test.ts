import type { Key } from "../../../src/core/key.ts";
import { silentLogger } from "../../../src/core/log.ts";
import type { ClusterView } from "../../../src/dht/cluster/cluster-view.ts";
import type { Deletion } from "../../../src/dht/peer/peer.ts";
import type { Segment } from "../../../src/dht/placement/placement.ts";
import { Ring } from "../../../src/dht/placement/ring.ts";
import { RECONCILE_FINDINGS_MAX_COUNT } from "../../../src/dht/repair/compare-keys.ts";
import { Division } from "../../../src/dht/repair/division.ts";
import { RECONCILE_RETRY_MS, Reconcile } from "../../../src/dht/repair/reconcile.ts";
import { REFUSAL_REMEMBERED_MS, Refusals } from "../../../src/dht/repair/refusals.ts";
import { RepairQueue } from "../../../src/dht/repair/repair-queue.ts";
import { HELP_AFTER_MS, isSender } from "../../../src/dht/repair/senders.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { IDLE, unwired } from "../../support/fakes/unwired.ts";
import { type ViewOptions, viewOf } from "../../support/fakes/views.ts";
import { numberedKey } from "../../support/storage/listed-keys.ts";

const never = new AbortController().signal;
const KEYS = Array.from({ length: 60 }, (_, i) => numberedKey(i));
const hex = (digit: string) => digit.padEnd(40, "0");

/** Returns the whole ring as one range with this preference list. */
const all = (...order: string[]): Segment[] => [{ from: hex("0"), to: hex("0"), order }];

/** Counts its requests, and accepts no bytes for a blob. */
class Peer extends FakePeer {
  digestAsks = 0;
  down = false;

  hold(keys: readonly Key[]): this {
    for (const key of keys) this.blobs.set(key, Buffer.alloc(0));
    return this;
  }

  override async digests(...asked: Parameters<FakePeer["digests"]>) {
    if (this.down) throw new Error("down");
    this.digestAsks++;
    return super.digests(...asked);
  }
}

function setUp(options: Partial<ViewOptions> & { order?: string[]; count?: number } = {}) {
  const { count = 3, order, ...rest } = options;
  const peers = ["a", "b", "c", "d", "e"].slice(0, count).map((name) => new Peer(name));
  const build = (more: Partial<ViewOptions> = {}): ClusterView =>
    viewOf({ peers, segments: all(...(order ?? peers.map(({ uuid }) => uuid))), replication: 3, ...rest, ...more });
  const state = { view: build(), ready: true, completed: 0, fullyReplicated: 0, takesSurplus: true };
  const queue = new RepairQueue(unwired().repairQueue);
  const surplus: Key[] = [];
  const clock = new ManualClock();
  const hooks = { isRebuilding: jest.fn(() => false), onCaughtUp: jest.fn() };
  const refusals = new Refusals(clock);
  const reconcile = new Reconcile({
    ...IDLE.reconcile,
    refusals,
    view: () => state.view,
    own: peers[0] as Peer,
    deletionOf: (key) => peers[0]?.deletions.get(key) ?? null,
    isReady: () => state.ready,
    queue,
    onSurplus: (key) => {
      if (state.takesSurplus) surplus.push(key);
      return state.takesSurplus;
    },
    ...hooks,
    onRebuilt: async () => {
      state.completed++;
    },
    onFullyReplicated: async () => {
      state.fullyReplicated++;
    },
    clock,
    random: new SeededRandom(1),
    log: silentLogger(),
  });
  const pass = async () => {
    for (let i = 0; i < 100; i++) {
      const result = await reconcile.step(never);
      if (result !== "busy") return result;
    }
    throw new Error("the pass does not end");
  };
  /** Returns what repair gets, once this node also helps with the blobs that other holders should send. */
  const takeAllAfterWaiting = async () => {
    await clock.advance(HELP_AFTER_MS);
    await pass();
    const own = queue.take(100, 0);
    return [...own, ...queue.take(100, 0)].sort();
  };
  return {
    takeAllAfterWaiting,
    peers: peers as [Peer, Peer, Peer, ...Peer[]],
    state,
    build,
    queue,
    surplus,
    reconcile,
    pass,
    clock,
    refusals,
    ...hooks,
  };
}

test("an owner compares its keys only with other owners, another node also with those ahead of it", () => {
  const peersOf = (order: string) => {
    const { state } = setUp({ count: 5, order: [...order], replication: 1, maxReplication: 1 });
    const division = new Division(state.view);
    expect(division.advance(1)).toBe(true);
    return [division.parts[0]?.peers.map(({ uuid }) => uuid).join(""), division.parts[0]?.maybeSurplus];
  };
  expect(["abcde", "bacde", "bcdea"].map(peersOf)).toEqual([
    ["", false],
    ["b", true],
    ["bcd", true],
  ]);
});

test("the status has the progress and the duration of a pass", async () => {
  const { peers, reconcile, pass, clock } = setUp();
  await clock.advance(1_000);
  jest
    .spyOn(peers[1], "digests")
    .mockImplementation((ranges) => clock.sleep(3_000).then(() => peers[2].digests(ranges)));
  const done = pass();
  await clock.advance(1);
  expect(reconcile.status()).toMatchObject({ passes: 0, partsDone: 0, missingCopies: null });
  await clock.advance(2_999);
  await done;
  expect(reconcile.status()).toEqual({
    passes: 1,
    postponedBlobs: 0,
    extraReplicas: 0,
    parts: 0,
    partsDone: 0,
    missingCopies: 0,
    lastPassSeconds: 3,
    caughtUp: true,
  });
});

test("each request of a pass can be aborted", async () => {
  const { peers, pass } = setUp();
  peers[0].hold(KEYS);
  peers[1].hold(KEYS.slice(1));
  const spies = peers.flatMap((peer) => [jest.spyOn(peer, "digests"), jest.spyOn(peer, "keysIn")]);
  await pass();
  expect(new Set(spies.flatMap(({ mock }) => mock.calls.map((call) => call.at(1))))).toEqual(new Set([never]));
});

describe("parts of the ring", () => {
  const partsOf = (view: ClusterView) => {
    const division = new Division(view);
    while (!division.advance(7)); // any number gives the same parts
    return division.parts;
  };

  const nodes = ["a", "b", "c", "d"].map((name) => new FakePeer(name));
  const segments = (...orders: string[]): Segment[] =>
    orders.map((order, i) => ({ from: hex(`${i * 2}`), to: hex(`${i * 2 + 2}`), order: [...order] }));

  test("joins neighboring token ranges that are compared with the same nodes", () => {
    const view = viewOf({
      peers: nodes,
      replication: 2,
      maxReplication: 3,
      segments: segments("abcd", "bacd", "cdab", "abdc"),
    });
    expect(
      partsOf(view).map(({ range, isOwner, peers }) => [
        range.from.slice(5, 6),
        isOwner,
        peers
          .map((p) => p.uuid)
          .sort()
          .join(""),
      ]),
    ).toEqual([
      ["0", true, "b"],
      ["4", false, "cd"],
      ["6", true, "b"],
    ]);
  });

  test("covers all keys of a real ring once, each with its owners", () => {
    const ring = new Ring(nodes.map(({ uuid }) => ({ uuid, points: 128 })));
    const placed = viewOf({ peers: nodes, replication: 2, maxReplication: 2, segments: ring.segments() });
    const parts = partsOf(placed).sort((a, b) => (a.range.from < b.range.from ? -1 : 1));
    for (const [i, part] of parts.entries()) expect(part.range.to).toBe(parts[i + 1]?.range.from);
    expect(parts[0]?.range.from).toBe(`sha1:${hex("0")}`);
    expect(parts.length).toBeLessThan(ring.segments().length);
    for (const key of KEYS) {
      const part = parts.find(({ range }) => key >= range.from && (range.to === undefined || key < range.to));
      const owners = ring.order(key).slice(0, 2);
      expect([...(part?.owners ?? [])].map(({ uuid }) => uuid).sort()).toEqual([...owners].sort());
      expect(part?.isOwner).toBe(owners.includes("a"));
    }
  });

  test("excludes Go nodes, which have no digests", () => {
    const go = new FakePeer("go");
    go.isGo = true;
    const view = viewOf({
      peers: [nodes[0] as FakePeer, go, nodes[1] as FakePeer],
      replication: 3,
      segments: all("a", "go", "b"),
    });
    expect(partsOf(view).map(({ peers }) => peers.map(({ uuid }) => uuid))).toEqual([["b"]]);
  });
});

describe("a pass", () => {
  test("finds the replicas of a node that is far from their owners in a large ring", async () => {
    const { peers, pass, queue, state, build } = setUp();
    const own = peers[0];
    const all = [own, ...Array.from({ length: 99 }, (_, i) => new Peer(`node${i}-`))];
    const ring = new Ring(all.map(({ uuid }) => ({ uuid, points: 4 })));
    state.view = build({ peers: all, segments: ring.segments() });
    await pass();
    expect(queue.size).toBe(0);
    own.hold(KEYS);
    await pass();
    expect(queue.take(KEYS.length + 1, 0).sort()).toEqual([...KEYS].sort());
  });

  test("costs one request for each peer if all owners have the same keys, and so does the next pass", async () => {
    const { peers, pass, queue, reconcile, state } = setUp();
    for (const peer of peers) peer.hold(KEYS);
    expect(await pass()).toBe("idle");
    expect(peers[1].digestAsks).toBe(1);
    expect(peers[2].digestAsks).toBe(1);
    expect(queue.size).toBe(0);
    expect(reconcile.status()).toMatchObject({ passes: 1, missingCopies: 0 });
    await pass();
    expect(peers[1].digestAsks).toBe(2);
    expect(peers[1].asks).toBe(2);
    expect(peers[1].puts).toBe(0);
    expect(state.completed).toBe(2);
  });

  test("queues keys that owners lack, those with the fewest replicas first, and starts the next pass soon", async () => {
    const { peers, pass, queue, reconcile } = setUp();
    peers[0].hold(KEYS);
    peers[1].hold(KEYS.slice(0, 59));
    peers[2].hold(KEYS.slice(0, 58));
    expect(await pass()).toEqual({ afterMs: RECONCILE_RETRY_MS });
    expect(queue.take(9, 0)).toEqual([KEYS[59], KEYS[58]]);
    expect(reconcile.status().missingCopies).toBe(3);
  });

  test("leaves keys that this node lacks to the others, and does not mark it as rebuilt until it has them", async () => {
    const { peers, pass, queue, state } = setUp();
    peers[0].hold(KEYS.slice(1));
    for (const peer of peers.slice(1)) peer.hold(KEYS);
    await pass();
    expect(queue.size).toBe(0);
    expect(state.completed).toBe(0);
    peers[0].hold(KEYS);
    await pass();
    expect(state.completed).toBe(1);
  });

  test("reports blobs as fully replicated if no owner lacked one", async () => {
    const { peers, pass, state } = setUp();
    for (const peer of peers.slice(0, 2)) peer.hold(KEYS);
    await pass();
    expect(state.completed).toBe(1);
    expect(state.fullyReplicated).toBe(0);
    peers[2].hold(KEYS);
    await pass();
    expect(state.completed).toBe(2);
    expect(state.fullyReplicated).toBe(1);
  });

  test("never marks a node without other members as rebuilt, because no node can restore its blobs", async () => {
    const { peers, pass, state } = setUp({ count: 1 });
    peers[0].hold(KEYS);
    await pass();
    expect(state.completed).toBe(0);
  });

  test("does not queue the same keys again and again for a read-only owner", async () => {
    const { peers, pass, queue } = setUp({ count: 4, readOnly: ["b"] });
    for (const peer of [peers[0], peers[2], peers[3] as Peer]) peer.hold(KEYS);
    expect(await pass()).toBe("idle");
    expect(queue.size).toBe(0);
  });

  test("queues the keys of a formerly read-only owner when it accepts blobs again", async () => {
    const { peers, pass, queue, state, build, takeAllAfterWaiting } = setUp({ readOnly: ["b"] });
    peers[0].hold(KEYS);
    peers[2].hold(KEYS);
    await pass();
    expect(await pass()).toBe("idle");
    expect(queue.size).toBe(0);
    state.view = build({ readOnly: [] });
    await pass();
    expect(await takeAllAfterWaiting()).toEqual(KEYS.toSorted());
  });

  test("does not mark this node as rebuilt, and reports nothing as missing, if a peer does not respond", async () => {
    const { peers, pass, queue, state, reconcile } = setUp();
    for (const peer of peers) peer.hold(KEYS);
    peers[1].down = true;
    await pass();
    expect(queue.size).toBe(0);
    expect(state.completed).toBe(0);
    expect(reconcile.status().missingCopies).toBe(0);
  });

  test.each([
    ["a node is temporarily down", { awaited: ["c"] }],
    ["a node is dead, which may have blobs that this one lost", { dead: ["c"] }],
    ["no neighbor has been joined", { joined: false }],
  ] as Array<[string, Partial<ViewOptions>]>)("does not mark this node as rebuilt while %s", async (_name, more) => {
    const { peers, pass, state } = setUp(more);
    for (const peer of peers) peer.hold(KEYS);
    await pass();
    expect(state.completed).toBe(0);
  });

  test("does not mark this node as rebuilt if another member joined during the last comparison", async () => {
    const { peers, pass, state, build } = setUp();
    for (const peer of peers) peer.hold(KEYS);
    const [, b] = peers;
    const digests = b.digests.bind(b);
    b.digests = async (...asked) => {
      state.view = build({ suspect: ["c"] });
      return digests(...asked);
    };
    await pass();
    expect(state.completed).toBe(0);
    b.digests = digests;
    await pass();
    expect(state.completed).toBe(1);
  });

  test("finds that a node with an empty disk lacks everything, and sends its own share first", async () => {
    const { peers, pass, queue, takeAllAfterWaiting } = setUp();
    peers[0].hold(KEYS);
    peers[2].hold(KEYS);
    await pass();
    expect(queue.take(100, 0)).toHaveLength(28);
    expect(queue.take(100, 0)).toEqual([]);
    expect(await takeAllAfterWaiting()).toEqual(KEYS.toSorted());
  });

  test("lets exactly one of the owners that have a blob be its sender", () => {
    const { nodes } = setUp({ count: 4 }).state.view;
    for (const key of KEYS) {
      const senders = nodes.filter((own) =>
        isSender(
          key,
          own,
          true,
          nodes.filter((node) => node !== own),
        ),
      );
      expect(senders).toHaveLength(1);
    }
  });

  test("does not start before the key index is loaded, or while many repairs are queued", async () => {
    const { peers, state, reconcile } = setUp();
    state.ready = false;
    expect(await reconcile.step(never)).toEqual({ afterMs: expect.any(Number) });
    expect(peers[1].digestAsks).toBe(0);
  });

  test("ends when the cluster changes, and a new one starts", async () => {
    const { peers, pass, state, build, queue, takeAllAfterWaiting } = setUp({ count: 4, order: ["a", "b", "d", "c"] });
    peers[0].hold(KEYS);
    for (const peer of peers.slice(1)) peer.hold(KEYS);
    await pass();
    expect(queue.size).toBe(0);
    peers[2].blobs.clear();
    state.view = build({ segments: all("a", "b", "c", "d") });
    await pass();
    expect(await takeAllAfterWaiting()).toEqual(KEYS.toSorted());
  });
});

describe("keys that this node does not own", () => {
  const foreign = { count: 4, replication: 2, maxReplication: 2, order: ["b", "c", "d", "a"] };

  test("are queued if an owner lacks them, even if it has many others", async () => {
    const { peers, pass, queue, takeAllAfterWaiting } = setUp(foreign);
    peers[0].hold(KEYS.slice(0, 3));
    peers[1].hold(KEYS.filter((key) => key !== KEYS[1]));
    peers[2].hold(KEYS.slice(2));
    await pass();
    expect(queue.take(9, 0)).toEqual([KEYS[1]]); // an owner can send the other one
    expect(await takeAllAfterWaiting()).toEqual(KEYS.slice(0, 2).sort());
  });

  test("are offered for trimming once, and again only if something changed or they were not accepted", async () => {
    const { peers, pass, surplus, state } = setUp(foreign);
    peers[0].hold(KEYS.slice(0, 3));
    for (const peer of peers.slice(1, 3)) peer.hold(KEYS);
    state.takesSurplus = false;
    await pass();
    state.takesSurplus = true;
    await pass();
    await pass();
    expect(surplus.sort()).toEqual(KEYS.slice(0, 3).sort());
    peers[1].hold([numberedKey(1_000)]);
    await pass();
    expect(surplus).toHaveLength(6);
  });

  test("cause no requests if there are none", async () => {
    const { peers, pass } = setUp(foreign);
    for (const peer of peers.slice(1)) peer.hold(KEYS);
    await pass();
    expect(peers.map(({ digestAsks }) => digestAsks).slice(1)).toEqual([0, 0, 0]);
  });
});

test("has caught up when the replicas that it missed at first have arrived, and not after the members have changed", async () => {
  const { peers, reconcile, pass, state, build } = setUp();
  const hasCaughtUp = () => pass().then(() => reconcile.status().caughtUp);
  const [early, late] = ["a", "b"].map((digit) => `sha1:${digit.repeat(40)}`) as [Key, Key];
  jest.spyOn(RepairQueue.prototype, "isBusy", "get").mockReturnValue(false);
  peers[0].hold([early]);
  expect(await hasCaughtUp()).toBe(false);
  expect(await hasCaughtUp()).toBe(false);
  for (const peer of peers) peer.hold([early]);
  peers[0].hold([late]);
  expect(await hasCaughtUp()).toBe(true);
  state.view = build();
  expect(reconcile.status().caughtUp).toBe(false);
  for (const peer of peers) peer.hold([late]);
  peers[1].down = true;
  expect(await hasCaughtUp()).toBe(false);
  jest.restoreAllMocks();
});

test("a rebuilding node compares again soon, and ends the rebuild when its replicas have arrived", async () => {
  const { peers, pass, state, isRebuilding } = setUp();
  isRebuilding.mockReturnValue(true);
  peers[1].hold(KEYS);
  peers[2].hold(KEYS);
  expect([await pass(), await pass(), state.completed]).toEqual([{ afterMs: 2_000 }, { afterMs: 2_000 }, 0]);
  peers[0].hold(KEYS);
  expect(await pass()).toBe("idle");
  expect(state.completed).toBe(1);
});

test("reports the spread only when the owners have its blobs, and leaves out read-only ones", async () => {
  const { peers, pass, onCaughtUp } = setUp({ readOnly: ["c"] });
  peers[0].hold(KEYS);
  await pass();
  peers[1].hold(KEYS);
  await pass();
  expect(onCaughtUp.mock.calls).toEqual([[2]]);
});

describe("among owners that are short of space", () => {
  test("a stand-in is not expected to have the blobs that they have", async () => {
    const { peers, pass, queue, reconcile } = setUp({ count: 4, shortages: { b: "rebalance" } });
    for (const peer of peers.slice(0, 3)) peer.hold(KEYS);
    expect(await pass()).toBe("idle");
    expect(queue.size).toBe(0);
    expect(reconcile.status()).toMatchObject({ missingCopies: 0, postponedBlobs: 0, caughtUp: true });
  });

  test("blobs without a place are reported in every pass, with the spread that they really have", async () => {
    const { peers, pass, queue, reconcile, state, onCaughtUp } = setUp({ shortages: { c: "repair" } });
    for (const peer of peers.slice(0, 2)) peer.hold(KEYS);
    await pass();
    expect(await pass()).toBe("idle");
    expect(queue.size).toBe(0);
    expect(reconcile.status()).toMatchObject({ postponedBlobs: KEYS.length, caughtUp: true });
    expect(onCaughtUp).toHaveBeenLastCalledWith(2);
    expect(state.fullyReplicated).toBe(0);
  });

  test("postponed blobs are offered for trimming once, not in every pass", async () => {
    const shortages = { c: "repair", d: "repair" } as const;
    const { peers, pass, surplus } = setUp({ count: 4, order: ["b", "c", "d", "a"], maxReplication: 3, shortages });
    for (const peer of peers.slice(0, 2)) peer.hold(KEYS);
    await pass();
    await pass();
    expect(surplus).toHaveLength(KEYS.length);
  });

  test("stand-ins without a replica do not add to the spread", async () => {
    const { peers, pass, onCaughtUp } = setUp({ replication: 1, shortages: { a: "rebalance", b: "rebalance" } });
    await pass();
    peers[0].hold(KEYS);
    await pass();
    expect(onCaughtUp.mock.calls).toEqual([[1], [1]]);
  });

  test("the spread and the extra replicas stay known while nothing changes", async () => {
    const zones = { a: "x", b: "x", c: "y", d: "z" };
    const options = { count: 4, order: ["b", "c", "d", "a"], readOnly: ["d"], zones };
    const { peers, pass, onCaughtUp, reconcile } = setUp(options);
    for (const peer of peers.slice(0, 3)) peer.hold(KEYS);
    peers[3]?.hold(KEYS.slice(0, 10));
    await pass();
    await pass();
    expect(onCaughtUp).toHaveBeenLastCalledWith(2);
    expect(reconcile.status().extraReplicas).toBe(10);
  });

  test("a refused replica that is offered again does not count as arrived", async () => {
    const { peers, pass, onCaughtUp, refusals, state, clock } = setUp({ shortages: { c: "rebalance" } });
    for (const peer of peers.slice(0, 2)) peer.hold(KEYS);
    for (const key of KEYS) refusals.note(key, state.view.node("c")!, "repair");
    await pass();
    await clock.advance(REFUSAL_REMEMBERED_MS);
    await pass();
    expect(onCaughtUp.mock.calls).toEqual([[2], [2]]);
  });

  test("a last replica is found behind more postponed blobs than one comparison reports", async () => {
    const { peers, pass, queue } = setUp({ shortages: { b: "repair", c: "repair" } });
    const keys = Array.from({ length: RECONCILE_FINDINGS_MAX_COUNT + 100 }, (_, i) => numberedKey(i)).sort();
    peers[0]?.hold(keys);
    peers[1]?.hold(keys.slice(0, -1));
    await pass();
    expect(queue.take(10, 0)).toEqual(keys.slice(-1));
  });

  test("a rebuild that waits for room does not keep extra replicas from being trimmed", async () => {
    const { peers, pass, surplus, state, isRebuilding } = setUp({
      count: 4,
      order: ["b", "c", "d", "a"],
      keptReplicas: 3,
      shortages: { a: "repair", d: "repair" },
    });
    isRebuilding.mockReturnValue(true);
    const everywhere = KEYS.slice(0, 10);
    for (const peer of peers) peer.hold(everywhere);
    for (const peer of peers.slice(1, 3)) peer.hold(KEYS);
    for (let i = 0; i < 40; i++) await pass();
    expect(new Set(surplus)).toEqual(new Set(everywhere));
    expect(state.completed).toBe(0);
  });

  test("a rebuild ends when the blobs that this node lacks have enough replicas elsewhere", async () => {
    const { peers, pass, state, isRebuilding } = setUp({ count: 4, shortages: { a: "repair" } });
    isRebuilding.mockReturnValue(true);
    for (const peer of peers.slice(1, 3)) peer.hold(KEYS);
    for (let i = 0; i < 40; i++) await pass();
    expect(state.completed).toBe(0);
    peers[3]?.hold(KEYS);
    await pass();
    expect(state.completed).toBe(1);
  });
});

describe("blobs that an owner has deleted", () => {
  const deleteOn = (peer: Peer, keys: readonly Key[], deletion: Deletion = "collected") => {
    for (const key of keys) peer.deletions.set(key, deletion);
  };

  test.each<[string, Partial<ViewOptions>]>([
    ["have room", {}],
    ["are full", { readOnly: ["b", "c"], shortages: { b: "rescue", c: "rescue" } }],
  ])("lack no replicas if the owners %s", async (_what, seen) => {
    const { peers, pass, reconcile, queue } = setUp(seen);
    peers[0].hold(KEYS);
    deleteOn(peers[1], KEYS);
    deleteOn(peers[2], KEYS);
    expect(await pass()).toBe("idle");
    expect(reconcile.status()).toMatchObject({ missingCopies: 0, postponedBlobs: 0, caughtUp: true });
    expect(queue.size).toBe(0);
  });

  test("are still missing on an owner that has not deleted them", async () => {
    const { peers, pass, reconcile } = setUp();
    peers[0].hold(KEYS);
    deleteOn(peers[1], KEYS);
    await pass();
    expect(reconcile.status().missingCopies).toBe(KEYS.length);
  });

  test("are missing if that owner does not respond", async () => {
    const { peers, pass, reconcile } = setUp({ count: 2 });
    peers[0].hold(KEYS);
    deleteOn(peers[1], KEYS);
    jest.spyOn(peers[1], "has").mockRejectedValue(new Error("timeout"));
    await pass();
    expect(reconcile.status().missingCopies).toBe(KEYS.length);
  });

  test("are missing as soon as this node knows that their ban was lifted", async () => {
    const { peers, pass, reconcile } = setUp({ count: 2 });
    peers[0].hold(KEYS);
    for (const peer of peers) deleteOn(peer, KEYS, "banned");
    await pass();
    expect(reconcile.status().missingCopies).toBe(0);

    peers[0].deletions.clear();
    await pass();
    expect(reconcile.status().missingCopies).toBe(KEYS.length);
  });

  test("hide no missing replica, even if they exceed the limit of a comparison", async () => {
    const { peers, pass, queue } = setUp({ count: 2 });
    const keys = Array.from({ length: RECONCILE_FINDINGS_MAX_COUNT + 1 }, (_, i) => numberedKey(i)).sort();
    peers[0].hold(keys);
    deleteOn(peers[1], keys.slice(0, -1));
    await pass();
    expect(queue.take(10, 0)).toEqual(keys.slice(-1));
  });

  test("don't hold up that owner's rebuild", async () => {
    const { peers, pass, state, isRebuilding } = setUp();
    isRebuilding.mockReturnValue(true);
    peers[1].hold(KEYS);
    deleteOn(peers[0], KEYS.slice(1));
    await pass();
    expect(state.completed).toBe(0);

    deleteOn(peers[0], KEYS);
    await pass();
    expect(state.completed).toBe(1);
  });
});

test("a replica in transit holds the watermark back, and is reported when a second pass misses it", async () => {
  const { peers, pass, reconcile, clock } = setUp({ count: 2 });
  await pass();
  const { untilMs } = reconcile.progress();
  await clock.advance(1_000);
  peers[0].hold(KEYS.slice(0, 1));
  jest.spyOn(peers[1], "has").mockResolvedValue([{ state: "absent", inTransit: true }]);
  await pass();
  expect(reconcile.status().missingCopies).toBe(0);
  expect(reconcile.progress().untilMs).toBe(untilMs);

  await pass();
  expect(reconcile.status().missingCopies).toBe(1);
});

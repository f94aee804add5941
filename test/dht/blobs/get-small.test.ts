import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { GET_HEDGE_MS } from "../../../src/core/limits.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { BufferPool } from "../../../src/core/memory/buffer-pool.ts";
import { Get } from "../../../src/dht/blobs/get.ts";
import { UnknownMembers } from "../../../src/dht/blobs/unknown-members.ts";
import { bytesOf, closeOpened } from "../../../src/dht/replica/opened.ts";
import { BlobCache } from "../../../src/dht/storage/blob-cache.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { NO_EPOCHS } from "../../support/fakes/no-epochs.ts";
import { type ViewOptions, viewOf } from "../../support/fakes/views.ts";

const SMALL = Buffer.from("a small blob");
const KEY = keyOfBytes(SMALL);

/** The node under test is n0. The replicas are on n1 and n2, which own the key. */
function setUp({ order = ["n1", "n2", "n0"], ...options }: Partial<ViewOptions> & { order?: string[] } = {}) {
  const peers = Array.from({ length: 3 }, (_, i) => new FakePeer(`n${i}`)) as [FakePeer, FakePeer, FakePeer];
  for (const peer of peers.slice(1)) peer.blobs.set(KEY, SMALL);
  const clock = new ManualClock();
  const inOrder = order.map((uuid) => peers.find((peer) => peer.uuid === uuid) as FakePeer);
  const view = viewOf({ peers: inOrder, self: "n0", replication: 2, ...options });
  const cache = new BlobCache(2 ** 20);
  const fetched: Key[] = [];
  const own = { bytes: null as Buffer | null, reads: 0, known: false };
  const get = new Get({
    epochs: NO_EPOCHS,
    view: () => view,
    cache,
    readOwn: async () => {
      own.reads++;
      return own.bytes;
    },
    mayBeHere: () => own.known,
    unknownMembers: new UnknownMembers({ view: () => view, meet: async () => undefined }),
    onFetched: (key) => void fetched.push(key),
    clock,
    log: silentLogger(),
  });
  return { peers, clock, cache, fetched, own, get };
}

test("returns the local replica if one read is enough, caches it, and reports it to read repair", async () => {
  const { own, get, cache, fetched, peers } = setUp();
  Object.assign(own, { known: true, bytes: SMALL });
  expect(await get.tryOpenSmall(KEY)).toEqual({ kind: "whole", sizeBytes: SMALL.length, bytes: SMALL });
  expect(cache.get(KEY)).toEqual(SMALL);
  expect(fetched).toEqual([KEY]);
  expect(peers.map(({ gotTogether, gets }) => gotTogether + gets)).toEqual([0, 0, 0]);
});

test("simultaneous requests share one read of the local replica, and a later one reads again", async () => {
  const { own, get } = setUp();
  Object.assign(own, { known: true, bytes: SMALL });
  const requests = Array.from({ length: 300 }, (_, i) => (i % 2 === 0 ? get.open(KEY) : get.tryOpenSmall(KEY)));
  for (const opened of await Promise.all(requests)) expect(opened).toMatchObject({ kind: "whole", bytes: SMALL });
  expect(own.reads).toBe(1);
  await get.open(KEY);
  expect(own.reads).toBe(2);
});

test("each request that shares a read keeps its bytes until it releases them itself", async () => {
  const { own, get } = setUp();
  const pool = new BufferPool(1_024, 1);
  const writer = pool.take()!;
  writer.append(SMALL);
  Object.assign(own, { known: true, bytes: writer.seal() });
  const [, second] = await Promise.all([get.open(KEY).then(closeOpened), get.open(KEY)]);
  expect(pool.free).toHaveLength(0);
  expect(await bytesOf(second)).toEqual(SMALL);
  expect(pool.free).toHaveLength(1);
});

test("returns the replica of the first owner from a batched request, without reading the local disk", async () => {
  const { own, get, cache, fetched, peers } = setUp();
  peers[1].onGetTogether = "good";
  expect(await get.tryOpenSmall(KEY)).toMatchObject({ kind: "whole", bytes: SMALL });
  expect(cache.get(KEY)).toEqual(SMALL);
  expect(fetched).toEqual([KEY]);
  expect(own.reads).toBe(0);
  expect(peers.map(({ gets }) => gets)).toEqual([0, 0, 0]);
});

test.each(["alone", "absent", "corrupt"] as const)(
  "returns null if the batched request finds the replica %s, and `open` then asks that owner separately",
  async (behaviour) => {
    const { own, get, cache, fetched, peers } = setUp();
    peers[1].onGetTogether = behaviour;
    expect(await get.tryOpenSmall(KEY)).toBeNull();
    expect(cache.get(KEY)).toBeUndefined();
    expect(fetched).toEqual([]);
    expect(await get.open(KEY)).toMatchObject({ kind: "whole", bytes: SMALL });
    expect(own.reads).toBe(0);
    expect(peers.map(({ gets }) => gets)).toEqual([0, 1, 0]);
    expect(peers[1].gotTogether).toBe(behaviour === "alone" ? 0 : 1);
  },
);

test("waits for an unresponsive owner only once: `open` then asks the other owners first", async () => {
  const { get, clock, peers } = setUp();
  peers[1].onGetTogether = "hanging";
  peers[1].onGet = "hanging";
  const atOnce = get.tryOpenSmall(KEY);
  await clock.advance(GET_HEDGE_MS);
  expect(await atOnce).toBeNull();
  expect(await get.open(KEY)).toMatchObject({ kind: "whole", bytes: SMALL });
  expect(peers.map(({ gets }) => gets)).toEqual([0, 0, 1]);
});

test("delays `open` by no more than the hedge delay", async () => {
  const { get, clock, peers } = setUp();
  peers[1].onGetTogether = "hanging";
  peers[1].onGet = "hanging";
  const opened = get.open(KEY);
  await clock.advance(GET_HEDGE_MS);
  expect(await opened).toMatchObject({ kind: "whole", bytes: SMALL });
});

test("leaves a blob to `open` if this node is an owner without it, or if the first owner is suspect", async () => {
  for (const options of [{ order: ["n1", "n0", "n2"] }, { suspect: ["n1"] }]) {
    const { get, peers } = setUp(options);
    peers[1].onGetTogether = "good";
    expect(await get.tryOpenSmall(KEY)).toBeNull();
    expect(peers[1].gotTogether).toBe(0);
  }
});

test("removes the result of an unsuccessful lookup if `open` is not called for it", async () => {
  const { get, own } = setUp();
  own.known = true;
  await get.tryOpenSmall(KEY);
  for (let i = 0; i < 1_000; i++) await get.tryOpenSmall(keyOfBytes(Buffer.from(`absent ${i}`)));
  expect(own.reads).toBe(1_001);
  await get.open(KEY);
  expect(own.reads).toBe(1_002); // the lookup is no longer remembered
  await get.tryOpenSmall(KEY);
  await get.open(KEY);
  expect(own.reads).toBe(1_003);
});

test.each([
  [undefined, 250],
  [100, 350],
])("an owner that last responded at %s ms has until %i ms", async (lastHeardMs, ms) => {
  const { get, clock, peers } = setUp();
  Object.assign(peers[1], { onGetTogether: "hanging", lastHeardMs });
  const ended = get.tryOpenSmall(KEY).then(() => clock.nowMs());
  await clock.advance(1_000);
  expect(await ended).toBe(ms);
});

test("uses an unsuccessful lookup once, and asks no node for a client that has left", async () => {
  const { get, own, peers } = setUp();
  own.known = true;
  await get.tryOpenSmall(KEY);
  for (let i = 0; i < 2; i++) await expect(get.open(KEY, AbortSignal.abort("left"))).rejects.toBe("left");
  expect(own.reads).toBe(2);
  expect(peers[0].gets).toBe(0);
});

import { randomBytes } from "node:crypto";
import { CaskError } from "../../../src/core/errors.ts";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { BufferPool, releaseBuffer } from "../../../src/core/memory/buffer-pool.ts";
import { Get } from "../../../src/dht/blobs/get.ts";
import { UnknownMembers } from "../../../src/dht/blobs/unknown-members.ts";
import type { ClusterView } from "../../../src/dht/cluster/cluster-view.ts";
import type { BlobBody } from "../../../src/dht/peer/peer.ts";
import type { Opened } from "../../../src/dht/replica/opened.ts";
import { BlobCache } from "../../../src/dht/storage/blob-cache.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { NO_EPOCHS } from "../../support/fakes/no-epochs.ts";
import { type ViewOptions, viewOf } from "../../support/fakes/views.ts";
import { freeCount, pooledBytes } from "../../support/storage/pooled-bytes.ts";

const SMALL = Buffer.from("a small blob");
const LARGE = randomBytes(3 * 1024 * 1024 + 17);
const KEY = keyOfBytes(SMALL);
const LARGE_KEY = keyOfBytes(LARGE);

function setUp(count = 3, options: Partial<ViewOptions> = {}, mayBeHere = true) {
  const peers = Array.from({ length: count }, (_, i) => new FakePeer(`n${i}`));
  const clock = new ManualClock();
  const missing: Key[] = [];
  const fetched: Key[] = [];
  let view: ClusterView = viewOf({ peers, replication: 3, ...options });
  const met: string[] = [];
  let meeting = async (uuid: string): Promise<unknown> => met.push(uuid);
  const cache = new BlobCache(2 ** 20);
  const own = new Map<Key, Buffer>();
  const get = new Get({
    epochs: NO_EPOCHS,
    view: () => view,
    cache,
    readOwn: async (key) => own.get(key) ?? null,
    mayBeHere: () => mayBeHere,
    unknownMembers: new UnknownMembers({ view: () => view, meet: (node) => meeting(node.uuid) }),
    onFetched: (key, isMissing) => void (isMissing ? missing : fetched).push(key),
    clock,
    log: silentLogger(),
  });
  const setView = (changed: Partial<ViewOptions>) => {
    view = viewOf({ peers, replication: 3, ...options, ...changed });
  };
  const onMeet = (then: typeof meeting) => {
    meeting = then;
  };
  return {
    ...{ cache, peers: peers as [FakePeer, FakePeer, FakePeer, ...FakePeer[]], clock, get, missing, fetched, setView },
    ...{ met, onMeet, own },
  };
}

test("asks the owners first if no local replica is known, but reads the local disk before it gives up", async () => {
  const { peers, get } = setUp(3, {}, false);
  for (const peer of peers) peer.blobs.set(KEY, SMALL);
  expect(await bytesOf(await get.open(KEY))).toEqual(SMALL);
  expect(peers.map((peer) => peer.gets)).toEqual([0, 1, 0]);
  const { peers: others, get: second } = setUp(3, {}, false);
  others[0].blobs.set(KEY, SMALL);
  expect(await bytesOf(await second.open(KEY))).toEqual(SMALL);
  expect(others.map((peer) => peer.gets)).toEqual([1, 1, 1]);
});

async function bytesOf(opened: Opened): Promise<Buffer> {
  if (opened.kind === "whole") return opened.bytes;
  const parts: Uint8Array[] = [];
  for await (const chunk of opened.chunks) parts.push(chunk);
  return Buffer.concat(parts);
}

test("serves the local replica without asking another node", async () => {
  const { peers, get, missing } = setUp();
  for (const peer of peers) peer.blobs.set(KEY, SMALL);
  expect(await bytesOf(await get.open(KEY))).toEqual(SMALL);
  expect(peers.map((peer) => peer.gets)).toEqual([1, 0, 0]);
  expect(missing).toEqual([]);
  expect(peers[0].hashResults).toEqual(["verified"]);
});

test("serves another replica if the local one is corrupt, and reports that", async () => {
  const { peers, get, missing } = setUp();
  for (const peer of peers) peer.blobs.set(KEY, SMALL);
  peers[0].onGet = "corrupt";
  expect(await bytesOf(await get.open(KEY))).toEqual(SMALL);
  expect(peers[0].hashResults).toEqual(["corrupt"]);
  expect(missing).toEqual([KEY]);
});

test("does not serve corrupt bytes from another node, whatever their size", async () => {
  const { peers, get } = setUp();
  peers[1].blobs.set(KEY, SMALL);
  peers[1].onGet = "corrupt";
  await expect(get.open(KEY)).rejects.toMatchObject({ code: "DONT_KNOW" });
  peers[1].blobs.set(LARGE_KEY, LARGE);
  const opened = await get.open(LARGE_KEY);
  let received = 0;
  const read = async () => {
    for await (const chunk of opened.kind === "stream" ? opened.chunks : []) received += chunk.length;
  };
  await expect(read()).rejects.toMatchObject({ code: "CORRUPT" });
  expect(received).toBeLessThan(LARGE.length); // the body was never completed
});

test("streams a large blob completely, and reports that this owner lacks it", async () => {
  const { peers, get, missing } = setUp();
  peers[2].blobs.set(LARGE_KEY, LARGE);
  expect((await bytesOf(await get.open(LARGE_KEY))).equals(LARGE)).toBe(true);
  expect(missing).toEqual([LARGE_KEY]);
});

describe("if the node that sends a large blob fails", () => {
  const START = 1_000;
  const RANGE = { start: START, end: LARGE.length - 2 };

  /** The first two nodes fail after some bytes, each time. */
  function breaking() {
    const { peers, get } = setUp();
    for (const peer of peers) peer.blobs.set(LARGE_KEY, LARGE);
    for (const peer of peers.slice(0, 2)) {
      const send = peer.get.bind(peer);
      peer.get = async (...asked) => {
        const body = (await send(...asked)) as BlobBody;
        return { ...body, chunks: cutOff(body.chunks) };
      };
    }
    return { peers, get };
  }

  async function* cutOff(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    let count = 0;
    for await (const chunk of chunks) {
      if (count++ === 2) throw new CaskError("PEER_FAILED", "the connection was lost");
      yield chunk;
    }
  }

  test("others send the rest", async () => {
    const { peers, get } = breaking();
    expect((await bytesOf(await get.open(LARGE_KEY))).equals(LARGE)).toBe(true);
    expect(peers.flatMap(({ hashResults }) => hashResults)).toEqual([]); // nobody sent all of it
  });

  test("others send the rest of a range", async () => {
    const { get } = breaking();
    const part = await bytesOf(await get.openRange(LARGE_KEY, LARGE.length, RANGE));
    expect(part.equals(LARGE.subarray(START, -1))).toBe(true);
  });

  test("the reader gets its error if no other has a replica", async () => {
    const { peers, get } = breaking();
    for (const peer of peers.slice(1)) peer.blobs.delete(LARGE_KEY);
    const opened = await get.open(LARGE_KEY);
    peers[0].blobs.delete(LARGE_KEY);
    await expect(bytesOf(opened)).rejects.toThrow("the connection was lost");
  });
});

test("is delayed by an unresponsive owner only for the hedge delay", async () => {
  const { peers, clock, get } = setUp();
  peers[0].onGet = "hanging";
  peers[1].onGet = "hanging";
  peers[2].blobs.set(KEY, SMALL);
  const opened = get.open(KEY);
  await clock.advance(499);
  expect(peers[2].gets).toBe(0);
  await clock.advance(1);
  expect(await bytesOf(await opened)).toEqual(SMALL);
});

test("finds a blob on a node that is not an owner, even if that node is considered dead", async () => {
  const { peers, get } = setUp(5, { dead: ["n4"] });
  (peers[4] as FakePeer).blobs.set(KEY, SMALL);
  expect(await bytesOf(await get.open(KEY))).toEqual(SMALL);
});

describe("a blob that was not found", () => {
  test("is absent (404) if all members say so, and each is asked once, in parallel", async () => {
    const { peers, get } = setUp(5);
    await expect(get.open(KEY)).rejects.toMatchObject({ code: "NOT_FOUND" });
    expect(peers.map((peer) => peer.asks)).toEqual([1, 1, 1, 1, 1]);
  });

  test("is absent (404) if fewer members are silent than the lowest replication in use, otherwise unknown (503)", async () => {
    const { peers, clock, get } = setUp(5);
    peers[1].onHas = "failing";
    peers[2].onHas = "unknown";
    await expect(get.open(KEY)).rejects.toMatchObject({ code: "NOT_FOUND" });
    (peers[3] as FakePeer).onHas = "hanging";
    const opened = get.open(KEY);
    const expectation = expect(opened).rejects.toMatchObject({ code: "DONT_KNOW" });
    await clock.advance(2_000);
    await expectation;
  });

  test("is unknown if the local disk fails", async () => {
    const { peers, get } = setUp(1, { replication: 1 });
    peers[0].onGet = "failing";
    peers[0].onHas = "unknown";
    await expect(get.open(KEY)).rejects.toMatchObject({ code: "DONT_KNOW" });
  });

  test("is unknown until this node has joined the cluster", async () => {
    const { get } = setUp(1, { replication: 1, joined: false });
    await expect(get.open(KEY)).rejects.toMatchObject({ code: "DONT_KNOW" });
  });

  test("is unknown if a member with a replaced disk has not yet acknowledged it", async () => {
    const { peers, get } = setUp(3, { replication: 2, unaware: ["n2"] });
    peers[1].onHas = "failing";
    await expect(get.open(KEY)).rejects.toMatchObject({
      code: "DONT_KNOW",
      message: expect.stringContaining("its disk was replaced"),
    });
  });

  test("is unknown if a member answers from another volume than the one it joined with", async () => {
    const { peers, get } = setUp(3, { replication: 2, knownStores: { n1: "store n1", n2: "store n2" } });
    for (const peer of peers)
      peer.has = async (keys) => keys.map(() => ({ state: "absent", store: `store ${peer.uuid}` }));
    await expect(get.open(KEY)).rejects.toMatchObject({ code: "NOT_FOUND" });
    peers[1].onHas = "failing";
    peers[1].has = FakePeer.prototype.has;
    peers[2].has = async (keys) => keys.map(() => ({ state: "absent", store: "a new one" }));
    await expect(get.open(KEY)).rejects.toMatchObject({
      code: "DONT_KNOW",
      message: expect.stringContaining("its disk was replaced"),
    });
  });

  describe("a search that is told about further members", () => {
    const stranger = new FakePeer("n3");
    const asking = () => {
      const parts = setUp(3, { replication: 2 });
      parts.peers[1].has = async (keys) => keys.map(() => ({ state: "absent", members: "others" }));
      return parts;
    };

    test("finds the blob on such a member", async () => {
      const { peers, get, setView, onMeet } = asking();
      stranger.blobs.set(KEY, SMALL);
      onMeet(async () => setView({ peers: [...peers, stranger] }));
      expect(await bytesOf(await get.open(KEY))).toEqual(SMALL);
    });

    test("returns unknown if it cannot ask which members there are", async () => {
      const { get, onMeet } = asking();
      onMeet(async () => {
        throw new Error("down");
      });
      await expect(get.open(KEY)).rejects.toMatchObject({
        code: "DONT_KNOW",
        message: expect.stringContaining("http://n1 (knows other members)"),
      });
    });

    test("returns absent if there are none, and does not ask again until a member list changes", async () => {
      const { get, met, peers } = asking();
      for (let i = 0; i < 3; i++) await expect(get.open(KEY)).rejects.toMatchObject({ code: "NOT_FOUND" });
      expect(met).toEqual(["n1"]);
      peers[1].has = async (keys) => keys.map(() => ({ state: "absent", members: "still others" }));
      await expect(get.open(KEY)).rejects.toMatchObject({ code: "NOT_FOUND" });
      expect(met).toEqual(["n1", "n1"]);
    });
  });

  test("is unknown if one replica is in quarantine, even if all others say absent", async () => {
    const { peers, get } = setUp(5);
    peers[1].onHas = "quarantined";
    await expect(get.open(KEY)).rejects.toMatchObject({ code: "DONT_KNOW" });
  });

  test("needs more answers to be absent if a member has a lower replication", async () => {
    const { peers, get } = setUp(3, { leastReplicas: 1 });
    peers[2].onHas = "failing";
    await expect(get.open(KEY)).rejects.toMatchObject({ code: "DONT_KNOW" });
  });

  test.each([
    ["is absent without one member once a clean-up has confirmed its deletion", {}, "NOT_FOUND"],
    [
      "needs every member while a download may have saved one replica from a clean-up",
      { isPartial: true },
      "DONT_KNOW",
    ],
  ] as const)("%s", async (_name, progress, code) => {
    const { peers, get } = setUp(3);
    const tombstone = { run: 1, memberCount: 3, ...progress };
    jest.spyOn(peers[1], "has").mockResolvedValue([{ state: "absent", tombstone }]);
    peers[2].onHas = "failing";
    await expect(get.open(KEY)).rejects.toMatchObject({ code });
  });

  test("is reported within 2 s, even if members do not respond", async () => {
    const { peers, clock, get } = setUp(3, { replication: 2 });
    peers[1].onGet = "hanging";
    peers[1].onHas = "hanging";
    const expectation = expect(get.open(KEY)).rejects.toMatchObject({ code: "NOT_FOUND" });
    await clock.advance(1_900);
    await expectation;
  });
});

describe("concurrent readers of one key", () => {
  test("share one fetch of a small blob", async () => {
    const { peers, get } = setUp();
    peers[1].blobs.set(KEY, SMALL);
    const all = await Promise.all(Array.from({ length: 50 }, () => get.open(KEY).then(bytesOf)));
    expect(all.every((bytes) => bytes.equals(SMALL))).toBe(true);
    expect(peers[1].gets).toBe(1);
  });

  test("keep their fetch when one of them disconnects", async () => {
    const { peers, clock, get } = setUp();
    peers[0].onGet = "hanging";
    peers[1].blobs.set(KEY, SMALL);
    const controller = new AbortController();
    const first = get.open(KEY, controller.signal);
    const second = get.open(KEY);
    await settle();
    controller.abort(new Error("gone"));
    await expect(first).rejects.toThrow("gone");
    await clock.advance(300);
    expect(await bytesOf(await second)).toEqual(SMALL);
  });

  test("start a new fetch after all earlier readers disconnected", async () => {
    const { peers, clock, get } = setUp();
    peers[0].onGet = "hanging";
    peers[1].blobs.set(KEY, SMALL);
    const controller = new AbortController();
    const first = get.open(KEY, controller.signal);
    controller.abort(new Error("gone"));
    await expect(first).rejects.toThrow("gone");
    const second = get.open(KEY);
    await clock.advance(300);
    expect(await bytesOf(await second)).toEqual(SMALL);
  });

  test("fetch a large blob separately", async () => {
    const { peers, get } = setUp();
    peers[0].blobs.set(LARGE_KEY, LARGE);
    const [a, b] = await Promise.all([get.open(LARGE_KEY), get.open(LARGE_KEY)]);
    if (a.kind === "stream") a.close();
    expect((await bytesOf(b)).equals(LARGE)).toBe(true);
  });
});

test("reads a range of a small blob from its verified bytes, and of a large blob from another node", async () => {
  const { peers, get } = setUp();
  peers[0].blobs.set(KEY, SMALL);
  peers[1].blobs.set(LARGE_KEY, LARGE);
  expect((await bytesOf(await get.openRange(KEY, SMALL.length, { start: 2, end: 6 }))).toString()).toBe("small");
  const part = await get.openRange(LARGE_KEY, LARGE.length, { start: 2_000_000, end: 2_000_099 });
  expect((await bytesOf(part)).equals(LARGE.subarray(2_000_000, 2_000_100))).toBe(true);
});

test("reads a range from another node if the first replica turns out to be corrupt", async () => {
  const { get, peers } = setUp();
  for (const peer of peers.slice(0, 2)) peer.blobs.set(LARGE_KEY, LARGE);
  const [first] = peers;
  const read = first.get.bind(first);
  first.get = async (...asked) => {
    const body = (await read(...asked)) as BlobBody;
    const chunks = (async function* () {
      yield* [] as Buffer[];
      throw new CaskError("CORRUPT", "changed");
    })();
    return { ...body, chunks };
  };
  const opened = await get.openRange(LARGE_KEY, LARGE.length, { start: 5, end: 9 });
  expect((await bytesOf(opened)).equals(LARGE.subarray(5, 10))).toBe(true);
  expect(first.gets).toBe(1);
});

test("returns the size of a blob without reading it", async () => {
  const { peers, get } = setUp();
  peers[2].blobs.set(LARGE_KEY, LARGE);
  expect(await get.size(LARGE_KEY)).toBe(LARGE.length);
  await expect(get.size(KEY)).rejects.toMatchObject({ code: "NOT_FOUND" });
  expect(peers.map((peer) => peer.gets)).toEqual([0, 0, 0]);
});

test("opens a blob that only a Go node has to find out its size", async () => {
  const { peers, get } = setUp();
  peers[1].blobs.set(LARGE_KEY, LARGE);
  peers[1].has = async () => [{ state: "present", sizeBytes: null, verifiedAtMs: null, store: "go:n1" }];
  expect(await get.size(LARGE_KEY)).toEqual(LARGE.length);
  expect(peers[1].gets).toBe(1);
  peers[2].blobs.set(LARGE_KEY, LARGE);
  expect(await get.size(LARGE_KEY)).toEqual(LARGE.length);
  expect(peers[1].gets).toBe(1);
});

describe("the cache", () => {
  test("serves blobs that were read and verified, without asking any node, and reports them as fetched", async () => {
    const { peers, get, fetched } = setUp();
    peers[0].blobs.set(KEY, SMALL);
    expect(get.getCached(KEY)).toBeNull();
    await get.open(KEY);
    expect(get.getCached(KEY)).toEqual({ kind: "whole", sizeBytes: SMALL.length, bytes: SMALL });
    expect(await bytesOf(await get.openRange(KEY, SMALL.length, { start: 2, end: 6 }))).toEqual(SMALL.subarray(2, 7));
    expect(peers.map((peer) => peer.gets)).toEqual([1, 0, 0]);
    expect(fetched).toEqual([KEY, KEY, KEY]);
  });

  test("never holds corrupt or large blobs", async () => {
    const { peers, get } = setUp(1);
    peers[0].blobs.set(KEY, SMALL).set(LARGE_KEY, LARGE);
    peers[0].onGet = "corrupt";
    await expect(get.open(KEY)).rejects.toMatchObject({ code: "DONT_KNOW" });
    expect(get.getCached(KEY)).toBeNull();
  });

  test("is not used to find out whether a blob is stored: its size is requested from the owners", async () => {
    const { peers, get } = setUp();
    peers[0].blobs.set(KEY, SMALL);
    await get.open(KEY);
    peers[0].blobs.delete(KEY);
    await expect(get.size(KEY)).rejects.toMatchObject({ code: "NOT_FOUND" });
  });
});

test.each<[string, (opened: Extract<Opened, { kind: "stream" }>) => Promise<unknown>]>([
  ["before its first read", async () => undefined],
  ["after its first chunk", async ({ chunks }) => chunks[Symbol.asyncIterator]().next()],
])("a download that is aborted %s releases its buffers", async (_when, begin) => {
  const { get, peers } = setUp();
  const pool = new BufferPool(2 ** 20, 1);
  const piece = pooledBytes(pool, LARGE.subarray(0, 2 ** 20));
  let hasEnded = false;
  peers[0].get = async () => ({
    sizeBytes: LARGE.length,
    chunks: (async function* () {
      try {
        yield piece;
        yield Buffer.alloc(1);
      } finally {
        hasEnded = true;
      }
    })(),
    close: () => undefined,
    hashed: async () => undefined,
  });
  const opened = await get.open(LARGE_KEY);
  if (opened.kind !== "stream") throw new Error("small");
  const read = (await begin(opened)) as { value: Uint8Array } | undefined;
  if (read) releaseBuffer(read.value); // the reader must release it
  opened.close();
  await settle();
  expect(hasEnded).toBe(true);
  expect(freeCount(pool)).toBe(1);
});

describe("the pooled buffer of a small blob is released exactly once", () => {
  function withPool() {
    const context = setUp();
    const pool = new BufferPool(1_000, 1);
    context.peers[0].pool = pool;
    context.peers[0].blobs.set(KEY, SMALL);
    const expectFreeOnce = async () => {
      await settle();
      expect(pool.take()).not.toBeNull();
      await settle();
      expect(pool.take()).toBeNull();
    };
    return { ...context, pool, expectFreeOnce };
  }

  const done = (opened: Opened) => releaseBuffer(opened.kind === "whole" ? opened.bytes : Buffer.alloc(0));

  test("by a single reader", async () => {
    const { get, pool, expectFreeOnce } = withPool();
    const opened = await get.open(KEY);
    await settle();
    expect(pool.take()).toBeNull();
    expect(await bytesOf(opened)).toEqual(SMALL);
    done(opened);
    await expectFreeOnce();
  });

  test("by the last reader of a shared fetch, even if another one disconnected earlier", async () => {
    const { get, pool, expectFreeOnce } = withPool();
    const leaving = new AbortController();
    const opening = [get.open(KEY), get.open(KEY, leaving.signal), get.open(KEY)] as const;
    const left = expect(opening[1]).rejects.toThrow("left");
    leaving.abort(new Error("left"));
    await left;
    const [one, two] = await Promise.all([opening[0], opening[2]]);
    done(one);
    await settle();
    expect(pool.take()).toBeNull();
    expect(await bytesOf(two)).toEqual(SMALL);
    done(two);
    await expectFreeOnce();
  });

  test("when all readers disconnected", async () => {
    const { get, expectFreeOnce } = withPool();
    const leaving = new AbortController();
    const opening = expect(get.open(KEY, leaving.signal)).rejects.toThrow("left");
    leaving.abort(new Error("left"));
    await opening;
    await expectFreeOnce();
  });

  test("when the blob is corrupt, and when another replica arrived first", async () => {
    const { get, peers, expectFreeOnce } = withPool();
    peers[0].onGet = "corrupt";
    peers[1].blobs.set(KEY, SMALL);
    expect(await bytesOf(await get.open(KEY))).toEqual(SMALL);
    await expectFreeOnce();
  });

  test("when a reader requested a range", async () => {
    const { get, expectFreeOnce } = withPool();
    const opened = await get.openRange(KEY, SMALL.length, { start: 2, end: 6 });
    expect(await bytesOf(opened)).toEqual(SMALL.subarray(2, 7));
    done(opened);
    await expectFreeOnce();
  });

  test("when the blob is requested again and copied into the cache", async () => {
    const { get, cache, expectFreeOnce } = withPool();
    for (const isThere of [false, true]) {
      done(await get.open(KEY));
      await settle();
      expect(cache.get(KEY) !== undefined).toBe(isThere);
    }
    await expectFreeOnce();
    expect(cache.get(KEY)).toEqual(SMALL);
  });
});

import { type Key, keyOfHex } from "../../../src/core/key.ts";
import { KIB, MIB } from "../../../src/core/limits.ts";
import { BlobCounter } from "../../../src/dht/blobs/counter.ts";
import { OwnSample } from "../../../src/dht/blobs/own-sample.ts";
import type { Peer } from "../../../src/dht/peer/peer.ts";
import type { BlobTotals } from "../../../src/dht/peer/sample-protocol.ts";
import { parseSample } from "../../../src/dht/peer/sample-protocol.ts";
import type { ReplicaWatcher } from "../../../src/dht/storage/inventory.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";
import { type ViewOptions, viewOf } from "../../support/fakes/views.ts";

const { signal } = new AbortController();

/** Four nodes. Each key has two replicas, and every fifth one an extra replica. */
function cluster(view: Partial<ViewOptions> = {}) {
  const random = new SeededRandom(1);
  const clock = new ManualClock();
  const blobs = new Map<Key, number>();
  const banned = new Set<Key>();
  const rebuilding: string[] = [];
  const nodes = ["a", "b", "c", "d"].map((uuid) => {
    const held = new Map<Key, number>();
    const watchers: ReplicaWatcher[] = [];
    const sizes = jest.fn(async function* () {
      for (const [key, sizeBytes] of held) yield { key, sizeBytes };
    });
    const describe = jest.fn(async (keys: readonly Key[]) =>
      keys.map((key) => ({ sizeBytes: held.get(key) as number, isObjectData: !blobs.has(key) })),
    );
    const own = new OwnSample({
      backend: { sizes, watch: (watcher) => void watchers.push(watcher), mayBeHere: (key) => held.has(key) },
      localPeer: { describe },
      isDeleted: (key) => banned.has(key),
      clock,
    });
    const set: ReplicaWatcher = (key, sizeBytes) => {
      if (sizeBytes === null) held.delete(key);
      else held.set(key, sizeBytes);
      for (const watcher of watchers) watcher(key, sizeBytes);
    };
    const sample = jest.fn(async () => parseSample(JSON.parse(JSON.stringify({ sample: await own.answer() }))));
    return { uuid, own, set, sizes, describe, sample };
  });
  const counter = new BlobCounter({
    view: () => viewOf({ peers: nodes.map(({ uuid, sample }) => stub<Peer>({ uuid, sample })), ...view }),
    rebuilding: () => rebuilding,
    ownSample: nodes[0]!.own,
    ownShare: async () => null,
    clock,
    log: spyLog(),
  });

  /** The sizes are between one and two times `minBytes`. */
  function store(count: number, minBytes: number, kind: "blobs" | "objects" = "blobs"): Key[] {
    return Array.from({ length: count }, (_, i) => {
      const key = keyOfHex(random.hex(20));
      const sizeBytes = Math.floor(minBytes * (1 + random.next()));
      if (kind === "blobs") blobs.set(key, sizeBytes);
      for (let replica = 0; replica < (i % 5 === 0 ? 3 : 2); replica++) nodes[(i + replica) % 4]!.set(key, sizeBytes);
      return key;
    });
  }

  function remove(keys: readonly Key[]): void {
    for (const key of keys) {
      blobs.delete(key);
      for (const node of nodes) node.set(key, null);
    }
  }

  function truth(): BlobTotals {
    return { count: blobs.size, bytes: [...blobs.values()].reduce((sum, size) => sum + size, 0), estimated: false };
  }

  async function expectEstimate(): Promise<void> {
    const { count, bytes, estimated } = await counter.count(signal);
    expect(estimated).toBe(true);
    expect(Math.abs(count / truth().count - 1)).toBeLessThan(0.1);
    expect(Math.abs(bytes / truth().bytes - 1)).toBeLessThan(0.1);
  }

  return { counter, nodes, clock, banned, rebuilding, store, remove, truth, expectEstimate };
}

describe.each([
  { name: "all nodes up", dead: [] },
  { name: "a node down", dead: ["c"] },
])("with $name, the totals", ({ dead }) => {
  test("are exact for 3,000 blobs beside objects", async () => {
    const { counter, store, truth } = cluster({ dead });
    store(3_000, KIB);
    store(3_000, KIB, "objects");
    expect(await counter.totals()).toEqual(truth());
  });

  test("include a few videos among many thumbnails", async () => {
    const { store, expectEstimate } = cluster({ dead });
    store(30_000, 2 * KIB);
    store(4, 100 * MIB);
    await expectEstimate();
  });

  test("are right beside objects that take far more space", async () => {
    const { store, expectEstimate } = cluster({ dead });
    store(30_000, MIB, "objects");
    store(200, 20 * KIB);
    store(3, 20 * MIB);
    await expectEstimate();
  });
});

test("follows uploads and deletions without a second listing, and reads each replica once", async () => {
  const { counter, nodes, store, remove, truth } = cluster();
  const first = store(100, KIB);
  expect(await counter.count(signal)).toEqual(truth());
  remove(first.slice(50));
  store(1, 20 * MIB);
  expect(await counter.count(signal)).toEqual(truth());
  for (const { sizes, describe } of nodes) {
    expect(sizes).toHaveBeenCalledTimes(1);
    const described = describe.mock.calls.flatMap(([keys]) => keys);
    expect(new Set(described).size).toBe(described.length);
  }
});

test("limits the reads and the report of a node with many blobs", async () => {
  const { nodes, store, expectEstimate } = cluster();
  store(60_000, KIB);
  await expectEstimate();
  const { describe, own } = nodes[1]!;
  expect(describe.mock.calls.flatMap(([keys]) => keys).length).toBeLessThanOrEqual(10_000);
  const answer = await own.answer();
  expect(answer === "counting" ? Number.POSITIVE_INFINITY : answer.blobs.length).toBeLessThanOrEqual(3_000);
});

test("is exact again after a clean-up has deleted nearly all blobs", async () => {
  const { counter, store, remove, truth, expectEstimate } = cluster();
  const keys = store(30_000, KIB);
  await expectEstimate();
  remove(keys.slice(100));
  expect(await counter.count(signal)).toEqual(truth());
});

test("leaves out a banned blob whose replicas are still there", async () => {
  const { counter, store, banned } = cluster();
  banned.add(store(3, KIB)[0] as Key);
  expect(await counter.count(signal)).toMatchObject({ count: 2 });
});

test.each([
  { view: { dead: ["b", "c"] }, reason: "http://c: it is down" },
  { view: { dead: ["b"] }, rebuilt: "c", reason: "http://c: it is being rebuilt" },
  { view: { joined: false }, reason: "has not joined" },
])("the totals are unknown with $reason", async ({ view, rebuilt = "", reason }) => {
  const { counter, rebuilding } = cluster(view);
  rebuilding.push(rebuilt);
  const refusal = { code: "DONT_KNOW", message: expect.stringContaining(reason) };
  await expect(counter.count(signal)).rejects.toMatchObject(refusal);
  expect(await counter.totals()).toBeNull();
});

test("a node of an older version counts as silent, and not as empty", async () => {
  const { counter, nodes, store, truth } = cluster();
  store(100, KIB);
  const older = async () => parseSample({ replicas: [] });
  nodes[1]!.sample.mockImplementation(older);
  expect(await counter.count(signal)).toEqual(truth());
  nodes[2]!.sample.mockImplementation(older);
  await expect(counter.count(signal)).rejects.toThrow("http://c: it sent no sample of its blobs: upgrade it");
});

test("a listing that has failed is no sample, and is repeated", async () => {
  const { counter, nodes, store, truth } = cluster({ dead: ["b"] });
  store(100, KIB);
  nodes[0]!.sizes.mockImplementationOnce(() => {
    throw new Error("EIO");
  });
  await expect(counter.count(signal)).rejects.toThrow("http://a: EIO");
  expect(await counter.count(signal)).toEqual(truth());
});

test("a node answers within a second while it is counting", async () => {
  const { nodes, clock, store } = cluster();
  store(10, KIB);
  nodes[0]!.describe.mockReturnValue(new Promise(() => undefined));
  const answer = nodes[0]!.own.answer();
  await clock.advance(1_000);
  expect(await answer).toBe("counting");
});

test("asks the nodes again that are still counting, if it needs them", async () => {
  const { counter, nodes, store, truth } = cluster();
  store(100, KIB);
  for (const { sample } of nodes.slice(1)) sample.mockResolvedValueOnce("counting");
  expect(await counter.count(signal)).toEqual(truth());
});

test("keeps a caller waiting for at most a second if a node hangs", async () => {
  const { counter, nodes, clock, store } = cluster();
  store(100, KIB);
  const before = await counter.totals();
  nodes[1]!.sample.mockReturnValue(new Promise(() => undefined));
  const asking = counter.totals();
  await clock.advance(1_000);
  expect(await asking).toEqual(before);
  expect(await counter.totals()).toEqual(before);
});

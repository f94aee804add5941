import { CaskError } from "../../../src/core/errors.ts";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { TRIM_RETRY_MS } from "../../../src/core/limits.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { Handover } from "../../../src/dht/repair/handover.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { NO_EPOCHS } from "../../support/fakes/no-epochs.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { stub } from "../../support/fakes/stub.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { type ViewOptions, viewOf } from "../../support/fakes/views.ts";

const BLOBS = ["first", "other"].map((text) => Buffer.from(text));

/** Three machines have both blobs. This node is a full drive of machine a, and lacks one byte. */
function setUp({ spareZone = "a", isMetadataStuck = false, graceMs = 0 } = {}, seen: Partial<ViewOptions> = {}) {
  const own = new FakePeer("own");
  const b = new FakePeer("b");
  const c = new FakePeer("c");
  const spare = new FakePeer("spare");
  for (const peer of [own, b, c]) for (const bytes of BLOBS) peer.blobs.set(keyOfBytes(bytes), bytes);
  const zones = { own: "a", b: "b", c: "c", spare: spareZone };
  const first = viewOf({
    peers: [own, b, c, spare],
    zones,
    replication: 3,
    keptReplicas: 3,
    readOnly: ["own"],
    ...seen,
  });
  const views = { current: first };
  const remove = async (key: Key) => own.blobs.delete(key);
  const nothing = async () => undefined;
  const volume = { freeBytes: 99, keepFreeBytes: 200, totalBytes: 1_000 };
  const clock = new ManualClock();
  const pushMetadata = jest.fn(async (_uuid: string) => true);
  const handover = new Handover(
    stub({
      epochs: NO_EPOCHS,
      ...IDLE.handover,
      view: () => views.current,
      localPeer: {
        store: own.store,
        get: own.get.bind(own),
        beginTrim: async () => ({ sizeBytes: 5 }),
        cancelTrim: nothing,
        finishTrim: remove,
        remove,
      },
      inventory: { ready: true, keysIn: () => [...own.blobs.keys()] },
      writes: { volume, soonFreeBytes: 0, isMetadataStuck, look: nothing },
      rate: { take: nothing },
      pushMetadata,
      graceMs,
      onDeleted: nothing,
      clock,
      random: new SeededRandom(1),
      log: silentLogger(),
    }),
  );
  return { own, b, c, spare, clock, views, pushMetadata, step: () => handover.step(new AbortController().signal) };
}

function purge(peer: FakePeer): void {
  peer.blobs.clear();
  peer.put = () => Promise.reject(new CaskError("DELETED", "it was deleted"));
}

test("moves no more replicas than it must", async () => {
  const { own, spare, step } = setUp();
  await step();
  expect(own.blobs.size).toBe(1);
  expect(spare.blobs.size).toBe(1);
});

test.each([
  ["if the blob would lose a machine", { spareZone: "b" }],
  ["within CASK_TRIM_GRACE", { graceMs: 1 }],
])("moves nothing %s", async (_when, options) => {
  const { own, spare, step } = setUp(options);
  await step();
  expect(own.blobs.size).toBe(2);
  expect(spare.blobs.size).toBe(0);
});

test("keeps a replica for which the new holder does not vouch", async () => {
  const { own, spare, step } = setUp();
  spare.vouch = async () => [];
  await step();
  expect(own.blobs.size).toBe(2);
});

test("pauses copying after a refused vouch, but trims what it has copied once the holder vouches", async () => {
  const { own, b, c, spare, clock, step } = setUp();
  const larger = Buffer.alloc(10);
  const vouch = jest.spyOn(spare, "vouch").mockResolvedValue([]);
  await step();
  for (const peer of [own, b, c]) peer.blobs.set(keyOfBytes(larger), larger);
  await step();
  expect(spare.blobs.size).toBe(1);

  await clock.advance(TRIM_RETRY_MS);
  await step();
  expect(spare.blobs.size).toBe(2);

  vouch.mockRestore();
  for (const peer of [own, b, c]) peer.blobs.delete(keyOfBytes(larger));
  await step();
  expect(own.blobs.size).toBe(1);
  await step();
  expect(own.blobs.size).toBe(0);
});

describe("a node that can't write metadata", () => {
  const STUCK = { isMetadataStuck: true, graceMs: 1 };

  test("removes the replicas that its peers refuse as deleted", async () => {
    const { own, b, c, step } = setUp(STUCK);
    purge(b);
    purge(c);
    await step();
    expect(own.blobs.size).toBe(0);
  });

  test("keeps its replicas while its peers lack its own rows, which may have revived them", async () => {
    const { own, b, c, spare, pushMetadata, step } = setUp(STUCK);
    for (const peer of [b, c, spare]) purge(peer);
    pushMetadata.mockImplementation(async (uuid) => uuid === "b");
    await step();
    expect(own.blobs.size).toBe(2);
  });

  test("keeps the replicas that its peers accept again once they have its rows", async () => {
    const { own, b, c, spare, pushMetadata, step } = setUp(STUCK);
    const peers = [b, c, spare];
    for (const peer of peers) {
      peer.blobs.clear();
      for (const bytes of BLOBS) peer.deletions.set(keyOfBytes(bytes), "collected");
    }
    pushMetadata.mockImplementation(async (uuid) => {
      peers.find((peer) => peer.uuid === uuid)?.deletions.clear();
      return true;
    });
    await step();
    expect(own.blobs.size).toBe(2);
  });

  test("keeps its replicas if the cluster shrinks to this node during the step", async () => {
    const { own, b, views, step } = setUp(STUCK);
    views.current = viewOf({ peers: [own, b], dead: ["b"] });
    const has = own.has.bind(own);
    own.has = (keys, signal) => {
      views.current = viewOf({ peers: [own] });
      return has(keys, signal);
    };
    await step();
    expect(own.blobs.size).toBe(BLOBS.length);
  });

  test("removes the replicas that its peers report as deleted, without sending them", async () => {
    const { own, b, c, step } = setUp(STUCK);
    for (const peer of [b, c]) {
      peer.blobs.clear();
      for (const bytes of BLOBS) peer.deletions.set(keyOfBytes(bytes), "collected");
    }
    await step();
    expect(own.blobs.size).toBe(0);
    expect(b.puts + c.puts).toBe(0);
  });

  test.each<[string, Partial<ViewOptions>]>([
    ["are down", { dead: ["c", "spare"] }],
    ["have no room for metadata either", { shortages: { c: "metadata", spare: "metadata" } }],
  ])("does not rely on a single peer if the others %s", async (_what, seen) => {
    const { own, b, c, spare, step } = setUp(STUCK, seen);
    for (const peer of [b, c, spare]) purge(peer);
    await step();
    expect(own.blobs.size).toBe(2);
  });

  test.each<[string, (peer: FakePeer) => unknown]>([
    ["still has them", () => undefined],
    ["merely lacks them", (peer) => peer.blobs.clear()],
    ["does not respond", (peer) => jest.spyOn(peer, "has").mockRejectedValue(new Error("timeout"))],
  ])("keeps its replicas if one peer %s", async (_what, change) => {
    const { own, b, c, spare, step } = setUp(STUCK);
    purge(b);
    purge(spare);
    change(c);
    await step();
    expect(own.blobs.size).toBe(2);
  });
});

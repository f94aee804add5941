import { keyOfBytes } from "../../../src/core/key.ts";
import { continuedBody } from "../../../src/dht/blobs/continued-body.ts";
import { Get } from "../../../src/dht/blobs/get.ts";
import { askEverybody, judge, type LookupAnswer } from "../../../src/dht/blobs/lookup.ts";
import { UnknownMembers } from "../../../src/dht/blobs/unknown-members.ts";
import type { BlobBody } from "../../../src/dht/peer/peer.ts";
import { BlobCache } from "../../../src/dht/storage/blob-cache.ts";
import { listOf, systemError } from "../../conformance/steps.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { NO_EPOCHS } from "../../support/fakes/no-epochs.ts";
import { slow, whileBlocked } from "../../support/fakes/slow.ts";
import { isPending, spyLog, streamOf, stub } from "../../support/fakes/stub.ts";
import type { ViewOptions } from "../../support/fakes/views.ts";
import { viewOf } from "../../support/fakes/views.ts";

const BYTES = Buffer.from("abcd");
const KEY = keyOfBytes(BYTES);

describe.each([0, 800])("a client that leaves after %i ms", (ms) => {
  test.each<[string, (get: Get, signal: AbortSignal) => Promise<unknown>]>([
    ["a blob", (get, signal) => get.open(KEY, signal)],
    ["a range of a small blob", (get, signal) => get.openRange(KEY, 4, { start: 0, end: 1 }, signal)],
    ["a range of a large blob", (get, signal) => get.openRange(KEY, 1e9, { start: 0, end: 1 }, signal)],
    ["a size", (get, signal) => get.size(KEY, signal)],
  ])("ends all requests for %s", async (_name, read) => {
    const clock = new ManualClock();
    const client = new AbortController();
    const hang = (...args: unknown[]) =>
      clock.sleep(
        1e6,
        args.find((arg) => arg instanceof AbortSignal),
      );
    const absent = (_keys: unknown, signal: AbortSignal) => clock.sleep(1, signal).then(() => [{ state: "absent" }]);
    const view = viewOf({
      peers: [stub({ uuid: "a", get: hang, has: absent }), stub({ uuid: "b", get: hang, has: hang })],
    });
    const get = new Get(
      stub({ epochs: NO_EPOCHS, view: () => view, cache: new Map(), mayBeHere: () => false, clock, log: spyLog() }),
    );
    const reading = read(get, client.signal).catch(String);
    await clock.advance(ms);
    client.abort("left");
    await settle();
    expect(clock.pendingTimers).toBe(0);
    expect(await reading).toBe("left");
  });
});

test("a download that is continued closes each sender, and blames none for the hash", async () => {
  async function* broken(...chunks: Buffer[]) {
    yield* chunks;
    throw systemError("EIO");
  }
  const sender = (...chunks: Buffer[]) =>
    stub<BlobBody>({ chunks: broken(...chunks), close: jest.fn(), hashed: jest.fn() });
  const first = sender(BYTES);
  const second = sender();
  const openRest = slow(second);
  const body = continuedBody(first, 3, openRest);
  await expect(listOf(body.chunks)).rejects.toThrow("EIO");
  await body.hashed("corrupt");
  for (const { close, hashed } of [first, second]) {
    expect(close).toHaveBeenCalledTimes(1);
    expect(hashed).not.toHaveBeenCalled();
  }

  const unread = sender(BYTES);
  const closed = continuedBody(unread, 3, openRest);
  closed.close();
  expect(unread.close).toHaveBeenCalled();
  await expect(listOf(closed.chunks)).rejects.toThrow("EIO");
  expect(openRest.mock.calls.map(([from]) => from)).toEqual([7]);
});

test("holders are tried in the order: this node, healthy, suspect, dead", () => {
  const view = viewOf({ peers: [..."dcba"].map((uuid) => stub({ uuid })), self: "a", suspect: ["c"], dead: ["d"] });
  const answers = view.nodes.map((node) => stub<LookupAnswer>({ node, status: { state: "present" } }));
  expect(judge(answers, view)).toEqual({ found: true, holders: answers.toReversed() });
});

test("a node with other members is asked once for all searches, and again if it failed", async () => {
  const meet = slow(null).mockRejectedValueOnce(systemError("EIO"));
  const view = viewOf({ peers: [stub({ uuid: "a" })] });
  const unknown = new UnknownMembers(stub({ view: () => view, meet }));
  const learn = () => unknown.learn([{ node: view.ownNode, status: { state: "absent", members: "other" } }], view);
  await Promise.all([learn(), learn()]);
  expect(meet).toHaveBeenCalledTimes(1);
  await whileBlocked(meet, () => Promise.race([learn(), learn()]));
  await learn();
  expect(meet).toHaveBeenCalledTimes(2);
});

function getFrom(count: number, options: Partial<ViewOptions> = {}) {
  const peers = Array.from({ length: count }, (_, i) => new FakePeer(`n${i}`));
  const clock = new ManualClock();
  const log = spyLog();
  const onFetched = jest.fn();
  const view = viewOf({ peers, ...options });
  const get = new Get(
    stub({
      epochs: NO_EPOCHS,
      view: () => view,
      cache: new BlobCache(0),
      mayBeHere: () => false,
      clock,
      log,
      onFetched,
    }),
  );
  return { peers, clock, log, onFetched, view, get };
}

test("a search asks 64 members at a time, and ends after a second for all of them", async () => {
  const { peers, clock, view } = getFrom(65);
  for (const peer of peers) peer.onHas = "hanging";
  const search = askEverybody(KEY, view, clock);
  await clock.advance(999);
  expect(await isPending(search)).toBe(true);
  await clock.advance(1);
  expect((await search).map(({ status }) => status)).toEqual(
    Array(65).fill({ state: "unknown", reason: "did not respond in time" }),
  );
  expect(peers.filter(({ asks }) => asks > 0)).toHaveLength(64);
});

test.each([
  [1, 0],
  [2, 1],
])("with %i nodes, a hanging read causes %i searches after 750 ms", async (count, asks) => {
  const { peers, clock, get } = getFrom(count);
  for (const peer of peers) Object.assign(peer, { onGet: "hanging", onHas: "hanging" });
  void get.open(KEY);
  await clock.advance(750);
  expect(peers[0]?.asks).toBe(asks);
});

test.each([
  [true, "some nodes did not respond: http://n0 (told to), http://n1 (told to), http://n2 (told to)"],
  [false, "this node has not joined its neighbors yet"],
])(
  "a failed read tries the owners, warns only of this node's disk, and explains its doubt (joined: %s)",
  async (joined, why) => {
    const { peers, clock, log, get } = getFrom(3, { replication: 1, joined });
    for (const peer of peers) Object.assign(peer, { onGet: "failing", onHas: "unknown" });
    await expect(get.open(KEY)).rejects.toThrow(`may exist: ${why}`);
    expect([log.warn, log.debug].map(({ mock }) => mock.calls.map(([{ node }]) => node))).toEqual([["n0"], ["n1"]]);
    expect(clock.pendingTimers).toBe(0);
  },
);

test.each([
  [[16_384, 16_384, 1], 0],
  [[16_383, 1], 1],
  [[16_384, 16_383, 1], 1],
])("chunks of %j bytes, one in 200 ms, cause %i more requests", async (sizes, gets) => {
  const { peers, clock, get } = getFrom(2);
  const bytes = Buffer.alloc(sizes.reduce((sum, size) => sum + size));
  async function* chunks() {
    for (const size of sizes) yield await clock.sleep(200).then(() => Buffer.alloc(size));
  }
  peers[1]!.get = () =>
    clock.sleep(200).then(() => ({ sizeBytes: bytes.length, chunks: chunks(), close: jest.fn(), hashed: jest.fn() }));
  await Promise.all([get.open(keyOfBytes(bytes)), clock.advance(1_000)]);
  expect(peers[0]?.gets).toBe(gets);
});

test("a blob that is opened for its size is closed, and a range is reported for read repair", async () => {
  const { peers, get, onFetched } = getFrom(1);
  const close = jest.fn();
  Object.assign(peers[0]!, {
    has: async () => [{ state: "present", sizeBytes: null }],
    get: async () => ({ sizeBytes: 2e6, chunks: streamOf(BYTES), close, isVerified: true }),
  });
  expect(await get.size(KEY)).toBe(2e6);
  expect(close).toHaveBeenCalled();
  await get.openRange(KEY, 2e6, { start: 0, end: 3 });
  expect(onFetched.mock.calls).toEqual([[KEY]]);
});

test("a sender that opens after the reader has left is closed", async () => {
  async function* broken() {
    yield BYTES;
    throw systemError("EIO");
  }
  const rest = { chunks: streamOf<Buffer>(), close: jest.fn() };
  const body = continuedBody(stub({ chunks: broken(), close: jest.fn() }), 0, async () => {
    body.close();
    return rest;
  });
  await listOf(body.chunks);
  expect(rest.close).toHaveBeenCalledTimes(1);
});

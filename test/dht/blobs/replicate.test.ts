import { getEventListeners } from "node:events";
import { CaskError } from "../../../src/core/errors.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { replicate } from "../../../src/dht/blobs/replicate.ts";
import type { FailedUpload } from "../../../src/dht/blobs/twins.ts";
import { MemoryBackend } from "../../../src/dht/storage/memory.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { type ViewOptions, viewOf } from "../../support/fakes/views.ts";

const BYTES = Buffer.from("bytes to be kept three times");
const KEY = keyOfBytes(BYTES);

async function setUp(count = 5, options: Partial<ViewOptions> = {}) {
  const peers = Array.from({ length: count }, (_, i) => new FakePeer(`n${i}`));
  const clock = new ManualClock();
  const backend = new MemoryBackend(new SeededRandom(1));
  const stage = await backend.stage();
  await stage.write(BYTES);
  const upload = { key: KEY, hasFooter: false, stage };
  const view = viewOf({ peers, replication: 3, ...options });
  const run = (signal?: AbortSignal, quorum?: number, busy?: string, silent: string[] = []) => {
    const isSilent = ({ uuid }: { uuid: string }) => silent.includes(uuid);
    return replicate({ upload, view, clock, signal, quorum, isBusy: ({ uuid }) => uuid === busy, isSilent }, IDLE.put);
  };
  const holders = () => peers.filter((peer) => peer.blobs.get(KEY)?.equals(BYTES)).map((peer) => peer.uuid);
  return { peers, clock, run, holders, upload, view };
}

describe("CASK_REPLICATION", () => {
  test("is the number of replicas, which go to the first nodes of the preference list", async () => {
    const { peers, run, holders } = await setUp();
    const result = await run();
    expect(result).toMatchObject({ success: true, wanted: 3, isNew: true, failures: [] });
    expect(result.copies).toHaveLength(3);
    expect(holders()).toEqual(["n0", "n1", "n2"]);
    expect(peers.map((peer) => peer.puts)).toEqual([1, 1, 1, 0, 0]);
  });

  test.each([
    [["n1"], ["n0", "n2", "n3"]],
    [
      ["n0", "n1", "n2"],
      ["n0", "n3", "n4"],
    ],
  ])("is reached without waiting for silent nodes, which come last: %j", async (silent, expected) => {
    const { run, holders } = await setUp();
    expect((await run(undefined, undefined, undefined, silent)).success).toBe(true);
    expect(holders()).toEqual(expected);
  });

  test("cannot be reached with fewer nodes: the upload fails and reports the number of replicas", async () => {
    const { run } = await setUp(2);
    const result = await run();
    expect(result).toMatchObject({ success: false, wanted: 3 });
    expect(result.copies).toHaveLength(2);
  });

  test("counts two nodes with one volume as one replica", async () => {
    const { peers, run } = await setUp(3);
    (peers[1] as FakePeer).store = (peers[0] as FakePeer).store;
    const result = await run();
    expect(result.success).toBe(false);
    expect(result.copies).toHaveLength(2);
    expect(result.failures).toEqual([expect.stringMatching(/^http:\/\/n1: has a copy of the data folder of n0/)]);
  });

  test("counts an existing replica, and the upload is then not reported as new", async () => {
    const { peers, run } = await setUp();
    peers[1]?.blobs.set(KEY, BYTES);
    expect(await run()).toMatchObject({ success: true, isNew: false });
  });
});

test.each([
  ["goes to dead nodes that have just answered, if too few are alive", ["n1", "n2", "n3", "n4"], ["n0", "n1"]],
  ["does not go to them if enough are alive", ["n1", "n2", "n3"], ["n0", "n4"]],
])("an upload %s", async (_what, dead, expected) => {
  const { peers, clock, run, holders } = await setUp(5, { writeQuorum: 2, dead, draining: ["n3"] });
  for (const [i, agoMs] of [0, 1_999, 2_000, 0].entries()) {
    Object.assign(peers[i] as FakePeer, { lastHeardMs: clock.nowMs() - agoMs });
  }
  expect((await run()).success).toBe(true);
  expect(holders()).toEqual(expected);
});

test("an upload that can be made again needs fewer replicas, and waits briefly for the others", async () => {
  const { peers, clock, run } = await setUp(3);
  for (const peer of peers.slice(1)) peer.onPut = "hanging";
  const running = run(undefined, 1);
  await settle();
  await clock.advance(250);
  expect(await running).toMatchObject({ success: true, needed: 1, copies: [{ node: "n0" }] });
});

describe("with a write quorum below the replication, an upload", () => {
  const quorum = { writeQuorum: 2 };

  test("succeeds while a node is down, and reports how many replicas it has", async () => {
    const { run, holders } = await setUp(3, { ...quorum, dead: ["n2"] });
    expect(await run()).toMatchObject({
      success: true,
      wanted: 3,
      needed: 2,
      copies: [{ node: "n0" }, { node: "n1" }],
    });
    expect(holders()).toEqual(["n0", "n1"]);
  });

  test("still makes all replicas if that is possible", async () => {
    const { run, holders } = await setUp(3, quorum);
    expect((await run()).copies).toHaveLength(3);
    expect(holders()).toEqual(["n0", "n1", "n2"]);
  });

  test("fails with fewer replicas than the quorum", async () => {
    const { run } = await setUp(3, { ...quorum, dead: ["n1", "n2"] });
    expect(await run()).toMatchObject({ success: false, needed: 2, copies: [{ node: "n0" }] });
  });

  test("does not wait for a node that no other request reaches either", async () => {
    const { peers, run } = await setUp(3, quorum);
    const [, , away] = peers as [FakePeer, FakePeer, FakePeer];
    Object.assign(away, { onPut: "hanging", unreachableBecause: "connect timeout" });
    expect(await run()).toMatchObject({ success: true, copies: [{ node: "n0" }, { node: "n1" }] });
    expect(away.puts).toBe(1);
  });

  test.each([
    [1_000, "a node that does not respond", "n2"],
    [20, "a node that is known to be busy", "n1"],
  ])("waits %i ms for %s", async (ms, _name, busy) => {
    const { peers, clock, run } = await setUp(3, quorum);
    (peers[1] as FakePeer).onPut = "hanging";
    const answered = jest.fn();
    const result = run(undefined, undefined, busy).then(answered);
    await clock.advance(ms - 1);
    expect(answered).not.toHaveBeenCalled();
    await clock.advance(1);
    await result;
    expect(answered).toHaveBeenCalledWith(expect.objectContaining({ success: true, wanted: 3 }));
    expect(clock.pendingTimers).toBe(0);
  });
});

test("sends all replicas in parallel", async () => {
  const { peers, run } = await setUp(3);
  for (const peer of peers) peer.onPut = "hanging";
  const controller = new AbortController();
  const result = run(controller.signal);
  await settle();
  expect(peers.map((peer) => peer.puts)).toEqual([1, 1, 1]);
  controller.abort(new Error("the client went away"));
  await expect(result).rejects.toThrow("the client went away");
});

test("replaces a failing node by the next one in the preference list", async () => {
  const { peers, run, holders } = await setUp();
  (peers[1] as FakePeer).onPut = "failing";
  (peers[2] as FakePeer).onPut = "no-space";
  const result = await run();
  expect(result.success).toBe(true);
  expect(holders()).toEqual(["n0", "n3", "n4"]);
  expect(result.failures).toEqual(["http://n1: n1 is broken", "http://n2: n2 is full"]);
});

test("reports the reason of each failure, and the replicas that were made, if all other nodes fail", async () => {
  const { peers, run } = await setUp(3);
  for (const peer of peers.slice(1)) peer.onPut = "failing";
  const result = await run();
  expect(result).toMatchObject({ success: false, wanted: 3, noSpace: false });
  expect(result.copies.map((copy) => copy.node)).toEqual(["n0"]);
  expect(result.failures).toHaveLength(2);
});

test("reports that all nodes are full separately from other failures", async () => {
  const { peers, run } = await setUp(3);
  for (const peer of peers) peer.onPut = "no-space";
  expect(await run()).toMatchObject({ success: false, noSpace: true, copies: [] });
});

test("sends the blob to the next node as well if a node does not respond", async () => {
  const { peers, clock, run, holders } = await setUp(4);
  (peers[0] as FakePeer).onPut = "hanging";
  const result = run();
  await clock.advance(1_499);
  expect(peers.map((peer) => peer.puts)).toEqual([1, 1, 1, 0]);
  await clock.advance(1);
  expect(await result).toMatchObject({ success: true });
  expect(holders()).toEqual(["n1", "n2", "n3"]);
  expect(clock.pendingTimers).toBe(0);
});

test("rejects the upload if any node has other bytes under the same key", async () => {
  const { peers, run } = await setUp();
  (peers[2] as FakePeer).onPut = "collision";
  await expect(run()).rejects.toMatchObject({ code: "KEY_COLLISION" });
});

describe("an upload that collides", () => {
  async function collide(prepare: (peers: FakePeer[]) => void) {
    const { peers, clock, upload, view } = await setUp();
    prepare(peers);
    const withdrawn: string[] = [];
    const onFailed = async ({ newHolders }: FailedUpload) => void withdrawn.push(...newHolders.map(({ uuid }) => uuid));
    const uploading = replicate({ upload, view, clock }, { ...IDLE.put, onFailed });
    await expect(uploading).rejects.toMatchObject({ code: "KEY_COLLISION" });
    return { withdrawn, puts: peers.map((peer) => peer.puts) };
  }

  test("is not offered to the nodes after its owners", async () => {
    const outcome = await collide((peers) => {
      for (const peer of peers.slice(0, 3)) peer.onPut = "collision";
    });
    expect(outcome).toEqual({ withdrawn: [], puts: [1, 1, 1, 0, 0] });
  });

  test("is withdrawn from an owner that stores it after the refusal, but not from one that had these bytes", async () => {
    const { withdrawn } = await collide((peers) => {
      const [refusing, late, knowing] = peers as [FakePeer, FakePeer, FakePeer];
      refusing.onPut = "collision";
      knowing.blobs.set(KEY, BYTES);
      const put = late.put.bind(late);
      late.put = async (key, source, signal) => {
        await settle();
        signal?.throwIfAborted();
        return put(key, source);
      };
    });
    expect(withdrawn).toEqual(["n1"]);
  });
});

test("skips read-only and dead nodes, and tries suspect nodes last", async () => {
  const { peers, run, holders } = await setUp(6, { readOnly: ["n1"], dead: ["n2"], suspect: ["n0"] });
  expect((await run()).success).toBe(true);
  expect(holders()).toEqual(["n3", "n4", "n5"]);
  expect(peers.map((peer) => peer.puts)).toEqual([0, 0, 0, 1, 1, 1]);
});

test("tries a node again for the next upload after one failed PUT", async () => {
  const { peers, run } = await setUp(3);
  (peers[1] as FakePeer).onPut = "failing";
  expect((await run()).success).toBe(false);
  (peers[1] as FakePeer).onPut = "good";
  expect((await run()).success).toBe(true);
});

test("tries one more node for each slow one every 1.5 s, and then waits as long as the quorum took", async () => {
  const { peers, clock, run } = await setUp(6, { replication: 2, writeQuorum: 1 });
  for (const peer of peers.slice(0, 5)) peer.onPut = "hanging";
  await clock.advance(100);
  const { signal } = new AbortController();
  const ended = run(signal).then(({ failures }) => [clock.nowMs(), failures.length]);
  await clock.advance(1_500);
  expect(peers.map(({ puts }) => puts)).toEqual([1, 1, 1, 1, 0, 0]);
  await clock.advance(10_000);
  expect([await ended, getEventListeners(signal, "abort")]).toEqual([[6_100, 5], []]);
});

test.each([
  [20e6, 2_500],
  [5e9, 6_500],
])("gives a replica of %i bytes %i ms before it tries another node", async (sizeBytes, ms) => {
  const { peers, clock, run, upload } = await setUp(4);
  Object.defineProperty(upload.stage, "sizeBytes", { value: sizeBytes });
  peers[1]!.onPut = "hanging";
  const result = run();
  await clock.advance(ms - 1);
  expect(peers.map(({ puts }) => puts)).toEqual([1, 1, 1, 0]);
  await clock.advance(1);
  expect((await result).copies.map(({ node }) => node)).toEqual(["n0", "n2", "n3"]);
});

test.each([
  ["no other node while both transfers move", 20, 20, [1, 1, 1, 0, 0]],
  ["one other node if one transfer stalls", 8, 20, [1, 1, 1, 1, 0]],
  ["other nodes if the transfers move, but at less than 20 MB/s", 60, 53, [1, 1, 1, 1, 1]],
])("an upload of 1 GB tries %s", async (_name, stallsAfter, seconds, puts) => {
  const { peers, clock, run, upload } = await setUp(5, { self: "n0" });
  Object.defineProperty(upload.stage, "sizeBytes", { value: 1e9 });
  const chunkCounts = [0, stallsAfter];
  upload.stage.read = async function* () {
    const count = chunkCounts.shift() ?? 100;
    for (let i = 0; i < count; i++) yield clock.sleep(1_000).then(() => BYTES);
    if (count > 0) await clock.sleep(1e6);
  };
  void run();
  await settle();
  await clock.advance(seconds * 1_000);
  expect(peers.map((peer) => peer.puts)).toEqual(puts);
});

test("replaces only the replicas that are missing, and says why it ends the slow one", async () => {
  const { peers, clock, run } = await setUp();
  peers[0]!.onPut = "hanging";
  const [result] = await Promise.all([run(), clock.advance(1_500)]);
  expect(peers.map(({ puts }) => puts)).toEqual([1, 1, 1, 1, 0]);
  expect(result.failures).toEqual(["http://n0: enough replicas were stored"]);
});

test.each([
  ["good", false],
  ["no-space", true],
] as const)("a single node whose result is %s is full: %s", async (onPut, noSpace) => {
  const { peers, run } = await setUp(1);
  peers[0]!.onPut = onPut;
  expect(await run()).toMatchObject({ noSpace });
});

describe("an upload that needs two zones", () => {
  async function inZones(zones: string) {
    const { peers, clock, upload, view } = await setUp(zones.length, { writeQuorum: 2 });
    for (const [i, node] of view.nodes.entries()) Object.assign(node, { zone: zones[i] });
    return { peers, clock, run: () => replicate({ upload, view, clock, needsTwoZones: true }, IDLE.put) };
  }

  test("passes over nodes of the zone that has its replicas", async () => {
    const { copies } = await (await inZones("aaaab")).run();
    expect(copies.map(({ node }) => node)).toContain("n4");
    expect(copies).toHaveLength(3);
  });

  test("replaces a full drive by another one of its zone", async () => {
    const { peers, run } = await inZones("abcabc");
    (peers[2] as FakePeer).onPut = "no-space";
    expect((await run()).copies.map(({ node }) => node)).toEqual(["n0", "n1", "n5"]);
  });

  test("waits for a slow node of the other zone", async () => {
    const { peers, clock, run } = await inZones("abaa");
    const slow = peers[1] as FakePeer;
    const put = slow.put.bind(slow);
    slow.put = (key, source, signal) => clock.sleep(9_000, signal).then(() => put(key, source, signal));
    const running = run();
    await clock.advance(9_000);
    expect((await running).copies.map(({ node }) => node)).toContain("n1");
  });

  test("fails if only one zone stores it, unless there is no other", async () => {
    const { peers, run } = await inZones("aaab");
    jest.spyOn(peers[3] as FakePeer, "put").mockRejectedValue(new Error("down"));
    expect(await run()).toMatchObject({ success: false, failures: [expect.stringContaining("down")] });
    expect(await (await inZones("aaa")).run()).toMatchObject({ success: true });
  });
});

describe("if a receiver computes another key", () => {
  async function uploadWith({ quorum = 1, isOwnRight = false, refusing = ["n1", "n2"], hanging = "" }) {
    const { peers, clock, upload, view } = await setUp(3);
    for (const peer of peers) {
      if (peer.uuid === hanging) peer.onPut = "hanging";
      if (refusing.includes(peer.uuid)) jest.spyOn(peer, "put").mockRejectedValue(new CaskError("KEY_MISMATCH", ""));
    }
    const verifyOwn = jest.fn(async () => isOwnRight);
    const outcome = replicate({ upload, view, clock, quorum }, { ...IDLE.put, verifyOwn }).then(
      ({ success }) => success,
      ({ code }) => code,
    );
    await clock.advance(10_000);
    return { outcome: await outcome, checkCount: verifyOwn.mock.calls.length };
  }

  test.each([1, 2])("a wrong replica of the sender fails an upload with a quorum of %i", async (quorum) => {
    expect(await uploadWith({ quorum })).toEqual({ outcome: "STORAGE_FAILED", checkCount: 1 });
  });

  test("the sender does not answer on the hope that a late receiver confirms the key", async () => {
    expect(await uploadWith({ refusing: ["n1"], hanging: "n2" })).toEqual({ outcome: "STORAGE_FAILED", checkCount: 1 });
  });

  test("a right replica of the sender counts", async () => {
    expect(await uploadWith({ isOwnRight: true })).toEqual({ outcome: true, checkCount: 1 });
  });

  test("the sender hashes nothing again once another receiver has confirmed the key", async () => {
    expect(await uploadWith({ refusing: ["n1"] })).toEqual({ outcome: true, checkCount: 0 });
  });
});

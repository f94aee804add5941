import { CaskError } from "../../../src/core/errors.ts";
import { LateUploads } from "../../../src/dht/blobs/late-uploads.ts";
import { replicate } from "../../../src/dht/blobs/replicate.ts";
import { SlowPeers } from "../../../src/dht/cluster/slow-peers.ts";
import { InTransit } from "../../../src/dht/replica/in-transit.ts";
import { receiveUpload } from "../../../src/dht/replica/staged-upload.ts";
import { MemoryBackend } from "../../../src/dht/storage/memory.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { WITHOUT_HOMES } from "../../support/fakes/no-epochs.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { viewOf } from "../../support/fakes/views.ts";

/** Room for four late uploads. */
const BACKLOG_BYTES = 64 * 1_024;

function setUp({ count = 3, writeQuorum = 2 } = {}) {
  const clock = new ManualClock();
  const delaysMs = Array<number>(count).fill(0);
  const peers = delaysMs.map((_, i) => {
    const peer = new FakePeer(`n${i}`);
    const put = peer.put.bind(peer);
    jest.spyOn(peer, "put").mockImplementation(async (key, source, signal) => {
      if (delaysMs[i]) await clock.sleep(delaysMs[i], signal);
      return put(key, source, signal);
    });
    return peer;
  });
  const view = viewOf({ peers, self: "n0", replication: 3, writeQuorum });
  const backend = new MemoryBackend(new SeededRandom(1));
  const services = {
    slowPeers: new SlowPeers(clock),
    lateUploads: new LateUploads(BACKLOG_BYTES),
    inTransit: new InTransit(),
    onFailed: jest.fn(),
    verifyOwn: jest.fn(),
    ...WITHOUT_HOMES,
    onUnderReplicated: jest.fn(),
  };
  let uploadCount = 0;

  /** Begins an upload. `copies` is set when it is answered. */
  async function begin() {
    const whole = async () => Buffer.from(`blob ${uploadCount++}`);
    const request = { whole, sizeBytes: undefined, expected: undefined, complete: async () => undefined };
    const received = await receiveUpload({ ...request, backend, maxBytes: 100 });
    const upload = await received.seal();
    const state = {
      key: upload.key,
      copies: undefined as number | undefined,
      abort: jest.spyOn(upload.stage, "abort"),
    };
    void replicate({ upload, view, clock }, services).then(({ copies }) => {
      state.copies = copies.length;
      received[Symbol.dispose]();
    });
    await settle();
    return state;
  }

  async function makeThirdSlow() {
    delaysMs[2] = 500;
    for (let i = 0; i < 4; i++) {
      const upload = await begin();
      await clock.advance(500);
      expect(upload.copies).toBe(3);
    }
  }

  return { ...services, clock, delaysMs, peers, third: peers[2] as FakePeer, view, begin, makeThirdSlow };
}

test("a late replica is sent once, from a stage that outlives the answer", async () => {
  const { clock, delaysMs, third, begin, inTransit, onUnderReplicated } = setUp();
  delaysMs[2] = 5_000;
  const upload = await begin();
  await clock.advance(1_000);
  expect([upload.copies, inTransit.has(upload.key)]).toEqual([2, true]);
  expect(upload.abort).not.toHaveBeenCalled();
  await clock.advance(4_000);
  expect([`${third.blobs.get(upload.key)}`, inTransit.has(upload.key)]).toEqual(["blob 0", false]);
  expect(upload.abort).toHaveBeenCalledTimes(1);
  expect(onUnderReplicated).not.toHaveBeenCalled();
});

test("an acknowledged single replica is checked and left to repair if late receivers compute another key", async () => {
  const { clock, peers, begin, verifyOwn, onUnderReplicated } = setUp({ writeQuorum: 1 });
  for (const peer of peers.slice(1)) {
    jest.spyOn(peer, "put").mockImplementation(async () => {
      await clock.sleep(5_000);
      throw new CaskError("KEY_MISMATCH", "another key");
    });
  }
  verifyOwn.mockResolvedValue(false); // it may just have been unreadable
  const upload = await begin();
  await clock.advance(1_000);
  expect(upload.copies).toBe(1);
  await clock.advance(4_000);
  expect(verifyOwn.mock.calls).toEqual([[upload.key]]);
  expect(onUnderReplicated.mock.calls).toEqual([[upload.key, 1]]);
});

test("a late replica that fails is left to repair", async () => {
  const { clock, delaysMs, third, begin, onUnderReplicated } = setUp();
  delaysMs[2] = 5_000;
  third.onPut = "failing";
  const { key, abort } = await begin();
  await clock.advance(5_000);
  expect(onUnderReplicated.mock.calls).toEqual([[key, 2]]);
  expect(abort).toHaveBeenCalledTimes(1);
});

test("late replicas beyond the limit are aborted and left to repair", async () => {
  const { clock, delaysMs, third, begin, onUnderReplicated } = setUp();
  delaysMs[2] = 5_000;
  for (let i = 0; i < 6; i++) await begin();
  await clock.advance(5_000);
  expect([third.blobs.size, onUnderReplicated.mock.calls.length]).toEqual([4, 2]);
});

describe("with a slow peer, an upload", () => {
  test("is answered at once, and with all copies again when the peer has recovered", async () => {
    const { clock, delaysMs, begin, makeThirdSlow } = setUp();
    await makeThirdSlow();
    expect((await begin()).copies).toBe(2);
    await clock.advance(500);
    delaysMs[2] = 5;
    const copies = [];
    for (let i = 0; i < 5; i++) {
      const upload = await begin();
      await clock.advance(5);
      copies.push(upload.copies);
    }
    expect(copies).toEqual([2, 2, 2, 2, 3]);
  });

  test("waits for it while the other replicas are on one machine", async () => {
    const { clock, view, begin, makeThirdSlow } = setUp();
    await makeThirdSlow();
    for (const node of view.nodes.slice(0, 2)) Object.assign(node, { machine: "a" });
    const upload = await begin();
    await clock.advance(500);
    expect(upload.copies).toBe(3);
  });

  test("begins no replica for it while its backlog is long, unless the quorum needs one", async () => {
    const { clock, peers, third, begin, makeThirdSlow, onUnderReplicated } = setUp({ count: 4 });
    await makeThirdSlow();
    for (let i = 0; i < 10; i++) expect((await begin()).copies).toBe(2);
    expect(third.put).toHaveBeenCalledTimes(4 + 2);
    expect(peers[3]?.put).not.toHaveBeenCalled();
    expect(onUnderReplicated).toHaveBeenCalledTimes(8);
    for (const i of [1, 3]) (peers[i] as FakePeer).onPut = "failing";
    const upload = await begin();
    await clock.advance(500);
    expect([upload.copies, third.blobs.has(upload.key)]).toEqual([2, true]);
  });
});

test.each([
  [true, 0],
  [false, 1],
])("if replicas take long, and links are busy: %s, a spare node gets %i", async (isLinkBusy, count) => {
  const { clock, delaysMs, peers, begin } = setUp({ count: 4, writeQuorum: 3 });
  delaysMs.fill(10_000, 1);
  for (const peer of peers) Object.assign(peer, { isLinkBusy });
  await begin();
  await clock.advance(9_000);
  expect(peers[3]?.put).toHaveBeenCalledTimes(count);
});

import { CaskError } from "../../../src/core/errors.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { Put, tooFewReplicas, type Upload } from "../../../src/dht/blobs/put.ts";
import { encodeFooter } from "../../../src/dht/replica/footer.ts";
import { BlobCache } from "../../../src/dht/storage/blob-cache.ts";
import { MemoryBackend } from "../../../src/dht/storage/memory.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { streamOf, stub } from "../../support/fakes/stub.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { type ViewOptions, viewOf } from "../../support/fakes/views.ts";

const MAX_BYTES = 100;
const BYTES = Buffer.from("an upload");
const KEY = keyOfBytes(BYTES);

function setUp({
  isLow = false,
  noRoom = false,
  ...options
}: Partial<ViewOptions> & { isLow?: boolean; noRoom?: boolean } = {}) {
  const peers = [new FakePeer("n0"), new FakePeer("n1"), new FakePeer("n2")];
  const backend = new MemoryBackend(new SeededRandom(1));
  const stages = { open: 0 };
  const syncEarly = jest.fn();
  const cache = new BlobCache(2 ** 20);
  const underReplicated: Array<[string, number]> = [];
  const put = new Put({
    ...IDLE.put,
    view: () => viewOf({ peers, replication: 2, ...options }),
    backend: {
      store: backend.store,
      stage: async () => {
        stages.open++;
        const stage = await backend.stage();
        stage.syncEarly = syncEarly;
        const abort = stage.abort.bind(stage);
        stage.abort = () => {
          stages.open--;
          return abort();
        };
        return stage;
      },
    },
    writes: {
      isLow,
      reason: null,
      makeRoom: async () => undefined,
      unlessHanging: (step) => step,
      admit: async () => {
        if (noRoom) throw new CaskError("NO_SPACE", "no room");
      },
    },
    cache,
    maxUploadBytes: MAX_BYTES,
    onUnderReplicated: (key, replicas) => underReplicated.push([key, replicas]),
    clock: new ManualClock(),
  });
  return { peers, put, stages, cache, underReplicated, syncEarly };
}

function upload(bytes: Buffer, more: Partial<Upload> = {}): Upload & { readonly taken: () => number } {
  let taken = 0;
  const chunks = (async function* () {
    for (let at = 0; at < bytes.length; at += 10) {
      taken++;
      yield bytes.subarray(at, at + 10);
    }
  })();
  const complete = async () => undefined;
  return { chunks, sizeBytes: bytes.length, expected: undefined, complete, taken: () => taken, ...more };
}

test("returns the key and the number of replicas, and releases the staged write", async () => {
  const { put, peers, stages } = setUp();
  expect(await put.put(upload(BYTES))).toMatchObject({ key: KEY, success: true, wanted: 2, isNew: true });
  expect(peers.map((peer) => peer.blobs.has(KEY))).toEqual([true, true, false]);
  expect(stages.open).toBe(0);
});

test("reports a lack of space if the last disks filled up during the upload", async () => {
  const readOnly = ["n0"];
  const { put } = setUp({ readOnly, isLow: true });
  const complete = async () => void readOnly.push("n1", "n2");
  expect(await put.put(upload(BYTES, { complete }))).toMatchObject({ success: false, noSpace: true });
});

describe("rejects an upload before it reads the body", () => {
  test.each([
    ["if the headers announce too many bytes", {}, MAX_BYTES + 1, "TOO_LARGE"],
    ["if this node has no room for it", { noRoom: true }, 10, "NO_SPACE"],
    ["if no node accepts new blobs", { readOnly: ["n0", "n1", "n2"] }, 10, "READ_ONLY"],
    ["if no node has free space", { readOnly: ["n0", "n1", "n2"], isLow: true }, 10, "NO_SPACE"],
  ])("%s", async (_name, options, sizeBytes, code) => {
    const { put, stages } = setUp(options);
    const given = upload(Buffer.alloc(10), { sizeBytes });
    await expect(put.put(given)).rejects.toMatchObject({ code });
    expect(given.taken()).toBe(0);
    expect(stages.open).toBe(0);
  });
});

describe("rejects an upload without leaving a blob or a staged write behind", () => {
  const broken = async function* () {
    yield BYTES;
    throw new CaskError("STALLED", "slow");
  };
  const cases: Array<[string, Upload, string]> = [
    ["if it turns out to be too large", upload(Buffer.alloc(MAX_BYTES + 1), { sizeBytes: undefined }), "TOO_LARGE"],
    [
      "if it does not match the key in its URL",
      upload(BYTES, { expected: keyOfBytes(Buffer.from("x")) }),
      "KEY_MISMATCH",
    ],
    ["if the client aborts it", upload(BYTES, { chunks: broken() }), "STALLED"],
    [
      "if the request is malformed after the file",
      upload(BYTES, { complete: () => Promise.reject(new CaskError("BAD_REQUEST", "rubbish")) }),
      "BAD_REQUEST",
    ],
  ];
  test.each(cases)("%s", async (_name, given, code) => {
    const { put, peers, stages } = setUp();
    await expect(put.put(given)).rejects.toMatchObject({ code });
    expect(peers.map((peer) => peer.puts)).toEqual([0, 0, 0]);
    expect(stages.open).toBe(0);
  });
});

test("keeps room for other uploads while thousands of clients have stopped sending", async () => {
  const { put } = setUp();
  const stopped = async function* () {
    yield BYTES.subarray(0, 1);
    await new Promise(() => undefined);
  };
  for (let i = 0; i < 3_000; i++) void put.put(upload(BYTES, { chunks: stopped() }));
  expect(await put.put(upload(BYTES))).toMatchObject({ key: KEY, success: true });
});

test("returns the number of replicas, and no success, if there are too few of them", async () => {
  const { put, peers } = setUp();
  for (const peer of peers.slice(1)) peer.onPut = "failing";
  const result = await put.put(upload(BYTES));
  expect(result).toMatchObject({ key: KEY, success: false, wanted: 2 });
  expect(result.copies).toHaveLength(1);
});

test("reports an upload for repair if it reached the write quorum but has too few replicas", async () => {
  const { put, peers, underReplicated } = setUp({ writeQuorum: 1 });
  await put.put(upload(BYTES));
  expect(underReplicated).toEqual([]);
  for (const peer of peers.slice(1)) peer.onPut = "failing";
  expect(await put.put(upload(BYTES))).toMatchObject({ success: true, wanted: 2, copies: [{ node: "n0" }] });
  expect(underReplicated).toEqual([[KEY, 1]]);
});

describe("the cache", () => {
  test("holds a blob after a successful upload, but not after a rejected or under-replicated one", async () => {
    const { put, cache, peers } = setUp();
    await put.put(upload(BYTES));
    expect(cache.get(KEY)).toEqual(BYTES);
    const other = Buffer.from("another upload");
    for (const peer of peers) peer.onPut = "failing";
    expect(await put.put(upload(other))).toMatchObject({ success: false });
    expect(cache.get(keyOfBytes(other))).toBeUndefined();
  });
});

function withSpies(reason: string | null = null) {
  const peers = [new FakePeer("a"), new FakePeer("b")];
  const admit = jest.fn();
  const cache = new BlobCache(2 ** 20);
  const backend = new MemoryBackend(new SeededRandom(1));
  const view = () => viewOf({ peers, readOnly: reason ? ["a", "b"] : [] });
  const put = new Put(
    stub({
      ...IDLE.put,
      view,
      backend,
      cache,
      writes: { admit, reason, makeRoom: jest.fn(), unlessHanging: (step: unknown) => step },
      maxUploadBytes: 65_537,
      clock: new ManualClock(),
    }),
  );
  const send = (bytes: Buffer, signal?: AbortSignal) => put.put(upload(bytes, { chunks: streamOf(bytes) }), signal);
  return { peers, admit, cache, backend, put, send };
}

test("holds only its own faults against the node", async () => {
  const { peers, admit, put, send } = withSpies();
  await send(BYTES);
  await expect(send(BYTES, AbortSignal.abort("left"))).rejects.toBe("left");
  await expect(send(encodeFooter(stub({})))).rejects.toMatchObject({ code: "BAD_REQUEST" });
  admit.mockRejectedValueOnce(new CaskError("NO_SPACE", "full"));
  await expect(send(BYTES)).rejects.toThrow("full");
  for (const peer of peers) peer.onPut = "failing";
  await send(BYTES);
  expect(put.outcomes.status()).toEqual({
    failed_in_a_row: 2,
    last_error: "http://a: a is broken; http://b: b is broken",
    seconds_ago: 0,
  });
});

test.each([
  ["a node that is down", [], true],
  ["a drained node that has been shut down", ["n2"], undefined],
])("with %s, knows whether an outage may explain a failed upload", (_what, draining, duringOutage) => {
  const { put } = setUp({ dead: ["n2"], draining });
  put.noteFailure(new CaskError("NO_SPACE", "full"));
  expect(put.outcomes.status()).toMatchObject({ failed_in_a_row: 1 });
  expect(put.outcomes.status()?.during_outage).toBe(duringOutage);
});

test("says why this node is read-only, and stores nothing that its caller rejects", async () => {
  await expect(withSpies("it is draining").send(BYTES)).rejects.toThrow(
    "no node accepts new blobs (this one: it is draining)",
  );
  await expect(withSpies().put.put(upload(BYTES, { complete: () => Promise.reject("no") }))).rejects.toBe("no");
});

test.each([
  [65_536, 1],
  [65_537, 0],
])("an upload of %i bytes adds %i blobs to the cache", async (size, blobs) => {
  const { send, cache } = withSpies();
  await send(Buffer.alloc(size));
  expect(cache.figures()).toMatchObject({ blobs });
});

test("caches only its own part of the memory of a staged upload", async () => {
  const { send, cache, backend } = withSpies();
  const stage = Object.assign(await backend.stage(), { inMemory: () => Buffer.from(`<${BYTES}>`).subarray(1, -1) });
  backend.stage = async () => stage;
  await send(BYTES);
  expect(cache.get(KEY)).toEqual(BYTES);
});

test.each([
  [0, true, ["a"], "NO_SPACE", /^0 of 3 replicas were stored: no node/],
  [1, true, ["a"], "TOO_FEW_COPIES", /^1 of 3 .* 2 are needed .*: a$/],
  [0, false, ["a", "b"], "TOO_FEW_COPIES", /: a; b$/],
  [0, false, [], "TOO_FEW_COPIES", /: too few nodes accept uploads/],
])(
  "%i replicas, with full disks: %s and the failures %j, are reported as %s",
  (count, noSpace, failures, code, text) => {
    expect(tooFewReplicas(stub({ copies: Array(count), wanted: 3, needed: 2, noSpace, failures }))).toMatchObject({
      code,
      message: expect.stringMatching(text),
    });
  },
);

test("an object is refused before it takes any space if too many nodes are full for its quorum", async () => {
  const { put, stages } = setUp({ readOnly: ["n1", "n2"], shortages: { n1: "upload", n2: "rescue" } });
  const upload = () =>
    stub<Upload>({ chunks: streamOf(BYTES), sizeBytes: BYTES.length, complete: async () => undefined });
  await expect(put.receive(upload())).rejects.toMatchObject({ code: "NO_SPACE" });
  expect(stages.open).toBe(0);
  expect(await put.put(upload())).toMatchObject({ success: false, copies: [{ node: "n0" }] });
});

test("syncs copies and blobs by hash early, but not the upload of an object", async () => {
  const { put, syncEarly } = setUp();
  (await put.receive(upload(BYTES)))[Symbol.dispose]();
  expect(syncEarly).not.toHaveBeenCalled();
  (await put.receive(upload(BYTES, { isCopy: true })))[Symbol.dispose]();
  expect(syncEarly).toHaveBeenCalledTimes(1);
  await put.put(upload(BYTES));
  expect(syncEarly).toHaveBeenCalledTimes(2);
});

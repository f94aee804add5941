import { CaskError } from "../../src/core/errors.ts";
import { keyOfBytes } from "../../src/core/key.ts";
import { WHOLE_RANGE } from "../../src/core/key-range.ts";
import { BufferPool } from "../../src/core/memory/buffer-pool.ts";
import { type BlobBody, sourceOfBytes } from "../../src/peer/peer.ts";
import { encodeFooter, FooterCheck } from "../../src/replica/footer.ts";
import { LocalPeer } from "../../src/replica/local-peer.ts";
import type { OpenedStream } from "../../src/replica/opened.ts";
import { bytesOf, closeOpened, copiesOf, firstBytes, openStream, sharedWhole } from "../../src/replica/opened.ts";
import { receiveUpload, type StageInTimeOptions, stageInTime, stageUpload } from "../../src/replica/staged-upload.ts";
import { readVerified, verify } from "../../src/replica/verify.ts";
import { DamagedReplica, type Generation } from "../../src/storage/backend.ts";
import { inMemory, MemoryBackend } from "../../src/storage/memory.ts";
import { listOf, Steps, systemError } from "../conformance/steps.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { SeededRandom } from "../support/fakes/seeded-random.ts";
import { spyLog, streamOf, stub } from "../support/fakes/stub.ts";
import { pooledBytes } from "../support/storage/pooled-bytes.ts";

const BYTES = Buffer.from("abcd");
const KEY = keyOfBytes(BYTES);
const EIO = systemError("EIO");

describe("staging", () => {
  function setUp() {
    const steps = new Steps();
    const backend = steps.slow({ stage: steps.slow({ write: null, abort: null }) });
    const upload = (body: object) =>
      steps.of(() =>
        receiveUpload(stub({ backend, maxBytes: 4, sizeBytes: 4, complete: async () => undefined, ...body })).then(
          (received) => received.seal(BYTES),
        ),
      );
    return { steps, backend, upload };
  }

  test("ends when the footer is written, and fails with it", async () => {
    const { steps, upload } = setUp();
    expect(await upload({ chunks: streamOf(BYTES) })).toBe("stage write write");
    expect([steps.result, steps.args["stage"]]).toMatchObject([
      { hasFooter: true, key: keyOfBytes(Buffer.from("abcdabcd")) },
      [4],
    ]);
    steps.answer("write", null, EIO);
    expect(await upload({ chunks: streamOf(BYTES) })).toBe("stage write write abort !EIO");
    expect(await upload({ whole: async () => BYTES })).toBe("stage write abort !EIO");
  });

  test("limits the time of the disk but not of the source, and discards what ends late", async () => {
    const { steps, backend } = setUp();
    const clock = new ManualClock();
    const options = stub<StageInTimeOptions>({ backend, clock, late: () => new CaskError("STORAGE_FAILED", "late") });
    async function* read() {
      await clock.sleep(10_000);
      yield BYTES;
      await clock.sleep(10_000);
    }
    await Promise.all([stageInTime(KEY, { sizeBytes: 4, read }, options), clock.advance(20_000)]);
    expect(clock.pendingTimers).toBe(0);
    steps.answer("write", () => clock.sleep(5_001));
    for (const source of [{ sizeBytes: 4, read: () => streamOf(BYTES) }, sourceOfBytes(BYTES)]) {
      expect(
        await steps.of(() =>
          Promise.all([expect(stageInTime(KEY, source, options)).rejects.toThrow("late"), clock.advance(5_001)]),
        ),
      ).toBe("stage write abort");
    }
    expect(steps.args["write"]).toEqual([BYTES]);
  });
});

describe("pooled buffers return", () => {
  function pooled(...texts: string[]) {
    const [steps, pool] = [new Steps(), new BufferPool(2, 2)];
    const pieces = texts.map((each) => pooledBytes(pool, Buffer.alloc(2, each)));
    const body = stub<BlobBody>({
      sizeBytes: 4,
      chunks: streamOf(...pieces),
      ...steps.slow({ hashed: null }),
      ...steps.instant("close"),
    });
    return { steps, pool, pieces, body };
  }

  test.each<[string, (body: BlobBody) => Promise<unknown>, unknown]>([
    ["a check", (body) => verify(body, KEY), true],
    ["a small read", (body) => readVerified(body, KEY), BYTES],
    ["a stream", async (body) => bytesOf(await openStream(body, KEY)), BYTES],
    [
      "a stream without its footer",
      async (body) => bytesOf(firstBytes(await openStream(body, KEY), 1)),
      Buffer.from("a"),
    ],
    ["copying", async (body) => Buffer.concat(await listOf(copiesOf(body.chunks))), BYTES],
    ["a look for a footer", (body) => new FooterCheck().has(KEY, 4, () => body.chunks), false],
  ])("after %s", async (_name, read, expected) => {
    const { steps, pool, body } = pooled("ab", "cd");
    expect(await steps.of(() => read(body))).not.toMatch(/\+|unfinished/);
    expect([steps.result, pool.free.length]).toEqual([expected, 2]);
  });

  test("after a corrupt replica was reported", async () => {
    const { steps, pool, body } = pooled("ab", "xx");
    expect([await steps.of(() => readVerified(body, KEY)), pool.free.length]).toEqual(["hashed close !CORRUPT", 2]);
  });

  test("from a stream that nobody reads", async () => {
    const { steps, pool, body } = pooled("ab");
    closeOpened(await openStream(body, KEY));
    expect([steps.args["close"], pool.free.length]).toEqual([[], 1]);
  });

  test("when the last of two readers is done", async () => {
    const { pool, pieces } = pooled("ab");
    const whole = { kind: "whole", sizeBytes: 2, bytes: pieces[0]! } as const;
    expect([
      String(await bytesOf(sharedWhole(whole))),
      pool.free.length,
      String(await bytesOf(whole)),
      pool.free.length,
    ]).toEqual(["ab", 0, "ab", 1]);
  });
});

test("only the end of a blob is read to look for a footer, and only once", async () => {
  const [check, bytes] = [new FooterCheck(), encodeFooter(stub({}))];
  const chunks = jest.fn((start: number) => streamOf(bytes.subarray(start, -3), bytes.subarray(-3)));
  for (let i = 0; i < 2; i++) expect(await check.has(KEY, bytes.length, chunks)).toBe(true);
  expect(chunks.mock.calls).toEqual([[bytes.length - 20]]);
});

describe("the local peer", () => {
  function setUp() {
    const [steps, clock, log] = [new Steps(), new ManualClock(), spyLog()];
    const blob = { ...inMemory(BYTES, "g" as Generation), close: jest.fn(async () => undefined) };
    const backend = {
      wasHere: () => false,
      ...steps.slow({
        get: blob,
        stat: blob,
        delete: true,
        quarantine: true,
        isQuarantined: false,
        tryReadSmall: { bytes: Buffer.from("x") },
        stage: steps.slow({ write: null, commit: "stored", abort: null }),
      }),
    };
    const writes = {
      isWriteable: true,
      charge: () => undefined,
      durable: (commit: unknown) => commit,
      ...steps.instant("begun"),
    };
    return {
      steps,
      clock,
      log,
      blob,
      peer: new LocalPeer(
        stub({ backend, writes, clock, log, isIncomplete: () => false, ...steps.instant("onQuarantined") }),
      ),
    };
  }

  test("does nothing for a caller that has given up", async () => {
    const { steps, peer } = setUp();
    const signal = AbortSignal.abort(new Error("gone"));
    for (const work of [
      () => peer.put(KEY, sourceOfBytes(BYTES), signal),
      () => peer.get(KEY, undefined, signal),
      () => peer.has([KEY], signal),
    ])
      expect(await steps.of(work)).toBe("!gone");
  });

  test("settles an uncertain deletion before it stores the blob again", async () => {
    const { steps, peer, clock } = setUp();
    expect(await steps.answer("delete", EIO, true).of(() => peer.remove(KEY))).toBe("stat delete !EIO");
    expect(await steps.of(() => peer.put(KEY, sourceOfBytes(BYTES)))).toBe("begun stage write delete commit abort");
    expect([peer.activeCommits, await peer.has([KEY])]).toMatchObject([0, [{ verifiedAtMs: clock.wallMs() }]]);
    await peer.remove(KEY);
    expect(await peer.has([KEY])).toMatchObject([{ verifiedAtMs: null }]);
  });

  test("closes a replica that opens late, or lacks the range", async () => {
    const { steps, peer, clock, blob, log } = setUp();
    blob.close.mockRejectedValueOnce(EIO);
    for (const end of [0, 4]) expect(await steps.of(() => peer.get(KEY, { start: 1, end }))).toBe("get !BAD_RANGE");
    steps.answer("get", () => clock.sleep(5_001).then(() => blob));
    await Promise.all([expect(peer.get(KEY)).rejects.toThrow("within 5000 ms"), clock.advance(5_001)]);
    expect([blob.close.mock.calls.length, log.warn.mock.calls.length]).toEqual([3, 1]);
  });

  test("counts a damaged replica only if it is in quarantine", async () => {
    const { steps, peer, log, blob } = setUp();
    expect([await steps.of(() => peer.tryReadSmall(KEY, 1, 9)), steps.result, steps.args["tryReadSmall"]]).toEqual([
      "tryReadSmall quarantine onQuarantined",
      null,
      [KEY, 9],
    ]);
    steps.answer("get", new DamagedReplica("short", blob.generation)).answer("quarantine", false, EIO, true);
    for (const end of ["!STORAGE_FAILED", "!STORAGE_FAILED", "onQuarantined isQuarantined"])
      expect(await steps.of(() => peer.get(KEY))).toBe(`get quarantine ${end}`);
    expect([peer.quarantinedCount, log.error.mock.calls.length]).toEqual([2, 3]);
  });
});

describe("the limits of the local peer", () => {
  function peerOf(backend: object) {
    const [clock, log] = [new ManualClock(), spyLog()];
    return {
      clock,
      log,
      peer: new LocalPeer(stub({ uuid: "a", backend: { wasHere: () => false, ...backend }, clock, log })),
    };
  }

  test("16 keys are looked up at a time", () => {
    const stat = jest.fn(() => new Promise(() => undefined));
    void peerOf({ stat }).peer.has(Array(17).fill(KEY));
    expect(stat).toHaveBeenCalledTimes(16);
  });

  test.each([
    [2_000, false],
    [2_001, true],
  ])("of %i keys, a page has 2,000, and more follow: %s", async (count, more) => {
    const { peer } = peerOf({ keysIn: (_range: object, limit: number) => Array(Math.min(count, limit)).fill(KEY) });
    expect(await peer.keysIn(WHOLE_RANGE)).toEqual({ keys: Array(2_000).fill(KEY), more });
  });

  test("a lookup that finds a damaged replica gives its move to quarantine 3 s", async () => {
    const { peer, clock, log } = peerOf({
      stat: () => Promise.reject(new DamagedReplica("short", stub({}))),
      quarantine: () => new Promise(() => undefined),
    });
    expect(await peer.has([KEY])).toEqual([{ state: "unknown", reason: "short" }]);
    await clock.advance(3_000);
    expect(log.error.mock.calls).toMatchObject([
      [{ err: { message: "the storage of node a did not respond within 3000 ms" } }, expect.any(String)],
    ]);
  });

  test.each([
    [262_143, undefined],
    [262_144, true],
  ])("the second read of %i bytes uses fingerprints: %s", async (size, isVerified) => {
    const bytes = Buffer.alloc(size);
    const [key, blob] = [keyOfBytes(bytes), inMemory(bytes, "g" as Generation)];
    const { peer, clock } = peerOf({ get: async () => blob, stat: async () => blob, quarantine: async () => false });
    const body = (await peer.get(key))!;
    await verify(body, key);
    expect([(await peer.get(key))?.isVerified, await peer.has([key])]).toMatchObject([
      isVerified,
      [{ verifiedAtMs: clock.wallMs() }],
    ]);
    await body.hashed("corrupt");
    expect(await peer.has([key])).toMatchObject([{ verifiedAtMs: null }]);
  });

  test("only the needed parts of a large replica are read for a footer and for a range", async () => {
    const bytes = Buffer.alloc(1_200_000);
    const [key, blob] = [keyOfBytes(bytes), inMemory(bytes, "g" as Generation)];
    const chunks = jest.spyOn(blob, "chunks");
    const body = (await peerOf({ get: async () => blob }).peer.get(key, { start: 1, end: 1 }))!;
    expect([await listOf(body.chunks), await body.isOfFile?.()]).toEqual([[Buffer.of(0)], false]);
    expect(chunks.mock.calls).toEqual([[], [0, 65_535], [1_199_980]]);
  });
});

test("a footer is found across chunks, and the first bytes of a stream end within a chunk", async () => {
  const footer = encodeFooter(stub({}));
  const chunks = streamOf(footer.subarray(0, -1), footer.subarray(-1));
  expect(
    await stageUpload(stub({ chunks, backend: new MemoryBackend(new SeededRandom(1)), complete: jest.fn() })),
  ).toMatchObject({ hasFooter: true });
  const cut = firstBytes(stub({ kind: "stream", chunks: streamOf(BYTES, BYTES, BYTES) }), 5) as OpenedStream;
  expect((await listOf(cut.chunks)).map(String)).toEqual(["abcd", "a"]);
});

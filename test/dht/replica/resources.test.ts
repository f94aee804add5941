import { CaskError } from "../../../src/core/errors.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { WHOLE_RANGE } from "../../../src/core/key-range.ts";
import { BufferPool } from "../../../src/core/memory/buffer-pool.ts";
import { type BlobBody, sourceOfBytes } from "../../../src/dht/peer/peer.ts";
import { encodeFooter, FooterCheck } from "../../../src/dht/replica/footer.ts";
import { LocalPeer } from "../../../src/dht/replica/local-peer.ts";
import type { OpenedStream } from "../../../src/dht/replica/opened.ts";
import {
  bytesOf,
  closeOpened,
  copiesOf,
  firstBytes,
  openStream,
  sharedWhole,
} from "../../../src/dht/replica/opened.ts";
import {
  receiveUpload,
  type StageInTimeOptions,
  stageInTime,
  stageUpload,
} from "../../../src/dht/replica/staged-upload.ts";
import { readVerified, verify } from "../../../src/dht/replica/verify.ts";
import { DamagedReplica, type Generation } from "../../../src/dht/storage/backend.ts";
import { inMemory, MemoryBackend } from "../../../src/dht/storage/memory.ts";
import { listOf, systemError } from "../../conformance/steps.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { slow, whileBlocked } from "../../support/fakes/slow.ts";
import { spyLog, streamOf, stub } from "../../support/fakes/stub.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { pooledBytes } from "../../support/storage/pooled-bytes.ts";

const BYTES = Buffer.from("abcd");
const KEY = keyOfBytes(BYTES);
const EIO = systemError("EIO");

describe("staging", () => {
  function setUp() {
    const written: Uint8Array[] = [];
    const stage = { write: slow((chunk: Uint8Array) => written.push(chunk)), abort: slow() };
    const backend = { stage: slow(stage) };
    const upload = async (body: object) => {
      const received = await receiveUpload(
        stub({ backend, maxBytes: 4, sizeBytes: 4, complete: async () => undefined, ...body }),
      );
      return received.seal(BYTES);
    };
    return { written, stage, backend, upload };
  }

  test("ends when the footer is written", async () => {
    const { written, stage, backend, upload } = setUp();
    expect(await upload({ chunks: streamOf(BYTES) })).toMatchObject({
      hasFooter: true,
      key: keyOfBytes(Buffer.from("abcdabcd")),
    });
    expect(written.join("")).toBe("abcdabcd");
    expect(backend.stage).toHaveBeenCalledWith(4);
    expect(stage.abort).not.toHaveBeenCalled();
  });

  test.each([
    ["a chunk", { chunks: streamOf(BYTES) }, false],
    ["the footer", { chunks: streamOf(BYTES) }, true],
    ["a small body", { whole: async () => BYTES }, false],
  ])("removes its stage before it fails, if %s can't be written", async (_what, body, isFirstWritten) => {
    const { stage, upload } = setUp();
    if (isFirstWritten) stage.write.mockResolvedValueOnce(undefined);
    stage.write.mockRejectedValueOnce(EIO);
    await expect(whileBlocked(stage.abort, () => upload(body))).rejects.toBe(EIO);
  });

  test("limits the time of the disk but not of the source, and discards what ends late", async () => {
    const { stage, backend } = setUp();
    const clock = new ManualClock();
    const options = stub<StageInTimeOptions>({ backend, clock, late: () => new CaskError("STORAGE_FAILED", "late") });
    async function* read() {
      await clock.sleep(10_000);
      yield BYTES;
      await clock.sleep(10_000);
    }
    await Promise.all([stageInTime(KEY, { sizeBytes: 4, read }, options), clock.advance(20_000)]);
    expect(clock.pendingTimers).toBe(0);
    stage.write.mockImplementation(() => clock.sleep(5_001));
    for (const source of [{ sizeBytes: 4, read: () => streamOf(BYTES) }, sourceOfBytes(BYTES)]) {
      stage.abort.mockClear();
      await Promise.all([expect(stageInTime(KEY, source, options)).rejects.toThrow("late"), clock.advance(5_001)]);
      expect(stage.abort).toHaveBeenCalledTimes(1);
    }
    expect(stage.write.mock.lastCall).toEqual([BYTES]);
  });
});

describe("pooled buffers return", () => {
  function pooled(...texts: string[]) {
    const pool = new BufferPool(2, 2);
    const hashed = slow();
    const close = jest.fn();
    const pieces = texts.map((each) => pooledBytes(pool, Buffer.alloc(2, each)));
    const body = stub<BlobBody>({
      sizeBytes: 4,
      chunks: streamOf(...pieces),
      hashed,
      close,
    });
    return { hashed, close, pool, pieces, body };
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
    const { pool, body } = pooled("ab", "cd");
    expect(await read(body)).toEqual(expected);
    expect(pool.free).toHaveLength(2);
  });

  test("after the sender has learned the result of the hash", async () => {
    for (const read of [verify, readVerified]) {
      const { hashed, pool, body } = pooled("ab", "cd");
      await whileBlocked<unknown>(hashed, () => read(body, KEY));
      expect(pool.free).toHaveLength(2);
    }
  });

  test("after a corrupt replica was reported", async () => {
    const { hashed, close, pool, body } = pooled("ab", "xx");
    await expect(whileBlocked(hashed, () => readVerified(body, KEY))).rejects.toMatchObject({ code: "CORRUPT" });
    expect(close).toHaveBeenCalled();
    expect(pool.free).toHaveLength(2);
  });

  test("from a stream that nobody reads", async () => {
    const { close, pool, body } = pooled("ab");
    closeOpened(await openStream(body, KEY));
    expect(close).toHaveBeenCalled();
    expect(pool.free).toHaveLength(1);
  });

  test("when the last of two readers is done", async () => {
    const { pool, pieces } = pooled("ab");
    const whole = { kind: "whole", sizeBytes: 2, bytes: pieces[0]! } as const;
    expect(String(await bytesOf(sharedWhole(whole)))).toBe("ab");
    expect(pool.free.length).toBe(0);
    expect(String(await bytesOf(whole))).toBe("ab");
    expect(pool.free.length).toBe(1);
  });
});

test("only the end of a blob is read to look for a footer, and only once", async () => {
  const check = new FooterCheck();
  const bytes = encodeFooter(stub({}));
  const chunks = jest.fn((start: number) => streamOf(bytes.subarray(start, -3), bytes.subarray(-3)));
  for (let i = 0; i < 2; i++) expect(await check.has(KEY, bytes.length, chunks)).toBe(true);
  expect(chunks.mock.calls).toEqual([[bytes.length - 20]]);
});

describe("the local peer", () => {
  function setUp() {
    const clock = new ManualClock();
    const log = spyLog();
    const onQuarantined = jest.fn();
    const stage = { write: slow(), commit: slow("stored"), abort: slow() };
    const blob = { ...inMemory(BYTES, "g" as Generation), close: jest.fn(async () => undefined) };
    const backend = {
      wasHere: () => false,
      get: slow(blob),
      stat: slow(blob),
      delete: slow(true),
      quarantine: slow(true),
      isQuarantined: slow(false),
      tryReadSmall: slow({ bytes: Buffer.from("x") }),
      stage: slow(stage),
    };
    const writes = {
      assertAccepts: () => undefined,
      charge: () => undefined,
      durable: (commit: unknown) => commit,
      begun: jest.fn(),
    };
    return {
      backend,
      stage,
      writes,
      onQuarantined,
      clock,
      log,
      blob,
      peer: new LocalPeer(
        stub({ ...IDLE.localPeer, backend, writes, clock, log, isIncomplete: () => false, onQuarantined }),
      ),
    };
  }

  test("does nothing for a caller that has given up", async () => {
    const { backend, peer } = setUp();
    const signal = AbortSignal.abort(new Error("gone"));
    for (const work of [
      () => peer.put(KEY, sourceOfBytes(BYTES), signal),
      () => peer.get(KEY, undefined, signal),
      () => peer.has([KEY], signal),
    ])
      await expect(work()).rejects.toThrow("gone");
    for (const access of [backend.stage, backend.get, backend.stat]) expect(access).not.toHaveBeenCalled();
  });

  test("settles an uncertain deletion before it stores the blob again", async () => {
    const { backend, stage, writes, peer, clock } = setUp();
    const put = () => peer.put(KEY, sourceOfBytes(BYTES));
    backend.delete.mockRejectedValueOnce(EIO);
    await expect(peer.remove(KEY)).rejects.toBe(EIO);
    const receipt = await whileBlocked(backend.delete, put, () => expect(stage.commit).not.toHaveBeenCalled());
    expect(receipt.outcome).toBe("stored");
    expect(writes.begun).toHaveBeenCalled();
    await whileBlocked(stage.abort, put);
    expect([peer.activeCommits, await peer.has([KEY])]).toMatchObject([0, [{ verifiedAtMs: clock.wallMs() }]]);
    await peer.remove(KEY);
    expect(await peer.has([KEY])).toMatchObject([{ verifiedAtMs: null }]);
  });

  test("closes a replica that opens late, or lacks the range", async () => {
    const { backend, peer, clock, blob, log } = setUp();
    blob.close.mockRejectedValueOnce(EIO);
    for (const end of [0, 4])
      await expect(peer.get(KEY, { start: 1, end })).rejects.toMatchObject({ code: "BAD_RANGE" });
    backend.get.mockImplementation(() => clock.sleep(5_001).then(() => blob));
    await Promise.all([expect(peer.get(KEY)).rejects.toThrow("within 5000 ms"), clock.advance(5_001)]);
    expect(blob.close.mock.calls.length).toBe(3);
    expect(log.warn.mock.calls.length).toBe(1);
  });

  test("counts a damaged replica only if it is in quarantine", async () => {
    const { backend, onQuarantined, peer, log, blob } = setUp();
    expect(await peer.tryReadSmall(KEY, 1, 9)).toBeNull();
    expect(backend.tryReadSmall).toHaveBeenCalledWith(KEY, 9);
    expect(peer.quarantinedCount).toBe(1);
    backend.get.mockRejectedValue(new DamagedReplica("short", blob.generation));
    backend.quarantine.mockResolvedValueOnce(false).mockRejectedValueOnce(EIO);
    for (let i = 0; i < 2; i++) await expect(peer.get(KEY)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    expect(await whileBlocked(backend.isQuarantined, () => peer.get(KEY))).toBeNull();
    expect(peer.quarantinedCount).toBe(2);
    expect(onQuarantined).toHaveBeenCalledTimes(2);
    expect(log.error).toHaveBeenCalledTimes(3);
  });
});

describe("the limits of the local peer", () => {
  function peerOf(backend: object) {
    const clock = new ManualClock();
    const log = spyLog();
    return {
      clock,
      log,
      peer: new LocalPeer(
        stub({ ...IDLE.localPeer, uuid: "a", backend: { wasHere: () => false, ...backend }, clock, log }),
      ),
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
    const key = keyOfBytes(bytes);
    const blob = inMemory(bytes, "g" as Generation);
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
    const key = keyOfBytes(bytes);
    const blob = inMemory(bytes, "g" as Generation);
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

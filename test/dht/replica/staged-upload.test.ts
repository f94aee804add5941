import { setImmediate } from "node:timers/promises";
import { keyOfBytes } from "../../../src/core/key.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { BufferPool, releaseBuffer } from "../../../src/core/memory/buffer-pool.ts";
import { type StageUploadOptions, stageUpload } from "../../../src/dht/replica/staged-upload.ts";
import { DISK_STALL_MS, SLOW_STEP_MS, WriteState } from "../../../src/dht/replica/write-state.ts";
import type { Stage } from "../../../src/dht/storage/backend.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { stub } from "../../support/fakes/stub.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { freeCount, pooledBytes } from "../../support/storage/pooled-bytes.ts";

/** A staged write whose writes complete when the test releases them. */
class SlowStage implements Pick<Stage, "write" | "abort" | "sizeBytes"> {
  sizeBytes = 0;
  calls: string[] = [];
  private readonly waiting: Array<{ readonly resolve: () => void; readonly reject: (error: Error) => void }> = [];

  write(chunk: Uint8Array): Promise<void> {
    this.calls.push(`write ${Buffer.from(chunk).toString()}`);
    return new Promise((resolve, reject) => this.waiting.push({ resolve, reject }));
  }

  async abort(): Promise<void> {
    this.calls.push("abort");
  }

  async finishOne(error?: Error): Promise<void> {
    await setImmediate();
    const call = this.waiting.shift();
    this.calls.push(error ? "failed" : "written");
    if (error) call?.reject(error);
    else call?.resolve();
    await setImmediate();
  }
}

function setUp(chunks: readonly Uint8Array[], error?: Error, sizeBytes?: number) {
  const stage = new SlowStage();
  async function* each() {
    for (const chunk of chunks) {
      stage.calls.push(`came ${Buffer.from(chunk).toString()}`);
      yield chunk;
    }
    if (error) throw error;
  }
  const staging = stageUpload({
    chunks: each(),
    backend: { stage: async () => stage as unknown as Stage },
    maxBytes: 1_000,
    sizeBytes,
    expected: undefined,
    complete: async () => undefined,
  });
  staging.catch(() => undefined);
  return { stage, staging };
}

const A = Buffer.from("a");
const B = Buffer.from("b");

test("receives the next chunk while one is written, and writes it afterwards", async () => {
  const { stage, staging } = setUp([A, B]);
  await setImmediate();
  expect(stage.calls).toEqual(["came a", "write a", "came b"]);
  await stage.finishOne();
  expect(stage.calls).toEqual(["came a", "write a", "came b", "written", "write b"]);
  await stage.finishOne();
  expect((await staging).key).toBe(keyOfBytes(Buffer.from("ab")));
});

test("reports a failed write, even of the last chunk", async () => {
  const first = setUp([A, B]);
  await first.stage.finishOne(new Error("EIO"));
  await expect(first.staging).rejects.toThrow("EIO");
  expect(first.stage.calls).toEqual(["came a", "write a", "came b", "failed", "abort"]);
  const last = setUp([A]);
  await last.stage.finishOne(new Error("EIO"));
  await expect(last.staging).rejects.toThrow("EIO");
});

test("aborts an interrupted upload after the current write has ended", async () => {
  const { stage, staging } = setUp([A], new Error("broke off"));
  await stage.finishOne();
  await expect(staging).rejects.toThrow("broke off");
  expect(stage.calls).toEqual(["came a", "write a", "written", "abort"]);
});

test("releases a buffer after it was written, not before", async () => {
  const pieces = new BufferPool(1, 1);
  const piece = pooledBytes(pieces, "a");
  const { stage, staging } = setUp([piece]);
  await setImmediate();
  expect(pieces.take()).toBeNull();
  await stage.finishOne();
  await staging;
  expect(freeCount(pieces)).toBe(1);
});

test("fails if a buffer is released while it is written", async () => {
  const piece = pooledBytes(new BufferPool(1, 1), "a");
  const { stage, staging } = setUp([piece]);
  const failing = expect(staging).rejects.toThrow("used after its release");
  await setImmediate();
  releaseBuffer(piece);
  await stage.finishOne();
  await failing;
});

describe("a body that arrives as a whole", () => {
  const BYTES = Buffer.from("all of it");
  type Options = Partial<Extract<StageUploadOptions, { readonly whole: unknown }>>;

  function whole(options: Options = {}) {
    const stage = new SlowStage();
    const staging = stageUpload({
      whole: async () => BYTES,
      backend: {
        stage: async (sizeHint) => {
          stage.calls.push(`stage ${sizeHint}`);
          return stage as unknown as Stage;
        },
      },
      maxBytes: BYTES.length,
      sizeBytes: undefined,
      expected: undefined,
      complete: async () => void stage.calls.push("complete"),
      ...options,
    });
    staging.catch(() => undefined);
    return { stage, staging };
  }

  test("is written after the complete request was checked", async () => {
    const { stage, staging } = whole({ expected: keyOfBytes(BYTES) });
    await stage.finishOne();
    expect((await staging).key).toBe(keyOfBytes(BYTES));
    expect(stage.calls).toEqual(["complete", "stage 9", "write all of it", "written"]);
  });

  test.each<[string, Options, object]>([
    ["is too large", { maxBytes: BYTES.length - 1 }, { code: "TOO_LARGE" }],
    ["is too large according to its headers", { sizeBytes: BYTES.length + 1 }, { code: "TOO_LARGE" }],
    ["does not match its key", { expected: keyOfBytes(A) }, { code: "KEY_MISMATCH" }],
    ["is aborted", { whole: () => Promise.reject(new Error("broke off")) }, { message: "broke off" }],
    [
      "is followed by malformed data",
      { complete: () => Promise.reject(new Error("nonsense")) },
      { message: "nonsense" },
    ],
  ])("is never written if it %s", async (_name, options, error) => {
    const { stage, staging } = whole(options);
    await expect(staging).rejects.toMatchObject(error);
    expect(stage.calls.filter((call) => call !== "complete")).toEqual([]);
  });

  test("is not copied if the backend adopts it", async () => {
    const adopted = new SlowStage();
    const backend = { stage: jest.fn(), tryStageSmall: jest.fn().mockReturnValue(adopted) };
    expect((await whole({ backend }).staging).stage).toBe(adopted);
    expect(backend.tryStageSmall.mock.lastCall[0]).toBe(BYTES);
    expect(backend.stage).not.toHaveBeenCalled();
  });

  test("aborts its staged write if that fails", async () => {
    const { stage, staging } = whole();
    await stage.finishOne(new Error("EIO"));
    await expect(staging).rejects.toThrow("EIO");
    expect(stage.calls.at(-1)).toBe("abort");
  });
});

test("ignores empty chunks, even before and after the last one", async () => {
  const none = Buffer.alloc(0);
  const { stage, staging } = setUp([none, A, none, B, none, none], undefined, 2);
  await stage.finishOne();
  await stage.finishOne();
  expect((await staging).key).toBe(keyOfBytes(Buffer.from("ab")));
});

test("accepts an empty body, and one that is shorter than announced, because its reader checks the length", async () => {
  const { stage, staging } = setUp([A], undefined, 5);
  await stage.finishOne();
  expect((await staging).key).toBe(keyOfBytes(A));
  expect((await setUp([], undefined, 0).staging).key).toBe(keyOfBytes(Buffer.alloc(0)));
});

test("uploads at a hanging drive fail together", async () => {
  const clock = new ManualClock();
  const backend = {
    probe: () => new Promise<never>(() => undefined),
    space: async () => ({ freeBytes: 2 ** 40, totalBytes: null }),
  };
  const writes = new WriteState(stub({ ...IDLE.writes, backend, writeable: true, clock, log: silentLogger() }));
  await writes.look();
  async function* oneChunk() {
    yield A;
  }
  let failedCount = 0;
  const uploadCount = 60;
  for (let i = 0; i < uploadCount; i++) {
    stageUpload({
      chunks: oneChunk(),
      backend: { stage: async () => new SlowStage() as unknown as Stage },
      maxBytes: A.length,
      sizeBytes: A.length,
      expected: undefined,
      complete: async () => undefined,
      writes,
    }).catch(() => failedCount++);
  }
  await clock.advance(DISK_STALL_MS + 3 * SLOW_STEP_MS);
  expect(failedCount).toBe(uploadCount);
});

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import {
  BufferPool,
  copyInto,
  freeAlone,
  isPageAligned,
  isPooled,
  releaseBuffer,
  retainBuffer,
  retainWhole,
} from "../../src/core/memory/buffer-pool.ts";
import { until } from "../support/processes/processes.ts";

beforeEach(() => {
  BufferPool.erasesReleased = false; // some tests recognise memory by its content
});

function poolOf(maxCount: number): { take: () => Buffer; takeOrNull: () => Buffer | null } {
  const pool = new BufferPool(1_000, maxCount);
  return { take: () => pool.take() as Buffer, takeOrNull: () => pool.take() };
}

test("reuses a buffer only after it was released", () => {
  const pool = poolOf(2);
  const [one, two] = [pool.take().fill(1), pool.take().fill(2)];
  expect(pool.takeOrNull()).toBeNull();
  releaseBuffer(one);
  expect(pool.take()[0]).toBe(1);
  expect(pool.takeOrNull()).toBeNull();
  expect(two[0]).toBe(2);
});

test("overwrites released memory in tests, once its last user is done", () => {
  BufferPool.erasesReleased = true;
  const one = poolOf(1).take().fill("abc");
  const other = retainBuffer(one.subarray(0, 3));
  releaseBuffer(one);
  expect(other.toString()).toBe("abc");
  releaseBuffer(other);
  expect(other.toString()).not.toBe("abc");
});

test("ignores a second release, even if the memory has another user by then", () => {
  const pool = poolOf(1);
  const one = pool.take();
  releaseBuffer(one);
  releaseBuffer(one);
  const next = pool.take();
  releaseBuffer(one);
  expect(pool.takeOrNull()).toBeNull();
  releaseBuffer(next);
  expect(pool.takeOrNull()).not.toBeNull();
});

test("reuses a buffer with two users only after each of them released it, or a part of it", () => {
  const pool = poolOf(1);
  const one = pool.take().fill("abc");
  const other = retainBuffer(one.subarray(1, 3));
  expect(other.toString()).toBe("bc");
  releaseBuffer(one.subarray(0, 5));
  releaseBuffer(one);
  expect(pool.takeOrNull()).toBeNull();
  releaseBuffer(other);
  expect(pool.takeOrNull()).not.toBeNull();
});

test("ignores memory that is not from the pool", () => {
  const pool = poolOf(1);
  pool.take();
  const other = Buffer.alloc(1_000);
  expect(retainBuffer(other)).toBe(other);
  releaseBuffer(other);
  expect(pool.takeOrNull()).toBeNull();
});

test("recovers buffers that were garbage-collected without a release, and stays within its limit", async () => {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  const pool = poolOf(2);
  const elsewhere = new Set<SharedArrayBuffer>(); // what another thread keeps after it received the bytes
  const lose = () => {
    const piece = pool.takeOrNull();
    if (!piece) return false;
    piece.fill(7);
    elsewhere.add(structuredClone(piece.buffer as unknown as SharedArrayBuffer));
    return true;
  };
  expect([lose(), lose(), lose()]).toEqual([true, true, false]);
  await until("a buffer was recovered", async () => {
    collect();
    const piece = pool.takeOrNull();
    if (!piece) return false;
    expect(piece[0]).toBe(7); // the same memory
    releaseBuffer(piece);
    return true;
  });
});

test("copies bytes to the given position of a buffer and nowhere else", () => {
  const piece = poolOf(1).take().fill(7);
  copyInto(piece, Buffer.from("abc"), 10);
  copyInto(piece, new Uint8Array(0), 20);
  copyInto(piece, Buffer.from("abcdef").subarray(2, 5), 997);
  expect(piece.subarray(9, 14).toString("latin1")).toBe("\x07abc\x07");
  expect(piece.subarray(996).toString("latin1")).toBe("\x07cde");
  expect(piece.filter((byte) => byte !== 7)).toHaveLength(6);
});

test("recognises buffers in use, and slices of them, as its own", () => {
  const pool = poolOf(1);
  const one = pool.take();
  expect([isPooled(one), isPooled(one.subarray(5)), isPooled(Buffer.alloc(1_000))]).toEqual([true, true, false]);
  releaseBuffer(one);
  expect(isPooled(one)).toBe(false);
});

describe("page-aligned buffers", () => {
  const PAGES_BYTES = 64 * 1024;

  test("start at a memory page if the pool was created that way", () => {
    const pool = new BufferPool(PAGES_BYTES, 1, { aligned: true });
    const piece = pool.take() as Buffer;
    expect(piece).toHaveLength(PAGES_BYTES);
    expect([isPooled(piece), isPageAligned(piece), isPageAligned(piece.subarray(0, 10))]).toEqual([true, true, true]);
    expect([isPageAligned(piece.subarray(16)), isPageAligned(poolOf(1).take())]).toEqual([false, false]);
    releaseBuffer(piece);
    expect(isPageAligned(piece)).toBe(false); // it may have another user by now
    expect(isPageAligned(pool.take() as Buffer)).toBe(true);
  });

  test("are replaced by unaligned ones where the address cannot be determined", () => {
    const whole = Reflect.get(globalThis, "WebAssembly");
    const Memory = function none() {
      throw new RangeError("could not allocate memory");
    };
    Reflect.set(globalThis, "WebAssembly", { Memory });
    try {
      const pool = new BufferPool(PAGES_BYTES, 2, { aligned: true });
      const pieces = [pool.take() as Buffer, pool.take() as Buffer];
      expect(pieces.map((piece) => [piece.length, isPooled(piece), isPageAligned(piece)])).toEqual([
        [PAGES_BYTES, true, false],
        [PAGES_BYTES, true, false],
      ]);
    } finally {
      Reflect.set(globalThis, "WebAssembly", whole);
    }
  });
});

test("frees only memory that nothing else uses", () => {
  const buffers = [Buffer.alloc(8), Buffer.alloc(8).subarray(1), poolOf(1).take()];
  for (const bytes of buffers) freeAlone(bytes);
  expect(buffers.map(({ length }) => length)).toEqual([0, 7, 1_000]);
});

test("retains a part alone, or with the rest of its buffer", () => {
  const part = poolOf(1).take().subarray(10, 20);
  copyInto(part, Buffer.of(7), 0);
  expect([retainBuffer(part), retainWhole(part)].map((bytes) => [bytes[0], bytes.length])).toEqual([
    [7, 10],
    [7, 990],
  ]);
});

test("a buffer has its full size, and skips the address at which reads are slow", () => {
  const piece = new BufferPool(1_000, 1).take()!;
  expect([piece.byteOffset, piece.length]).toEqual([48, 1_000]);
});

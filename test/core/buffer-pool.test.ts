import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import {
  assertNotReleased,
  BufferPool,
  freeAlone,
  isPooled,
  paddedForDirectIo,
  releaseBuffer,
  retainBuffer,
} from "../../src/core/memory/buffer-pool.ts";
import { until } from "../support/processes/processes.ts";
import { freeCount, pooledBytes } from "../support/storage/pooled-bytes.ts";

function poolOf(maxCount: number) {
  const pool = new BufferPool(1_000, maxCount);
  return {
    take: (pattern: string | number = 0) => pooledBytes(pool, Buffer.alloc(1_000, pattern)),
    takeOrNull: () => pool.take()?.seal() ?? null,
  };
}

const isPageAligned = (bytes: Uint8Array) => paddedForDirectIo(bytes) !== null;

test("reuses a buffer only after it was released", () => {
  const pool = poolOf(2);
  const one = pool.take(1);
  const two = pool.take(2);
  expect(pool.takeOrNull()).toBeNull();
  releaseBuffer(one);
  pool.take(3);
  expect(one[0]).toBe(3); // the same memory
  expect(pool.takeOrNull()).toBeNull();
  expect(two[0]).toBe(2);
});

test("overwrites released memory in tests, once its last user is done", () => {
  const one = poolOf(1).take("abc");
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
  const one = pool.take("abc");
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
    elsewhere.add(structuredClone(piece.buffer as unknown as SharedArrayBuffer));
    return true;
  };
  expect(lose()).toBe(true);
  expect(lose()).toBe(true);
  expect(lose()).toBe(false);
  await until("a buffer was recovered", async () => {
    collect();
    const piece = pool.takeOrNull();
    if (!piece) return false;
    releaseBuffer(piece);
    pool.take(7);
    expect([...elsewhere].map((memory) => new Uint8Array(memory).at(-1))).toContain(7); // the same memory
    return true;
  });
});

describe("a writer", () => {
  test("seals exactly the bytes that were appended, and refuses what does not fit", () => {
    const writer = new BufferPool(8, 1).take()!;
    writer.append(Buffer.from("abc"));
    writer.append(new Uint8Array(0));
    writer.append(Buffer.from("abcdef").subarray(2, 5));
    expect(() => writer.append(Buffer.from("xyz"))).toThrow("don't fit");
    expect(writer.seal().toString()).toBe("abccde");
  });

  test.each(["seal", "discard"] as const)("can't write or seal after %s", async (end) => {
    const writer = new BufferPool(8, 1).take()!;
    writer[end]();
    expect(() => writer.append(Buffer.of(1))).toThrow("can't be written");
    expect(() => writer.seal()).toThrow("can't be written");
    await expect(writer.fillAndSeal(1, async (into) => into)).rejects.toThrow("can't be written");
  });

  test("can't discard memory that the system is filling, or that it has sealed", async () => {
    const pool = new BufferPool(8, 1);
    const writer = pool.take()!;
    const filling = writer.fillAndSeal(4, async (into) => into.fill("a").subarray(0, 3));
    writer.discard();
    const bytes = await filling;
    writer.discard();
    expect(freeCount(pool)).toBe(0);
    expect(bytes.toString()).toBe("aaa");
  });

  test("returns its memory if it can't be filled", async () => {
    const pool = new BufferPool(8, 1);
    await expect(pool.take()!.fillAndSeal(4, () => Promise.reject("broken"))).rejects.toBe("broken");
    expect(freeCount(pool)).toBe(1);
  });
});

test.each([
  ["its bytes", 1],
  ["the memory behind its bytes", 500],
])("in tests, the last release fails if a reader has changed %s", (_what, position) => {
  const bytes = pooledBytes(new BufferPool(1_000, 1), "abc");
  new Uint8Array(bytes.buffer, bytes.byteOffset)[position]! ^= 1;
  expect(() => releaseBuffer(bytes)).toThrow("changed after it was sealed");
});

test("a released reference is refused, even while another reader has the buffer", () => {
  const one = poolOf(1).take();
  const other = retainBuffer(one);
  releaseBuffer(one);
  expect(() => retainBuffer(one)).toThrow("after its release");
  expect(() => assertNotReleased(one.subarray(1))).toThrow("after its release");
  expect(() => assertNotReleased(other)).not.toThrow();
});

test("recognises buffers in use, and slices of them, as its own", () => {
  const pool = poolOf(1);
  const one = pool.take();
  expect(isPooled(one)).toBe(true);
  expect(isPooled(one.subarray(5))).toBe(true);
  expect(isPooled(Buffer.alloc(1_000))).toBe(false);
  releaseBuffer(one);
  expect(isPooled(one)).toBe(false);
});

describe("page-aligned buffers", () => {
  const PAGES_BYTES = 64 * 1024;

  test("start at a memory page if the pool was created that way", () => {
    const pool = new BufferPool(PAGES_BYTES, 1, { aligned: true });
    const piece = pooledBytes(pool, Buffer.alloc(PAGES_BYTES));
    expect(piece).toHaveLength(PAGES_BYTES);
    expect(isPooled(piece)).toBe(true);
    expect(isPageAligned(piece)).toBe(true);
    expect(isPageAligned(piece.subarray(0, 10))).toBe(false);
    expect(isPageAligned(piece.subarray(16))).toBe(false);
    expect(isPageAligned(poolOf(1).take())).toBe(false);
    releaseBuffer(piece);
    expect(isPageAligned(piece)).toBe(false); // it may have another user by now
    expect(isPageAligned(pooledBytes(pool, Buffer.alloc(PAGES_BYTES)))).toBe(true);
  });

  test("are replaced by unaligned ones where the address cannot be determined", () => {
    const whole = Reflect.get(globalThis, "WebAssembly");
    const Memory = function none() {
      throw new RangeError("could not allocate memory");
    };
    Reflect.set(globalThis, "WebAssembly", { Memory });
    try {
      const pool = new BufferPool(PAGES_BYTES, 2, { aligned: true });
      const pieces = [pooledBytes(pool, Buffer.alloc(PAGES_BYTES)), pooledBytes(pool, Buffer.alloc(PAGES_BYTES))];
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

test("a buffer has its full size, and skips the address at which reads are slow", () => {
  const piece = poolOf(1).take();
  expect(piece.byteOffset).toBe(48);
  expect(piece.length).toBe(1_000);
});

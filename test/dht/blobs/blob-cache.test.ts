import { keyOfBytes } from "../../../src/core/key.ts";
import { BufferPool, releaseBuffer } from "../../../src/core/memory/buffer-pool.ts";
import { BlobCache, CACHE_ENTRY_BYTES } from "../../../src/dht/storage/blob-cache.ts";
import { pooledBytes } from "../../support/storage/pooled-bytes.ts";

const KIB = 1024;
const blob = (i: number, size = KIB) => {
  const bytes = Buffer.alloc(size, i);
  return { key: keyOfBytes(bytes), bytes };
};
const ENTRY = KIB + CACHE_ENTRY_BYTES;

test("keeps the most recently used blobs within its size limit, including its own overhead", () => {
  const cache = new BlobCache(10 * ENTRY);
  const blobs = Array.from({ length: 11 }, (_, i) => blob(i));
  for (const { key, bytes } of blobs.slice(0, 10)) cache.put(key, bytes);
  expect(cache.figures()).toMatchObject({ blobs: 10, bytes: 10 * ENTRY });
  const [first, second, third] = blobs as [(typeof blobs)[0], (typeof blobs)[0], (typeof blobs)[0]];
  expect(cache.get(first.key)).toEqual(first.bytes);
  const last = blobs[10] as typeof first;
  for (let i = 0; i < 2; i++) cache.put(last.key, last.bytes);
  expect(cache.figures()).toMatchObject({ blobs: 10, bytes: 10 * ENTRY });
  expect(cache.get(second.key)).toBeUndefined();
  for (const { key, bytes } of [first, third, last]) expect(cache.get(key)).toEqual(bytes);
  expect(cache.figures()).toMatchObject({ hits: 4, misses: 1 });
});

test("keeps its blobs while many others are requested once", () => {
  const cache = new BlobCache(10 * ENTRY);
  const blobs = Array.from({ length: 50 }, (_, i) => blob(i));
  for (const { key, bytes } of blobs) cache.put(key, bytes);
  expect(blobs.filter(({ key }) => cache.get(key))).toEqual(blobs.slice(0, 10));
});

describe("a cache that is full of large blobs", () => {
  const blobs = Array.from({ length: 16 }, (_, i) => blob(i, 257 * KIB));
  const cached = blobs.slice(0, 8);
  const others = blobs.slice(8);

  test.each([
    ["admits one of eight others that are read twice", 2, 1],
    ["admits all of a new working set that is read often", 50, 8],
  ])("%s", (_name, passes, admitted) => {
    const cache = new BlobCache(8 * (257 * KIB + CACHE_ENTRY_BYTES));
    for (const { key, bytes } of [cached, ...Array(passes).fill(others)].flat()) cache.put(key, bytes);
    expect(others.filter(({ key }) => cache.get(key))).toHaveLength(admitted);
  });
});

test("does not let one blob evict all others, and keeps nothing if its size limit is 0", () => {
  const cache = new BlobCache(16 * KIB);
  expect(cache.takes(KIB)).toBe(true);
  expect(cache.takes(2 * KIB)).toBe(false);
  const large = blob(1, 2 * KIB);
  cache.put(large.key, large.bytes);
  const off = new BlobCache(0);
  const empty = blob(0, 0);
  off.put(empty.key, empty.bytes);
  expect(cache.figures().blobs).toBe(0);
  expect(off.figures().blobs).toBe(0);
});

test("counts a blob that is added twice only once", () => {
  const cache = new BlobCache(100 * ENTRY);
  const { key, bytes } = blob(1);
  cache.put(key, bytes);
  cache.put(key, Buffer.from(bytes));
  expect(cache.figures()).toMatchObject({ blobs: 1, bytes: ENTRY });
});

test("does not keep the larger buffer alive that a blob is a slice of", () => {
  const cache = new BlobCache(100 * ENTRY);
  const { key, bytes } = blob(1);
  const piece = Buffer.concat([bytes, Buffer.alloc(100 * KIB)]).subarray(0, KIB);
  cache.put(key, piece);
  const kept = cache.get(key);
  expect(kept).toEqual(bytes);
  expect(kept?.buffer.byteLength).toBe(KIB);
});

test("copies a blob from a pooled buffer only when it is requested again soon", () => {
  const cache = new BlobCache(10 * ENTRY);
  const pool = new BufferPool(KIB, 1);
  const put = (i: number) => {
    const { key, bytes } = blob(i);
    const piece = pooledBytes(pool, bytes);
    cache.put(key, piece);
    releaseBuffer(piece);
    return key;
  };
  for (const i of [0, 1, 0, 0]) put(i);
  expect(cache.get(blob(0).key)).toEqual(blob(0).bytes);
  expect(cache.get(blob(1).key)).toBeUndefined();
  expect(cache.figures()).toMatchObject({ blobs: 1, bytes: ENTRY });
  for (let i = 2; i < 12; i++) put(i);
  put(1);
  expect(cache.figures()).toMatchObject({ blobs: 1 }); // evicted meanwhile
  put(11);
  expect(cache.figures()).toMatchObject({ blobs: 2 });
  for (let i = 20; i < 30; i++) for (const { key, bytes } of [blob(i), blob(i)]) cache.put(key, bytes);
  put(11);
  expect(cache.get(blob(11).key)).toBeUndefined(); // was evicted, and then requested once
});

test("takes a blob up to an eighth of its size with 400 bytes of overhead, and up to 1,088 KiB", () => {
  expect([600, 601].map((bytes) => new BlobCache(8_000).takes(bytes))).toEqual([true, false]);
  expect([1_114_112, 1_114_113].map((bytes) => new BlobCache(1e9).takes(bytes))).toEqual([true, false]);
});

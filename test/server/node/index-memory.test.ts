import { keyOfBytes } from "../../../src/core/key.ts";
import { KIB, MIB } from "../../../src/core/limits.ts";
import { memorySizes, reserveForIndex, setBudget, sizesFor } from "../../../src/core/memory/budget.ts";
import { BlobCache } from "../../../src/dht/storage/blob-cache.ts";

afterEach(() => setBudget(Number.POSITIVE_INFINITY));

test("ten million replicas leave 1 GiB the caches and the heap of a much smaller budget", () => {
  setBudget(1_024 * MIB);
  expect(reserveForIndex(100_000)).toBe(false);
  expect(reserveForIndex(10_000_000)).toBe(true);
  expect(memorySizes()).toEqual({ ...sizesFor(416 * MIB), budgetBytes: 1_024 * MIB, indexBytes: 608 * MIB });
  expect(reserveForIndex(10_000_001)).toBe(false);
});

test("a budget with room for the index keeps its caches", () => {
  setBudget(2_048 * MIB);
  reserveForIndex(10_000_000);
  expect(memorySizes()).toMatchObject({ isAmple: true, blobCacheBytes: 64 * MIB });
});

test("a cache that was shrunk stays within its new limit", () => {
  const cache = new BlobCache(MIB);
  const blobs = Array.from({ length: 100 }, (_, i) => Buffer.alloc(4 * KIB, i));
  for (const bytes of blobs) cache.put(keyOfBytes(bytes), bytes);
  cache.shrinkTo(64 * KIB);
  for (const bytes of blobs) cache.put(keyOfBytes(bytes), bytes);
  expect(cache.figures().bytes).toBeGreaterThan(32 * KIB);
  expect(cache.figures().bytes).toBeLessThanOrEqual(64 * KIB);
});

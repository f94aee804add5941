import * as fc from "fast-check";
import { FINGERPRINT_BYTES } from "../../../src/core/hashing/fingerprinter.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { READ_CHUNK_BYTES, READ_LARGE_CHUNK_BYTES, WHOLE_BLOB_MAX_BYTES } from "../../../src/core/limits.ts";
import { memorySizes } from "../../../src/core/memory/budget.ts";
import { BufferPool, releaseBuffer } from "../../../src/core/memory/buffer-pool.ts";
import { ByteBudget } from "../../../src/core/memory/byte-budget.ts";
import type { ByteRange } from "../../../src/dht/peer/peer.ts";
import {
  BLOCK_BYTES,
  BlockFingerprints,
  FINGERPRINTS_ENTRY_BYTES,
  Fingerprints,
  FORMER_BLOCK_BYTES,
} from "../../../src/dht/replica/fingerprints.ts";
import { matchingChunks } from "../../../src/dht/replica/matching-chunks.ts";
import type { Generation } from "../../../src/dht/storage/backend.ts";
import { streamOf } from "../../support/fakes/stub.ts";
import { pooledBytes } from "../../support/storage/pooled-bytes.ts";
import { bytesOf, collect } from "../../support/storage/store-blob.ts";

const LARGE = bytesOf(READ_CHUNK_BYTES + 2 * READ_LARGE_CHUNK_BYTES + 12_345);
/** The sizes in which a disk returns chunks: a small one, large ones, and the rest. */
const PIECE_SIZES = [READ_CHUNK_BYTES, READ_LARGE_CHUNK_BYTES, READ_LARGE_CHUNK_BYTES, 12_345];
const KEY = keyOfBytes(LARGE);
const OTHER_KEY = keyOfBytes(Buffer.from("other"));

function fingerprintsOf(bytes: Uint8Array, chunkSizes: readonly number[], blockBytes = BLOCK_BYTES): Buffer {
  const pieces = new BlockFingerprints(bytes.length, 0, blockBytes);
  for (const chunk of cut(bytes, chunkSizes)) pieces.add(chunk);
  return Buffer.concat(pieces.done);
}

function* cut(bytes: Uint8Array, sizes: readonly number[]): Generator<Uint8Array> {
  for (let at = 0, i = 0; at < bytes.length; i++) {
    const size = sizes[i % sizes.length] as number;
    yield bytes.subarray(at, at + size);
    at += size;
  }
}

describe("BlockFingerprints", () => {
  test("has one fingerprint for each section of a blob, however the blob is split into chunks", () => {
    const whole = fingerprintsOf(LARGE, [LARGE.length]);
    const blockSizes = [READ_CHUNK_BYTES, ...Array(8).fill(BLOCK_BYTES), 12_345];
    expect(whole).toHaveLength(blockSizes.length * FINGERPRINT_BYTES);
    for (const sizes of [PIECE_SIZES, [READ_CHUNK_BYTES], [100_003], [READ_CHUNK_BYTES, READ_LARGE_CHUNK_BYTES, 7]])
      expect(fingerprintsOf(LARGE, sizes).equals(whole)).toBe(true);
    [...cut(LARGE, blockSizes)].forEach((piece, i) => {
      const of = whole.subarray(i * FINGERPRINT_BYTES, (i + 1) * FINGERPRINT_BYTES);
      expect(fingerprintsOf(piece, [piece.length]).equals(of)).toBe(true);
    });
  });

  test("keeps the fingerprints of many blocks in few buffers, in their order", () => {
    const bytes = LARGE.subarray(0, READ_CHUNK_BYTES + 130 * 100);
    const pieces = new BlockFingerprints(Number.POSITIVE_INFINITY, 0, 100);
    pieces.add(bytes);
    const each = [...cut(bytes, [READ_CHUNK_BYTES, ...Array(130).fill(100)])].map((b) => fingerprintsOf(b, [b.length]));
    expect(pieces.done.length).toBe(5);
    expect(pieces.end()).toEqual(Buffer.concat(each));
  });

  test("has one fingerprint for a blob that is read as a whole, and none for an empty one", () => {
    expect(fingerprintsOf(LARGE.subarray(0, WHOLE_BLOB_MAX_BYTES), [300_000])).toHaveLength(FINGERPRINT_BYTES);
    expect(fingerprintsOf(Buffer.alloc(0), [1])).toHaveLength(0);
  });
});

describe("Fingerprints", () => {
  const generation = "one" as unknown as Generation;
  const pieces = Buffer.alloc(FINGERPRINT_BYTES, 1);

  test("belong to one version of a replica", () => {
    const replicas = new Fingerprints();
    replicas.set(KEY, generation, pieces);
    expect(replicas.get(KEY, generation)).toBe(pieces);
    expect(replicas.get(KEY, "two" as unknown as Generation)).toBeNull();
    expect(replicas.get(OTHER_KEY, generation)).toBeNull();
  });

  test("do not keep the larger buffer alive that they are a slice of", () => {
    const replicas = new Fingerprints();
    replicas.set(KEY, generation, Buffer.concat([pieces]));
    const kept = replicas.get(KEY, generation);
    expect(kept).toEqual(pieces);
    expect(kept?.buffer.byteLength).toEqual(FINGERPRINT_BYTES);
  });

  test("are removed for the least recently fetched replicas first, and never stored for blobs that are too large", () => {
    const replicas = new Fingerprints();
    const count = Math.floor(memorySizes().fingerprintCacheBytes / (FINGERPRINT_BYTES + FINGERPRINTS_ENTRY_BYTES));
    const keys = Array.from({ length: count + 1 }, (_, i) => keyOfBytes(Buffer.from(String(i))));
    for (const key of keys) {
      replicas.set(key, generation, pieces);
      replicas.get(keys[0] as typeof KEY, generation);
    }
    expect(keys.filter((key) => replicas.get(key, generation) === null)).toEqual([keys[1]]);
    replicas.set(KEY, generation, Buffer.alloc(memorySizes().fingerprintCacheBytes));
    expect(replicas.get(KEY, generation)).toBeNull();
  });
});

describe.each([
  ["that collects blocks", BLOCK_BYTES, BLOCK_BYTES],
  ["without memory for a block", 0, BLOCK_BYTES],
  ["that collects blocks of the former size", FORMER_BLOCK_BYTES, FORMER_BLOCK_BYTES],
  ["without memory for a block of the former size", 0, FORMER_BLOCK_BYTES],
])("matchingChunks for a reader %s", (_how, budgetBytes, blockBytes) => {
  const budget = new ByteBudget(budgetBytes);
  afterEach(() => expect(budget.freeBytes).toBe(budgetBytes));
  const known = fingerprintsOf(LARGE, PIECE_SIZES, blockBytes);
  const WHOLE = { start: 0, end: LARGE.length - 1 };

  async function* matching(bytes: Buffer, range: ByteRange, sizes = PIECE_SIZES, of = known) {
    async function* read(start: number, end: number) {
      yield* cut(bytes.subarray(start, end + 1), sizes);
    }
    const onCorrupt = () => Promise.reject(new Error("corrupt"));
    yield* matchingChunks({ sizeBytes: bytes.length, known: of, range, read, onCorrupt, budget });
  }

  function flipped(at: number): Buffer {
    const bytes = Buffer.from(LARGE);
    bytes[at] = (bytes[at] as number) ^ 0x80;
    return bytes;
  }

  test.each([
    [0, 0],
    [0, LARGE.length - 1],
    [READ_CHUNK_BYTES - 1, READ_CHUNK_BYTES],
    [READ_CHUNK_BYTES, READ_CHUNK_BYTES],
    [1_500_000, 2_000_000],
    [LARGE.length - 1, LARGE.length - 1],
    [LARGE.length - 12_346, LARGE.length - 1],
  ])("yields exactly the bytes %i to %i, whatever the chunk sizes are", async (start, end) => {
    for (const sizes of [PIECE_SIZES, [100_003], [LARGE.length], [0, 700_000]])
      expect((await collect(matching(LARGE, { start, end }, sizes))).equals(LARGE.subarray(start, end + 1))).toBe(true);
  });

  test("yields a part of a blob that has a single fingerprint", async () => {
    const bytes = LARGE.subarray(0, 400_000);
    const of = fingerprintsOf(bytes, [1_000]);
    const part = await collect(matching(bytes, { start: 399_990, end: 399_999 }, [1_000], of));
    expect(part.equals(bytes.subarray(399_990))).toBe(true);
  });

  async function yieldedBytes(chunks: AsyncIterable<Uint8Array>): Promise<number> {
    let yielded = 0;
    const reading = (async () => {
      for await (const chunk of chunks) yielded += chunk.length;
    })();
    await expect(reading).rejects.toThrow("corrupt");
    return yielded;
  }

  test.each([0, 1, 2, 3])("yields no byte of section %i if that section changed", async (changed) => {
    const before = PIECE_SIZES.slice(0, changed).reduce((sum, size) => sum + size, 0);
    expect(await yieldedBytes(matching(flipped(before + 100), WHOLE))).toBe(before);
    const range = { start: READ_CHUNK_BYTES, end: LARGE.length - 1 };
    const sizes = [READ_CHUNK_BYTES, READ_LARGE_CHUNK_BYTES]; // as a disk returns a range
    if (changed > 0)
      expect(await yieldedBytes(matching(flipped(before + 100), range, sizes))).toBeLessThanOrEqual(before);
  });

  test("yields no small chunk of a block that changed, because another node may send the rest", async () => {
    expect(await yieldedBytes(matching(flipped(LARGE.length - 1), WHOLE, [5_000]))).toBeLessThanOrEqual(
      LARGE.length - 12_345,
    );
    expect(await yieldedBytes(matching(flipped(READ_CHUNK_BYTES), WHOLE, [READ_CHUNK_BYTES]))).toBe(READ_CHUNK_BYTES);
    const range = { start: 1_500_000, end: 1_600_000 };
    expect(await yieldedBytes(matching(flipped(1_400_000), range, [5_000]))).toBe(0);
    expect(await yieldedBytes(matching(flipped(1_500_000), { start: 1_500_000, end: 1_500_000 }, [5_000]))).toBe(0);
  });

  test("yields no wrong byte if only the first read of a block is corrupt", async () => {
    const position = fc.noBias(fc.nat(LARGE.length - 1));
    const sizes = fc.array(fc.constantFrom(5_000, 30_001, READ_CHUNK_BYTES, 100_003), { minLength: 1 });
    const property = fc.property(fc.tuple(position, position, position), sizes, async (positions, chunkSizes) => {
      const [start, at, end] = positions.sort((a, b) => a - b);
      const reads = [flipped(at)];
      const read = (from: number, to: number) =>
        streamOf(...cut((reads.pop() ?? LARGE).subarray(from, to + 1), chunkSizes));
      const onCorrupt = () => Promise.reject(new Error("corrupt"));
      const chunks = matchingChunks({ sizeBytes: LARGE.length, known, range: { start, end }, read, onCorrupt, budget });
      const reached = start + (await yieldedBytes(chunks));
      expect(reached).toBeLessThanOrEqual(at);
      expect(reached).toBeGreaterThan(at - blockBytes - 100_003);
      expect(await collect(matching(LARGE, { start, end }, chunkSizes))).toEqual(LARGE.subarray(start, end + 1));
    });
    await fc.assert(property, { seed: 1, numRuns: 30 });
  });

  test("yields no wrong byte of a blob with a single fingerprint if only its first read is corrupt", async () => {
    const bytes = LARGE.subarray(0, 400_000);
    const reads = [flipped(200_000)];
    const chunks = matchingChunks({
      sizeBytes: bytes.length,
      known: fingerprintsOf(bytes, [1_000]),
      range: { start: 0, end: bytes.length - 1 },
      read: (from, to) => streamOf(...cut((reads.pop() ?? bytes).subarray(from, to + 1), [5_000])),
      onCorrupt: () => Promise.reject(new Error("corrupt")),
      budget,
    });
    expect(await yieldedBytes(chunks)).toBeLessThanOrEqual(200_000);
  });

  test("does not read sections outside the range", async () => {
    const range = { start: 0, end: READ_CHUNK_BYTES - 1 };
    expect(
      (await collect(matching(flipped(READ_CHUNK_BYTES), range))).equals(LARGE.subarray(0, READ_CHUNK_BYTES)),
    ).toBe(true);
  });

  test("rejects a replica that became shorter", async () => {
    async function* read() {
      yield LARGE.subarray(0, 1_000);
    }
    const onCorrupt = () => Promise.reject(new Error("corrupt"));
    const chunks = matchingChunks({
      sizeBytes: LARGE.length,
      known,
      range: { start: 0, end: 9 },
      read,
      onCorrupt,
      budget,
    });
    await expect(collect(chunks)).rejects.toThrow("corrupt");
  });
});

test("4 MiB hold the fingerprints, with 240 bytes more for each replica", () => {
  const kept = [4_194_064, 4_194_065].map((bytes) => {
    const replicas = new Fingerprints();
    replicas.set(KEY, "g" as Generation, Buffer.allocUnsafe(bytes));
    return replicas.get(KEY, "g" as Generation) !== null;
  });
  expect(kept).toEqual([true, false]);
});

test.each([
  ["abcd", "b c"],
  ["abcx", "corrupt"],
  ["ab", "corrupt"],
])("a range of the replica %s yields %s, and releases all other buffers", async (text, expected) => {
  const pool = new BufferPool(1, 4);
  const seen: string[] = [];
  const chunks = matchingChunks({
    sizeBytes: 4,
    known: fingerprintsOf(Buffer.from("abcd"), [4]),
    range: { start: 1, end: 2 },
    read: () => streamOf(...[...text].map((each) => pooledBytes(pool, each))),
    onCorrupt: () => Promise.reject("corrupt"),
    budget: new ByteBudget(READ_LARGE_CHUNK_BYTES),
  });
  try {
    for await (const chunk of chunks) {
      seen.push(String(chunk));
      releaseBuffer(chunk);
    }
  } catch (error) {
    seen.push(String(error));
  }
  expect(seen.join(" ")).toEqual(expected);
  expect(pool.free.length).toEqual(text.length);
});

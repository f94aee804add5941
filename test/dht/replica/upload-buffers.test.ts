import { randomBytes } from "node:crypto";
import { BufferPool, isPooled, releaseBuffer } from "../../../src/core/memory/buffer-pool.ts";
import type { BufferWriter } from "../../../src/core/memory/buffer-writer.ts";
import { type InBuffersOptions, inBuffers, inOneBuffer } from "../../../src/dht/replica/upload-buffers.ts";
import { listOf } from "../../conformance/steps.ts";
import { pooledBytes } from "../../support/storage/pooled-bytes.ts";

async function* each(chunks: readonly Uint8Array[], error?: Error): AsyncGenerator<Uint8Array> {
  yield* chunks;
  if (error) throw error;
}

function owned(bytes: Uint8Array): Uint8Array {
  const own = new Uint8Array(bytes.length);
  own.set(bytes);
  return own;
}

async function sizesAndBytes(chunks: readonly Uint8Array[], options: InBuffersOptions) {
  const pieces: Buffer[] = [];
  for await (const piece of inBuffers(each(chunks), options)) {
    pieces.push(Buffer.from(piece));
    releaseBuffer(piece);
  }
  return { sizes: pieces.map(({ length }) => length), bytes: Buffer.concat(pieces) };
}

test.each([
  ["smaller than a buffer", [300, 300, 300, 300], [1_000, 200]],
  ["larger than two buffers", [2_500, 100], [1_000, 1_000, 600]],
  ["as large as a buffer", [400, 600], [1_000]],
  ["missing", [], []],
  ["empty", [0], []],
])("copies chunks that are %s into pooled buffers in order", async (_name, chunkSizes, sizes) => {
  const chunks = chunkSizes.map((size) => randomBytes(size));
  const pool = new BufferPool(1_000, 1);
  expect(await sizesAndBytes(chunks, { pool })).toEqual({ sizes, bytes: Buffer.concat(chunks) });
  expect(pool.take()).not.toBeNull(); // all buffers were released
});

test("passes chunks on unchanged while no pooled buffer is free", async () => {
  const pool = new BufferPool(1_000, 1);
  const taken = pooledBytes(pool, "");
  const chunks = [randomBytes(300), randomBytes(400), randomBytes(500)];
  const all = Buffer.concat(chunks);
  const got: Buffer[] = [];
  const shared: boolean[] = [];
  for await (const piece of inBuffers(each(chunks), { chunksAreOwn: true, pool })) {
    got.push(Buffer.from(piece));
    shared.push(isPooled(piece));
    if (got.length === 2) releaseBuffer(taken);
  }
  expect(Buffer.concat(got)).toEqual(all);
  expect(shared).toEqual([false, false, true]);
});

test("passes on unchanged what does not fit into the last free buffer", async () => {
  const pool = new BufferPool(1_000, 1);
  const chunk = randomBytes(1_700);
  const got: Uint8Array[] = [];
  for await (const piece of inBuffers(each([chunk]), { chunksAreOwn: true, pool })) got.push(piece);
  expect(got.map(({ length }) => length)).toEqual([1_000, 700]);
  expect(Buffer.concat(got)).toEqual(chunk);
});

test("frees the memory of its chunks after copying them, but not memory that they share with others", async () => {
  const pool = new BufferPool(1_000, 2);
  const whole = owned(randomBytes(300));
  const other = owned(randomBytes(300));
  const part = owned(randomBytes(300)).subarray(10);
  await sizesAndBytes([whole, part], { chunksAreOwn: true, pool });
  await sizesAndBytes([other], { pool });
  expect([whole, part, other].map(({ length }) => length)).toEqual([0, 290, 300]);
});

test("releases all buffers if the source or the reader stops early", async () => {
  const pool = new BufferPool(1_000, 1);
  const broken = inBuffers(each([randomBytes(10)], new Error("broke off")), { pool });
  await expect(broken.next()).rejects.toThrow("broke off");
  const left = inBuffers(each([randomBytes(1_500)]), { pool });
  releaseBuffer((await left.next()).value as Uint8Array);
  await left.return(undefined);
  expect(pool.take()).not.toBeNull();
});

test("72 uploads get a pooled buffer each, which returns if it is not used", async () => {
  const other = Buffer.of(1);
  const read = (readInto: (writer: BufferWriter) => Promise<Buffer>) =>
    listOf(inOneBuffer(readInto, () => each([other])));
  await expect(read(() => Promise.reject("broken"))).rejects.toBe("broken");
  expect(await read(async () => other)).toEqual([other]);
  const all = (await Promise.all(Array.from({ length: 73 }, () => read(async (writer) => writer.seal())))).flat();
  expect(all.map(isPooled)).toEqual([...Array(72).fill(true), false]);
  for (const piece of all) releaseBuffer(piece);
});

test("the last buffer belongs to its reader, also after the end", async () => {
  expect((await listOf(inBuffers(each([Buffer.of(1)]), { pool: new BufferPool(2, 1) }))).map(isPooled)).toEqual([true]);
});

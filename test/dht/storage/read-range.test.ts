import { randomBytes } from "node:crypto";
import type { FileHandle } from "node:fs/promises";
import { setImmediate } from "node:timers/promises";
import { READ_CHUNK_BYTES, READ_LARGE_CHUNK_BYTES, WHOLE_BLOB_MAX_BYTES } from "../../../src/core/limits.ts";
import { memorySizes } from "../../../src/core/memory/budget.ts";
import { isPooled, releaseBuffer } from "../../../src/core/memory/buffer-pool.ts";
import { ByteBudget } from "../../../src/core/memory/byte-budget.ts";
import { readRange } from "../../../src/dht/storage/fs/read-range.ts";

const BYTES = randomBytes(3 * READ_LARGE_CHUNK_BYTES);

type Read = Awaited<ReturnType<FileHandle["read"]>>;

/** A file whose reads complete when the test releases them. */
class SlowFile {
  reads: Array<{ readonly at: number; readonly finish: (error?: Error) => void }> = [];

  read(into: Buffer, offset: number, length: number, at: number): Promise<Pick<Read, "bytesRead">> {
    return new Promise((resolve, reject) => {
      const finish = (error?: Error) => {
        if (error) reject(error);
        else resolve({ bytesRead: BYTES.copy(into, offset, at, at + length) });
      };
      this.reads.push({ at, finish });
    });
  }

  finishAll(): void {
    for (const { finish } of this.reads) finish();
  }
}

/** All tests share one pool, so each returns its buffers. */
const cleanUps: (() => unknown)[] = [];

afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0)) await cleanUp();
  await setImmediate();
});

function setUp(budgetBytes: number, { start = 0, end = BYTES.length - 1 } = {}) {
  const file = new SlowFile();
  const readBudget = new ByteBudget(budgetBytes);
  const chunks = readRange({ handle: file as unknown as FileHandle, start, end, path: "a-file", readBudget });
  const next = async () => {
    const step = chunks.next();
    await setImmediate();
    file.finishAll();
    const chunk = (await step).value as Uint8Array;
    if (chunk) cleanUps.push(() => releaseBuffer(chunk));
    return chunk;
  };
  cleanUps.push(() => {
    file.finishAll();
    return chunks.return(undefined);
  });
  return { file, readBudget, chunks, next };
}

test("returns all bytes of a range in order, whether or not buffers are reused", async () => {
  const { next, readBudget } = setUp(2 * READ_LARGE_CHUNK_BYTES, { start: 5, end: BYTES.length - 7 });
  const copies: Buffer[] = [];
  for (let chunk = await next(); chunk; chunk = await next()) {
    copies.push(Buffer.from(chunk));
    releaseBuffer(chunk);
  }
  expect(Buffer.concat(copies).equals(BYTES.subarray(5, BYTES.length - 6))).toBe(true);
  expect(readBudget.freeBytes).toBe(2 * READ_LARGE_CHUNK_BYTES);
});

const FIRST_TWO_BYTES = READ_CHUNK_BYTES + READ_LARGE_CHUNK_BYTES;
test.each([
  WHOLE_BLOB_MAX_BYTES,
  WHOLE_BLOB_MAX_BYTES + 1,
  FIRST_TWO_BYTES,
  FIRST_TWO_BYTES + 1,
  FIRST_TWO_BYTES + READ_LARGE_CHUNK_BYTES + 1,
])("returns the last byte of a file of %i bytes, with much and with little memory", async (sizeBytes) => {
  for (const budgetBytes of [0, 2 * READ_LARGE_CHUNK_BYTES]) {
    const { next } = setUp(budgetBytes, { end: sizeBytes - 1 });
    let length = 0;
    let last: number | undefined;
    for (let chunk = await next(); chunk; chunk = await next()) {
      length += chunk.length;
      last = chunk.at(-1);
      releaseBuffer(chunk);
    }
    expect(length).toEqual(sizeBytes);
    expect(last).toEqual(BYTES[sizeBytes - 1]);
  }
});

test("reads the next section while its reader processes the current one, from the second on", async () => {
  const { file, next } = setUp(2 * READ_LARGE_CHUNK_BYTES);
  await next();
  // a replica that was slower than another one is closed after its first section
  expect(file.reads.map(({ at }) => at)).toEqual([0]);
  await next();
  expect(file.reads.map(({ at }) => at)).toEqual([0, READ_CHUNK_BYTES, READ_CHUNK_BYTES + READ_LARGE_CHUNK_BYTES]);
});

test("does not read ahead if memory is short", async () => {
  const { file, next } = setUp(READ_LARGE_CHUNK_BYTES);
  await next();
  await next();
  expect(file.reads).toHaveLength(2);
  const small = setUp(0);
  await small.next();
  expect(await small.next()).toHaveLength(READ_CHUNK_BYTES);
  expect(small.file.reads).toHaveLength(2);
});

test("can be closed without waiting for a hanging read, whose buffer stays occupied until it ends", async () => {
  const { file, readBudget, chunks, next } = setUp(2 * READ_LARGE_CHUNK_BYTES);
  await next();
  await next();
  await chunks.return(undefined);
  expect(readBudget.freeBytes).toBe(READ_LARGE_CHUNK_BYTES);
  file.finishAll();
  await setImmediate();
  expect(readBudget.freeBytes).toBe(2 * READ_LARGE_CHUNK_BYTES);
});

test("reports an error while reading ahead only when the reader requests that section", async () => {
  const { file, readBudget, chunks, next } = setUp(2 * READ_LARGE_CHUNK_BYTES);
  await next();
  await next();
  file.reads.at(-1)?.finish(new Error("EIO"));
  await setImmediate();
  await expect(chunks.next()).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  expect(readBudget.freeBytes).toBe(2 * READ_LARGE_CHUNK_BYTES);

  const left = setUp(2 * READ_LARGE_CHUNK_BYTES);
  await left.next();
  await left.next();
  await left.chunks.return(undefined);
  left.file.reads.at(-1)?.finish(new Error("EIO"));
  await setImmediate();
  expect(left.readBudget.freeBytes).toBe(2 * READ_LARGE_CHUNK_BYTES);
});

describe("a range that is read at once", () => {
  const whole = (end = WHOLE_BLOB_MAX_BYTES - 1) => setUp(0, { start: 0, end });

  test("uses pooled buffers while there are some, unless it is small", async () => {
    const taken: Uint8Array[] = [];
    for (let i = 0; i < memorySizes().largeBufferCount; i++) taken.push(await whole().next());
    expect(taken.every(isPooled)).toBe(true);
    const other = await whole().next();
    const small = await whole(READ_CHUNK_BYTES - 1).next();
    expect(isPooled(other)).toBe(false);
    expect(isPooled(small)).toBe(false);
    expect(other).toHaveLength(WHOLE_BLOB_MAX_BYTES);
    for (const bytes of taken) releaseBuffer(bytes);
    const again = await whole(READ_CHUNK_BYTES).next();
    expect(isPooled(again)).toBe(true);
    expect(BYTES.subarray(0, READ_CHUNK_BYTES + 1).equals(again)).toBe(true);
    releaseBuffer(again);
  });

  test("releases its buffer if the read fails", async () => {
    for (let i = 0; i <= memorySizes().largeBufferCount; i++) {
      const { file, chunks } = whole();
      const step = expect(chunks.next()).rejects.toMatchObject({ code: "STORAGE_FAILED" });
      await setImmediate();
      file.reads[0]?.finish(new Error("EIO"));
      await step;
    }
    const bytes = await whole().next();
    expect(isPooled(bytes)).toBe(true);
    releaseBuffer(bytes);
  });
});

test("reads 64 KiB and then 1 MiB at a time into pooled buffers, and nothing behind the end", async () => {
  const { next, file } = setUp(2 ** 21, { end: 1_114_112 });
  const chunks = [await next(), await next()];
  expect(chunks.map((bytes) => [bytes.length, isPooled(bytes)])).toEqual([
    [65_536, true],
    [1_048_576, true],
  ]);
  expect(file.reads.map(({ at }) => at)).toEqual([0, 65_536, 1_114_112]);
  expect((await next()).length).toBe(1);
  expect(await next()).toBeUndefined();
  expect(file.reads.length).toBe(3);
  for (const bytes of chunks) releaseBuffer(bytes);
});

test("an empty range has no chunk, and one of 64 KiB needs no pooled buffer", async () => {
  expect(await setUp(0, { end: -1 }).next()).toBeUndefined();
  expect(isPooled(await setUp(0, { end: 65_535 }).next())).toBe(false);
});

import { hash, randomBytes } from "node:crypto";
import { crc32 } from "node:zlib";
import * as fc from "fast-check";
import { hashedBody } from "../../../../src/api/s3/content/body-hashes.ts";
import { HashPool, newHashThread } from "../../../../src/core/hashing/hash-pool.ts";
import { BufferPool, releaseBuffer } from "../../../../src/core/memory/buffer-pool.ts";
import { inBuffers } from "../../../../src/dht/replica/upload-buffers.ts";
import { settle } from "../../../support/fakes/manual-clock.ts";
import { streamOf } from "../../../support/fakes/stub.ts";
import { until } from "../../../support/processes/processes.ts";
import { pooledBytes } from "../../../support/storage/pooled-bytes.ts";

const MIB = 2 ** 20;
const WANTED = new Set(["md5", "sha256", "crc32"]);
const thread = newHashThread();
const ask = jest.spyOn(thread, "ask");
const pool = new HashPool(1, () => thread);

beforeAll(() => until("the thread has started", async () => thread.isReady()));
beforeEach(() => ask.mockClear());
afterAll(() => thread.close());

const digestsOf = (bytes: Buffer) => [
  hash("md5", bytes),
  hash("sha256", bytes),
  crc32(bytes).toString(16).padStart(8, "0"),
];
const pooled = (text: string, buffers = new BufferPool(text.length, 1)) => pooledBytes(buffers, text);
const chunksOf = ({ body }: ReturnType<typeof hashedBody>) => (body as { chunks: AsyncIterable<Uint8Array> }).chunks;

/** Releases each buffer at once, which overwrites it in tests. */
async function read(threads: HashPool, chunks: AsyncIterable<Uint8Array>, sizeBytes: number): Promise<string[]> {
  const hashed = hashedBody({ chunks, sizeBytes }, WANTED, threads);
  for await (const chunk of chunksOf(hashed)) releaseBuffer(chunk);
  return Promise.all([...WANTED].map(hashed.digestOf));
}

/** Each of its threads answers when the test says so. */
function slowPool() {
  const answers: (() => void)[] = [];
  const threads = new HashPool(3, () => {
    const { promise, resolve } = Promise.withResolvers<void>();
    answers.push(resolve);
    return { ask: () => promise, isReady: () => true, hasDied: false };
  });
  return { threads, answers };
}

test.each([1, 0])(
  "hashes several bodies at the same time with %i threads, also when buffers run out",
  async (count) => {
    const threads = new HashPool(count, () => thread);
    const buffers = new BufferPool(MIB / 2, 2);
    const bodies = [MIB, 3 * MIB + 1, 2 * MIB + 7].map((size) => randomBytes(size));
    const found = bodies.map((bytes, i) => {
      const chunks = streamOf(bytes.subarray(0, 9), bytes.subarray(9));
      return read(threads, i === 0 ? chunks : inBuffers(chunks, { pool: buffers }), bytes.length);
    });
    expect(await Promise.all(found)).toEqual(bodies.map(digestsOf));
    expect(ask.mock.calls.length > 0).toBe(count > 0);
  },
);

test("cuts give the digest of each message, wherever the buffers end", async () => {
  const property = fc.property(
    fc.array(fc.stringMatching(/^[a|b]{1,9}$/)),
    fc.constantFrom(0, MIB),
    async (pieces, size) => {
      const running = pool.open("sha256", size);
      const found: string[] = [];
      for (const piece of pieces) {
        const cuts = [...piece.matchAll(/\|/g)].map(({ index }, i) => index - i);
        found.push(...(await running.update(pooled(piece.replaceAll("|", "")), cuts)));
      }
      expect([...found, await running.digest()]).toEqual(
        pieces
          .join("")
          .split("|")
          .map((text) => hash("sha256", text)),
      );
    },
  );
  await fc.assert(property, { seed: 1 });
});

test("passes a chunk on while the threads hash it, and the next one only afterwards", async () => {
  const { threads, answers } = slowPool();
  const seen: string[] = [];
  const chunks = chunksOf(hashedBody({ chunks: streamOf(pooled("a"), pooled("b")), sizeBytes: MIB }, WANTED, threads));
  const reading = (async () => {
    for await (const chunk of chunks) seen.push(String(chunk));
  })();
  await settle();
  expect(seen).toEqual(["a"]);
  for (const answer of answers) answer();
  await reading;
  expect(seen).toEqual(["a", "b"]);
});

test("a buffer stays borrowed until every thread has answered, also after an abort", async () => {
  const { threads, answers } = slowPool();
  const buffers = new BufferPool(1, 1);
  for await (const chunk of chunksOf(
    hashedBody({ chunks: streamOf(pooled("a", buffers)), sizeBytes: MIB }, WANTED, threads),
  )) {
    releaseBuffer(chunk);
    break;
  }
  const freeCounts = [];
  for (const answer of answers) {
    answer();
    await settle();
    freeCounts.push(buffers.free.length);
  }
  expect(freeCounts).toEqual([0, 0, 1]);
});

test("hashes a small body in place", async () => {
  const bytes = randomBytes(MIB - 1);
  expect(await read(pool, inBuffers(streamOf(bytes)), bytes.length)).toEqual(digestsOf(bytes));
  expect(ask).not.toHaveBeenCalled();
});

test("lets the thread forget a body that breaks off", async () => {
  async function* broken() {
    yield pooled("a");
    throw new Error("the client has left");
  }
  await expect(read(pool, broken(), MIB)).rejects.toThrow("the client has left");
  expect(ask.mock.calls.filter(([{ call }]) => call === "digest")).toHaveLength(WANTED.size);
});

test("a dead thread fails its own uploads, and later ones get a new thread", async () => {
  const doomed = newHashThread();
  await until("the thread has started", async () => doomed.isReady());
  const threads = new HashPool(1, () => (doomed.hasDied ? thread : doomed));
  async function* interrupted() {
    yield pooled("a");
    await doomed.close();
    yield pooled("b");
  }
  await expect(read(threads, interrupted(), MIB)).rejects.toThrow("closed");
  expect(await read(threads, streamOf(pooled("ab")), MIB)).toEqual(digestsOf(Buffer.from("ab")));
  expect(ask).toHaveBeenCalled();
});

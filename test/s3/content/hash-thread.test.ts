import { createHash, randomBytes } from "node:crypto";
import { crc32 } from "node:zlib";
import { releaseBuffer } from "../../../src/core/memory/buffer-pool.ts";
import { programBeside, Thread } from "../../../src/core/threads/thread.ts";
import { inBuffers } from "../../../src/replica/upload-buffers.ts";
import type { Digests } from "../../../src/s3/content/body-hashes.ts";
import { type HashQuestion, HashThread } from "../../../src/s3/content/hash-thread.ts";
import { settle } from "../../support/fakes/manual-clock.ts";
import { streamOf } from "../../support/fakes/stub.ts";
import { until } from "../../support/processes/processes.ts";

const WANTED = { algorithm: "crc32", hasSha256: true };
const ENTRY = programBeside(import.meta.url, "../../../src/s3/content/hash-thread-entry");
const thread = new Thread<HashQuestion, Digests | null>(ENTRY);
const ask = jest.spyOn(thread, "ask");

beforeAll(() => until("the thread has started", async () => thread.isReady()));
beforeEach(() => ask.mockClear());
afterAll(() => thread.close());

function digestsOf(bytes: Buffer): Digests {
  const [md5, sha256] = ["md5", "sha256"].map((name) => createHash(name).update(bytes).digest("hex")) as [
    string,
    string,
  ];
  return { md5, sha256, checksum: Buffer.from(crc32(bytes).toString(16).padStart(8, "0"), "hex").toString("base64") };
}

/** Releases each buffer at once, which overwrites it in tests. */
async function read(hashes: HashThread, chunks: AsyncIterable<Uint8Array>, sizeBytes: number): Promise<Digests> {
  const { body, digests } = hashes.hashed({ chunks, sizeBytes }, WANTED);
  for await (const chunk of (body as { chunks: AsyncIterable<Uint8Array> }).chunks) releaseBuffer(chunk);
  return digests();
}

test.each([true, false])("hashes several bodies at the same time, with a thread: %s", async (isReady) => {
  const hashes = new HashThread({ ask: (question) => thread.ask(question), isReady: () => isReady });
  const bodies = [2 ** 20, 3 * 2 ** 20 + 1, 2 ** 21 + 7].map((size) => randomBytes(size));
  const found = bodies.map((bytes, i) => {
    const chunks = streamOf(bytes.subarray(0, 9), bytes.subarray(9));
    return read(hashes, i === 0 ? chunks : inBuffers(chunks), bytes.length);
  });
  expect(await Promise.all(found)).toEqual(bodies.map(digestsOf));
  expect(ask.mock.calls.length > 0).toBe(isReady);
});

test("passes a chunk on while the thread hashes it, and the next one only afterwards", async () => {
  const [hashed, seen] = [Promise.withResolvers<null>(), [] as string[]];
  const hashes = new HashThread({ ask: () => hashed.promise, isReady: () => true });
  const { body } = hashes.hashed({ chunks: streamOf(Buffer.from("a"), Buffer.from("b")), sizeBytes: 2 ** 20 }, WANTED);
  const reading = (async () => {
    for await (const chunk of (body as { chunks: AsyncIterable<Uint8Array> }).chunks) seen.push(String(chunk));
  })();
  await settle();
  expect(seen).toEqual(["a"]);
  hashed.resolve(null);
  await reading;
  expect(seen).toEqual(["a", "b"]);
});

test("hashes a small body in place", async () => {
  const bytes = randomBytes(2 ** 20 - 1);
  expect(await read(new HashThread(thread), streamOf(bytes), bytes.length)).toEqual(digestsOf(bytes));
  expect(ask).not.toHaveBeenCalled();
});

test("lets the thread forget a body that breaks off", async () => {
  async function* broken() {
    yield Buffer.from("a");
    throw new Error("the client has left");
  }
  await expect(read(new HashThread(thread), broken(), 2 ** 20)).rejects.toThrow("the client has left");
  expect(ask.mock.calls.map(([{ bytes }]) => bytes?.length)).toEqual([1, undefined]);
});

test("fails an upload whose thread ends", async () => {
  const hashes = new HashThread({ ask: () => Promise.reject(new Error("ended")), isReady: () => true });
  await expect(read(hashes, streamOf(Buffer.from("a")), 2 ** 20)).rejects.toThrow("ended");
});

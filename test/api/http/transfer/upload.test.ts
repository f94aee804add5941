import type { IncomingMessage } from "node:http";
import { Readable } from "node:stream";
import { rawUpload, uploadOf } from "../../../../src/api/http/transfer/upload.ts";
import { type Key, keyOfBytes } from "../../../../src/core/key.ts";
import { isPooled, releaseBuffer } from "../../../../src/core/memory/buffer-pool.ts";
import { LARGE_BUFFERS } from "../../../../src/core/memory/pools.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { freeCount, takeAll } from "../../../support/storage/pooled-bytes.ts";

/** Returns a request as the parser does, with the bytes that have arrived so far. */
function request(body: string, announced: number): IncomingMessage {
  return Object.assign(Readable.from([Buffer.from(body)], { objectMode: false }), {
    headers: { "content-length": String(announced) },
  }) as never;
}

const options = { readTimeoutMs: 1_000, clock: new ManualClock() };
const tooShort = { code: "BAD_REQUEST", message: "the body ended after 3 of 10 bytes" };

test("rejects a small body that ends before its announced length", async () => {
  const upload = await uploadOf(request("abc", 10), options);
  if (!("whole" in upload)) throw new Error("it is small");
  await expect(upload.whole()).rejects.toMatchObject(tooShort);
});

test("rejects a large body that ends before its announced length", async () => {
  const upload = await uploadOf(request("abc", 100_000), options);
  if ("whole" in upload) throw new Error("it is large");
  const all = async () => {
    for await (const _chunk of upload.chunks);
  };
  await expect(all()).rejects.toMatchObject({ ...tooShort, message: "the body ended after 3 of 100000 bytes" });
});

async function chunksOf(body: string): Promise<Uint8Array[]> {
  const upload = await uploadOf(request(body, body.length), options);
  if ("whole" in upload) throw new Error("it is large");
  const chunks: Uint8Array[] = [];
  for await (const chunk of upload.chunks) chunks.push(chunk);
  return chunks;
}

test("passes a body of up to one buffer on in one pooled buffer, which is free after its release", async () => {
  const count = freeCount(LARGE_BUFFERS);
  const body = "0123456789".repeat(20_000);
  const [chunk, more] = (await chunksOf(body)) as [Buffer, Buffer?];
  expect(isPooled(chunk)).toBe(true);
  expect(chunk.toString()).toEqual(body);
  expect(more).toBeUndefined();
  expect(freeCount(LARGE_BUFFERS)).toBe(count - 1);
  releaseBuffer(chunk);
  expect(freeCount(LARGE_BUFFERS)).toBe(count);
});

test("releases all buffers if a body is aborted or never read", async () => {
  const count = freeCount(LARGE_BUFFERS);
  await uploadOf(request("abc", 100_000), options);
  const upload = await uploadOf(request("abc", 100_000), options);
  if ("whole" in upload) throw new Error("it is large");
  await expect(upload.chunks[Symbol.asyncIterator]().next()).rejects.toMatchObject({ code: tooShort.code });
  expect(freeCount(LARGE_BUFFERS)).toBe(count);
});

test("passes a body on as it arrives if no pooled buffer is free, and still checks its length", async () => {
  const taken = takeAll(LARGE_BUFFERS);
  try {
    const body = "0123456789".repeat(20_000);
    const chunks = await chunksOf(body);
    expect([Buffer.concat(chunks).toString(), chunks.some(isPooled)]).toEqual([body, false]);
    const upload = await uploadOf(request("abc", 100_000), options);
    if ("whole" in upload) throw new Error("it is large");
    const all = async () => {
      for await (const _chunk of upload.chunks);
    };
    await expect(all()).rejects.toMatchObject({ code: "BAD_REQUEST" });
  } finally {
    for (const writer of taken) writer.discard();
  }
});

test("passes a small body on as a whole, with the key from the URL", async () => {
  const req = request("abc", 3);
  req.headers["x-content-sha1"] = "A9993E364706816ABA3E25717850C26C9CD0D89D";
  const upload = await uploadOf(req, options);
  if (!("whole" in upload)) throw new Error("it is small");
  expect(Buffer.from(await upload.whole()).toString()).toBe("abc");
  expect(upload.expected).toBe("sha1:a9993e364706816aba3e25717850c26c9cd0d89d");
});

describe("a body with the type of a form", () => {
  async function sent(text: string, key?: Key): Promise<string> {
    const req = request(text, text.length);
    req.headers["content-type"] = "application/x-www-form-urlencoded; charset=utf-8";
    const upload = await uploadOf(req, options, key);
    if (!("whole" in upload)) throw new Error("it is small");
    const bytes = await upload.whole();
    await upload.complete();
    return bytes.toString();
  }

  test("is rejected without line ends, which curl -d removes", async () => {
    const message = expect.stringContaining("curl -F file=@NAME");
    await expect(sent("a=b")).rejects.toMatchObject({ code: "BAD_TYPE", message });
  });

  test("is stored if it has some, or if the URL has the key", async () => {
    expect(await sent("a=b\n")).toBe("a=b\n");
    expect(await sent("a\0b")).toBe("a\0b");
    expect(await sent("a=b", keyOfBytes(Buffer.from("a=b")))).toBe("a=b");
  });
});

test.each([
  [65_536, true],
  [65_537, false],
])("a body of %i bytes is read as a whole: %s", (size, isWhole) => {
  expect("whole" in rawUpload(request("", size), options)).toBe(isWhole);
});

test("rejects a part of a file", async () => {
  const req = request("a", 1);
  req.headers["content-range"] = "bytes 1-1/2";
  expect(() => rawUpload(req, options)).toThrow("send the whole file");
  await expect(uploadOf(req, options)).rejects.toThrow("send the whole file");
});

test("accepts a streamed body with the type of a form if it has a carriage return", async () => {
  const req = request("a\rb", 3);
  req.headers = { "content-type": "application/x-www-form-urlencoded" };
  const upload = await uploadOf(req, options);
  if ("whole" in upload) throw new Error("its size is unknown");
  expect(await Readable.from(upload.chunks).toArray()).toEqual([Buffer.from("a\rb")]);
  await upload.complete();
});

import { once } from "node:events";
import { createServer, type IncomingMessage, type Server } from "node:http";
import { type AddressInfo, connect, type Socket } from "node:net";
import { PassThrough, Readable } from "node:stream";
import { type ReadTiming, readBytes, readInto, receivedChunks } from "../../../../src/api/http/transfer/read-body.ts";
import { BufferWriter } from "../../../../src/core/memory/buffer-writer.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { isPending, stub } from "../../../support/fakes/stub.ts";
import { until } from "../../../support/processes/processes.ts";

const MAX_BYTES = 200_000;
const TIMEOUT_MS = 10_000;

let server: Server;
let clock: ManualClock;
let client: Socket;
let asked: IncomingMessage;
let read: (req: IncomingMessage, timing: ReadTiming) => Promise<Buffer>;
const results: Array<Promise<string>> = [];

beforeEach(async () => {
  clock = new ManualClock();
  results.length = 0;
  read = (req, timing) => readBytes(req, MAX_BYTES, timing);
  server = createServer((req, res) => {
    asked = req;
    const result = read(req, { readTimeoutMs: TIMEOUT_MS, clock }).then((bytes) => bytes.toString());
    results.push(result);
    result.then(
      () => res.end("ok"),
      () => undefined,
    );
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  client = connect((server.address() as AddressInfo).port, "127.0.0.1").on("error", () => undefined);
});
afterEach(() => {
  client.destroy();
  server.closeAllConnections();
  server.close();
});

async function send(...parts: string[]): Promise<Promise<string>[]> {
  for (const part of parts) {
    client.write(part);
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
  await until("the body was read", async () => results.length > 0);
  return results;
}

const head = (length: number) => `POST / HTTP/1.1\r\nhost: a\r\ncontent-length: ${length}\r\n\r\n`;

test.each([
  ["an empty body", [head(0)], ""],
  ["a body in one packet", [`${head(3)}abc`], "abc"],
  ["a body in several packets", [head(6), "ab", "cd", "ef"], "abcdef"],
  [
    "a chunked body",
    ["POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n", "2\r\nab\r\n", "0\r\n\r\n"],
    "ab",
  ],
  ["a body of the maximum length", [head(MAX_BYTES), "x".repeat(MAX_BYTES)], "x".repeat(MAX_BYTES)],
])("reads %s", async (_name, parts, expected) => {
  const [result] = await send(...parts);
  expect(await result).toBe(expected);
  expect(clock.pendingTimers).toBe(0);
});

test("releases each chunk of a large body after copying it", async () => {
  const body = "0123456789abcdef".repeat(10_000);
  const parts = [0, 50_000, 100_000].map((at, i) => body.slice(at, i === 2 ? undefined : at + 50_000));
  const [result] = await send(head(body.length), ...parts);
  const text = await result;
  await send(head(body.length), "x".repeat(body.length)); // into memory that was released
  expect(text).toBe(body);
});

test("reads a body into a buffer that the caller provides", async () => {
  const into = Buffer.alloc(MAX_BYTES, "-");
  const chunks: Buffer[] = [];
  read = (req, timing) => {
    req.on("data", (chunk: Buffer) => chunks.push(chunk));
    return readInto(new BufferWriter(into), req, 100_001, timing);
  };
  const body = "0123456789".repeat(10_000);
  const [result] = await send(head(body.length + 1), body.slice(0, 50_000), body.slice(50_000), "!");
  expect(await result).toBe(`${body}!`);
  expect(into.subarray(0, 100_002).toString()).toBe(`${body}!-`);
  // chunks that did not share their memory are freed
  expect(chunks.map(({ buffer }) => buffer.byteLength)).toContain(0);
  results.length = 0;
  const [tooLarge] = await send(head(100_002), "x".repeat(100_002));
  await expect(tooLarge).rejects.toMatchObject({ code: "TOO_LARGE" });
  expect(into.subarray(100_001).every((byte) => byte === "-".charCodeAt(0))).toBe(true);
});

test("reads consecutive requests", async () => {
  await send(`${head(2)}ab${head(2)}cd`);
  await until("both bodies were read", async () => results.length === 2);
  expect(await Promise.all(results)).toEqual(["ab", "cd"]);
});

test("rejects a body that is too long as soon as it exceeds the limit", async () => {
  const [result] = await send(`${head(2 * MAX_BYTES)}${"x".repeat(MAX_BYTES + 1)}`);
  await expect(result).rejects.toMatchObject({ code: "TOO_LARGE" });
  expect(asked.isPaused()).toBe(true); // the caller decides what happens to the rest
  expect(clock.pendingTimers).toBe(0);
});

test("rejects a body that stalls; each received chunk restarts the timeout", async () => {
  const [result] = (await send(head(10), "ab")) as [Promise<string>];
  let isOver = false;
  result.catch(() => {
    isOver = true;
  });
  await clock.advance(TIMEOUT_MS - 1);
  await send("cd");
  await clock.advance(TIMEOUT_MS - 1);
  expect(isOver).toBe(false);
  const late = expect(result).rejects.toMatchObject({ code: "STALLED" });
  await clock.advance(1);
  await late;
});

test("rejects a body that the client aborts", async () => {
  const [result] = await send(head(10), "abcde");
  client.destroy();
  await expect(result).rejects.toMatchObject({ code: "BAD_REQUEST", message: "the request ended early: aborted" });
  expect(clock.pendingTimers).toBe(0);
});

test("rejects a body when this node closes the connection", async () => {
  const [result] = await send(head(10), "abcde");
  asked.destroy();
  await expect(result).rejects.toMatchObject({ code: "BAD_REQUEST" });
});

test("rejects a body that was aborted before it was read", async () => {
  read = async (req, timing) => {
    await once(req, "close").catch(() => undefined);
    return readBytes(req, MAX_BYTES, timing);
  };
  const [result] = await send(head(10), "abcde");
  client.destroy();
  await expect(result).rejects.toMatchObject({
    code: "BAD_REQUEST",
    message: "the request ended early: the client closed the connection",
  });
  expect(clock.pendingTimers).toBe(0);
});

test("the time limit for a chunk runs only while the node waits for it", async () => {
  const body = new PassThrough();
  const chunks = receivedChunks(stub(body), { readTimeoutMs: TIMEOUT_MS, clock });
  body.write("a");
  await chunks.next();
  await clock.advance(2 * TIMEOUT_MS);
  const next = chunks.next();
  await clock.advance(TIMEOUT_MS - 1);
  expect(await isPending(next)).toBe(true);
  await clock.advance(1);
  await expect(next).rejects.toMatchObject({ code: "STALLED" });
});

test("the rest of a body can be discarded after its reader has stopped", async () => {
  const body = new PassThrough();
  body.write("a");
  for await (const _chunk of receivedChunks(stub(body), { readTimeoutMs: TIMEOUT_MS, clock })) break;
  await clock.advance(0);
  expect(body.destroyed).toBe(false);
  expect(body.resume().readableFlowing).toBe(true);
});

test("a stream of chunks that breaks leaves no timer", async () => {
  const body = new PassThrough();
  const next = receivedChunks(stub(body), { readTimeoutMs: TIMEOUT_MS, clock }).next();
  body.destroy(new Error("aborted"));
  await expect(next).rejects.toMatchObject({ code: "BAD_REQUEST", message: "the upload ended early: aborted" });
  expect(clock.pendingTimers).toBe(0);
});

test("a body that was rejected leaves no listeners", async () => {
  const body = Readable.from([Buffer.alloc(10), Buffer.alloc(1)]);
  await expect(
    readInto(BufferWriter.allocate(10), stub(body), 10, { readTimeoutMs: TIMEOUT_MS, clock }),
  ).rejects.toMatchObject({
    code: "TOO_LARGE",
  });
  expect(body.listenerCount("data")).toBe(0);
});

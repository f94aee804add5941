import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { setImmediate as turn } from "node:timers/promises";
import { paced } from "../../src/backup/streams/paced.ts";
import { pooledFetch } from "../../src/backup/streams/plain-fetch.ts";
import { BufferPool, isPageAligned, releaseBuffer } from "../../src/core/memory/buffer-pool.ts";
import { copiesOf } from "../../src/replica/opened.ts";
import { listOf } from "../conformance/steps.ts";
import { streamOf } from "../support/fakes/stub.ts";

const MIB = 2 ** 20;
const BYTES = randomBytes(5 * MIB + 3);
const headOf = (length: number) => `HTTP/1.1 200 OK\r\nContent-Length: ${length}\r\n\r\n`;

let server: Server | undefined;
afterEach(() => void server?.close());

/** Fetches from a server that answers each request with `answer`. */
async function fetched(answer: (socket: Socket, request: string) => unknown, signal: AbortSignal | null = null) {
  server = createServer({ noDelay: true }, (socket) => {
    socket.on("error", () => undefined).once("data", (request) => answer(socket, String(request)));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/a?b`;
  const response = await pooledFetch(url, { headers: new Headers({ range: "bytes=1-" }), signal });
  return { response, chunks: response.body as unknown as AsyncIterable<Uint8Array> };
}

test("sends the headers, and yields the body in whole aligned buffers, which are used again", async () => {
  let sent = "";
  const { chunks } = await fetched((socket, request) => {
    sent = request;
    socket.write(headOf(12 * BYTES.length));
    for (let i = 0; i < 12; i++) socket.write(BYTES);
    socket.end("more than announced");
  });
  const [copies, shapes] = [[] as Buffer[], new Set<string>()];
  for await (const chunk of chunks) {
    await turn(); // a slow reader
    copies.push(Buffer.from(chunk));
    shapes.add(`${chunk.length} ${isPageAligned(chunk)}`);
    releaseBuffer(chunk);
  }
  expect(sent).toMatch(/^GET \/a\?b HTTP\/1.1\r\nrange: bytes=1-\r\nhost: 127.0.0.1:\d+\r\nconnection: close\r\n\r\n$/);
  expect([...shapes]).toEqual([`${MIB} true`, "36 true"]);
  expect(Buffer.concat(copies).equals(Buffer.concat(Array(12).fill(BYTES)))).toBe(true);
});

test.each(["", "body"])("reads a head that arrives byte by byte, before the body %j", async (body) => {
  const { chunks } = await fetched(async (socket) => {
    for (const letter of headOf(body.length) + body) await turn(socket.write(letter));
  });
  expect(String(Buffer.concat(await listOf(copiesOf(chunks))))).toBe(body);
});

test("yields what has arrived before it reports a body that ends early", async () => {
  const { chunks } = await fetched((socket) => socket.end(`${headOf(9)}part`));
  const iterator = copiesOf(chunks);
  expect(String(Buffer.from((await iterator.next()).value))).toBe("part");
  await expect(iterator.next()).rejects.toThrow("closed early");
});

test.each([
  [404, "HTTP/1.1 404 Not Found\r\ncontent-length: 4\r\n\r\ntext"],
  [200, "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n4\r\ntext\r\n0\r\n\r\n"],
  [200, "HTTP/1.0 200 OK\r\n\r\ntext"],
])("leaves the response %i %j to the plain client", async (status, text) => {
  const { response } = await fetched((socket) => socket.end(text));
  expect([response.status, await response.text()]).toEqual([status, "text"]);
});

test("rejects without a response, after an endless head, and when it is aborted", async () => {
  await expect(fetched((socket) => socket.end("HTTP/1.1 200"))).rejects.toThrow("closed early");
  server?.close();
  const long = `HTTP/1.1 200 OK\r\na: ${"a".repeat(MIB)}`;
  await expect(fetched((socket) => socket.end(long))).rejects.toThrow("Headers Overflow");
  server?.close();
  const stop = new AbortController();
  await expect(fetched(() => stop.abort(new Error("stopped")), stop.signal)).rejects.toThrow("stopped");
});

test("closes the connection when the reader leaves", async () => {
  const closed = Promise.withResolvers();
  const { chunks } = await fetched((socket) => {
    socket.on("close", closed.resolve).write(headOf(2 * BYTES.length));
    socket.write(BYTES);
  });
  for await (const _chunk of chunks) break;
  await closed.promise;
});

test("a rate divides a pooled buffer into pieces that are released one by one", async () => {
  const pool = new BufferPool(4, 1);
  const chunks = streamOf((pool.take() as Buffer).fill("abcd"));
  const pieces = await listOf(copiesOf(paced(chunks, { bytesPerSecond: 256, take: async () => undefined })));
  expect([pieces.map((piece) => String(Buffer.from(piece))), pool.free.length]).toEqual([["ab", "cd"], 1]);
});

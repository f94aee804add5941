import { randomBytes } from "node:crypto";
import { once } from "node:events";
import type { ServerResponse } from "node:http";
import * as tls from "node:tls";
import { type Key, keyOfBytes } from "../../../../src/core/key.ts";
import { BufferPool } from "../../../../src/core/memory/buffer-pool.ts";
import { FastPathServer, type FastPathServerOptions, fetchOf } from "../../../support/fakes/fast-path-server.ts";
import { until } from "../../../support/processes/processes.ts";
import { RawClient } from "../../../support/processes/raw-client.ts";
import { selfSigned } from "../../../support/self-signed.ts";
import { freeCount, pooledBytes } from "../../../support/storage/pooled-bytes.ts";

const ABSENT = keyOfBytes(Buffer.from("nobody has this"));
let fastPath: FastPathServer;
const started: FastPathServer[] = [];

async function serving(options?: FastPathServerOptions): Promise<FastPathServer> {
  const server = await new FastPathServer(options).start();
  started.push(server);
  return server;
}

beforeEach(async () => {
  fastPath = await serving();
});
afterEach(async () => {
  for (const server of started.splice(0)) await server.stop();
});

/** Reads that wait until the test completes them. */
function slowReads(): { readonly answers: Array<(bytes: Buffer | null) => void> } {
  const answers: Array<(bytes: Buffer | null) => void> = [];
  fastPath.read = () => new Promise((resolve) => answers.push(resolve));
  return { answers };
}

/** Returns a client whose request on the fast path waits for a read. */
async function waitingClient(): Promise<{
  client: RawClient;
  key: Key;
  bytes: Buffer;
  answer: (bytes: Buffer | null) => void;
}> {
  const { answers } = slowReads();
  const client = await fastPath.activeClient();
  const bytes = randomBytes(1_000);
  const key = keyOfBytes(bytes);
  await fastPath.sendPiece(client, fetchOf(key));
  expect(answers).toHaveLength(1);
  return { client, key, bytes, answer: answers[0] as (bytes: Buffer | null) => void };
}

describe("a fetch on the fast path", () => {
  test.each([0, 1, 4096, 65_536, 2 ** 20])(
    "of %i bytes gets the same response as from node:http, byte for byte",
    async (size) => {
      const bytes = randomBytes(size);
      const key = fastPath.add(bytes);
      const client = await RawClient.at(fastPath.port);
      const first = await client.ask(fetchOf(key));
      await client.ask(fetchOf(key));
      expect(fastPath.answered).toEqual([]);
      const later = [await client.ask(fetchOf(key)), await client.ask(fetchOf(key))];
      expect(fastPath.handled).toHaveLength(2);
      expect(fastPath.answered).toEqual(["200", "200"]);
      expect(first).toMatchObject({ status: 200, head: expect.stringMatching(/^HTTP\/1.1 200 OK\r\netag: /) });
      for (const answer of later) {
        expect(answer?.head).toBe(first?.head);
        expect(answer?.body.equals(bytes)).toBe(true);
      }
    },
  );

  test("gets a date header in the format of node:http", async () => {
    const client = await fastPath.activeClient();
    const key = fastPath.add(Buffer.from("dated"));
    client.send(fetchOf(key));
    await until("it is there", async () => client.received.includes("dated"));
    const [, date] = /\r\nDate: (.*)\r\n/.exec(client.received.toString()) as unknown as [string, string];
    expect(new Date(date).toUTCString()).toBe(date);
    expect(Math.abs(Date.parse(date) - Date.now())).toBeLessThan(5_000);
  });

  test("that needs a read is answered when the bytes are available", async () => {
    const { client, bytes, answer } = await waitingClient();
    expect(fastPath.answered).toEqual([]);
    answer(bytes);
    expect((await client.answer())?.body.equals(bytes)).toBe(true);
    expect(fastPath.handled).toEqual([]);
    expect(fastPath.answered).toEqual(["200"]);
    expect((await client.ask(fetchOf(fastPath.add(Buffer.from("next")))))?.body.toString()).toBe("next");
    expect(fastPath.handled).toEqual([]);
    expect(fastPath.answered).toEqual(["200", "200"]);
  });

  test("is passed to the handler once if its bytes cannot be read, and the next one uses the fast path again", async () => {
    const { client, answer, key } = await waitingClient();
    answer(null);
    expect(await client.answer()).toMatchObject({ status: 404 });
    expect(fastPath.handled).toEqual([`GET /file/${key}/`]);
    expect(fastPath.answered).toEqual([]);
    expect((await client.ask(fetchOf(fastPath.add(Buffer.from("next")))))?.body.toString()).toBe("next");
    expect(fastPath.handled.length).toBe(1);
    expect(fastPath.answered).toEqual(["200"]);
  });

  test("releases its buffer when the operating system has accepted the bytes", async () => {
    const { client, bytes, answer } = await waitingClient();
    const pool = new BufferPool(bytes.length, 1);
    answer(pooledBytes(pool, bytes));
    expect((await client.answer())?.body.equals(bytes)).toBe(true);
    expect(freeCount(pool)).toBe(1);
  });

  test("works on a connection that started with another request", async () => {
    const client = await RawClient.at(fastPath.port);
    await client.ask("POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 3\r\n\r\nabc");
    const key = fastPath.add(Buffer.from("it"));
    for (let i = 0; i < 4; i++) expect((await client.ask(fetchOf(key)))?.body.toString()).toBe("it");
    expect(fastPath.answered.length).toBeGreaterThanOrEqual(2);
  });

  test("gets the right response on each of many concurrent connections", async () => {
    fastPath.read = async (key) => {
      for (let turns = 0; turns < key.charCodeAt(6) % 5; turns++) await new Promise((resolve) => setImmediate(resolve));
      return disk.get(key) ?? null;
    };
    const disk = new Map<Key, Buffer>();
    const askAll = async (index: number) => {
      const client = await fastPath.activeClient();
      for (let i = 0; i < 20; i++) {
        const bytes = Buffer.from(`${index}, ${i}`.padEnd(1 + ((index * i * 997) % 30_000), "."));
        if (i % 2) disk.set(keyOfBytes(bytes), bytes);
        const key = i % 2 ? keyOfBytes(bytes) : fastPath.add(bytes);
        expect((await client.ask(fetchOf(key)))?.body.equals(bytes)).toBe(true);
      }
    };
    await Promise.all(Array.from({ length: 12 }, (_, index) => askAll(index)));
    expect(fastPath.answered.length).toBeGreaterThan(200);
  });
});

describe("while the fast path is active, the handler receives", () => {
  const KEY = keyOfBytes(Buffer.from("the first"));
  const CASES: Record<string, [text: string, answer: object]> = {
    HEAD: [`HEAD /file/${KEY}/ HTTP/1.1\r\nhost: x\r\n\r\n`, { status: 200, body: Buffer.alloc(0) }],
    "a range": [fetchOf(KEY, "range: bytes=4-8\r\n"), { status: 206, body: Buffer.from("first") }],
    "an entity tag": [fetchOf(KEY, `if-none-match: "${KEY}"\r\n`), { status: 304, body: Buffer.alloc(0) }],
    "a POST with a body": [
      `POST /file/${KEY}/ HTTP/1.1\r\nhost: x\r\ncontent-length: 4\r\n\r\nabcd`,
      { status: 200, body: Buffer.from("took 4\n") },
    ],
    "a POST in chunks": [
      "POST / HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n",
      { status: 200, body: Buffer.from("took 3\n") },
    ],
    "a fetch with a body": [fetchOf(KEY, "content-length: 2\r\n").concat("ab"), { status: 200 }],
    "an unknown header": [fetchOf(KEY, "x-unknown: a\r\n"), { status: 200, body: Buffer.from("the first") }],
    "an upgrade request": [
      fetchOf(KEY, "connection: keep-alive, upgrade\r\nupgrade: h2c\r\n"),
      { status: 200, body: Buffer.from("the first") },
    ],
    "a query": [`GET /file/${KEY}?a HTTP/1.1\r\nhost: x\r\n\r\n`, { status: 404 }],
  };

  test.each(Object.entries(CASES))("%s, and the connection stays usable", async (name, [text, answer]) => {
    const client = await fastPath.activeClient();
    expect(await client.ask(text, { isHead: name === "HEAD" })).toMatchObject(answer);
    expect(fastPath.handled.length).toBe(1);
    expect(fastPath.answered).toEqual([]);
    expect(fastPath.looked).toBe(0);
    const key = fastPath.add(Buffer.from("next"));
    for (let i = 0; i < 3; i++) expect((await client.ask(fetchOf(key)))?.body.toString()).toBe("next");
    expect(fastPath.answered.length).toBeGreaterThanOrEqual(1);
  });

  test('a fetch with "connection: close", and closes the connection', async () => {
    const client = await fastPath.activeClient();
    const answer = await client.ask(fetchOf(KEY, "connection: close\r\n"));
    expect(answer).toMatchObject({ status: 200, head: expect.stringContaining("Connection: close") });
    await client.closed;
    expect(fastPath.handled.length).toBe(1);
    expect(fastPath.answered).toEqual([]);
  });

  test("no malformed request, which is rejected", async () => {
    const client = await fastPath.activeClient();
    expect(await client.ask("nonsense\r\n\r\n")).toMatchObject({ status: 400 });
    await client.closed;
    expect(fastPath.handled).toEqual([]);
    expect(fastPath.answered).toEqual([]);
  });

  test("nothing that follows a malformed request", async () => {
    const client = await fastPath.activeClient();
    await fastPath.sendPiece(client, "nonsense\r\n\r\n");
    await fastPath.sendPiece(client, fetchOf(KEY));
    expect(await client.answer()).toMatchObject({ status: 400 });
    await client.closed;
    expect(fastPath.handled).toEqual([]);
    expect(fastPath.answered).toEqual([]);
    expect(client.received.length).toBe(0);
  });
});

describe("the fast path does not mistake for a fetch", () => {
  const FETCH = fetchOf(ABSENT);
  const LENGTH = FETCH.length;
  const CASES: Record<string, string[]> = {
    "a body": [`POST / HTTP/1.1\r\nhost: x\r\ncontent-length: ${LENGTH}\r\n\r\n`, FETCH],
    "the end of a body": [`POST / HTTP/1.1\r\nhost: x\r\ncontent-length: ${LENGTH + 3}\r\n\r\nabc`, FETCH],
    "each packet of a body": [`POST / HTTP/1.1\r\nhost: x\r\ncontent-length: ${2 * LENGTH}\r\n\r\n`, FETCH, FETCH],
    "the body of a fetch": [fetchOf(keyOfBytes(Buffer.from("the first")), `content-length: ${LENGTH}\r\n`), FETCH],
    "the beginning of a body": [`POST / HTTP/1.1\r\nhost: x\r\ncontent-length: ${LENGTH + 3}\r\n\r\n`, FETCH, "abc"],
    "a chunk": [
      `POST / HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n${LENGTH.toString(16)}\r\n`,
      FETCH,
      "\r\n0\r\n\r\n",
    ],
    "a chunk whose size arrives late": [
      "POST / HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n",
      `${LENGTH.toString(16)}\r\n`,
      FETCH,
      "\r\n0\r\n\r\n",
    ],
    "the rest of a header": ["POST / HTTP/1.1\r\nhost: x\r\nx-a: ", FETCH],
    "the rest of a request line": ["POST /", FETCH.replace("GET ", "").replace("host", "GET /a HTTP/1.1\r\nhost")],
    "header lines": ["POST / HTTP/1.1\r\nx-a: a\r\nx-b: ", FETCH],
  };

  test.each(Object.entries(CASES))("%s", async (_name, [first, ...pieces]) => {
    const client = await fastPath.activeClient();
    await fastPath.sendPiece(client, first as string);
    for (const piece of pieces) await fastPath.sendPiece(client, piece);
    const answer = await client.answer();
    expect([200, 400]).toContain(answer?.status);
    expect(fastPath.looked).toBe(0);
    expect(fastPath.answered).toEqual([]);
    expect(fastPath.handled.filter((request) => request.includes(ABSENT))).toEqual([]);
  });

  test("a body that the handler does not wait for", async () => {
    fastPath = await serving({
      handler: (req, res) => (req.method === "POST" ? res.end("early") : fastPath.answer(req, res)),
    });
    const client = await fastPath.activeClient();
    expect(
      (await client.ask(`POST / HTTP/1.1\r\nhost: x\r\ncontent-length: ${2 * LENGTH}\r\n\r\n`))?.body.toString(),
    ).toBe("early");
    await fastPath.sendPiece(client, FETCH);
    await fastPath.sendPiece(client, FETCH);
    const key = fastPath.add(Buffer.from("next"));
    expect((await client.ask(fetchOf(key)))?.body.toString()).toBe("next");
    expect(fastPath.looked).toBe(0);
    expect(fastPath.handled).toEqual(["POST /", `GET /file/${key}/`]);
  });

  test("data in place of a chunk size", async () => {
    const client = await fastPath.activeClient();
    const first = fetchOf(keyOfBytes(Buffer.from("the first")), "transfer-encoding: chunked\r\n");
    expect(await client.ask(first)).toMatchObject({ status: 200 });
    await fastPath.sendPiece(client, FETCH);
    expect(await client.answer()).toMatchObject({ status: 400 });
    expect(fastPath.looked).toBe(0);
    expect(fastPath.handled.length).toBe(1);
  });

  // node:http reports neither the error nor anything that follows.
  test("data after a request that node:http rejected", async () => {
    const client = await fastPath.activeClient();
    const first = fetchOf(keyOfBytes(Buffer.from("the first")), "connection: upgrade\r\nupgrade: h2c\r\n");
    expect(await client.ask(first)).toMatchObject({ status: 200 });
    await fastPath.sendPiece(client, "GET / HTTP/9.9\r\nhost: x\r\n\r\n");
    await fastPath.sendPiece(client, FETCH);
    await fastPath.sendPiece(client, FETCH);
    expect(fastPath.looked).toBe(0);
    expect(fastPath.handled.length).toBe(1);
  });

  // node:http does not report an error in the next request until it has read a correct one. The
  // fast path must do the same.
  test("data between an upgrade request and what node:http reads next", async () => {
    const client = await fastPath.activeClient();
    const key = keyOfBytes(Buffer.from("the first"));
    await client.ask(fetchOf(key, "connection: upgrade\r\nupgrade: h2c\r\n"));
    expect(await client.ask(fetchOf(key))).toMatchObject({ status: 200 });
    expect(fastPath.looked).toBe(0);
    expect(fastPath.handled.length).toBe(2);
    await fastPath.sendPiece(client, "GET / HTTP/9.9\r\nhost: x\r\n\r\n");
    expect(await client.answer()).toMatchObject({ status: 400 });
  });

  test("the body of the first request on a connection", async () => {
    const client = await RawClient.at(fastPath.port);
    const key = fastPath.add(Buffer.from("first"));
    client.send(fetchOf(key, `content-length: ${2 * LENGTH}\r\n`));
    await client.answer();
    await fastPath.sendPiece(client, FETCH);
    await fastPath.sendPiece(client, FETCH);
    expect((await client.ask(fetchOf(key)))?.body.toString()).toBe("first");
    expect(fastPath.looked).toBe(0);
    expect(fastPath.handled.length).toBe(2);
  });
});

describe("responses are sent in the order of the requests for", () => {
  const SLOW = "GET /slow HTTP/1.1\r\nhost: x\r\n\r\n";

  test("a fetch after a slow one, in a separate packet", async () => {
    const slow: ServerResponse[] = [];
    fastPath = await serving({
      handler: (req, res) => (req.url === "/slow" ? slow.push(res) : fastPath.answer(req, res)),
    });
    const client = await fastPath.activeClient();
    const key = fastPath.add(Buffer.from("fast"));
    await fastPath.sendPiece(client, SLOW);
    await fastPath.sendPiece(client, fetchOf(key));
    expect(slow.length).toBe(1);
    expect(fastPath.looked).toBe(0);
    expect(fastPath.handled).toEqual(["GET /slow"]);
    slow[0]?.end("slow");
    // It is chunked because it has no length.
    await until("both responses have arrived", async () => client.received.includes("fast"));
    expect(client.received.indexOf("slow")).toBeLessThan(client.received.indexOf("fast"));
    expect(fastPath.looked).toBe(0);
    expect(fastPath.handled).toEqual(["GET /slow", `GET /file/${key}/`]);
  });

  test("a fetch after a request that node:http has answered half-way", async () => {
    const slow: ServerResponse[] = [];
    fastPath = await serving({
      handler: (req, res) => (req.url === "/slow" ? slow.push(res) : fastPath.answer(req, res)),
    });
    const client = await fastPath.activeClient();
    const key = fastPath.add(Buffer.from("fast"));
    await fastPath.sendPiece(client, SLOW);
    slow[0]?.writeHead(200, { "content-length": 8 }).write("half");
    await until("half of the request has arrived", async () => client.received.includes("half"));
    await fastPath.sendPiece(client, fetchOf(key));
    slow[0]?.end("half");
    expect((await client.answer())?.body.toString()).toBe("halfhalf");
    expect((await client.answer())?.body.toString()).toBe("fast");
    expect(fastPath.looked).toBe(0);
  });

  test.each(["HEAD", "GET"])("%s after a fetch that waits for its read", async (method) => {
    const { client, key, bytes, answer } = await waitingClient();
    fastPath.blobs.set(key, bytes); // for the handler, which is called instead of the read
    await fastPath.sendPiece(client, fetchOf(fastPath.add(Buffer.from("second"))).replace("GET", method));
    expect(fastPath.handled[0]).toBe(`GET /file/${key}/`);
    const pool = new BufferPool(bytes.length, 1);
    answer(pooledBytes(pool, "late"));
    expect((await client.answer())?.body.equals(bytes)).toBe(true);
    expect(await client.answer({ isHead: method === "HEAD" })).toMatchObject({ status: 200 });
    expect(fastPath.handled.length).toBe(2);
    expect(fastPath.answered).toEqual([]);
    expect(client.received.length).toBe(0);
    await until("the late buffer is released", async () => pool.take() !== null);
  });

  test("a fetch whose client closes its side before the read completes", async () => {
    const { client, key, bytes } = await waitingClient();
    fastPath.blobs.set(key, bytes); // for the handler, which responds instead of the read
    client.socket.end();
    expect((await client.answer())?.body.equals(bytes)).toBe(true);
    await client.closed;
  });

  test("an incomplete request after a fetch that waits for its read, completed later", async () => {
    const { client, key, bytes, answer } = await waitingClient();
    fastPath.blobs.set(key, bytes);
    const second = fetchOf(fastPath.add(Buffer.from("second")));
    await fastPath.sendPiece(client, second.slice(0, 20));
    answer(bytes);
    expect((await client.answer())?.body.equals(bytes)).toBe(true);
    await fastPath.sendPiece(client, second.slice(20));
    expect((await client.answer())?.body.toString()).toBe("second");
    expect(fastPath.answered).toEqual([]);
  });

  test("many requests in one packet, and one more that arrives during their responses", async () => {
    const client = await fastPath.activeClient();
    const keys = Array.from({ length: 20 }, (_, i) => fastPath.add(Buffer.from(`number ${i}`)));
    client.send(
      keys
        .slice(0, -1)
        .map((key) => fetchOf(key))
        .join(""),
    );
    client.send(fetchOf(keys.at(-1) as Key));
    for (let i = 0; i < 20; i++) expect((await client.answer())?.body.toString()).toBe(`number ${i}`);
  });
});

test("the fast path also works over TLS", async () => {
  fastPath = await serving({ tls: selfSigned() });
  const socket = tls.connect({ host: "127.0.0.1", port: fastPath.port, rejectUnauthorized: false });
  await once(socket, "secureConnect");
  const client = new RawClient(socket);
  const bytes = [randomBytes(2 ** 20), randomBytes(70_000)] as const;
  fastPath.read = async () => bytes[1];
  const first = await client.ask(fetchOf(fastPath.add(bytes[0])));
  await client.ask(fetchOf(keyOfBytes(bytes[0])));
  for (let i = 0; i < 3; i++) {
    const answer = await client.ask(fetchOf(keyOfBytes(bytes[0])));
    expect(answer?.head).toBe(first?.head);
    expect(answer?.body.equals(bytes[0])).toBe(true);
    expect((await client.ask(fetchOf(keyOfBytes(bytes[1]))))?.body.equals(bytes[1])).toBe(true);
  }
  expect(fastPath.handled.length).toBe(2);
  expect(fastPath.answered).toEqual(Array(6).fill("200"));
  socket.destroy();
});

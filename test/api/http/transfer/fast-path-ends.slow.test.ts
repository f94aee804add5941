import { randomBytes } from "node:crypto";
import type { ServerResponse } from "node:http";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { FastPathSource } from "../../../../src/api/http/transfer/fast-path.ts";
import { FastPath } from "../../../../src/api/http/transfer/fast-path.ts";
import { SystemClock } from "../../../../src/core/async/clock.ts";
import { type Key, keyOfBytes } from "../../../../src/core/key.ts";
import { STOP_TIMEOUT_MS } from "../../../../src/core/limits.ts";
import { BufferPool } from "../../../../src/core/memory/buffer-pool.ts";
import { FastPathServer, type FastPathServerOptions, fetchOf } from "../../../support/fakes/fast-path-server.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { until } from "../../../support/processes/processes.ts";
import { RawClient } from "../../../support/processes/raw-client.ts";
import { freeCount, pooledBytes } from "../../../support/storage/pooled-bytes.ts";

/** Longer than the pauses of this process on a busy machine. */
const STALL_MS = 400;
/** Shorter than the timeout of an idle connection. */
const PATIENCE_MS = 5_000;
/** Far more than the operating system accepts in one call. */
const LARGE_BYTES = 16 * 2 ** 20;
const started: FastPathServer[] = [];
beforeAll(() => {
  BufferPool.erasesReleased = false; // responses are compared with buffers that were sent
});
afterEach(async () => {
  for (const server of started.splice(0)) await server.stop();
});

async function serving(options?: FastPathServerOptions): Promise<FastPathServer> {
  const fastPath = await new FastPathServer(options).start();
  started.push(fastPath);
  return fastPath;
}

/** Stores a blob in a pooled buffer, which must be free after the fast path has sent it. */
function pooled(fastPath: FastPathServer, sizeBytes = LARGE_BYTES): { pool: BufferPool; key: Key; bytes: Buffer } {
  const pool = new BufferPool(sizeBytes, 1);
  const bytes = pooledBytes(pool, randomBytes(sizeBytes));
  return { pool, key: fastPath.add(bytes), bytes };
}

/** Returns a client that reads nothing of a large response from the fast path. */
async function stalledClient(fastPath: FastPathServer) {
  const large = pooled(fastPath);
  const client = await fastPath.activeClient();
  client.socket.pause();
  await fastPath.sendPiece(client, fetchOf(large.key));
  expect(fastPath.looked).toBe(1);
  expect(fastPath.answered).toEqual([]);
  expect(fastPath.handled).toEqual([]);
  expect(fastPath.endOf(client).writableLength).toBeGreaterThan(0);
  return { client, ...large };
}

/**
 * Returns a client that reads nothing of a large response, from the fast path or not, and then
 * sends another request.
 */
async function stalledAndAsking(hasFastPath: boolean, requestFor: (server: FastPathServer) => string) {
  const fastPath = await serving({
    hasFastPath,
    stallMs: STALL_MS,
    handler: (req, res) => (req.url === "/small" ? void res.end("small") : fastPath.answer(req, res)),
  });
  const { key } = pooled(fastPath);
  const text = requestFor(fastPath);
  const client = await fastPath.activeClient();
  client.socket.pause();
  await fastPath.sendPiece(client, fetchOf(key));
  await until("the response is being sent", async () => fastPath.endOf(client).writableLength > 0);
  await fastPath.sendPiece(client, text);
  return { fastPath, client };
}

/** Reads one MiB at a time. The operating system reports much less to the server. */
function readSlowly({ socket }: RawClient, everyMs: number): () => void {
  let allowed = 0;
  const onData = () => void (socket.bytesRead >= allowed && socket.pause());
  const timer = setInterval(() => {
    allowed = socket.bytesRead + 2 ** 20;
    socket.resume();
  }, everyMs);
  socket.on("data", onData);
  return () => {
    clearInterval(timer);
    socket.off("data", onData).resume();
  };
}

describe("a client that disconnects while its request waits for a read", () => {
  test("is counted as aborted, and its buffer is released", async () => {
    const fastPath = await serving();
    let answer: (bytes: Buffer | null) => void = () => undefined;
    fastPath.read = () => new Promise((resolve) => (answer = resolve));
    const client = await fastPath.activeClient();
    const { pool, bytes } = pooled(fastPath, 1_000);
    await fastPath.sendPiece(client, fetchOf(keyOfBytes(Buffer.from("elsewhere"))));
    const end = fastPath.endOf(client);
    client.socket.resetAndDestroy();
    await until("the server has noticed the disconnection", async () => !end.writable);
    answer(bytes);
    await until("the request is counted", async () => fastPath.answered.length > 0);
    expect(fastPath.answered).toEqual(["cut"]);
    expect(fastPath.handled).toEqual([]);
    expect(client.received.length).toBe(0);
    expect(freeCount(pool)).toBe(1);
    await client.closed;
  });

  test("is counted as aborted even if the blob was not found", async () => {
    const fastPath = await serving();
    let answer: (bytes: Buffer | null) => void = () => undefined;
    fastPath.read = () => new Promise((resolve) => (answer = resolve));
    const client = await fastPath.activeClient();
    await fastPath.sendPiece(client, fetchOf(keyOfBytes(Buffer.from("elsewhere"))));
    const end = fastPath.endOf(client);
    client.socket.resetAndDestroy();
    await until("the server has noticed the disconnection", async () => !end.writable);
    answer(null);
    await until("the request is counted", async () => fastPath.answered.length > 0);
    expect(fastPath.answered).toEqual(["cut"]);
    expect(fastPath.handled).toEqual([]);
  });
});

describe("a client that does not read its response", () => {
  test("is disconnected after the timeout and counted as aborted", async () => {
    const fastPath = await serving({ stallMs: STALL_MS });
    const begunMs = performance.now();
    const { client, pool } = await stalledClient(fastPath);
    expect(pool.take()).toBeNull();
    await until("the client is disconnected", async () => fastPath.endOf(client).destroyed, PATIENCE_MS);
    expect(performance.now() - begunMs).toBeGreaterThan(STALL_MS / 2);
    await until("the request is counted", async () => fastPath.answered.length > 0);
    expect(fastPath.answered).toEqual(["cut"]);
    expect(fastPath.handled).toEqual([]);
    expect(freeCount(pool)).toBe(1);
    client.socket.destroy();
  });

  test.each([
    ["with node:http alone", false],
    ["with the fast path", true],
  ])("is disconnected even if it continues to send requests: %s", async (_name, hasFastPath) => {
    const { client, fastPath } = await stalledAndAsking(hasFastPath, () => "GET /small HTTP/1.1\r\nhost: x\r\n\r\n");
    await until("the client is disconnected", async () => fastPath.endOf(client).destroyed, PATIENCE_MS);
    client.socket.destroy();
  });

  test.each([
    ["with node:http alone", false],
    ["with the fast path", true],
  ])(
    "is disconnected even if it reads the first of two responses, but not the second: %s",
    async (_name, hasFastPath) => {
      // Linux gives a client that has read fast a receive buffer of up to 32 MiB.
      const { client, fastPath } = await stalledAndAsking(hasFastPath, (server) => {
        return fetchOf(pooled(server, 3 * LARGE_BYTES).key);
      });
      // Reads until the first response is complete, and a little more, which proves it.
      const onData = () => void (client.socket.bytesRead > LARGE_BYTES + 2 ** 20 && client.socket.pause());
      client.socket.on("data", onData).resume();
      await until("the client has the first response", async () => client.socket.isPaused());
      await until("the client is disconnected", async () => fastPath.endOf(client).destroyed, PATIENCE_MS);
      client.socket.destroy();
    },
  );

  test("causes one response to be prepared, not one for each of its requests", async () => {
    const fastPath = await serving();
    const { client, key } = await stalledClient(fastPath);
    for (let i = 0; i < 20; i++) client.send(fetchOf(key));
    await sleep(50); // whether or not the server accepts them
    expect(fastPath.looked).toBe(1);
    expect(fastPath.endOf(client).writableLength).toBeLessThan(3 * LARGE_BYTES);
    client.socket.destroy();
    await until("the request is counted", async () => fastPath.answered.length > 0);
    expect(fastPath.answered).toEqual(["cut"]);
  });

  test("receives everything and stays connected if it reads slowly but steadily", async () => {
    const stallMs = 2 * STALL_MS;
    const fastPath = await serving({ stallMs });
    const { client, bytes } = await stalledClient(fastPath);
    const begunMs = performance.now();
    const cancel = readSlowly(client, stallMs / 6);
    const answer = await client.answer();
    cancel();
    expect(answer?.body.equals(bytes)).toBe(true);
    expect(performance.now() - begunMs).toBeGreaterThan(2 * stallMs);
    await sleep(2 * stallMs); // an idle connection is not a stalled one
    const key = fastPath.add(Buffer.from("next"));
    expect((await client.ask(fetchOf(key)))?.body.toString()).toBe("next");
    expect(fastPath.answered).toEqual(["200", "200"]);
    expect(fastPath.handled).toEqual([]);
  });

  test("receives the responses to later requests after it", async () => {
    const fastPath = await serving();
    const { client, key, bytes } = await stalledClient(fastPath);
    const small = fastPath.add(Buffer.from("small"));
    await fastPath.sendPiece(client, fetchOf(small));
    await fastPath.sendPiece(client, fetchOf(key));
    client.socket.resume();
    expect((await client.answer())?.body.equals(bytes)).toBe(true);
    expect((await client.answer())?.body.toString()).toBe("small");
    expect((await client.answer())?.body.equals(bytes)).toBe(true);
    expect(fastPath.handled.length + fastPath.answered.length).toBe(3);
  });
});

describe("the timeout that a handler sets for its response applies even after a response of the fast path:", () => {
  test.each([
    ["with node:http alone", false],
    ["with the fast path", true],
  ])("%s", async (_name, hasFastPath) => {
    const { end } = await stalledAndHeld(hasFastPath, (res) => void res.setTimeout(50, () => res.destroy()));
    await until("the client is disconnected", async () => end.destroyed, PATIENCE_MS);
  });

  async function stalledAndHeld(hasFastPath: boolean, onHeld: (res: ServerResponse) => void) {
    const fastPath = await serving({
      hasFastPath,
      handler: (req, res) => (req.url === "/held" ? onHeld(res) : fastPath.answer(req, res)),
    });
    const { key } = pooled(fastPath);
    const client = await fastPath.activeClient();
    client.socket.pause();
    const end = fastPath.endOf(client);
    await fastPath.sendPiece(client, fetchOf(key));
    await until("the response is being sent", async () => end.writableLength > 0);
    const held = fastPath.sendPiece(client, "GET /held HTTP/1.1\r\nhost: x\r\n\r\n");
    // so that it arrives before the first response was sent
    await new Promise((resolve) => setImmediate(resolve));
    client.socket.resume();
    expect((await client.answer())?.body).toHaveLength(LARGE_BYTES);
    await held;
    await until("the request has arrived", async () => fastPath.handled.includes("GET /held"));
    return { end };
  }
});

describe("a server that shuts down", () => {
  /** The timeout that closes all connections never comes, so a stop ends only if they close by themselves. */
  class NoStopTimeout extends SystemClock {
    override timer(ms: number, then: () => void): () => void {
      return ms === STOP_TIMEOUT_MS ? () => undefined : super.timer(ms, then);
    }
  }
  const clock = new NoStopTimeout();

  test("sends the rest of a response, then closes the connection", async () => {
    const fastPath = await serving({ clock });
    const { client, bytes } = await stalledClient(fastPath);
    const stopped = fastPath.server.stop();
    await sleep(100); // Node.js has checked for idle connections by now
    expect(fastPath.endOf(client).destroyed).toBe(false);
    client.socket.resume();
    expect((await client.answer())?.body.equals(bytes)).toBe(true);
    await client.closed;
    await stopped;
    expect(fastPath.answered).toEqual(["200"]);
  });

  test("answers requests that wait for a read, then closes the connection", async () => {
    const fastPath = await serving({ clock });
    const bytes = randomBytes(1_000);
    let answer: (bytes: Buffer | null) => void = () => undefined;
    fastPath.read = () => new Promise((resolve) => (answer = resolve));
    const client = await fastPath.activeClient();
    await fastPath.sendPiece(client, fetchOf(keyOfBytes(bytes)));
    fastPath.add(bytes);
    const stopped = fastPath.server.stop();
    expect(await client.answer()).toMatchObject({ status: 200, head: expect.stringContaining("Connection: close") });
    answer(bytes); // too late, because the handler has answered
    await client.closed;
    expect(client.received).toHaveLength(0);
    await stopped;
    expect(fastPath.answered).toEqual([]);
    expect(fastPath.handled).toEqual([`GET /file/${keyOfBytes(bytes)}/`]);
  });

  test("sends the rest of one response and answers waiting requests on another connection", async () => {
    const fastPath = await serving({ clock });
    const { client, bytes } = await stalledClient(fastPath);
    fastPath.read = () => new Promise(() => undefined);
    const other = await RawClient.at(fastPath.port);
    const key = fastPath.add(Buffer.from("it"));
    for (let i = 0; i < 2; i++) await other.ask(fetchOf(key));
    fastPath.blobs.delete(key);
    await fastPath.sendPiece(other, fetchOf(key));
    fastPath.blobs.set(key, Buffer.from("it"));
    const stopped = fastPath.server.stop();
    expect((await other.answer())?.body.toString()).toBe("it");
    await other.closed;
    client.socket.resume();
    expect((await client.answer())?.body.equals(bytes)).toBe(true);
    await client.closed;
    await stopped;
  });

  test("accepts no new connection while it sends the rest of a response", async () => {
    const fastPath = await serving({ clock });
    const { client } = await stalledClient(fastPath);
    const stopped = fastPath.server.stop();
    const late = new RawClient(connect(fastPath.port, "127.0.0.1"));
    const taken = new Promise((resolve) => late.socket.once("connect", () => resolve("taken")));
    const outcome = await Promise.race([late.closed.then(() => "refused"), taken]);
    late.socket.destroy();
    client.socket.resume();
    await client.answer();
    await stopped;
    expect(outcome).toBe("refused");
  });

  test("stops using the fast path, and closes a connection that continues to send requests", async () => {
    const fastPath = await serving({ clock });
    const { client: stalled } = await stalledClient(fastPath);
    const client = await RawClient.at(fastPath.port);
    const key = fastPath.add(Buffer.from("it"));
    for (let i = 0; i < 2; i++) await client.ask(fetchOf(key));
    const looked = fastPath.looked;
    const stopped = fastPath.server.stop();
    expect((await client.ask(fetchOf(key)))?.head).toContain("Connection: close");
    expect(fastPath.looked).toBe(looked);
    await client.closed;
    stalled.socket.resume();
    await stalled.answer();
    await stopped;
  });
});

test("a connection that only the fast path has used for a long time stays open", async () => {
  const fastPath = await serving({ headTimeoutMs: 200 });
  const client = await fastPath.activeClient();
  const key = fastPath.add(Buffer.from("it"));
  const begunMs = performance.now();
  while (performance.now() - begunMs < 600) {
    expect((await client.ask(fetchOf(key)))?.body.toString()).toBe("it");
    await sleep(50);
  }
  expect(fastPath.handled).toEqual([]);
});

// Without `headTimeoutMs`, Node.js would answer after a minute, which is longer than this test may take.
test("an incomplete request header times out, even on a connection that the fast path has used", async () => {
  const fastPath = await serving({ headTimeoutMs: 200 });
  const client = await fastPath.activeClient();
  expect((await client.ask(fetchOf(fastPath.add(Buffer.from("it")))))?.body.toString()).toBe("it");
  expect(await client.ask("GET /file/")).toMatchObject({ status: 408 });
  await client.closed;
}, 60_000);

test("writes each response in one system call, with the current date, and reports its duration", () => {
  let nowMs = 0;
  const calls: unknown[] = [];
  const blobs = stub<FastPathSource>({ answered: (...report: unknown[]) => void calls.push(report) });
  const clock = { nowMs: () => nowMs, wallMs: () => Date.UTC(2020, 0, 1) + nowMs };
  const fastPath = new FastPath({ blobs, clock, keepAliveMs: 5_000, stallMs: STALL_MS });
  const socket = stub<Socket>({
    cork: () => void calls.push("cork"),
    write: (data: unknown) => calls.push(String(data).replace(/.*Date: /s, "")) > 0,
    uncork: () => void calls.push("uncork"),
    writableLength: 0,
  });
  const bytes = Buffer.from("body");
  for (nowMs of [999, 1_000]) fastPath.send(socket, { key: keyOfBytes(bytes), begunMs: 500 }, bytes);
  const rest = "GMT\r\nConnection: keep-alive\r\nKeep-Alive: timeout=5\r\n\r\n";
  expect(calls).toEqual([
    ...["cork", `Wed, 01 Jan 2020 00:00:00 ${rest}`, "body", "uncork", ["200", 0.499]],
    ...["cork", `Wed, 01 Jan 2020 00:00:01 ${rest}`, "body", "uncork", ["200", 0.5]],
  ]);
});

test.each([
  [2_048, "at the socket", ["200"]],
  [2_049, "by node:http", []],
])("a request of %i bytes is answered %s", async (sizeBytes, _, answered) => {
  const fastPath = await serving();
  const start = `${fetchOf(fastPath.add(Buffer.from("body"))).slice(0, -2)}User-Agent: `;
  const client = await fastPath.activeClient();
  await fastPath.sendPiece(client, `${start.padEnd(sizeBytes - 4, "x")}\r\n\r\n`);
  expect(fastPath.answered).toEqual(answered);
  expect(fastPath.handled.length).toEqual(1 - answered.length);
});

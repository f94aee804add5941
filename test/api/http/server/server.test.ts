import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import * as http from "node:http";
import * as https from "node:https";
import { type AddressInfo, connect, Server } from "node:net";
import * as tls from "node:tls";
import type { ServerOptions } from "../../../../src/api/http/server/server.ts";
import { HttpServer } from "../../../../src/api/http/server/server.ts";
import { SystemClock } from "../../../../src/core/async/clock.ts";
import { MIB, STOP_TIMEOUT_MS } from "../../../../src/core/limits.ts";
import { silentLogger } from "../../../../src/core/log.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { isPending } from "../../../support/fakes/stub.ts";
import { RawClient } from "../../../support/processes/raw-client.ts";
import { selfSigned } from "../../../support/self-signed.ts";

const AT = { host: "127.0.0.1", rejectUnauthorized: false };

/** Connects without sending a request, over TCP, or over TLS after the handshake. */
const SILENT = {
  http: async (port: number) => {
    const socket = connect(port, AT.host);
    await once(socket, "connect");
    return socket;
  },
  https: async (port: number) => {
    const socket = tls.connect({ ...AT, port });
    await once(socket, "secureConnect");
    return socket;
  },
};

/** The time after which a stop closes all connections never comes. */
class StopClock extends SystemClock {
  looks = 0;

  override timer(ms: number, then: () => void): () => void {
    if (ms === STOP_TIMEOUT_MS) return () => undefined;
    this.looks++; // for connections that became idle
    return super.timer(1, then);
  }
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((done) => setTimeout(done, 1));
}

describe.each(["http", "https"] as const)("a server that shuts down (%s)", (protocol) => {
  const pair = protocol === "https" ? selfSigned() : undefined;

  async function serving(handler: RequestListener) {
    const clock = new StopClock();
    const server = new HttpServer({
      log: silentLogger(),
      handler,
      host: AT.host,
      port: 0,
      headTimeoutMs: 30_000,
      clock,
      tls: pair,
    });
    return { server, clock, port: await server.start() };
  }

  test("completes active requests and closes their connections, even if the client would keep them open", async () => {
    let finish: () => void = () => undefined;
    const arrived = Promise.withResolvers<void>();
    const { server, clock, port } = await serving((_req, res) => {
      finish = () => void res.end("whole");
      arrived.resolve();
    });
    const client = protocol === "http" ? http : https;
    const agent = new client.Agent({ keepAlive: true });
    const answer = once(client.get({ ...AT, port, agent }), "response") as Promise<[IncomingMessage]>;
    await arrived.promise;
    const stopped = server.stop();
    await until(() => clock.looks > 3);
    finish();
    const [response] = await answer;
    expect(Buffer.concat(await response.toArray()).toString()).toBe("whole");
    await stopped;
    agent.destroy();
  });

  test("sends all of a response that has ended, but that its client has not read yet", async () => {
    const body = Buffer.alloc(32 * MIB); // more than the system buffers
    const { server, clock, port } = await serving((_req, res) => void res.end(body));
    const client = protocol === "http" ? http : https;
    const [response] = (await once(client.get({ ...AT, port }), "response")) as [IncomingMessage];
    const stopped = server.stop();
    await until(() => clock.looks > 3);
    expect(Buffer.concat(await response.toArray()).length).toBe(body.length);
    await stopped;
  });

  test("closes an idle connection at once, although another has not read its response", async () => {
    const body = Buffer.alloc(32 * MIB);
    const { server, port } = await serving((req, res) => void res.end(req.url === "/large" ? body : ""));
    const client = protocol === "http" ? http : https;
    const agent = new client.Agent({ keepAlive: true });
    const [small] = (await once(client.get({ ...AT, port, agent }), "response")) as [IncomingMessage];
    const closed = once(small.socket, "close");
    await small.toArray();
    const [large] = (await once(client.get({ ...AT, port, path: "/large" }), "response")) as [IncomingMessage];
    const stopped = server.stop();
    await closed;
    expect(Buffer.concat(await large.toArray()).length).toBe(body.length);
    await stopped;
  });

  test("does not wait for a connection without a request", async () => {
    const { server, port } = await serving((_req, res) => void res.end());
    const silent = await SILENT[protocol](port);
    await until(() => (server as unknown as { sockets: Set<unknown> }).sockets.size > 0); // it is accepted
    await server.stop();
    silent.destroy();
  });
});

test("a client that closes its side after the request still receives the response", async () => {
  const handler: RequestListener = (_req, res) => void setImmediate(() => res.end("a response"));
  const options = { handler, host: AT.host, port: 0, headTimeoutMs: 30_000, clock: new SystemClock(), tls: undefined };
  const server = new HttpServer({ ...options, log: silentLogger() });
  const socket = connect(await server.start(), AT.host);
  socket.end("GET / HTTP/1.1\r\nhost: x\r\n\r\n");
  expect(Buffer.concat(await socket.toArray()).toString()).toContain("a response");
  await server.stop();
});

test("new connections get a renewed certificate", async () => {
  const options = { handler: () => undefined, host: AT.host, port: 0, headTimeoutMs: 30_000, clock: new StopClock() };
  const server = new HttpServer({ log: silentLogger(), ...options, tls: selfSigned("one") });
  const port = await server.start();
  const nameAt = async () => {
    const socket = await SILENT.https(port);
    const { subject } = socket.getPeerCertificate();
    socket.destroy();
    return subject.CN;
  };
  expect(await nameAt()).toBe("one");
  server.renew(selfSigned("other"));
  expect(await nameAt()).toBe("other");
  await server.stop();
});

describe("a server with a manual clock", () => {
  const GET = "GET / HTTP/1.1\r\nhost: x\r\n\r\n";

  async function started(more: Partial<ServerOptions> = {}) {
    const clock = new ManualClock();
    const onStop = jest.fn();
    const responses: ServerResponse[] = [];
    const handler: RequestListener = (_req, res) => void responses.push(res);
    const server = new HttpServer({
      log: silentLogger(),
      handler,
      host: AT.host,
      port: 0,
      headTimeoutMs: 30_000,
      clock,
      tls: undefined,
      onStop,
      ...more,
    });
    const port = await server.start();
    const arrived = async () => {
      await until(() => responses.length > 0);
      return responses.shift() as ServerResponse;
    };
    return { server, clock, onStop, port, arrived, client: await RawClient.at(port) };
  }

  test("cuts a response 10 s after the stop began", async () => {
    const { server, clock, onStop, arrived, client } = await started();
    client.send(GET);
    await arrived();
    const stopped = server.stop();
    await clock.advance(9_999);
    expect(await isPending(stopped)).toBe(true);
    expect(onStop.mock.calls.length).toBe(1);
    await clock.advance(1);
    await stopped;
    expect(await client.answer()).toBeNull();
    expect(clock.pendingTimers).toBe(0);
  });

  test("keeps a connection for 130 s, but not for a request that begins during the stop", async () => {
    const { server, clock, arrived, client } = await started();
    client.send(GET + GET);
    const first = await arrived();
    const stopped = server.stop();
    await clock.advance(0);
    first.end();
    (await arrived()).end();
    expect((await client.answer())?.head).toContain("Keep-Alive: timeout=130\r\n");
    expect((await client.answer())?.head).toContain("Connection: close\r\n");
    await stopped;
    expect(clock.pendingTimers).toBe(0);
  });

  test("closes a connection within 50 ms if it becomes idle during the stop", async () => {
    const { server, clock, arrived, client } = await started();
    client.send(GET);
    const response = await arrived();
    const stopped = server.stop();
    await clock.advance(0);
    response.end();
    await client.answer();
    await clock.advance(50);
    expect(response.req.socket.destroyed).toBe(true);
    await stopped;
  });

  test.each([
    [400, "nonsense\r\n\r\n"],
    [431, `GET / HTTP/1.1\r\na: ${"x".repeat(17_000)}\r\n\r\n`],
  ])("answers a malformed request with %i, and gives the client a second to read that", async (status, text) => {
    const { server, clock, arrived, client } = await started();
    client.socket.allowHalfOpen = true;
    client.send(GET);
    const { socket } = (await arrived()).end().req;
    await client.answer();
    expect((await client.ask(text))?.status).toBe(status);
    await clock.advance(999);
    expect(socket.destroyed).toBe(false);
    await clock.advance(1);
    expect(socket.destroyed).toBe(true);
    client.socket.destroy();
    await server.stop();
  });

  // Without `headTimeoutMs`, Node.js would answer after a minute, which is longer than this test may take.
  test("answers with 408 if the headers never end", async () => {
    const { server, client } = await started({ headTimeoutMs: 10 });
    expect((await client.ask("GET / HTTP/1.1\r\n"))?.status).toBe(408);
    await server.stop();
  }, 60_000);

  test.each(["data", "readable"])("asks once for the body when the handler listens for %s", async (event) => {
    const { server, arrived, client } = await started();
    client.send("PUT / HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 1\r\nexpect: 100-continue\r\n\r\n");
    const response = await arrived();
    response.req.on(event, jest.fn()).on(event, jest.fn());
    response.end();
    expect((await client.answer())?.status).toBe(100);
    expect((await client.answer())?.status).toBe(200);
    await server.stop();
  });

  test("names the setting of a port that is in use, and frees the port when it stops", async () => {
    const { server, port } = await started();
    await expect(started({ port, portSetting: "CASK_S3_API_PORT" })).rejects.toMatchObject({
      code: "BAD_CONFIG",
      message: expect.stringContaining("(another process uses this port; set CASK_S3_API_PORT)"),
      cause: { code: "EADDRINUSE" },
    });
    await server.stop();
    await (await started({ port })).server.stop();
  });
});

if (process.platform !== "linux") console.log("server: several accept queues are skipped, they need Linux");
(process.platform === "linux" ? test : test.skip)(
  "16 queues share the limit for connections, and a long request has no time limit",
  async () => {
    const listen = jest.spyOn(Server.prototype, "listen");
    const server = new HttpServer({
      log: silentLogger(),
      handler: jest.fn(),
      host: AT.host,
      port: 0,
      headTimeoutMs: 30_000,
      clock: new ManualClock(),
      tls: undefined,
    });
    await server.start();
    const queues = (listen.mock.contexts as Server[]).filter(({ listening }) => listening);
    listen.mockRestore();
    await server.stop();
    const openFiles = Number(/open files +(\d+)/.exec(readFileSync("/proc/self/limits", "utf8"))?.[1]);
    const maxConnections = Math.ceil(Math.min(10_000, Math.floor(openFiles / 2)) / 16);
    expect(queues).toMatchObject(Array(16).fill({ maxConnections, noDelay: true, listening: false }));
    expect(queues[0]).toMatchObject({ requestTimeout: 0, connectionsCheckingInterval: 5_000 });
  },
);

test("a server with a certificate serves a private connection without TLS", async () => {
  const handler: RequestListener = (_request, response) => response.end("served");
  const options = { handler, host: AT.host, port: 0, headTimeoutMs: 30_000, clock: new SystemClock() };
  const server = new HttpServer({ log: silentLogger(), ...options, tls: selfSigned() });
  const entrance = new Server((socket) => server.adoptPrivate(socket));
  await server.start();
  await once(entrance.listen(0, AT.host), "listening");
  try {
    const response = await fetch(`http://${AT.host}:${(entrance.address() as AddressInfo).port}/`);
    expect(await response.text()).toBe("served");
  } finally {
    entrance.close();
    await server.stop();
  }
});

test("over TLS, an upload may arrive before the last response has drained", async () => {
  const handler: RequestListener = async (req, res) => {
    if (req.method === "PUT") return void res.end(`got ${Buffer.concat(await req.toArray()).length}`);
    res.end(Buffer.alloc(2 ** 24));
    socket.write(
      `PUT / HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 40000\r\n\r\n${"x".repeat(40_000)}`,
    );
  };
  const options = { handler, host: AT.host, port: 0, headTimeoutMs: 30_000, clock: new StopClock() };
  const server = new HttpServer({ log: silentLogger(), ...options, tls: selfSigned() });
  const socket = await SILENT.https(await server.start());
  socket.write("GET / HTTP/1.1\r\nhost: x\r\n\r\n");
  const received = Buffer.concat(await socket.toArray());
  await server.stop();
  expect(received.subarray(-9).toString()).toBe("got 40000");
});

test("over TLS, a client that pipelines without reading is not read either", async () => {
  const request = "GET / HTTP/1.1\r\nhost: x\r\n\r\n";
  const isPaused = Promise.withResolvers<boolean>();
  const handler: RequestListener = (req, res) => {
    res.end(Buffer.alloc(2 ** 24));
    req.socket.once("pause", () => setImmediate(() => isPaused.resolve(req.socket.isPaused())));
    socket.write(request.repeat(2));
  };
  const tls = selfSigned();
  const server = new HttpServer({
    log: silentLogger(),
    handler,
    tls,
    host: AT.host,
    port: 0,
    headTimeoutMs: 30_000,
    clock: new StopClock(),
  });
  const socket = await SILENT.https(await server.start());
  socket.write(request);
  await isPaused.promise;
  socket.destroy();
  await server.stop();
  expect(await isPaused.promise).toBe(true);
});

test("connections above the limit are dropped, which the log says once a minute", async () => {
  const listen = jest.spyOn(Server.prototype, "listen");
  const log = { warn: jest.fn() };
  const clock = new ManualClock();
  const server = new HttpServer({
    log,
    clock,
    handler: jest.fn(),
    host: AT.host,
    port: 0,
    headTimeoutMs: 30_000,
    tls: undefined,
  });
  const port = await server.start();
  for (const queue of listen.mock.contexts as Server[]) queue.maxConnections = 0;
  listen.mockRestore();
  const beDropped = () => once(connect(port, AT.host).resume(), "close").catch(() => undefined);
  for (let count = 0; count < 5; count++) await beDropped();
  expect(log.warn.mock.calls).toEqual([
    [{ from: AT.host }, expect.stringMatching(/connections are dropped.*CASK_PORT/)],
  ]);
  await clock.advance(60_000);
  await beDropped();
  expect(log.warn).toHaveBeenCalledTimes(2);
  await server.stop();
});

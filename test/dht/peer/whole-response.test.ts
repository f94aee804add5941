import { getEventListeners, once } from "node:events";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { Pool } from "undici";
import { type WholeAnswer, wholeAnswer } from "../../../src/dht/peer/whole-response.ts";
import { until } from "../../support/processes/processes.ts";

const MAX_BYTES = 1_000;
const HEAD = "HTTP/1.1 200 OK\r\nx-a: b\r\n";

let server: Server;
let pool: Pool;
let serve: (socket: Socket, request: string) => void;
const sockets = new Set<Socket>();
let closedCount: number;
const requests: string[] = [];

beforeEach(async () => {
  requests.length = 0;
  closedCount = 0;
  server = createServer((socket) => {
    sockets.add(socket);
    socket
      .on("error", () => undefined)
      .on("close", () => {
        sockets.delete(socket);
        closedCount++;
      });
    socket.on("data", (chunk) => {
      requests.push(chunk.toString());
      serve(socket, chunk.toString());
    });
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  pool = new Pool(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, { connections: 1 });
});
afterEach(async () => {
  await pool.destroy();
  for (const socket of sockets) socket.destroy();
  server.close();
});

function ask(signal = new AbortController().signal, onProgress: () => void = () => undefined): Promise<WholeAnswer> {
  const tooLong = () => new Error("too long");
  return wholeAnswer(pool, { method: "GET", path: "/" }, { signal, onProgress, maxBytes: MAX_BYTES, tooLong });
}

test.each([0, 1, 999, MAX_BYTES])("reads a body of %i bytes in one packet", async (size) => {
  const body = Buffer.alloc(size, "x");
  serve = (socket) => socket.write(Buffer.concat([Buffer.from(`${HEAD}content-length: ${size}\r\n\r\n`), body]));
  const { signal } = new AbortController();
  const answer = await ask(signal);
  expect(getEventListeners(signal, "abort")).toEqual([]);
  expect(answer).toMatchObject({ statusCode: 200, headers: { "x-a": "b" } });
  expect(answer.body.equals(body)).toBe(true);
});

test("reads a body in several packets, each of which restarts the timeout, and reuses the connection", async () => {
  serve = async (socket) => {
    for (const part of [HEAD, "transfer-encoding: chunked\r\n\r\n", "3\r\nabc\r\n", "2\r\nde\r\n", "0\r\n\r\n"]) {
      socket.write(part);
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  };
  for (let i = 0; i < 3; i++) {
    let progress = 0;
    const answer = await ask(undefined, () => void progress++);
    expect(answer.body.toString()).toBe("abcde");
    expect(progress).toBe(3);
  }
  expect(sockets.size).toBe(1);
});

test("does not treat an interim response as the response", async () => {
  serve = (socket) => socket.write(`HTTP/1.1 103 Early Hints\r\nlink: x\r\n\r\n${HEAD}content-length: 2\r\n\r\nok`);
  const answer = await ask();
  expect(answer.statusCode).toBe(200);
  expect(answer.headers["link"]).toBeUndefined();
  expect(answer.body.toString()).toBe("ok");
});

test("rejects a body that is too long, and closes its connection", async () => {
  serve = (socket) => {
    socket.write(`${HEAD}transfer-encoding: chunked\r\n\r\n`);
    const part = `100\r\n${"x".repeat(256)}\r\n`;
    for (let i = 0; i < 10; i++) socket.write(part);
  };
  await expect(ask()).rejects.toThrow("too long");
  await until("the connection has ended", async () => closedCount === 1);
});

test.each([
  ["within its headers", "HTTP/1.1 200 O"],
  ["within its body", `${HEAD}content-length: 10\r\n\r\nhalf`],
  ["within a chunk", `${HEAD}transfer-encoding: chunked\r\n\r\n5\r\nab`],
])("rejects a response that ends %s", async (_name, text) => {
  serve = (socket) => socket.end(text);
  await expect(ask()).rejects.toMatchObject({ code: expect.stringContaining("UND_ERR_SOCKET") });
});

test("rejects a malformed response", async () => {
  serve = (socket) => socket.write("SSH-2.0-OpenSSH_9.9\r\n");
  await expect(ask()).rejects.toThrow(/Expected HTTP/);
});

test.each([
  ["before the headers arrived", ""],
  ["in the middle of the body", `${HEAD}content-length: 10\r\n\r\nhalf`],
])("rejects with the reason of an abort %s, and closes the connection", async (_name, begin) => {
  serve = (socket) => socket.write(begin);
  const controller = new AbortController();
  const answer = ask(controller.signal);
  await until("it was asked", async () => requests.length === 1);
  if (begin) await new Promise((resolve) => setTimeout(resolve, 20));
  controller.abort(new Error("no longer"));
  await expect(answer).rejects.toThrow("no longer");
  await until("the connection has ended", async () => closedCount === 1);
});

test("does not send a request that was aborted earlier or while it waited for a connection", async () => {
  serve = () => undefined;
  await expect(ask(AbortSignal.abort(new Error("too late")))).rejects.toThrow("too late");
  await new Promise((resolve) => setTimeout(resolve, 50));
  expect(sockets.size).toBe(0);
  expect(closedCount).toBe(0);
  const first = new AbortController();
  const answers = [ask(first.signal).catch(() => "given up")];
  await until("the first was asked", async () => requests.length === 1);
  const second = new AbortController();
  const waiting = ask(second.signal);
  second.abort(new Error("no longer"));
  await expect(waiting).rejects.toThrow("no longer");
  serve = (socket) => socket.write(`${HEAD}content-length: 2\r\n\r\nok`);
  first.abort(new Error("no longer"));
  await Promise.all(answers);
  expect((await ask()).body.toString()).toBe("ok"); // after the aborted one
  expect(requests.length).toBe(2);
});

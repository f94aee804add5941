import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { closeSignal } from "../../../../src/api/http/transfer/responses.ts";
import { type Content, serveBlob } from "../../../../src/api/http/transfer/serve-content.ts";
import { keyOfBytes } from "../../../../src/core/key.ts";
import { BufferPool } from "../../../../src/core/memory/buffer-pool.ts";
import { FakeResponse } from "../../../support/fakes/fake-response.ts";
import { settle } from "../../../support/fakes/manual-clock.ts";
import { streamOf, stub } from "../../../support/fakes/stub.ts";
import { until } from "../../../support/processes/processes.ts";
import { pooledBytes } from "../../../support/storage/pooled-bytes.ts";

/** Far more than the operating system accepts in one call. */
const BYTES = randomBytes(16 * 2 ** 20);
const KEY = keyOfBytes(BYTES);

async function serving(before: (req: IncomingMessage, res: ServerResponse) => Promise<void> = async () => undefined) {
  const pool = new BufferPool(BYTES.length, 1);
  let served = 0;
  const open: Content["open"] = async () => {
    const bytes = pooledBytes(pool, BYTES);
    return { kind: "whole", sizeBytes: bytes.length, bytes };
  };
  const content: Content = { open, openRange: (_size, _range, signal) => open(signal), size: async () => BYTES.length };
  const server = createServer((req, res) => {
    before(req, res)
      .then(() => serveBlob(req, res, { key: KEY, content, stallMs: 1_000 }))
      .then(
        () => served++,
        () => served++,
      );
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  return { pool, port, server, served: () => served };
}

/** The pool returns its only buffer, and then no other. */
async function expectFreeOnce(pool: BufferPool): Promise<void> {
  await until("the buffer is free", async () => pool.take() !== null);
  await new Promise((resolve) => setTimeout(resolve, 50));
  expect(pool.take()).toBeNull();
}

function request(port: number) {
  const socket = connect(port, "127.0.0.1");
  socket.on("error", () => undefined);
  socket.write("GET / HTTP/1.1\r\nhost: x\r\n\r\n");
  return socket;
}

describe("the pooled buffer of a response", () => {
  test("is released when the client has received everything, not before", async () => {
    const { pool, port, server, served } = await serving();
    const socket = request(port).pause();
    await until("the response is being sent", async () => served() === 1);
    expect(pool.take()).toBeNull();
    const hash = createHash("sha1");
    let received = -1;
    socket.on("data", (chunk: Buffer) => {
      const begin = received < 0 ? chunk.indexOf("\r\n\r\n") + 4 : 0;
      hash.update(chunk.subarray(begin));
      received = Math.max(0, received) + chunk.length - begin;
    });
    socket.resume();
    await until("it is there", async () => received === BYTES.length);
    expect(`sha1:${hash.digest("hex")}`).toBe(KEY);
    await expectFreeOnce(pool);
    socket.destroy();
    server.close();
  });

  test("is released once when the client disconnects or stops reading", async () => {
    for (const goes of [true, false]) {
      const { pool, port, server, served } = await serving();
      const socket = request(port).pause();
      await until("the response is being sent", async () => served() === 1);
      if (goes) socket.destroy();
      await expectFreeOnce(pool);
      socket.destroy();
      server.close();
    }
  });

  test("is released if the client disconnected before the blob was opened", async () => {
    const { pool, port, server, served } = await serving(async (_req, res) => void (await once(res, "close")));
    const socket = request(port);
    await new Promise((resolve) => setTimeout(resolve, 50));
    socket.destroy();
    await until("the request was answered", async () => served() === 1);
    await expectFreeOnce(pool);
    server.close();
  });
});

test("a range that covers the whole blob is opened as the whole blob, which is verified while it is sent", async () => {
  const bytes = Buffer.from("some bytes");
  const openRange = () => Promise.reject(new Error("must not be called"));
  const content = { open: async () => ({ kind: "whole", sizeBytes: 10, bytes }), openRange, size: async () => 10 };
  const server = createServer((req, res) => {
    void serveBlob(req, res, { key: KEY, content: content as unknown as Content, stallMs: 1_000 });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const response = await fetch(`http://127.0.0.1:${port}/`, { headers: { range: "bytes=0-", connection: "close" } });
  expect(response.status).toBe(206);
  expect(response.headers.get("content-range")).toBe("bytes 0-9/10");
  expect(await response.text()).toBe("some bytes");
  server.close();
});

// The time limit proves that the error closes the connection, because `stallMs` would close it only after a minute.
test("a blob that turns out to be damaged while it is sent is never complete", async () => {
  let closed = 0;
  async function* chunks() {
    yield Buffer.from("some");
    throw new Error("the hash is wrong");
  }
  const open = async () => ({ kind: "stream", sizeBytes: 10, chunks: chunks(), close: () => closed++ });
  const server = createServer((req, res) => {
    void serveBlob(req, res, { key: KEY, content: { open } as unknown as Content, stallMs: 60_000 }).catch(
      () => undefined,
    );
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  await expect(fetch(url).then((response) => response.text())).rejects.toThrow();
  expect(closed).toBe(1);
  server.close();
}, 60_000);

describe("a streamed blob", () => {
  function serve(res: FakeResponse) {
    const pool = new BufferPool(1, 2);
    const close = jest.fn();
    const chunks = streamOf(...["a", "b"].map((text) => pooledBytes(pool, text)));
    const content = stub<Content>({ open: async () => ({ kind: "stream", sizeBytes: 2, chunks, close }) });
    return {
      pool,
      close,
      done: serveBlob(stub({ method: "GET", headers: {} }), stub(res), { key: KEY, content, stallMs: 700 }),
    };
  }

  test("releases each buffer after it was sent", async () => {
    const res = new FakeResponse();
    const { pool, done } = serve(res);
    await done;
    expect(res.body).toBe("ab");
    expect(res.writableFinished).toBe(true);
    expect(pool.free.length).toBe(2);
  });

  test("waits for a slow client, and disconnects it at the time limit", async () => {
    const res = Object.assign(new FakeResponse(), { isFull: true });
    const { pool, close, done } = serve(res);
    await settle();
    expect(res.body).toBe("a");
    expect(res.timeoutMs).toBe(700);
    res.emit("timeout");
    expect(res.destroyed).toBe(true);
    await done;
    expect(res.body).toBe("a");
    expect(pool.free.length).toBe(2);
    expect(close.mock.calls.length).toBe(1);
  });
});

test("the work for a request is canceled only if its response is incomplete", () => {
  const cut = new FakeResponse();
  const complete = new FakeResponse().end();
  const signals = [closeSignal(stub(cut)), closeSignal(stub(complete))];
  cut.destroy();
  complete.destroy();
  expect(signals.map(({ reason }) => reason?.code)).toEqual(["BAD_REQUEST", undefined]);
});

test.each([
  [{}, "cache"],
  [{ "if-match": "*" }, "disk"],
  [{ "if-none-match": "x" }, "disk"],
  [{ "if-modified-since": "x" }, "disk"],
  [{ "if-unmodified-since": "x" }, "disk"],
  [{ range: "bytes=0-0", "if-range": `"${KEY}"` }, "range"],
  [{ range: "bytes=0-0", "if-range": "then" }, "range"],
  [{ range: "bytes=0-0", "if-range": "other" }, "disk"],
])("a GET with %j is answered from: %s", async (headers, body) => {
  const from = (text: string) => () => ({ kind: "whole", sizeBytes: text.length, bytes: Buffer.from(text) });
  const content = stub<Content>({
    getCached: from("cache"),
    open: from("disk"),
    openRange: from("range"),
    size: () => 9,
  });
  const res = new FakeResponse();
  await serveBlob(stub({ method: "GET", headers }), stub(res), {
    key: KEY,
    content,
    stallMs: 1,
    headers: { "last-modified": "then" },
  });
  expect(res.body).toBe(body);
});

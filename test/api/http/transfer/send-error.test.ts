import { EventEmitter, once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { assertKnown, sendError } from "../../../../src/api/http/transfer/responses.ts";
import { cacheError } from "../../../../src/api/main/objects/cache.ts";
import { CaskError, type ErrorCode } from "../../../../src/core/errors.ts";
import { silentLogger } from "../../../../src/core/log.ts";
import { FakeResponse } from "../../../support/fakes/fake-response.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { spyLog, stub } from "../../../support/fakes/stub.ts";

const log = silentLogger();
const logged = { error: jest.spyOn(log, "error"), warn: jest.spyOn(log, "warn") };
let fail: (req: IncomingMessage, res: ServerResponse) => Promise<unknown>;
const server = createServer(async (req, res) =>
  sendError(req, res, await fail(req, res), { log, clock: new ManualClock() }),
);
let port: number;
beforeAll(async () => {
  await once(server.listen(0, "127.0.0.1"), "listening");
  port = (server.address() as AddressInfo).port;
});
beforeEach(() => jest.clearAllMocks());
afterAll(() => server.close());

async function ask(error: unknown, headers = {}) {
  fail = async () => error;
  const answer = await fetch(`http://127.0.0.1:${port}/a/path?secret=x`, { headers });
  return { status: answer.status, headers: Object.fromEntries(answer.headers), text: await answer.text() };
}

test("an unexpected error is logged with its request, and explained without its text", async () => {
  const { status, text } = await ask(new Error("a bug"));
  expect(status).toBe(500);
  expect(JSON.parse(text).error.code).toBe("INTERNAL");
  expect(text).not.toContain("a bug");
  expect(logged.error).toHaveBeenCalledWith({ err: expect.any(Error) }, "GET /a/path: unexpected");
});

test.each<[ErrorCode, number, string, string]>([
  ["DONT_KNOW", 503, "retry-after", "2"],
  ["UNAUTHORIZED", 401, "www-authenticate", 'Basic realm="cask", charset="UTF-8"'],
  ["CORRUPT", 500, "x-cask-error", "CORRUPT"],
])("%s has the status %i, and the header %s", async (code, expected, header, value) => {
  const { status, headers } = await ask(new CaskError(code, "why"));
  expect(status).toEqual(expected);
  expect(headers[header]).toEqual(value);
  expect(logged.error.mock.calls.length).toEqual(+(status === 500));
  expect(logged.warn.mock.calls.length).toEqual(+(status === 503));
});

test("programs that accept only text get one line", async () => {
  const error = new CaskError("BAD_REQUEST", "two\nlines");
  expect((await ask(error, { accept: "text/plain" })).text).toBe("BAD_REQUEST: two lines\n");
  expect(JSON.parse((await ask(error, { accept: "text/plain, application/json" })).text).error.code).toBe(
    "BAD_REQUEST",
  );
});

test("a client that leaves during its upload is no error of the node", async () => {
  const failed = Promise.withResolvers<void>();
  fail = async (req) => {
    const error = await once(req.resume(), "end").catch((reason: unknown) => reason);
    setImmediate(failed.resolve);
    return error;
  };
  const socket = connect(port, "127.0.0.1");
  socket.write("PUT /a HTTP/1.1\r\nhost: x\r\ncontent-length: 9\r\n\r\npart", () => socket.destroy());
  await failed.promise;
  expect(logged.error).not.toHaveBeenCalled();
});

test.each<[string, unknown, ErrorCode | null]>([
  ["GET", new CaskError("DONT_KNOW", "why"), "NOT_FOUND"],
  ["GET", new Error("a bug"), "NOT_FOUND"],
  ["PUT", new CaskError("TOO_FEW_COPIES", "why"), "NOT_CACHED"],
  ["PUT", new Error("a bug"), "NOT_CACHED"],
  ["PUT", new CaskError("FORBIDDEN", "why"), null],
  ["DELETE", new CaskError("DONT_KNOW", "why"), null],
])("a build continues when %s fails with %s", (method, error, code) => {
  const shown = cacheError({ method, complete: true } as IncomingMessage, error, log);
  expect(code === null ? shown : (shown as CaskError).code).toBe(code ?? error);
  expect(logged.warn).toHaveBeenCalledTimes(error instanceof CaskError ? 0 : 1);
});

describe("the response to an error", () => {
  function send(error: unknown, request: object = {}, res = new FakeResponse()) {
    const options = { log: spyLog(), clock: new ManualClock() };
    sendError(stub({ method: "GET", url: "/a", headers: {}, complete: true, ...request }), stub(res), error, options);
    return { ...options, res };
  }

  test("is never cached, sniffed or saved as a file", () => {
    const err = new CaskError("NOT_FOUND", "ä");
    const { res, log } = send(
      err,
      { url: `/${"x".repeat(200)}` },
      new FakeResponse().setHeader("content-disposition", "attachment"),
    );
    expect(res.headers).toEqual({
      "cache-control": "no-store",
      "content-length": 46,
      "content-type": "application/json; charset=utf-8",
      "x-cask-error": "NOT_FOUND",
      "x-content-type-options": "nosniff",
    });
    expect(log.debug.mock.calls).toEqual([[{ err }, `GET /${"x".repeat(199)}: ä`]]);
  });

  test("closes the connection if another response has begun", () => {
    expect(send(new Error(), {}, new FakeResponse().writeHead(200)).res).toMatchObject({
      statusCode: 200,
      body: "",
      destroyed: true,
    });
  });

  test("to another node is not logged as one to clients", () => {
    expect(send(new CaskError("READ_ONLY", ""), { url: "/local/batch/" }).log.warn).not.toHaveBeenCalled();
  });

  test.each([true, false])("discards the rest of an upload for 2 s at most (the client closes: %s)", async (closes) => {
    const socket = Object.assign(new EventEmitter(), { end: jest.fn(), destroy: jest.fn(), destroySoon: jest.fn() });
    const resume = jest.fn();
    const { res, clock } = send(new CaskError("TOO_LARGE", ""), { complete: false, socket, resume });
    socket.destroySoon(); // as node:http does
    await clock.advance(1_999);
    expect(res.headers["connection"]).toBe("close");
    expect([resume, socket.end, socket.destroy].map(({ mock }) => mock.calls.length)).toEqual([1, 1, 0]);
    if (closes) socket.emit("close");
    await clock.advance(1);
    expect(socket.destroy).toHaveBeenCalledTimes(closes ? 0 : 1);
  });

  test("shows 100 characters of an unknown name", () => {
    expect(() => assertKnown("header", ["x".repeat(101)], [])).toThrow(`the header ${"x".repeat(100)} is not`);
  });
});

import { connect } from "node:net";
import { needsContent } from "../../../src/api/http/transfer/preconditions.ts";
import { methodsOf, ROUTES } from "../../../src/api/schemas/routes.ts";
import { expectedBy } from "../../../src/api/serving/write-conditions.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { PATH } from "../../../src/dht/peer/protocol.ts";
import type { Precondition } from "../../../src/model/objects/conditional-writes.ts";
import { Objects } from "../../../src/model/objects/objects.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { stub } from "../../support/fakes/stub.ts";
import { sendRaw, signedHeaders } from "../../support/s3/signed-request.ts";

const KEY = { name: "writer", secret: "secret-of-writer" };
const BEARER = { authorization: "Bearer secret-of-writer" };
const LONG_AGO = "Mon, 01 Jan 2001 00:00:00 GMT";

let node: StartedNode;
let etag = "";
const send = (method: string, path: string, headers: Record<string, string> = {}, body = "") =>
  sendRaw(node.url, { method, path, headers: { ...BEARER, ...headers }, body });
const text = async (path: string) => (await send("GET", path)).body;

beforeAll(async () => {
  node = await startNode({ CASK_S3_API_PORT: "0", CASK_ACCESS_KEYS: "writer:secret-of-writer:write" });
});
afterAll(() => node.stop());

/** The first line of the answer to an upload that waits for permission to send its body. */
function firstAnswer(url: string, path: string, headers: Record<string, string>): Promise<string> {
  const { hostname, port, host } = new URL(url);
  const lines = Object.entries({ host, ...headers, "content-length": "9", expect: "100-continue" });
  return new Promise((resolve, reject) => {
    const socket = connect(Number(port), hostname).on("error", reject);
    socket.once("data", (data) => {
      resolve(data.toString().split("\r\n", 1)[0] as string);
      socket.destroy();
    });
    socket.write(`PUT ${path} HTTP/1.1\r\n${lines.map(([name, value]) => `${name}: ${value}\r\n`).join("")}\r\n`);
  });
}

describe.each(["/files/docs/a", "/cache/a"])("%s", (path) => {
  beforeEach(async () => {
    await send("PUT", path, {}, "old");
    etag = String((await send("HEAD", path)).headers["etag"]);
  });

  test("changes on the conditions of the request only", async () => {
    const refused = [
      { "if-unmodified-since": LONG_AGO },
      { "if-match": '"other"' },
      { "if-match": `W/${etag}` },
      { "if-match": "" },
      { "if-match": '"present"' },
      { "if-none-match": "*" },
      { "if-none-match": `"other", ${etag}` },
    ];
    for (const headers of refused) {
      for (const method of ["PUT", "DELETE"]) {
        expect({ method, headers, status: (await send(method, path, headers as never, "new")).status }).toEqual({
          method,
          headers,
          status: 412,
        });
      }
      expect(await text(path)).toBe("old");
    }
    const accepted = { "if-match": `"other", ${etag}`, "if-unmodified-since": LONG_AGO };
    expect((await send("PUT", path, accepted, "new")).status).toBeLessThan(300);
    expect(await text(path)).toBe("new");
  });

  test("reads on the conditions of the request only", async () => {
    expect((await send("GET", path, { "if-match": '"other"' })).status).toBe(412);
    expect((await send("HEAD", path, { "if-unmodified-since": LONG_AGO })).status).toBe(412);
    expect((await send("GET", path, { "if-match": etag, "if-unmodified-since": LONG_AGO })).status).toBe(200);
  });
});

test("a client that waits with the body learns at once that it is refused", async () => {
  await send("PUT", "/files/docs/b", {}, "old");
  const signed = (path: string, more = {}) =>
    signedHeaders(node.s3Url, { method: "PUT", path, headers: more, body: "123456789" }, KEY);
  const wrong = { authorization: "Bearer wrong" };
  expect(await firstAnswer(node.url, "/files/docs/b", BEARER)).toContain(" 100 ");
  expect(await firstAnswer(node.url, "/files/docs/b", wrong)).toContain(" 401 ");
  expect(await firstAnswer(node.url, "/files/docs/b", { ...BEARER, "if-none-match": "*" })).toContain(" 412 ");
  expect(await firstAnswer(node.s3Url, "/docs/b", signed("/docs/b"))).toContain(" 100 ");
  expect(await firstAnswer(node.s3Url, "/docs/c", signed("/docs/b"))).toContain(" 403 ");
  expect(await firstAnswer(node.s3Url, "/none/b", signed("/none/b"))).toContain(" 404 ");
  expect(await firstAnswer(node.s3Url, "/docs/b", signed("/docs/b", { "if-none-match": "*" }))).toContain(" 412 ");
});

test("accepts the whole URL in the request line", async () => {
  expect((await send("PUT", `${node.url}/files/docs/absolute`, {}, "whole")).status).toBe(201);
  expect(await text(`${node.url.toUpperCase().replace("HTTP", "http")}/files/docs/absolute`)).toBe("whole");
  expect(await text(node.url.replace(/\/$/, ""))).toContain("<html");
});

test.each(ROUTES.flatMap((route) => route.at.map((at) => [at, methodsOf(route)] as const)))(
  "%s refuses all methods but %s, and OPTIONS lists these",
  async (at, allow) => {
    const path = at.replace("<key>", `sha1:${"a".repeat(40)}`).replaceAll(/<\w+>/g, "docs");
    for (const method of ["GET", "PUT", "POST", "DELETE", "PATCH", "OPTIONS"].filter((each) => !allow.includes(each))) {
      const { status, headers } = await send(method, path);
      expect([method, status, headers["allow"]]).toEqual([method, method === "OPTIONS" ? 200 : 405, allow]);
    }
  },
);

test("the table of routes has each path of requests between nodes", () => {
  const paths = Object.values(PATH).filter((path) => typeof path === "string");
  expect(ROUTES.flatMap(({ at }) => at)).toEqual(expect.arrayContaining(paths));
});

test.each(["/files/docs/a", "/cache/a", "/cache/v8/artifacts/status", "/metrics"])(
  "names the methods of %s",
  async (path) => {
    const { status, headers } = await send("PATCH", path);
    expect(status).toBe(405);
    expect(headers["allow"]).toEqual(expect.stringContaining("GET, HEAD"));
  },
);

test.each([
  ["a.txt", "text/plain; charset=utf-8"],
  ["a.csv", "text/csv; charset=utf-8"],
  ["a.png", "image/png"],
  ["a", "application/octet-stream"],
])("%s has the type %s", async (name, type) => {
  await send("PUT", `/files/docs/${name}`, {}, "Grüße");
  expect((await send("GET", `/files/docs/${name}`)).headers["content-type"]).toBe(type);
});

test("refuses what it does not know in a change, by name", async () => {
  const json = { "content-type": "application/json" };
  const refusals = [
    await send("PUT", "/files/docs/typo?ttl=60", {}, "x"),
    await send("PUT", "/files/docs/typo", { "x-cask-expire": "60" }, "x"),
    await send("PUT", "/files/docs/", json, '{"tll":60}'),
    await send("GET", "/files/docs/?marker=a"),
  ];
  expect(refusals.map(({ status, body }) => [status, /"the (.*) is not supported"/.exec(body)?.[1]])).toEqual([
    [400, "parameter ttl"],
    [400, "header x-cask-expire"],
    [400, "setting tll"],
    [400, "parameter marker"],
  ]);
  expect((await send("HEAD", "/files/docs/typo")).status).toBe(404);
});

describe("the conditions of a request", () => {
  const NAME = { bucket: "docs", name: "a" };

  test.each([
    [{}, undefined],
    [{ expect: "100-continue" }, undefined],
    [{ "if-match": '"a"' }, "a"],
    [{ "if-match": "*" }, "present"],
    [{ "if-none-match": "*" }, "absent"],
  ])("need no lookup: %j", async (conditions, expected) => {
    expect(await expectedBy(stub({}), NAME, conditions)).toBe(expected);
  });

  test("are not decided while the file is uncertain", async () => {
    const replicator = { read: () => Promise.reject(new CaskError("DONT_KNOW", "why")) };
    const objects = new Objects(stub({ replicator, metastore: { records: { cached: jest.fn() } } }));
    await expect(expectedBy(objects, NAME, { "if-none-match": "a" })).rejects.toThrow("why");
  });

  test("count a racing deletion, or a racing version from the same second, as modified", async () => {
    const conditions = { "if-unmodified-since": "Thu, 01 Jan 1970 00:00:03 GMT" };
    const { isMet } = (await expectedBy(stub({ observe: async () => "a" }), NAME, conditions)) as Precondition;
    expect(isMet(stub({ details: { sha1: "b", modifiedMs: 2_999 } }))).toBe(true);
    expect(isMet(stub({ details: { sha1: "b", modifiedMs: 3_400 } }))).toBe(false);
    expect(isMet(null)).toBe(false);
  });

  test("pin the observed ETag if they concern its size or time", async () => {
    expect(await expectedBy(stub({ observe: async () => "a" }), NAME, {}, () => true)).toBe("a");
  });

  test("compare times in whole seconds", () => {
    const since = "Thu, 01 Jan 1970 00:00:03 GMT";
    const ask = (header: string, modifiedMs: number) =>
      needsContent({ [header]: since }, { etag: "a", modifiedMs }, 3_000);
    expect(ask("if-modified-since", 3_999)).toBe(false);
    expect(ask("if-modified-since", 4_000)).toBe(true);
    expect(ask("if-unmodified-since", 3_999)).toBe(true);
    expect(() => ask("if-unmodified-since", 4_000)).toThrow("does not meet");
  });
});

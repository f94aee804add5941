import type { FastPathSource } from "../../../../src/api/http/transfer/fast-path.ts";
import { fastPathOf } from "../../../../src/api/main/request-handler.ts";
import { findReplicas } from "../../../../src/api/serving/blobs.ts";
import { notReadyBecause } from "../../../../src/api/status/readiness.ts";
import { CaskError } from "../../../../src/core/errors.ts";
import { keyOfBytes } from "../../../../src/core/key.ts";
import { BufferPool } from "../../../../src/core/memory/buffer-pool.ts";
import { VERSION } from "../../../../src/core/version.ts";
import { Put } from "../../../../src/dht/blobs/put.ts";
import { Forget } from "../../../../src/dht/cluster/forget.ts";
import { Heartbeat } from "../../../../src/dht/cluster/heartbeat.ts";
import { Join } from "../../../../src/dht/cluster/join.ts";
import { Drain } from "../../../../src/dht/repair/drain.ts";
import { BucketRequests } from "../../../../src/model/buckets/bucket-requests.ts";
import { BucketStatements } from "../../../../src/model/buckets/bucket-statements.ts";
import { DEFAULTS } from "../../../../src/model/buckets/settings.ts";
import { StoredKeys } from "../../../../src/model/iam/stored-keys.ts";
import { Exchange } from "../../../../src/model/metadata/replication/exchange.ts";
import { Freshness } from "../../../../src/model/metadata/replication/freshness.ts";
import { MetadataStore } from "../../../../src/model/metadata/store/metadata-store.ts";
import { Backups } from "../../../../src/model/objects/gc/backups.ts";
import { Orphans } from "../../../../src/model/objects/gc/orphans.ts";
import { Objects } from "../../../../src/model/objects/objects.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { spyLog, stub } from "../../../support/fakes/stub.ts";
import { NO_FATES } from "../../../support/fakes/unwired.ts";
import { viewOf } from "../../../support/fakes/views.ts";
import { HEADER } from "../../../support/metadata/header.ts";
import { pooledBytes } from "../../../support/storage/pooled-bytes.ts";

const SECRET = "a secret for tests";
const KEY = keyOfBytes(Buffer.from("a blob"));
const PAGE = { accept: "text/html" };
const log = spyLog();
let node: StartedNode;

async function send(request: string, body: object | string | null = null, more = {}) {
  const [method, path] = request.split(" ") as [string, string];
  const headers = { authorization: "Bearer secret-of-boss", accept: "application/json", ...more };
  const response = await fetch(node.url + path, {
    method,
    headers,
    redirect: "manual",
    body: typeof body === "string" ? body : body && JSON.stringify(body),
  });
  return { status: response.status, headers: Object.fromEntries(response.headers), text: await response.text() };
}

beforeAll(async () => {
  node = await startNode({ CASK_CLUSTER_SECRET: SECRET, CASK_ACCESS_KEYS: "boss:secret-of-boss:admin" }, { log });
  await send(`PUT /file/${KEY}/`, "a blob");
  await send("PUT /files/docs/a", "a file");
});
afterEach(() => jest.restoreAllMocks());
afterAll(() => node.stop());

const OTHER = keyOfBytes(Buffer.from("another"));

test.each([
  [`DELETE /file/${OTHER}/`, null, 200, '"deleted":true', `deleted ${OTHER}`],
  [`DELETE /file/${OTHER}/?lift`, null, 200, '"deleted":false', `allowed ${OTHER}`],
  ["POST /workers/repair/pause/", null, 200, '"name":"repair"', "paused the worker repair"],
  ["POST /workers/repair/resume/", null, 200, '"name":"repair"', "resumed the worker repair"],
  ["POST /keys/", { name: "app", right: "read", buckets: "*" }, 201, '"buckets":null', "added the access key app"],
  ["POST /keys/remove/", { name: "app" }, 200, '"removed":true', "removed the access key app"],
])("%s is carried out and logged", async (request, body, status, text, logged) => {
  expect(await send(request, body)).toMatchObject({ status, text: expect.stringContaining(text) });
  expect(log.warn).toHaveBeenCalledWith(expect.anything(), `an operator ${logged}`);
});

test.each([
  ["POST /keys/", { name: "a", right: "all" }, "read, add, write, admin"],
  ["POST /keys/", { other: 1 }, "other"],
  ["POST /keys/remove/", { name: 1 }, "name: expected a string"],
  ["POST /keys/remove/", { name: "a", other: 1 }, "other"],
  ["POST /workers/repair/stop/", null, "repair, reconcile"],
  ["POST /workers/none/pause/", null, "repair, reconcile"],
  ["POST /join/", { url: "" }, "the address of the node"],
  ["GET /files-found/?bucket=A", null, "bucket"],
  [`GET /backup/${KEY}/?size=0&blob=0`, null, "more bytes than size"],
  [`GET /backup/${KEY}/?size=-1&blob=6`, null, "size: expected"],
  [`HEAD /backup/${KEY}/?size=1&blob=6`, null, ""],
])("%s with %j is refused", async (request, body, text) => {
  expect(await send(request, body)).toMatchObject({ status: 400, text: expect.stringContaining(text) });
});

test.each([
  ["PUT /files/docs/b", "b"],
  ["DELETE /files/docs/a", null],
  ["POST /files/docs/?settings=expiry", ""],
  ["DELETE /files/?deleted", null],
  [`DELETE /file/${OTHER}/`, null],
  [`DELETE /file/${OTHER}/?lift`, null],
  ["POST /backup-state/", { id: "a", state: "running" }],
  ["POST /keys/", { name: "b", right: "read", buckets: "*" }],
])("%s fails if the list of names can't be written", async (request, body) => {
  jest.spyOn(MetadataStore.prototype, "write").mockRejectedValue(new CaskError("NO_SPACE", "full"));
  expect((await send(request, body)).status).toBe(507);
});

test.each([
  "GET /backup/",
  "GET /files/",
  "GET /files/docs/",
  "GET /files/docs/?deleted",
  "GET /files/docs/?settings",
  "POST /files/docs/?settings=expiry",
  "POST /files/docs/b?undelete",
])("%s fails while silent nodes may know other names", async (request) => {
  // Once the cached bucket policy expires, its refresh would refuse the request before the handler does.
  jest.spyOn(BucketStatements.prototype, "refresh").mockReturnValue(undefined);
  jest.spyOn(Freshness.prototype, "isCurrent", "get").mockReturnValue(false);
  jest.spyOn(Freshness.prototype, "readBarrier").mockResolvedValue(["x", "y"]);
  expect(await send(request, null, PAGE)).toMatchObject({ status: 503, text: expect.stringContaining("x, y") });
});

test("an upload with too few replicas is logged, and answered with 503", async () => {
  jest
    .spyOn(Put.prototype, "put")
    .mockResolvedValue(stub({ key: KEY, success: false, copies: [{}], wanted: 3, failures: [] }));
  expect(await send("POST /", "a")).toMatchObject({ status: 503, headers: { "retry-after": expect.any(String) } });
  expect(await send("POST /upload/", "a", PAGE)).toMatchObject({
    status: 503,
    text: expect.stringMatching(/Not stored safely.*"bad">Only 1 of 3/s),
  });
  expect(log.warn).toHaveBeenCalledWith({}, expect.stringMatching(/^clients get 503: 1 of 3 replicas were stored/));
});

test("a search for lost names that fails ends with its progress and the reason", async () => {
  jest.spyOn(Orphans.prototype, "scan").mockImplementation(async function* () {
    yield* [];
    throw new Error("broken");
  });
  expect(JSON.parse((await send("POST /files-found/")).text)).toEqual({
    checked: 0,
    of: 0,
    found: 0,
    restored: 0,
    unreadable: 0,
    upload_parts: 0,
    error: "broken",
  });
});

test("a blob is downloaded under a chosen name", async () => {
  const disposition = async (name: string) =>
    (await send(`GET /file/${KEY}/?filename=${name}`)).headers["content-disposition"];
  expect([await disposition("a.txt"), await disposition("")]).toEqual([
    expect.stringMatching(/^attachment; filename="?a.txt/),
    undefined,
  ]);
});

test.each([
  "/",
  "/upload/",
  "/join/",
  "/log/",
  "/config/",
  "/keys/",
  "/placement/",
  "/files/",
  "/files/docs/",
  "/files/docs/?settings",
  "/files/docs/?sort=wrong",
])("the page %s has one heading, and headers that protect it", async (path) => {
  const { headers, text } = await send(`GET ${path}`, null, PAGE);
  expect(text.match(/<h1/g)).toHaveLength(1);
  expect(text).toContain('href="/keys/"');
  expect(headers).toMatchObject({
    "content-type": "text/html; charset=utf-8",
    "x-content-type-options": "nosniff",
    "content-security-policy": expect.stringContaining("frame-ancestors 'none'"),
  });
});

describe("the source of the fast path", () => {
  function setUp({ isPublic = true, closedBecause = null as string | null, isDeleted = false }) {
    const pool = new BufferPool(1, 2);
    const ended = jest.fn();
    const observe = jest.fn();
    const note = jest.fn();
    const open = () => ({ kind: "whole", bytes: pooledBytes(pool, "a") });
    const access = { areBlobsPublic: true, closedBecause };
    const context = {
      access,
      get: { getCached: open, tryOpenSmall: open },
      fates: NO_FATES,
      rules: { mayBeBanned: () => isDeleted },
      foreground: { begin: () => ended },
      metrics: { requests: { observe } },
      traffic: { note },
    };
    const source = fastPathOf(stub(context))?.blobs as FastPathSource;
    access.areBlobsPublic = isPublic;
    return { source, pool, ended, observe, note };
  }

  test("returns blobs, and counts the requests", async () => {
    const { source, ended, observe, note } = setUp({});
    expect([source.getCached(KEY), await source.read(KEY)].map(String)).toEqual(["a", "a"]);
    source.answered("200", 3);
    expect([ended, observe, note].map(({ mock }) => mock.calls)).toEqual([
      [[]],
      [[{ route: "file", method: "GET", status: "200" }, 3]],
      [[3]],
    ]);
  });

  test.each([{ isPublic: false }, { closedBecause: "why" }, { isDeleted: true }])(
    "returns nothing and keeps no buffer with %j",
    async (state) => {
      const { source, pool } = setUp(state);
      expect(source.getCached(KEY)).toBeNull();
      expect(await source.read(KEY)).toBeNull();
      expect([pool.take(), pool.take()]).not.toContain(null);
    },
  );
});

test.each([
  [{}, null],
  [{ cluster: { joined: false } }, "has not joined its neighbors yet"],
  [{ join: { hasTried: false } }, "has not joined its neighbors yet"],
  [{ access: { closedBecause: "it has no access keys" } }, "it has no access keys"],
  [
    { cluster: { joined: true, isAddressShared: true, baseUrl: "http://store" } },
    "shares the address http://store with another node: give each node a CASK_BASE_URL that leads only to itself",
  ],
  [{ writes: { inConflict: true } }, "another node with this UUID is alive"],
  [{ put: { outcomes: { areFailing: true, status: () => ({ last_error: "EIO" }) } } }, "uploads fail: EIO"],
])("a node with %j is not ready because: %s", (state, reason) => {
  expect(
    notReadyBecause(
      stub({
        cluster: { joined: true },
        replicator: { provides: () => true, voting: () => ({ voters: [] }) },
        declaredBuckets: {},
        access: { closedBecause: null },
        join: { hasTried: true },
        writes: {},
        put: { outcomes: {} },
        ...state,
      }),
      "main",
    ),
  ).toBe(reason);
});

const SEALED = { name: "n", id: "i", right: "read", buckets: null, createdMs: 1, sealed: {} };
test.each<[string, string, object, object | null, boolean]>([
  ["POST /join/", "joinNow", Join.prototype, { url: "http://b" }, true],
  ["POST /forget/", "forget", Forget.prototype, { uuid: "b" }, true],
  ["POST /heartbeat/", "receive", Heartbeat.prototype, { uuid: "b", base_url: "http://b" }, true],
  ["GET /files-found/", "askAll", Orphans.prototype, null, true],
  ["POST /", "put", Put.prototype, {}, true],
  ["PUT /files/docs/c", "put", Objects.prototype, {}, true],
  ["POST /drain/", "begin", Drain.prototype, {}, false],
  ["POST /drain/", "cancel", Drain.prototype, { cancel: true }, false],
  ["POST /backup/", "set", BucketRequests.prototype, { bucket: "docs", settings: DEFAULTS }, false],
  ["POST /backup/", "restore", StoredKeys.prototype, { accessKey: SEALED }, false],
  ["POST /backup-state/", "noteSaved", Backups.prototype, { id: "a", state: "saved" }, false],
  ["POST /local/announce/", "answerAnnouncement", Exchange.prototype, { from: "b", header: HEADER }, false],
])(
  "%s fails if %s does, and a client that leaves cancels long work",
  async (request, method, part, body, isCanceled) => {
    const step = jest
      .spyOn(stub<Record<string, (...args: unknown[]) => Promise<void>>>(part), method)
      .mockRejectedValue(new CaskError("NO_SPACE", "full"));
    const headers = {
      "x-cask-cluster-secret": SECRET,
      ...(request.includes("/local/") && { "x-cask-version": VERSION }),
    };
    expect((await send(request, body, headers)).status).toBe(507);
    expect(step.mock.lastCall?.at(-1) instanceof AbortSignal).toBe(isCanceled);
  },
);

test("a removal names the nodes that don't know of it, as text and as a page", async () => {
  jest.spyOn(Forget.prototype, "find").mockReturnValue("b123");
  const forget = jest
    .spyOn(Forget.prototype, "forget")
    .mockResolvedValue({ told: ["A", "B"], notTold: [{ base_url: "C", reason: "down" }] });
  expect((await send("POST /forget/", { uuid: "b" }, { accept: "*/*" })).text).toBe(
    "removed b123 on 2 nodes\nNOT on C: down\n",
  );
  expect((await send("POST /forget/", { uuid: "b", forwarded: true }, PAGE)).text).toContain("Not removed on C: down");
  expect(forget.mock.calls.map(([uuid, isForwarded]) => [uuid, isForwarded])).toEqual([
    ["b123", false],
    ["b", true],
  ]);
});

test("a list for a backup that breaks ends with the reason, which is logged", async () => {
  jest.spyOn(StoredKeys.prototype, "sealed").mockImplementation(() => {
    throw new Error("broken");
  });
  expect((await send("GET /backup/")).text).toBe('{"error":"broken"}\n');
  expect(log.warn).toHaveBeenLastCalledWith(expect.anything(), "a list for a backup ended early: broken");
});

test.each([
  ["GET /metrics", "text/plain"],
  ["GET /readyz", "text/plain"],
  ["GET /config/", "application/json"],
  ["GET /openapi.json", "application/json"],
  ["GET /placement/", "application/json"],
  ["GET /status/", "application/json"],
  [`GET /file/${KEY}/copies/`, "application/json"],
  ["GET /assets/style.css", "text/css"],
])("%s is answered with %s", async (request, type) => {
  const { status, headers, text } = await send(request);
  expect(status).toBe(200);
  expect(headers["content-type"]?.split(";")[0]).toEqual(type);
  expect(text.length > 0).toBe(true);
});

test("the list of replicas has the owners, and what each node knows", async () => {
  const statuses = [
    { state: "present", sizeBytes: 6, verifiedAtMs: 1_000 },
    { state: "unknown", reason: "slow" },
    { state: "present", sizeBytes: 6, verifiedAtMs: null },
  ];
  const view = () => viewOf({ peers: statuses.map((status, i) => stub({ uuid: `n${i}`, has: async () => [status] })) });
  const { copies } = await findReplicas(
    stub({ cluster: { view }, clock: new ManualClock() }),
    KEY,
    new AbortController().signal,
  );
  expect(copies.map((copy) => Object.values(copy).join())).toEqual([
    "n0,http://n0,true,present,6,1970-01-01T00:00:01.000Z",
    "n1,http://n1,true,unknown,,,slow",
    "n2,http://n2,false,present,6,",
  ]);
});

test.each([
  ["POST /drain/", { cancel: 1 }, "cancel: expected true or false"],
  ["POST /drain/?cancel=true", {}, "the URL can't have cancel"],
  ["POST /drain/?uuid=other", {}, "the URL can't have uuid"],
  ["POST /placement/?table=x", {}, "the URL can't have table"],
  ["POST /drain/", { uuid: "another node" }, "the field uuid is not supported"],
  ["POST /files-found/", { buckets: "docs" }, "the field buckets is not supported"],
])("%s with %j is refused instead of doing its default", async (request, fields, message) => {
  expect(await send(request, fields)).toMatchObject({ status: 400, text: expect.stringContaining(message) });
});

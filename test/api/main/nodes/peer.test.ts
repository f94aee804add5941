import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { SecretCheck } from "../../../../src/api/access/secret-check.ts";
import { getLocal } from "../../../../src/api/main/nodes/get-replica.ts";
import { guard } from "../../../../src/api/main/nodes/guard.ts";
import { replicaRoutes } from "../../../../src/api/main/nodes/routes.ts";
import type { PeerContext } from "../../../../src/api/serving/blob-context.ts";
import { SystemClock } from "../../../../src/core/async/clock.ts";
import { CaskError } from "../../../../src/core/errors.ts";
import { keyOfBytes } from "../../../../src/core/key.ts";
import { GET_HEDGE_MS, TINY_BLOB_MAX_BYTES } from "../../../../src/core/limits.ts";
import { silentLogger } from "../../../../src/core/log.ts";
import { decodeReplicas, encodeAsked, encodeBatch } from "../../../../src/dht/peer/batch-protocol.ts";
import { answeringChallenges } from "../../../../src/dht/peer/proof.ts";
import { ForegroundLoad } from "../../../../src/dht/repair/foreground-load.ts";
import { LocalPeer } from "../../../../src/dht/replica/local-peer.ts";
import { WriteState } from "../../../../src/dht/replica/write-state.ts";
import { Inventory } from "../../../../src/dht/storage/inventory.ts";
import { MemoryBackend } from "../../../../src/dht/storage/memory.ts";
import { FakeResponse } from "../../../support/fakes/fake-response.ts";
import { HEALTHY_WRITES } from "../../../support/fakes/healthy-writes.ts";
import { listenerOf } from "../../../support/fakes/listener.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";
import { outcomeOf, streamOf, stub } from "../../../support/fakes/stub.ts";
import { IDLE, unwired } from "../../../support/fakes/unwired.ts";
import { until } from "../../../support/processes/other-node.ts";

const SECRET = "known to all of them";
const BYTES = Buffer.from("about to be trimmed");
const KEY = keyOfBytes(BYTES);

let server: Server;
let store: LocalPeer;
let writes: WriteState;
let isDraining: boolean;

beforeEach(async () => {
  const clock = new SystemClock();
  const backend = new Inventory({ ...unwired().inventory, inner: new MemoryBackend(new SeededRandom(1)) });
  store = new LocalPeer({
    ...IDLE.localPeer,
    uuid: "self",
    backend,
    isIncomplete: () => false,
    writes: HEALTHY_WRITES,
    onQuarantined: () => undefined,
    clock,
    log: silentLogger(),
  });
  await store.put(KEY, {
    sizeBytes: BYTES.length,
    async *read() {
      yield BYTES;
    },
  });
  isDraining = false;
  writes = new WriteState(
    stub({ ...IDLE.writes, writeable: true, isDraining: () => isDraining, clock: new SystemClock() }),
  );
  const context: Partial<PeerContext> = {
    localPeer: store,
    lookUp: (...asked: Parameters<LocalPeer["has"]>) => store.has(...asked),
    foreground: new ForegroundLoad(clock),
    backend,
    cluster: { uuid: "self", view: () => ({ membersDigest: "digest" }) } as never,
    writes,
    vouchServer: { vouch: async () => [{ vouched: true, store: "s" }] } as never,
    secrets: new SecretCheck([SECRET]),
    readTimeoutMs: 1_000,
    writeTimeoutMs: 1_000,
    clock,
    log: silentLogger(),
  };
  const app = listenerOf(replicaRoutes(context as PeerContext), { log: silentLogger(), clock });
  server = createServer(answeringChallenges(app, () => [SECRET])).listen(0, "127.0.0.1");
  await once(server, "listening");
});
afterEach(async () => {
  server.closeAllConnections();
  await new Promise((done) => server.close(done));
});

function local(path: string, init: RequestInit = {}): Promise<Response> {
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/local/${path}`;
  return fetch(url, { ...init, headers: { "x-cask-cluster-secret": SECRET, ...init.headers } });
}

const bulk = async () =>
  (await (await local("has/", { method: "POST", body: JSON.stringify({ keys: [KEY] }) })).json()) as object;

test("a key that is being trimmed is answered with 404 to HEAD, so that no Go node counts the replica, but served to GET", async () => {
  expect((await local(`${KEY}/`, { method: "HEAD" })).status).toBe(200);
  await store.beginTrim(KEY, "mark");
  expect((await local(`${KEY}/`, { method: "HEAD" })).status).toBe(404);
  const served = await local(`${KEY}/`);
  expect(served.status).toBe(200);
  expect(Buffer.from(await served.arrayBuffer()).equals(BYTES)).toBe(true);
  expect(await bulk()).toMatchObject({ holdings: [{ state: "present", sizeBytes: BYTES.length }] });
  await store.cancelTrim(KEY, "mark");
  expect((await local(`${KEY}/`, { method: "HEAD" })).status).toBe(200);
});

test("digests and key lists are unknown, not empty, until the key index is loaded", async () => {
  const range = [`sha1:${"0".repeat(40)}`, null];
  for (const [path, body] of [
    ["digests/", { ranges: [range] }],
    ["keys/", { range }],
  ] as const) {
    expect((await local(path, { method: "POST", body: JSON.stringify(body) })).status).toBe(503);
  }
});

test("stores the intact blobs of a batch and rejects one whose bytes do not match its key", async () => {
  const good = Buffer.from("right");
  const bad = Buffer.from("other bytes than the key's");
  const items = [
    { key: keyOfBytes(good), bytes: good },
    { key: keyOfBytes(Buffer.from("right, too")), bytes: bad },
    { key: KEY, bytes: BYTES },
  ];
  const answer = await local("batch/", { method: "POST", body: encodeBatch(items) as Uint8Array<ArrayBuffer> });
  expect([answer.status, await answer.json()]).toMatchObject([
    200,
    { copies: [{ outcome: "stored" }, { error: { code: "KEY_MISMATCH" } }, { outcome: "known" }] },
  ]);
  const states = (await store.has(items.map(({ key }) => key))).map(({ state }) => state);
  expect(states).toEqual(["present", "absent", "present"]);
});

test("reports the announced blobs of a batch as in transit while its bytes arrive", async () => {
  const bytes = Buffer.from("on a narrow link");
  const key = keyOfBytes(bytes);
  const encoded = encodeBatch([{ key, bytes }]);
  const rest = Promise.withResolvers<void>();
  async function* slowly() {
    yield encoded.subarray(0, 1);
    await rest.promise;
    yield encoded.subarray(1);
  }
  const headers = { "x-cask-keys": `${key},no key` };
  const answering = local("batch/", { method: "POST", headers, body: ReadableStream.from(slowly()), duplex: "half" });
  await until(() => store.inTransit.has(key));
  rest.resolve();
  expect((await answering).status).toBe(200);
  expect([store.inTransit.has(key), store.inTransit.hasUploads]).toEqual([false, false]);
});

test.each([
  ["malformed data", Buffer.from("nonsense"), 400],
  ["an empty body", Buffer.alloc(0), 400],
  ["a body that is too long", Buffer.alloc(600_000), 413],
])("rejects an upload batch with %s", async (_what, body, status) => {
  expect((await local("batch/", { method: "POST", body: body as Uint8Array<ArrayBuffer> })).status).toBe(status);
});

test("answers a batched fetch only with blobs that one read returns, and leaves the others to single requests", async () => {
  const body = encodeAsked([KEY, keyOfBytes(Buffer.from("absent"))]) as Uint8Array<ArrayBuffer>;
  const read = jest.spyOn(store, "tryReadSmall");
  const answer = await local("fetch/", { method: "POST", body });
  expect(read).toHaveBeenCalledWith(KEY, GET_HEDGE_MS, TINY_BLOB_MAX_BYTES);
  expect(decodeReplicas(Buffer.from(await answer.arrayBuffer()), 2)).toEqual([null, null]);
});

test.each([
  ["malformed data", Buffer.from("nonsense"), 400],
  ["an empty body", Buffer.alloc(0), 400],
  ["a body that is too long", Buffer.alloc(600_000), 413],
])("rejects a batched fetch with %s", async (_what, body, status) => {
  expect((await local("fetch/", { method: "POST", body: body as Uint8Array<ArrayBuffer> })).status).toBe(status);
});

test("a size that is unknown is no absent blob", async () => {
  const status = async () => (await local(`${KEY}/`, { method: "HEAD" })).status;
  const has = jest.spyOn(store, "has").mockResolvedValue([{ state: "unknown", reason: "the disk hangs" }]);
  expect(await status()).toBe(503);
  has.mockResolvedValue([{ state: "absent" }]);
  expect(await status()).toBe(404);
});

test("says why it accepts no blobs, and whether others have space", async () => {
  const upload = async () => {
    const answer = await local(`${KEY}/`, { method: "PUT", body: BYTES });
    return [answer.status, ((await answer.json()) as { error: { code: string } }).error.code];
  };
  isDraining = true;
  expect(await upload()).toEqual([503, "READ_ONLY"]);
  writes.isLow = true;
  expect(await upload()).toEqual([507, "NO_SPACE"]);
});

test("vouches for replicas", async () => {
  const request = { nonce: "n", ring: "r", replication: 1, max_replication: 2, keys: [KEY] };
  const answer = await local("vouch/", { method: "POST", body: JSON.stringify(request) });
  expect(await answer.json()).toEqual({ nonce: "n", vouches: [{ vouched: true, store: "s" }] });
});

test("keeps the bytes of a batch for a write that has timed out, and may still read them", async () => {
  const put = jest.spyOn(store, "put").mockRejectedValue(new CaskError("STORAGE_FAILED", "the disk hangs"));
  const body = encodeBatch([{ key: KEY, bytes: BYTES }]) as Uint8Array<ArrayBuffer>;
  const answer = await local("batch/", { method: "POST", body });
  expect(await answer.json()).toMatchObject({ copies: [{ error: { code: "STORAGE_FAILED" } }] });
  expect(String(put.mock.lastCall?.[1].inMemory?.())).toBe(String(BYTES));
});

test("an unexpected error concerns one blob of a batch", async () => {
  const other = Buffer.from("another");
  const put = store.put.bind(store);
  jest.spyOn(store, "put").mockImplementation((key, ...rest) => {
    return key === KEY ? Promise.reject(new Error("a bug")) : put(key, ...rest);
  });
  const items = [KEY, keyOfBytes(other)].map((key, i) => ({ key, bytes: i === 0 ? BYTES : other }));
  const answer = await local("batch/", { method: "POST", body: encodeBatch(items) as Uint8Array<ArrayBuffer> });
  expect(await answer.json()).toMatchObject({ copies: [{ error: { code: "INTERNAL" } }, { outcome: "stored" }] });
});

test.each([
  [{}, "FORBIDDEN", {}],
  [{ "x-cask-cluster-secret": SECRET, "x-cask-node": "other" }, "WRONG_NODE", { "x-cask-node": "self" }],
])("refuses a caller with %j", (headers, code, sent) => {
  const context = { secrets: new SecretCheck([SECRET]), cluster: { uuid: "self" } };
  const res = new FakeResponse();
  expect(outcomeOf(() => guard(stub(context), stub({ headers }), stub(res)))).toEqual(code);
  expect(res.headers).toEqual(sent);
});

test("refuses a batch while it accepts no blobs, and a deleted blob before its body is checked", async () => {
  isDraining = true;
  expect((await local("batch/", { method: "POST", body: "nonsense" })).status).toBe(503);
  jest.spyOn(store, "checkDeleted").mockImplementation(() => {
    throw new CaskError("DELETED", "");
  });
  expect((await local(`${KEY}/`, { method: "PUT", body: "other bytes" })).status).toBe(410);
});

test.each([
  ["POST", ""],
  ["PUT", `${KEY}/`],
])("a %s that can't be stored fails, and its stage is removed", async (method, path) => {
  let abort: unknown;
  jest.spyOn(store, "put").mockImplementation(async (_key, stage) => {
    abort = jest.spyOn(stub<{ abort(): void }>(stage), "abort");
    throw new CaskError("NO_SPACE", "");
  });
  expect((await local(path, { method, body: BYTES })).status).toBe(507);
  expect(abort).toHaveBeenCalledTimes(1);
});

test("a lookup can be canceled by its caller", async () => {
  const has = jest.spyOn(store, "has");
  await bulk();
  await local(`${KEY}/`, { method: "HEAD" });
  expect(has.mock.calls.map(([keys, signal]) => [keys, signal])).toEqual(
    Array(2).fill([[KEY], expect.any(AbortSignal)]),
  );
});

test.each([
  [true, "true"],
  [false, undefined],
])("a range says whether its replica belongs to a file (%s), and is closed", async (isOfFile, header) => {
  const close = jest.fn();
  const res = new FakeResponse();
  const get = jest
    .spyOn(store, "get")
    .mockResolvedValue(stub({ chunks: streamOf(Buffer.from("b")), close, isOfFile: async () => isOfFile }));
  await getLocal(
    stub({ localPeer: store, backend: {} }),
    stub({ method: "GET", headers: { range: "bytes=1-1" } }),
    stub(res),
    KEY,
  );
  expect(get.mock.calls).toEqual([[KEY, { start: 1, end: 1 }, expect.any(AbortSignal)]]);
  expect(res.body).toBe("b");
  expect(res.headers["x-cask-of-file"]).toEqual(header);
  expect(close.mock.calls.length).toBe(1);
});

test("a full node takes a blob's last replica, alone or in a batch, and no other one", async () => {
  writes.isLow = true;
  const batch = encodeBatch([{ key: KEY, bytes: BYTES }]) as Uint8Array<ArrayBuffer>;
  const statusesFor = async (purpose: string) => {
    const headers = { "x-cask-purpose": purpose };
    const alone = await local(`${KEY}/`, { method: "PUT", body: BYTES, headers });
    const batched = await local("batch/", { method: "POST", body: batch, headers });
    return { alone: alone.status, batched: batched.status };
  };
  expect(await statusesFor("repair")).toEqual({ alone: 507, batched: 507 });
  expect(await statusesFor("of a later version")).toEqual({ alone: 507, batched: 507 });
  expect(await statusesFor("rescue")).toEqual({ alone: 200, batched: 200 });
});

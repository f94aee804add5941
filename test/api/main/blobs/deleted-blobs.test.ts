import type { Status } from "../../../../src/api/status/status.ts";
import { SystemClock } from "../../../../src/core/async/clock.ts";
import type { Key } from "../../../../src/core/key.ts";
import { HttpPeer } from "../../../../src/dht/peer/http-peer.ts";
import { deriveNodeSecret } from "../../../../src/dht/peer/protocol.ts";
import { GarbageCollector } from "../../../../src/model/objects/gc/garbage-collector.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { until } from "../../../support/processes/processes.ts";
import { RawClient } from "../../../support/processes/raw-client.ts";

const SECRET = "a-cluster-secret";
const RANGE = "range: bytes=0-3\r\n";
const SETTINGS = { CASK_CLUSTER_SECRET: SECRET };

let node: StartedNode;
beforeAll(async () => {
  node = await startNode(SETTINGS);
});
afterAll(() => node.stop());

async function store(body: string): Promise<{ status: number; key: string }> {
  const answer = await fetch(node.url, { method: "POST", body });
  return { status: answer.status, ...((await answer.json()) as { key: string }) };
}

const blobUrl = (key: string) => `${node.url}/file/${key}/`;
const admin = { headers: { "x-cask-cluster-secret": SECRET } };

it.each([10, 300_000, 3_000_000])("deletes a blob of %i bytes for ever, until that is lifted", async (size) => {
  const { key } = await store("x".repeat(size));
  for (let i = 0; i < 2; i++) expect((await (await fetch(blobUrl(key))).text()).length).toBe(size);
  expect((await fetch(blobUrl(key), { method: "DELETE" })).status).toBe(403);
  expect(await (await fetch(blobUrl(key), { method: "DELETE", ...admin })).json()).toEqual({
    key,
    deleted: true,
    nodes: 1,
    was: "stored",
  });
  for (const method of ["GET", "HEAD"]) expect((await fetch(blobUrl(key), { method })).status).toBe(410);
  expect((await store("x".repeat(size))).status).toBe(410);
  await until("the replica is collected", async () => !(await keys()).includes(key));
  expect((await fetch(`${blobUrl(key)}?lift`, { method: "DELETE", ...admin })).status).toBe(200);
  expect((await fetch(blobUrl(key))).status).toBe(404);
  expect((await store("x".repeat(size))).status).toBe(200);
});

it("does not delete a blob again because a client restores its deletion as a file", async () => {
  const { key } = await store("lifted");
  await fetch(blobUrl(key), { method: "DELETE", ...admin });
  await fetch(`${blobUrl(key)}?lift`, { method: "DELETE", ...admin });
  const restored = await fetch(`${node.url}/files//blobs%2F${key}?undelete`, { method: "POST" });
  expect(restored.status).toBe(400);
  expect((await store("lifted")).status).toBe(200);
});

test.each([
  ["memory", "1MiB"],
  ["storage", "0"],
])("refuses a deleted blob while its bytes are still in %s", async (_place, cacheBytes) => {
  const removing = jest.spyOn(GarbageCollector.prototype, "step").mockResolvedValue("idle");
  const other = await startNode({ ...SETTINGS, CASK_CACHE_BYTES: cacheBytes });
  const { key } = (await (await fetch(other.url, { method: "POST", body: "deleted" })).json()) as { key: string };
  const client = await RawClient.at(Number(new URL(other.url).port));
  const ask = async (method: string, headers = "") => {
    const head = `${method} /file/${key}/ HTTP/1.1\r\nhost: x\r\n${headers}\r\n`;
    return (await client.ask(head, { isHead: method === "HEAD" }))?.status;
  };
  const statuses = async () => [await ask("GET"), await ask("GET"), await ask("HEAD"), await ask("GET", RANGE)];
  expect(await statuses()).toEqual([200, 200, 200, 206]);
  await fetch(`${other.url}/file/${key}/`, { method: "DELETE", ...admin });
  expect(await statuses()).toEqual([410, 410, 410, 410]);
  client.socket.destroy();
  await other.stop();
  removing.mockRestore();
});

async function keys(): Promise<string[]> {
  const body = JSON.stringify({ range: [`sha1:${"0".repeat(40)}`, null] });
  const headers = { ...admin.headers, "content-type": "application/json" };
  const answer = await fetch(`${node.url}/local/keys/`, { method: "POST", headers, body });
  return ((await answer.json()) as { keys: string[] }).keys;
}

it.each([7, 300_000, 3_000_000])("shows nothing of a file of %i bytes by its key", async (size) => {
  const before = await keys();
  const file = `${node.url}/files/docs/a`;
  await fetch(file, { method: "PUT", body: "x".repeat(size) });
  const [key = ""] = (await keys()).filter((each) => !before.includes(each));
  const statuses = async () => {
    const requests = [
      {},
      { method: "HEAD" },
      { headers: { range: "bytes=0-3" } },
      { headers: { "if-none-match": "*" } },
    ];
    return Promise.all(requests.map(async (request) => (await fetch(blobUrl(key), request)).status));
  };
  expect(await statuses()).toEqual([404, 404, 404, 404]);
  await fetch(file, { method: "DELETE" });
  expect(await statuses()).toEqual([404, 404, 404, 404]);
});

it("reports to other nodes which large blobs belong to files", async () => {
  const before = await keys();
  await fetch(`${node.url}/files/docs/large`, { method: "PUT", body: "z".repeat(3_000_000) });
  const [ofFile] = (await keys()).filter((each) => !before.includes(each)) as Key[];
  const { key: other } = await store("z".repeat(3_000_000));
  const { uuid } = ((await (await fetch(`${node.url}/status/`)).json()) as Status).node;
  const options = { uuid, baseUrl: node.url, nodeSecret: () => deriveNodeSecret(SECRET), authorities: undefined };
  const peer = new HttpPeer({ ...options, clock: new SystemClock() });
  for (const range of [undefined, { start: 0, end: 3 }]) {
    const bodies = [await peer.get(ofFile as Key, range), await peer.get(other as Key, range)];
    expect(await Promise.all(bodies.map((body) => body?.isOfFile?.()))).toEqual([true, false]);
    for (const body of bodies) body?.close();
  }
  await peer.close();
});

it("serves the headers and ranges of blobs", async () => {
  for (const size of [10, 3_000_000]) {
    const { key } = await store("y".repeat(size));
    const head = await fetch(blobUrl(key), { method: "HEAD" });
    expect(head.status).toBe(200);
    expect(head.headers.get("content-length")).toEqual(String(size));
    expect(await (await fetch(blobUrl(key), { headers: { range: "bytes=0-3" } })).text()).toBe("yyyy");
  }
});

it("has no files without a bucket, where nodes keep their records", async () => {
  await fetch(`${node.url}/files/docs/`, {
    method: "PUT",
    headers: { "content-type": "application/json" },
    body: '{"ttl":100}',
  });
  expect((await fetch(`${node.url}/files//buckets%2Fdocs`)).status).toBe(400);
});

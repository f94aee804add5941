import { mkdtemp, readdir, rm } from "node:fs/promises";
import { request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  fetchFile,
  NodeProcess,
  type NodeSettings,
  ProcessCluster,
  post,
  until,
} from "../../support/processes/processes.ts";

let cluster: ProcessCluster;
const others: NodeProcess[] = [];
afterEach(async () => {
  await Promise.all(others.splice(0).map((node) => node.kill()));
  await cluster.stop();
});

function more(like: NodeProcess, settings: NodeSettings): NodeProcess {
  const node = new NodeProcess("another", { ...like.settings, ...settings });
  others.push(node);
  node.start();
  return node;
}

test("a second process on the same data folder exits with the reason, and the first continues", async () => {
  cluster = await ProcessCluster.start(1);
  const second = more(cluster.node(0), { CASK_PORT: "0", CASK_UUID: "second" });
  expect(await second.ended()).toBe(1);
  expect(second.output).toContain("another process uses the data folder");
  expect((await post(cluster.node(0), Buffer.from("still here"))).success).toBe(true);
});

test("requests from pages of other sites are refused, even if their host name resolves to the node", async () => {
  cluster = await ProcessCluster.start(1);
  const node = cluster.node(0);
  const status = (method: string, path: string, headers: Record<string, string>) =>
    new Promise<number | undefined>((resolve, reject) => {
      const sent = request(node.url + path, { method, headers }, (answer) => {
        answer.resume();
        resolve(answer.statusCode);
      });
      sent.on("error", reject).end(method === "POST" ? "stored by a page" : undefined);
    });
  const evil = { host: "evil.example", origin: "http://evil.example" };
  expect(await status("POST", "/", { origin: "http://evil.example" })).toBe(403);
  expect(await status("POST", "/", evil)).toBe(403);
  expect(await status("POST", "/", { origin: node.url })).toBe(200);
  for (const path of ["/", "/log/", "/status/", "/config/"]) expect(await status("GET", path, evil)).toBe(403);
  const { key } = await post(node, Buffer.from("a secret"));
  const browser = { host: "evil.example", "user-agent": "Mozilla/5.0" };
  for (const headers of [browser, browser]) expect(await status("GET", `/file/${key}/`, headers)).toBe(403);
  expect(await status("GET", `/file/${key}/`, { host: "cask.example" })).toBe(200);
});

test("a process with the UUID of a live node exits with code 3 and the reason, and the cluster continues", async () => {
  cluster = await ProcessCluster.start(2, { CASK_REPLICATION: "2" });
  const folder = await mkdtemp(join(tmpdir(), "cask-twin-"));
  try {
    const twin = more(cluster.node(1), {
      CASK_PORT: "0",
      CASK_GOSSIP_PORT: "0",
      CASK_BASE_URL: "http://127.0.0.1:1",
      CASK_NEIGHBORS: cluster.node(0).url,
      CASK_DISK_BACKEND_ROOT: folder,
    });
    expect(await twin.ended()).toBe(3);
    expect(twin.output).toMatch(/node1.*CASK_UUID/);
  } finally {
    await rm(folder, { recursive: true });
  }
  await cluster.untilMet();
  expect((await cluster.node(1).status()).node.writeable).toBe(true);
});

test("wrong settings cause exit code 2 and a message for each of them, before anything is opened", async () => {
  cluster = await ProcessCluster.prepare(1, {
    CASK_PORT: "many",
    CASK_REPLICATION: "5",
    CASK_MAX_REPLICATION: "2",
    CASK_CLUSTER_SECRET: "short",
    CASK_LOG_LEVEL: "loud",
  });
  const node = cluster.node(0);
  node.start();
  expect(await node.ended()).toBe(2);
  for (const name of ["CASK_PORT", "CASK_CLUSTER_SECRET", "CASK_LOG_LEVEL"]) expect(node.output).toContain(name);
  expect(node.output).not.toContain('short"');
  await expect(readdir(node.root)).rejects.toMatchObject({ code: "ENOENT" });
});

test("a port that is in use causes exit code 1 and a message with the setting to change", async () => {
  cluster = await ProcessCluster.start(1);
  const folder = await mkdtemp(join(tmpdir(), "cask-port-"));
  try {
    const second = more(cluster.node(0), { CASK_DISK_BACKEND_ROOT: folder, CASK_GOSSIP_PORT: "0" });
    expect(await second.ended()).toBe(1);
    expect(second.output).toContain("set CASK_PORT");
  } finally {
    await rm(folder, { recursive: true });
  }
});

test("with CASK_WRITEABLE=false a node accepts no blobs and serves those it has", async () => {
  cluster = await ProcessCluster.start(1);
  const node = cluster.node(0);
  const { key } = await post(node, Buffer.from("stored before"));
  await node.stop();
  node.start({ CASK_WRITEABLE: "false" });
  await until("the node listens", async () => (await fetch(`${node.url}/healthz`)).ok);
  const answer = await fetch(`${node.url}/`, { method: "POST", body: "new", headers: { accept: "application/json" } });
  expect(answer.status).toBe(503);
  expect(await answer.json()).toMatchObject({ error: { code: "READ_ONLY" } });
  expect((await fetchFile(node, key)).status).toBe(200);
  expect((await node.status()).node.read_only_because).toBe("CASK_WRITEABLE is false");
});

test("a node that starts below CASK_KEEP_FREE logs this and the setting to change, and answers uploads with 507", async () => {
  cluster = await ProcessCluster.prepare(1, { CASK_KEEP_FREE: "1000TiB" });
  const node = cluster.node(0);
  node.start();
  await until("the node listens", async () => (await fetch(`${node.url}/healthz`)).ok);
  expect(node.output).toMatch(/CASK_KEEP_FREE.*lower CASK_KEEP_FREE/);
  const answer = await fetch(`${node.url}/`, { method: "POST", body: "new", headers: { accept: "application/json" } });
  expect(answer.status).toBe(507);
  expect(await answer.json()).toMatchObject({ error: { code: "NO_SPACE" } });
});

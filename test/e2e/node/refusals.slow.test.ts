import { mkdtemp, readdir, rm } from "node:fs/promises";
import { request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { nightly } from "../../support/long-run.ts";
import {
  fetchFile,
  NodeProcess,
  type NodeSettings,
  ProcessCluster,
  post,
  SECRET,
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

nightly(test)(
  "POST /join/ adds a node to a running cluster, as a form or as JSON, and requires the secret",
  async () => {
    cluster = await ProcessCluster.prepare(3, { CASK_NEIGHBORS: "", CASK_REPLICATION: "3" });
    for (const node of cluster.nodes) node.start();
    const [first, second, third] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
    for (const node of cluster.nodes)
      await until("the node listens", async () => (await fetch(`${node.url}/healthz`)).ok);
    const join = (url: string, secret: string) =>
      fetch(`${first.url}/join/`, { method: "POST", body: new URLSearchParams({ url, secret }) });
    expect((await join(second.url, "wrong secret")).status).toBe(403);
    expect((await join("no url", SECRET)).status).toBe(400);
    expect((await join("http://127.0.0.1:1", SECRET)).status).toBe(503);
    expect((await join(first.url, SECRET)).status).toBe(400);
    const joined = await join(second.url, SECRET);
    expect(joined.status).toBe(200);
    expect(await joined.text()).toBe(`joined ${second.url}\n`);
    const byJson = await fetch(`${third.url}/join/`, {
      method: "POST",
      headers: { "content-type": "application/json", "x-cask-cluster-secret": SECRET },
      body: JSON.stringify({ url: first.url }),
    });
    expect(byJson.status).toBe(200);
    await cluster.untilMet();
    expect(await post(third, Buffer.from("in three copies"))).toMatchObject({ success: true, copies: 3 });
  },
);

nightly(test)("an operator can remove a dead member, but not a live one", async () => {
  cluster = await ProcessCluster.start(3, { CASK_REPLICATION: "1" });
  const [first, second, third] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
  const forget = (node: NodeProcess, uuid: string) =>
    fetch(`${node.url}/forget/`, { method: "POST", body: new URLSearchParams({ uuid, secret: SECRET }) });
  expect((await forget(first, "node2")).status).toBe(400);
  expect((await forget(first, "nobody")).status).toBe(400);
  await third.kill();
  const absent = `sha1:${"0".repeat(40)}`;
  expect((await fetchFile(first, absent)).status).toBe(503);
  for (const node of [first, second]) {
    await until("the member is dead", async () => (await node.status()).members.some(({ state }) => state === "dead"));
  }
  const answer = await forget(first, "node2");
  expect(answer.status).toBe(200);
  expect(await answer.text()).toBe("removed node2 on 2 nodes\n");
  for (const [node, other] of [
    [first, "node1"],
    [second, "node0"],
  ] as const) {
    await until("absent blobs are answered with 404 again", async () => (await fetchFile(node, absent)).status === 404);
    expect((await node.status()).members.map(({ uuid }) => uuid)).toEqual([other]);
  }
  // Neither a new node that joins, nor the restart of a node that removed the member, adds it
  // again.
  await second.stop();
  second.start();
  await cluster.untilMet([first, second]);
  expect((await second.status()).members.map(({ uuid }) => uuid)).toEqual(["node0"]);
  // But the member itself can return.
  third.start();
  await cluster.untilMet();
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

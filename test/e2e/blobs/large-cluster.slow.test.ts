import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { keyOfBytes } from "../../../src/core/key.ts";
import { eventually, fetchFile, type NodeProcess, ProcessCluster, post } from "../../support/processes/processes.ts";

let cluster: ProcessCluster;
const keys: string[] = [];

async function sumOf(node: NodeProcess, pattern: RegExp): Promise<number> {
  const text = await (await fetch(`${node.url}/metrics`)).text();
  return text.matchAll(pattern).reduce((sum, [, value]) => sum + Number(value), 0);
}

async function requestsAbout(routes: string): Promise<number> {
  const pattern = new RegExp(`^cask_http_request_duration_seconds_count{route="(?:${routes})".*} (\\d+)$`, "gm");
  const counts = await Promise.all(cluster.nodes.map((node) => sumOf(node, pattern)));
  return counts.reduce((sum, count) => sum + count);
}

const miss = async (node: NodeProcess) => (await fetchFile(node, keyOfBytes(randomBytes(8)))).status;

beforeAll(async () => {
  cluster = await ProcessCluster.start(10, { CASK_WRITE_QUORUM: "2", CASK_GOSSIP_PROFILE: "lan" });
  for (let i = 0; i < 30; i++) keys.push((await post(cluster.node(i % 10), randomBytes(100))).key);
  await eventually(async () => {
    for (const node of cluster.nodes) expect(await sumOf(node, /^cask_search_nodes (\d+)$/gm)).toBe(6);
  }, 60_000);
}, 180_000);
afterAll(() => cluster.stop());

test("a miss takes at most six requests to other nodes", async () => {
  const before = await requestsAbout("has|local");
  for (let i = 0; i < 20; i++) expect(await miss(cluster.node(0))).toBe(404);
  const count = (await requestsAbout("has|local")) - before;
  expect(count).toBeGreaterThanOrEqual(5 * 20);
  expect(count).toBeLessThanOrEqual(6 * 20);
});

test("every node reports the blobs of the cluster, and one asks the others for that", async () => {
  await eventually(async () => {
    for (const node of cluster.nodes) expect(await sumOf(node, /^cask_blobs_bytes (\d+)$/gm)).toBe(3_000);
  });
  // If each node measured for itself once its figures are five seconds old, a round would take 90 requests.
  await eventually(async () => {
    const before = await requestsAbout("overview");
    await sleep(5_100);
    await requestsAbout("overview");
    expect((await requestsAbout("overview")) - before).toBeLessThan(60);
  }, 90_000);
}, 120_000);

test("with two nodes down, a node that has restarted since still denies missing blobs, and serves the others", async () => {
  const node = cluster.node(0);
  await Promise.all([cluster.node(8), cluster.node(9), node].map((each) => each.kill()));
  node.start();
  await cluster.untilMet([node, ...cluster.nodes.slice(1, 8)]);
  await eventually(async () =>
    expect((await node.status()).members.filter(({ state }) => state === "alive")).toHaveLength(7),
  );
  for (let i = 0; i < 20; i++) keys.push((await post(node, randomBytes(100))).key);
  for (const key of keys) expect((await fetchFile(node, key)).status).toBe(200);
  const statuses = new Set<number>();
  for (let i = 0; i < 80; i++) statuses.add(await miss(node));
  expect(statuses).toEqual(new Set([404, 503]));
}, 120_000);

import { rm } from "node:fs/promises";
import { keyOfBytes } from "../../../src/core/key.ts";
import { fetchFile, type NodeProcess, ProcessCluster, post, until } from "../../support/processes/processes.ts";
import { expectAll, storeSome } from "../../support/processes/stored-files.ts";

let cluster: ProcessCluster;
afterEach(() => cluster.stop());

test("a blob with one replica, from the time when its node was alone, is not reported as absent when that node dies", async () => {
  cluster = await ProcessCluster.prepare(3, { CASK_REPAIR_RATE: "1B" });
  const [first, second, third] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
  first.start({ CASK_NEIGHBORS: "" });
  await until("the node listens", async () => (await fetch(`${first.url}/healthz`)).ok);
  const files = await storeSome(first, 30);
  await first.stop();
  for (const node of cluster.nodes) node.start();
  await cluster.untilMet();
  await first.kill(); // before repair has copied more than one or two blobs
  const answers = await Promise.all([...files.keys()].map(async (key) => (await fetchFile(second, key)).status));
  expect(answers).not.toContain(404);
  expect(answers).toContain(503);
  expect((await fetchFile(third, keyOfBytes(Buffer.from("never stored")))).status).toBe(503);
}, 60_000);

test("with CASK_REPLICATION=2, uploads succeed with two replicas while one of three nodes is down", async () => {
  cluster = await ProcessCluster.start(3, { CASK_REPLICATION: "2" });
  const [first, second, third] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
  await third.kill();
  for (let i = 0; i < 10; i++) {
    const bytes = Buffer.from(`file ${i}`);
    const stored = await post(i % 2 ? first : second, bytes);
    expect(stored).toMatchObject({ status: 200, success: true, copies: 2 });
    for (const node of [first, second]) expect((await fetchFile(node, stored.key)).bytes.equals(bytes)).toBe(true);
  }
}, 60_000);

// test/dht/blobs/ checks with a manual clock how long a silent node may delay them.
test("with one node suspended, downloads and uploads go on", async () => {
  cluster = await ProcessCluster.start(3, { CASK_REPLICATION: "2" });
  const [first, second, third] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
  const files = await storeSome(first);
  third.signal("SIGSTOP");
  for (const node of [first, second]) await expectAll(node, files);
  // There are fewer silent nodes than replicas, so "absent" is certain even with one suspended
  // node.
  const absent = keyOfBytes(Buffer.from("never stored"));
  expect((await fetchFile(first, absent)).status).toBe(404);
  for (let i = 0; i < 8; i++) {
    const result = await post(i % 2 ? first : second, Buffer.from(`with one node suspended ${i}`));
    expect(result).toMatchObject({ status: 200, success: true });
  }
}, 60_000);

test("with two of three nodes silent, an unknown key is answered with 503, and with 404 when they are back", async () => {
  cluster = await ProcessCluster.start(3, { CASK_REPLICATION: "2" });
  const [first, second, third] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
  for (const node of [second, third]) node.signal("SIGSTOP");
  const key = keyOfBytes(Buffer.from("never stored"));
  const result = await fetch(`${first.url}/file/${key}/`, { headers: { accept: "application/json" } });
  expect(result.status).toBe(503);
  expect(result.headers.get("retry-after")).toBe("2");
  expect(await result.json()).toMatchObject({ error: { code: "DONT_KNOW" } });
  for (const node of [second, third]) node.signal("SIGCONT");
  await until("all nodes respond again", async () => (await fetchFile(first, key)).status === 404);
}, 60_000);

test("a restarted node without neighbors is ready once it has rejoined its former members", async () => {
  cluster = await ProcessCluster.start(2, { CASK_REPLICATION: "2" });
  const first = cluster.node(0);
  await first.kill();
  first.start({ CASK_NEIGHBORS: "" });
  const isReady = () =>
    fetch(`${first.url}/readyz`).then(
      ({ ok }) => ok,
      () => false,
    );
  while (!(await isReady()));
  expect(await post(first, Buffer.from("immediately after the restart"))).toMatchObject({ success: true, copies: 2 });
}, 60_000);

test("a node that starts while its neighbors are down answers 503 for blobs it does not have", async () => {
  cluster = await ProcessCluster.prepare(2, { CASK_REPLICATION: "1" });
  const alone = cluster.node(0);
  alone.start();
  await until("the node listens", async () => (await fetch(`${alone.url}/healthz`)).ok);
  expect((await fetch(`${alone.url}/readyz`)).status).toBe(503);
  const key = keyOfBytes(Buffer.from("never stored"));
  expect((await fetchFile(alone, key)).status).toBe(503);
  cluster.node(1).start();
  await cluster.untilMet();
  expect((await fetchFile(alone, key)).status).toBe(404);
}, 60_000);

test("a restarted node keeps its UUID and all members it has ever met, so that one that is down still counts", async () => {
  cluster = await ProcessCluster.start(2, { CASK_REPLICATION: "1", CASK_UUID: "" });
  const [first, second] = cluster.nodes as [NodeProcess, NodeProcess];
  const before = (await first.status()).node;
  await Promise.all([first.kill(), second.kill()]);
  first.start({ CASK_NEIGHBORS: "" });
  await until("the node listens", async () => (await fetch(`${first.url}/healthz`)).ok);
  const { node, members } = await first.status();
  expect(node.uuid).toEqual(before.uuid);
  expect(node.store).toEqual(before.store);
  expect(members.map(({ state }) => state)).toEqual(["dead"]);
  expect((await fetchFile(first, keyOfBytes(Buffer.from("never stored")))).status).toBe(503);
}, 60_000);

test("an empty disk under a known UUID is detected, and its node answers 503 for blobs it does not have", async () => {
  cluster = await ProcessCluster.start(3, { CASK_REPLICATION: "2" });
  const [first, second, third] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
  // while one node is missing, the empty one cannot find out everything that it should store
  await third.kill();
  const key = keyOfBytes(Buffer.from("never stored"));
  expect((await fetchFile(first, key)).status).toBe(404);
  await second.kill();
  await rm(second.root, { recursive: true });
  second.start();
  await until("the node is rebuilding", async () => (await second.status()).node.incomplete);
  await cluster.untilMet([first, second]);
  expect((await fetchFile(first, key)).status).toBe(503);
  await second.kill();
  second.start();
  await until("the node is still rebuilding after a restart", async () => (await second.status()).node.incomplete);
  third.start();
  await until(
    "the node has been compared with all others",
    async () => !(await second.status()).node.incomplete,
    30_000,
  );
  expect((await fetchFile(first, key)).status).toBe(404);
}, 60_000);

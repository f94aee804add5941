import { fetchFile, type NodeProcess, ProcessCluster, post, SECRET, until } from "../../support/processes/processes.ts";

let cluster: ProcessCluster;
afterEach(() => cluster.stop());

test("POST /join/ adds a node to a running cluster, as a form or as JSON, and requires the secret", async () => {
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
});

test("an operator can remove a dead member, but not a live one", async () => {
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

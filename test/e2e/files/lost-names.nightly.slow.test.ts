import { rm } from "node:fs/promises";
import { join } from "node:path";
import { type NodeProcess, ProcessCluster, SECRET } from "../../support/processes/processes.ts";

const FILES_COUNT = 200;

const names = Array.from({ length: FILES_COUNT }, (_, i) => `folder ${i % 7}/${i}`);
const contentOf = (name: string) => `${name}\n`.repeat(1 + 97 * (names.indexOf(name) % 50));

let cluster: ProcessCluster;
beforeAll(async () => {
  cluster = await ProcessCluster.start(3, { CASK_REPLICATION: "2", CASK_WRITE_QUORUM: "2" });
}, 60_000);
afterAll(() => cluster.stop());

async function send(
  node: NodeProcess,
  name: string,
  body: string | null = null,
): Promise<{ status: number; text: string }> {
  const url = `${node.url}/files/docs/${encodeURIComponent(name)}`;
  const answer = await fetch(url, { method: body === null ? "GET" : "PUT", body });
  if (answer.status === 503 && body !== null) return send(node, name, body); // a busy machine
  return { status: answer.status, text: await answer.text() };
}

async function ask(node: NodeProcess, method: "GET" | "POST"): Promise<Array<Record<string, unknown>>> {
  const headers = { "x-cask-cluster-secret": SECRET };
  const answer = await fetch(`${node.url}/files-found/`, { method, headers });
  expect(answer.status).toBe(200);
  return (await answer.text())
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line));
}

test("files whose names all nodes lost are restored from the replicas of the nodes", async () => {
  await Promise.all(
    names.map(async (name, i) => {
      const node = cluster.node(i % 3);
      if (i % 10 === 0) await send(node, name, "an older version");
      expect((await send(node, name, contentOf(name))).status).toBeLessThan(300);
    }),
  );
  await Promise.all(cluster.nodes.map((node) => node.stop()));
  for (const { root } of cluster.nodes) {
    for (const end of ["", "-wal", "-shm"]) await rm(join(root, `files.sqlite${end}`), { force: true });
  }
  for (const node of cluster.nodes) node.start();
  await cluster.untilMet();
  await cluster.untilFormed();
  expect((await send(cluster.node(0), names[0] as string)).status).toBe(404);

  const listed = (await Promise.all(cluster.nodes.map((node) => ask(node, "GET")))).flat();
  const found = new Set(listed.flatMap(({ name }) => (name === undefined ? [] : [name])));
  expect(found).toEqual(new Set(names));
  const restored = await Promise.all(cluster.nodes.map((node) => ask(node, "POST")));
  for (const lines of restored) expect(lines.at(-1)).toMatchObject({ done: true, unreadable: 0 });

  for (const node of cluster.nodes) {
    for (const name of names) expect((await send(node, name)).text).toBe(contentOf(name));
    expect(await ask(node, "GET")).toEqual([expect.objectContaining({ found: 0, done: true })]);
  }
}, 120_000);

import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { answersForExample, EXAMPLE_ANSWERS, untilIndexed } from "../../support/processes/index-queries.ts";
import { eventually, type NodeProcess, ProcessCluster, post, until } from "../../support/processes/processes.ts";
import { storeSome } from "../../support/processes/stored-files.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
let cluster: ProcessCluster;
let path: string;

beforeAll(async () => {
  path = join(await folders.make(), "index.sqlite");
  cluster = await ProcessCluster.prepare(3, { CASK_INDEX: path, CASK_WRITE_QUORUM: "2" });
  // The first node to reach the index writes the rows of all objects. That must be the one that is killed.
  cluster.node(2).start();
  await eventually(async () => {
    expect(await query("SELECT files_by FROM cask_index")).toEqual([{ files_by: "node2" }]);
  });
  cluster.node(0).start();
  cluster.node(1).start();
  await cluster.untilFormed();
  await untilLive(3);
});
afterAll(async () => {
  await cluster.stop();
  await folders.removeAll();
});

async function query(sql: string): Promise<Record<string, unknown>[]> {
  const db = new DatabaseSync(path);
  try {
    return db.prepare(sql).all();
  } finally {
    db.close();
  }
}

function untilLive(count: number): Promise<void> {
  return until(`${count} nodes are live`, async () => (await query("SELECT * FROM cask_live_nodes")).length === count);
}

async function putFile(node: NodeProcess, name: string, body: string): Promise<void> {
  const response = await fetch(`${node.url}/files/docs/${name}`, { method: "PUT", body });
  expect(response.status).toBe(201);
}

test("the nodes of one machine write what they hold to a SQLite file, also after one was killed", async () => {
  const [first, second, third] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
  await storeSome(first);
  await putFile(first, "a.txt", "a file");
  const uploads = Array.from({ length: 20 }, (_, i) => post(i % 2 ? first : second, Buffer.from(`blob ${i}`)));
  await third.kill();
  await Promise.all(uploads);
  await untilLive(2);
  await eventually(async () => {
    expect((await query("SELECT * FROM cask_under_replicated")).length).toBeGreaterThan(0);
  });
  await putFile(first, "missed.txt", "stored meanwhile");
  third.start();
  await cluster.untilMet();
  await untilIndexed(cluster, query);
  await untilLive(3);
  await eventually(async () => {
    expect(await query("SELECT bucket, name, bytes FROM cask_files ORDER BY name")).toEqual([
      { bucket: "docs", name: "a.txt", bytes: 6 },
      { bucket: "docs", name: "missed.txt", bytes: 16 },
    ]);
  });
}, 90_000);

test("the queries in docs/sql-index.md give the right answers in SQLite", async () => {
  expect(await answersForExample(cluster, query)).toEqual(EXAMPLE_ANSWERS);
});

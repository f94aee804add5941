import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { answersForExample, EXAMPLE_ANSWERS, untilIndexed } from "../../support/processes/index-queries.ts";
import { type NodeProcess, ProcessCluster, post, until } from "../../support/processes/processes.ts";
import { storeSome } from "../../support/processes/stored-files.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
let cluster: ProcessCluster;
let path: string;

beforeAll(async () => {
  path = join(await folders.make(), "index.sqlite");
  cluster = await ProcessCluster.start(3, { CASK_INDEX: path, CASK_WRITE_QUORUM: "2" });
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

test("the nodes of one machine write what they hold to a SQLite file, also after one was killed", async () => {
  const [first, second, third] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
  await storeSome(first);
  await fetch(`${first.url}/files/docs/a.txt`, { method: "PUT", body: "a file" });
  const uploads = Array.from({ length: 20 }, (_, i) => post(i % 2 ? first : second, Buffer.from(`blob ${i}`)));
  await third.kill();
  await Promise.all(uploads);
  await until("the dead node is not live", async () => (await query("SELECT * FROM cask_live_nodes")).length === 2);
  expect((await query("SELECT * FROM cask_under_replicated")).length).toBeGreaterThan(0);
  third.start();
  await cluster.untilMet();
  await untilIndexed(cluster, query);
  await until("three nodes are live", async () => (await query("SELECT * FROM cask_live_nodes")).length === 3);
  expect(await query("SELECT bucket, name, bytes FROM cask_files")).toEqual([
    { bucket: "docs", name: "a.txt", bytes: 6 },
  ]);
}, 90_000);

test("the queries in docs/operations.md give the right answers in SQLite", async () => {
  expect(await answersForExample(cluster, query)).toEqual(EXAMPLE_ANSWERS);
});

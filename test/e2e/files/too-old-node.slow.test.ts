import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import type { StatusOfAll } from "../../../src/api/schemas/status.ts";
import { buildRelease, whyNoRelease } from "../../support/processes/old-release.ts";
import {
  eventually,
  fetchFile,
  type NodeProcess,
  ProcessCluster,
  post,
  until,
} from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
let cluster: ProcessCluster;
afterEach(() => cluster?.stop());
afterAll(() => folders.removeAll());

const reason = whyNoRelease("0.10.0");
if (reason) console.log(`a node of 0.10.0: skipped, ${reason}`);

const statusOf = async (node: NodeProcess, name: string) => (await fetch(`${node.url}/files/docs/${name}`)).status;

async function put(node: NodeProcess, name: string): Promise<void> {
  await until(`${name} is stored`, async () => {
    const answer = await fetch(`${node.url}/files/docs/${name}`, { method: "PUT", body: name });
    if (!answer.ok) throw new Error(await answer.text());
    return true;
  });
}

function namesOnDisk(node: NodeProcess): unknown[] {
  const db = new DatabaseSync(join(node.root, "files.sqlite"), { readOnly: true });
  try {
    const rows = db.prepare("SELECT DISTINCT name FROM versions WHERE bucket = 'docs'").all();
    return rows.map((row) => row["name"]);
  } finally {
    db.close();
  }
}

(reason ? test.skip : test)(
  "a node of 0.10.0 gets no metadata, causes no wrong 404, is named in the status, and rejoins after its upgrade",
  async () => {
    const built = await folders.make();
    buildRelease("0.10.0", built);
    // With one replica, some blobs exist only on the node that stays behind.
    cluster = await ProcessCluster.prepare(3, { CASK_REPLICATION: "1", CASK_NAMES_QUORUM: "majority" });
    const [first, second, old] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
    const current = first.main;
    for (const node of cluster.nodes) Object.assign(node, { main: join(built, "dist/main.js") }).start();
    await cluster.untilFormed();
    await put(old, "before");
    const keys: string[] = [];
    for (let i = 0; i < 40; i++) keys.push((await post(old, randomBytes(100))).key);

    for (const node of [first, second]) await node.stop();
    for (const node of [first, second]) Object.assign(node, { main: current }).start();
    await cluster.untilMet([first, second]);
    await put(first, "after");

    for (const node of [first, second]) {
      const { members, notices } = await node.json<StatusOfAll>("/status/?notices");
      expect(members.find(({ uuid }) => uuid === old.name)).toMatchObject({ state: "dead", version: "0.10.0" });
      const texts = notices.map(({ text }) => text).join("\n");
      expect(texts).toContain(`${old.url} was last seen with cask 0.10.0, which is too old`);
      expect(texts).toContain("Stop all nodes, upgrade them");
      const statuses = await Promise.all(keys.map(async (key) => (await fetchFile(node, key)).status));
      expect(new Set(statuses)).toEqual(new Set([200, 503]));
      await eventually(async () => expect(await statusOf(node, "after")).toBe(200));
      expect(await statusOf(node, "before")).not.toBe(404);
    }

    // Each of these requests makes the old node ask its peers for changes.
    expect(await statusOf(old, "after")).toBe(503);
    expect((await fetch(`${old.url}/files/docs/refused`, { method: "PUT", body: "refused" })).status).toBe(503);
    await old.stop();
    old.start();
    await until("the old node logs why it is refused", async () => old.output.includes("too old to work with"));
    await until("the old node listens", async () => (await fetch(`${old.url}/healthz`)).ok);
    expect(await statusOf(old, "after")).toBe(503);
    await old.stop();
    expect(namesOnDisk(old)).toContain("before");
    expect(namesOnDisk(old)).not.toContain("after");

    Object.assign(old, { main: current }).start();
    await cluster.untilFormed();
    await eventually(async () => {
      for (const node of cluster.nodes) {
        expect(await statusOf(node, "before")).toBe(200);
        expect(await statusOf(node, "after")).toBe(200);
      }
      for (const key of keys) expect((await fetchFile(first, key)).status).toBe(200);
    });
  },
  240_000,
);

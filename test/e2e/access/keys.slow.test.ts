import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { runCask } from "../../support/backup/cask-command.ts";
import { type NodeProcess, ProcessCluster, SECRET, until } from "../../support/processes/processes.ts";

const BOSS = "secret-of-boss";
let cluster: ProcessCluster;
afterAll(() => cluster.stop());

/** 0 if the node does not respond. */
async function statusAt({ url }: NodeProcess, secret: string, path = "/files/docs/a", init = {}): Promise<number> {
  const headers = secret === "" ? {} : { authorization: `Bearer ${secret}` };
  const response = await fetch(url + path, { headers, ...init }).catch(() => null);
  await response?.body?.cancel();
  return response?.status ?? 0;
}

function untilAll(nodes: readonly NodeProcess[], secret: string, status: number, path?: string) {
  const has = (node: NodeProcess) =>
    until(`${status} at ${node.name}`, async () => (await statusAt(node, secret, path)) === status);
  return Promise.all(nodes.map(has));
}

/** Reads at all nodes, with this secret and without any, while `work` runs. Returns the statuses. */
async function readingDuring(secret: string, work: () => Promise<void>): Promise<number[]> {
  const statuses: number[] = [];
  let isRunning = true;
  const readers = cluster.nodes.map(async (node) => {
    for (; isRunning; await sleep(50)) statuses.push(await statusAt(node, secret), await statusAt(node, ""));
  });
  try {
    await work();
  } finally {
    isRunning = false;
  }
  await Promise.all(readers);
  return statuses;
}

test("no node serves a removed key: not when it is cut off, with a new disk, or during a rotation", async () => {
  cluster = await ProcessCluster.prepare(3, {
    CASK_REPLICATION: "3",
    CASK_WRITE_QUORUM: "2",
    CASK_ACCESS_KEYS: `boss:${BOSS}:admin`,
  });
  const { nodes } = cluster;
  const a = cluster.node(0);
  const b = cluster.node(1);
  const c = cluster.node(2);
  const own = join(a.root, "../secret");
  const old = join(a.root, "../secret-old");
  const files = { CASK_CLUSTER_SECRET: "", CASK_CLUSTER_SECRET_FILE: own, CASK_CLUSTER_SECRET_OLD_FILE: old };
  const key = async (...args: string[]) => (await runCask(a.url, "--token", BOSS, "key", ...args)).result;
  const rotate = async (first: string, second: string) => {
    await Promise.all([writeFile(own, first), writeFile(old, second)]);
    for (const node of nodes) {
      const from = node.output.length;
      node.signal("SIGHUP");
      await until("it has the secrets", async () => node.output.includes("reloaded the secrets", from));
    }
  };
  await writeFile(own, SECRET);
  for (const node of nodes) {
    node.token = BOSS;
    node.start(files);
  }
  await cluster.untilFormed();
  await untilAll(nodes, BOSS, 200, "/keys/");
  const removed = String((await key("add", "removed", "docs"))["secret"]);
  const kept = String((await key("add", "kept", "docs", "more", "--right", "read"))["secret"]);
  await until("it is stored", async () =>
    [200, 201].includes(await statusAt(a, removed, undefined, { method: "PUT", body: "a" })),
  );
  await untilAll(nodes, removed, 200);
  c.signal("SIGSTOP");
  await key("remove", "removed");

  const statuses = await readingDuring(removed, async () => {
    await Promise.all([a.kill(), b.kill()]);
    c.signal("SIGCONT");
    await untilAll([c], removed, 503);
    await rm(b.root, { recursive: true });
    b.start(files);
    await untilAll([b, c], removed, 503);
    a.start(files);
    await untilAll(nodes, kept, 200);
    await rotate(SECRET, "the second secret");
    await rotate("the second secret", SECRET);
    await until("the old secret may go", async () => (await key("list"))["needs_old_secret"] === false);
    await rotate("the second secret", "");
    await untilAll(nodes, kept, 200);
    await untilAll(nodes, removed, 401);
    await Promise.all(nodes.map((node) => node.kill()));
    // Without this file, as after version 0.10, only its stored keys show that the node should have keys.
    await rm(join(a.root, "had-access-keys"));
    a.start({ ...files, CASK_ACCESS_KEYS: "" });
    await untilAll([a], "", 503);
  });
  expect(new Set(statuses)).toEqual(new Set([0, 401, 503]));
}, 240_000);

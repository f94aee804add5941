import { execSync, spawnSync } from "node:child_process";
import { symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { NameClients } from "../../support/processes/name-clients.ts";
import { type NodeProcess, ProcessCluster, until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const SETTINGS = { CASK_REPLICATION: "3", CASK_WRITE_QUORUM: "2" };
const STRICT = { CASK_STALE_READS: "never" };

const folders = new TemporaryFolders();
let cluster: ProcessCluster;
afterEach(() => cluster?.stop());
afterAll(() => folders.removeAll());

const namesOf = async (node: NodeProcess) =>
  (await node.json<{ names: { complete: boolean; older_nodes?: string[] } }>("/status/")).names;

async function untilComplete(): Promise<void> {
  await cluster.untilMet();
  for (const node of cluster.nodes) await until("its list is complete", async () => (await namesOf(node)).complete);
}

test("each name is linearizable while nodes are frozen and killed", async () => {
  cluster = await ProcessCluster.start(3, { ...SETTINGS, ...STRICT });
  await untilComplete();
  const clients = new NameClients(cluster.nodes, "strict");
  const answered: number[] = [];
  const meanwhile = async (ms: number) => {
    const before = clients.answeredCount;
    await sleep(ms);
    answered.push(clients.answeredCount - before);
  };
  await clients.during(8, async () => {
    await meanwhile(2_000);
    for (const node of cluster.nodes.slice(0, 2)) {
      node.signal("SIGSTOP");
      await meanwhile(5_000);
      node.signal("SIGCONT");
      await meanwhile(2_000);
    }
    await cluster.node(0).kill();
    await meanwhile(4_000);
    cluster.node(0).start();
    await cluster.untilMet();
  });
  expect(clients.contradictions()).toEqual([]);
  expect(Math.min(...answered)).toBeGreaterThan(0);
}, 120_000);

test("a node that is alone marks its answers as stale, and says so to operators", async () => {
  cluster = await ProcessCluster.start(3, SETTINGS);
  await untilComplete();
  const [last, ...others] = cluster.nodes as [NodeProcess, ...NodeProcess[]];
  const get = (path: string) => fetch(last.url + path);
  await fetch(`${last.url}/files/docs/a`, { method: "PUT", body: "a", headers: { "cache-control": "max-age=60" } });
  expect((await get("/files/docs/a")).headers.get("x-cask-stale")).toBeNull();
  await Promise.all(others.map((node) => node.kill()));
  await until("its leases have ended", async () => (await get("/files/docs/a")).headers.has("x-cask-stale"));
  const answer = await get("/files/docs/a");
  expect([await answer.text(), answer.headers.get("cache-control")]).toEqual(["a", "no-store"]);
  expect([(await get("/files/docs/b")).status, (await get("/files/docs/")).status]).toEqual([503, 503]);
  expect(await (await get("/readyz")).text()).toContain("may be out of date");
  expect(await (await get("/metrics")).text()).toMatch(/^cask_stale_reads [2-9]/m);
});

/** Version 0.2.0. */
const FORMER = "c26416e1";
const hasFormer = spawnSync("git", ["cat-file", "-e", FORMER]).status === 0;
if (!hasFormer) console.warn(`skipped the upgrade: this checkout lacks the commit ${FORMER}`);

async function buildFormer(): Promise<string> {
  const folder = await folders.make();
  execSync(`git archive ${FORMER} src package.json 'tsconfig*.json' | tar -x -C '${folder}'`);
  symlinkSync(resolve("node_modules"), join(folder, "node_modules"));
  const build =
    "node_modules/.bin/tsc -p tsconfig.build.json --noCheck && cp -R src/http/pages/assets dist/http/pages/";
  execSync(build, { cwd: folder });
  return join(folder, "dist/main.js");
}

(hasFormer ? test : test.skip)(
  "nodes of version 0.2 are upgraded under load, also if one goes back and one is killed at its first start",
  async () => {
    const former = await buildFormer();
    cluster = await ProcessCluster.prepare(3, SETTINGS);
    const [first, second, third] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
    const current = first.main;
    for (const node of cluster.nodes) Object.assign(node, { main: former }).start();
    await untilComplete();
    // Version 0.2 is consistent only for a client that waits for each answer.
    const clients = new NameClients(cluster.nodes, "mixed");
    const restart = async (node: NodeProcess, main: string, isKilled = false) => {
      clients.avoided.add(node);
      await sleep(300);
      await node.stop();
      Object.assign(node, { main }).start();
      if (isKilled) {
        await until("it listens", async () => (await fetch(`${node.url}/healthz`)).ok);
        await node.kill();
        node.start();
      }
      await cluster.untilMet();
      clients.avoided.delete(node);
      await sleep(1_500);
    };
    await clients.during(1, async () => {
      await sleep(1_000);
      await restart(first, current);
      expect((await namesOf(first)).older_nodes).toHaveLength(2);
      await restart(second, current, true);
      await restart(first, former);
      await restart(first, current);
      await restart(third, current);
    });
    expect(clients.contradictions()).toEqual([]);
    // Only a condition can fail: the node that decides it may be the one that stops.
    expect(clients.failures.filter((text) => !/^(create|replace) /.test(text))).toEqual([]);
    for (const node of cluster.nodes) expect((await namesOf(node)).older_nodes).toEqual([]);
    const racing = new NameClients(cluster.nodes, "upgraded");
    await racing.during(8, () => sleep(3_000));
    expect([racing.contradictions(), racing.failures]).toEqual([[], []]);
  },
  240_000,
);

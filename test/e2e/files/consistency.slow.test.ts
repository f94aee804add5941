import { join } from "node:path";
import { firstOrAll, IS_LONG_RUN } from "../../support/long-run.ts";
import { NameClients } from "../../support/processes/name-clients.ts";
import { buildRelease, whyNoRelease } from "../../support/processes/old-release.ts";
import { type NodeProcess, ProcessCluster, until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const SETTINGS = { CASK_REPLICATION: "3", CASK_WRITE_QUORUM: "2" };

const folders = new TemporaryFolders();
let cluster: ProcessCluster;
afterEach(() => cluster?.stop());
afterAll(() => folders.removeAll());

test("each name is linearizable while nodes are frozen and killed", async () => {
  cluster = await ProcessCluster.start(3, SETTINGS);
  const clients = new NameClients(cluster.nodes, "strict");
  await clients.during(8, async () => {
    await clients.untilAnswered(300);
    for (const node of firstOrAll(1, cluster.nodes.slice(0, 2))) {
      const failureCount = clients.failures.length;
      node.signal("SIGSTOP");
      // The others can only finish a write once the frozen node's lease has ended.
      await clients.untilUploaded(1);
      await until("a client gives up on a request", async () => clients.failures.length > failureCount);
      node.signal("SIGCONT");
      await cluster.untilMet();
      await clients.untilAnswered(300);
    }
    await cluster.node(0).kill();
    await clients.untilUploaded(50);
    cluster.node(0).start();
    await cluster.untilMet();
  });
  expect(clients.contradictions()).toEqual([]);
}, 240_000);

test("with CASK_STALE_READS=always, a node that is alone marks its answers as stale, and says so to operators", async () => {
  cluster = await ProcessCluster.start(3, { ...SETTINGS, CASK_STALE_READS: "always" });
  const [last, ...others] = cluster.nodes as [NodeProcess, ...NodeProcess[]];
  const get = (path: string) => fetch(last.url + path);
  await fetch(`${last.url}/files/docs/a`, { method: "PUT", body: "a", headers: { "cache-control": "max-age=60" } });
  expect((await get("/files/docs/a")).headers.get("x-cask-stale")).toBeNull();
  await Promise.all(others.map((node) => node.kill()));
  await until("its leases have ended", async () => (await get("/files/docs/a")).headers.has("x-cask-stale"));
  const answer = await get("/files/docs/a");
  expect(await answer.text()).toBe("a");
  expect(answer.headers.get("cache-control")).toBe("no-store");
  expect((await get("/files/docs/b")).status).toBe(503);
  expect((await get("/files/docs/")).status).toBe(503);
  expect(await (await get("/readyz")).text()).toContain("may be out of date");
  expect(await (await get("/metrics")).text()).toMatch(/^cask_stale_reads [2-9]/m);
});

const reason = whyNoRelease("0.2.0");
if (IS_LONG_RUN && reason) console.log(`upgrade from 0.2.0: skipped, ${reason}`);

// Every run upgrades from the last release, in test/e2e/machines/.
if (IS_LONG_RUN)
  (reason ? test.skip : test)(
    "nodes of version 0.2 keep all objects if they are upgraded together, also if one is killed at its first start",
    async () => {
      const built = await folders.make();
      buildRelease("0.2.0", built);
      const former = join(built, "dist/main.js");
      cluster = await ProcessCluster.prepare(3, SETTINGS);
      const killed = cluster.node(1);
      const current = killed.main;
      for (const node of cluster.nodes) Object.assign(node, { main: former }).start();
      await cluster.untilComplete();
      // Version 0.2 is consistent only for a client that waits for each answer.
      const clients = new NameClients(cluster.nodes, "mixed");
      await clients.during(1, () => clients.untilAnswered(200));
      await Promise.all(cluster.nodes.map((node) => node.stop()));
      for (const node of cluster.nodes) Object.assign(node, { main: current }).start();
      await until("it listens", async () => (await fetch(`${killed.url}/healthz`)).ok);
      await killed.kill();
      killed.start();
      await cluster.untilComplete();
      await clients.during(1, () => clients.untilAnswered(200));
      expect(clients.contradictions()).toEqual([]);
      expect(clients.failures).toEqual([]);
      const racing = new NameClients(cluster.nodes, "upgraded");
      await racing.during(8, () => racing.untilAnswered(500));
      expect(racing.contradictions()).toEqual([]);
      expect(racing.failures).toEqual([]);
    },
    240_000,
  );

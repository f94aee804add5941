import { join } from "node:path";
import { expectLinearizable, SETTINGS } from "../../support/processes/frozen-nodes.ts";
import { NameClients } from "../../support/processes/name-clients.ts";
import { buildRelease, whyNoRelease } from "../../support/processes/old-release.ts";
import { ProcessCluster, until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

let cluster: ProcessCluster;
afterEach(() => cluster?.stop());

test("each name is linearizable while two nodes are frozen in turn, and one is killed", async () => {
  cluster = await ProcessCluster.start(3, SETTINGS);
  await expectLinearizable(cluster, 2);
}, 240_000);

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

const reason = whyNoRelease("0.2.0");
if (reason) console.log(`upgrade from 0.2.0: skipped, ${reason}`);

// Every run upgrades from the last release, in test/e2e/machines/.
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
    await cluster.untilFormed();
    // Version 0.2 is consistent only for a client that waits for each answer.
    const clients = new NameClients(cluster.nodes, "mixed");
    await clients.during(1, () => clients.untilAnswered(200));
    await Promise.all(cluster.nodes.map((node) => node.stop()));
    for (const node of cluster.nodes) Object.assign(node, { main: current }).start();
    await until("it listens", async () => (await fetch(`${killed.url}/healthz`)).ok);
    await killed.kill();
    killed.start();
    await cluster.untilFormed();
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

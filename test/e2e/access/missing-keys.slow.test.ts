import { rmSync } from "node:fs";
import { join } from "node:path";
import { ProcessCluster, until } from "../../support/processes/processes.ts";

const KEYS = "boss:secret-of-boss:admin";
const BOSS = { authorization: "Bearer secret-of-boss" };

test("a node that was started without the access keys of the others serves nobody, and the pages say so", async () => {
  const cluster = await ProcessCluster.prepare(3, { CASK_ACCESS_KEYS: KEYS });
  const [first, , last] = cluster.nodes as [(typeof cluster.nodes)[0], unknown, (typeof cluster.nodes)[0]];
  try {
    for (const node of cluster.nodes) {
      node.token = "secret-of-boss";
      node.start();
    }
    const isReady = async (url: string) => (await fetch(`${url}/readyz`)).ok;
    await until("all are ready", async () =>
      (await Promise.all(cluster.nodes.map(({ url }) => isReady(url)))).every(Boolean),
    );
    // A node is ready when it has met one other, but the upload needs all three.
    await cluster.untilComplete();
    const file = "/files/docs/secret";
    expect((await fetch(first.url + file, { method: "PUT", headers: BOSS, body: "secret" })).status).toBe(201);

    await last.stop();
    // Without this file, as on a new disk, only the cluster shows that the node should have keys.
    rmSync(join(last.root, "had-access-keys"));
    last.start({ CASK_ACCESS_KEYS: "" });
    await until("the node listens", async () => (await fetch(`${last.url}/healthz`)).ok);
    const answers = await Promise.all([file, "/files/docs/", "/status/"].map((path) => fetch(last.url + path)));
    expect(answers.map(({ status }) => status)).toEqual([503, 503, 503]);
    expect(await answers[0]?.text()).toContain("set CASK_ACCESS_KEYS");
    await until("another node shows it", async () => {
      const text = await (await fetch(`${first.url}/`, { headers: BOSS })).text();
      return text.includes(`${last.url} has no access keys`);
    });
    await until("it is ready to be replaced", () => isReady(last.url));
    expect((await fetch(last.url + file)).status).toBe(503);
  } finally {
    await cluster.stop();
  }
}, 60_000);

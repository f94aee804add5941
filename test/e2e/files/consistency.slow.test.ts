/**
 * Leases and gossip must keep names linearizable with the shipped timeouts.
 * @real-timeouts
 */
import { expectLinearizable, SETTINGS } from "../../support/processes/frozen-nodes.ts";
import { type NodeProcess, ProcessCluster, until } from "../../support/processes/processes.ts";

let cluster: ProcessCluster;
afterEach(() => cluster?.stop());

test("each name is linearizable while a node is frozen and killed", async () => {
  cluster = await ProcessCluster.start(3, SETTINGS);
  await expectLinearizable(cluster, 1);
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

import { runCask } from "../../support/backup/cask-command.ts";
import { ProcessCluster, until } from "../../support/processes/processes.ts";

let cluster: ProcessCluster;
afterEach(() => cluster.stop());

test("with a majority for names, four of six nodes keep all promises", async () => {
  cluster = await ProcessCluster.prepare(6, {
    CASK_REPLICATION: "3",
    CASK_WRITE_QUORUM: "2",
    CASK_NAMES_QUORUM: "majority",
  });
  for (const [i, node] of cluster.nodes.entries()) node.start({ CASK_ZONE: `machine${i % 3}` });
  await cluster.untilMet();
  await runCask(cluster.node(0).url, "wait");
  const send = (i: number, name: string, init: RequestInit = {}) =>
    fetch(`${cluster.node(i).url}/files/docs/${name}`, init);
  await until("an upload succeeds", async () => (await send(2, "a", { method: "PUT", body: "first" })).ok);
  for (const node of cluster.nodes)
    await until(
      "each node may lose a zone",
      async () => /still served/.test(`${(await node.json("/status/?notices"))["outlook"]}`),
      60_000,
    );
  await Promise.all([2, 5].map((i) => cluster.node(i).kill()));

  const read = await send(0, "a");
  expect(await read.text()).toBe("first");
  expect(read.headers.get("x-cask-stale")).toBeNull();
  expect(await (await send(1, "")).json()).toMatchObject({ files: [{ name: "a" }] });
  expect((await send(3, "missing")).status).toBe(404);
  const lock = async (i: number) =>
    (await send(i, "lock", { method: "PUT", body: `${i}`, headers: { "if-none-match": "*" } })).status;
  expect(await lock(0)).toBe(201);
  expect(await lock(4)).toBe(412);
}, 180_000);

test("refuses a named file whose replicas are all on one machine", async () => {
  cluster = await ProcessCluster.prepare(3, {
    CASK_REPLICATION: "3",
    CASK_WRITE_QUORUM: "2",
    CASK_NAMES_QUORUM: "majority",
  });
  for (const [i, node] of cluster.nodes.entries()) node.start({ CASK_ZONE: i < 2 ? "large" : "small" });
  await cluster.untilMet();
  await runCask(cluster.node(0).url, "wait");
  await cluster.node(2).stop();
  const response = await fetch(`${cluster.node(0).url}/files/docs/a`, { method: "PUT", body: "a" });
  expect(response.status).toBe(503);
  expect(await response.text()).toEqual(expect.stringContaining("all in one zone"));
}, 120_000);

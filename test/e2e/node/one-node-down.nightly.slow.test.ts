import { runCask, startCask } from "../../support/backup/cask-command.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { ProcessCluster, until } from "../../support/processes/processes.ts";

let cluster: ProcessCluster;
afterEach(() => cluster.stop());

const post = (text: string) => fetch(cluster.node(0).url, { method: "POST", body: Buffer.from(text) });

test("the last node alive stays ready for blob downloads, but not for S3", async () => {
  cluster = await ProcessCluster.prepare(3, { CASK_REPLICATION: "3", CASK_WRITE_QUORUM: "2" });
  const [s3Port] = await freePorts(1);
  const last = cluster.node(0);
  for (const node of cluster.nodes) node.start(node === last ? { CASK_S3_API_PORT: String(s3Port) } : {});
  await cluster.untilMet();
  await runCask(last.url, "wait");
  const s3Readiness = async () => (await fetch(`http://127.0.0.1:${s3Port}/readyz`)).status;
  const { key } = (await (await post("a blob")).json()) as { key: string };
  expect(await s3Readiness()).toBe(200);

  await Promise.all([cluster.node(1).kill(), cluster.node(2).kill()]);
  await until("the S3 port is not ready", async () => (await s3Readiness()) === 503);
  expect((await fetch(`${last.url}/readyz`)).status).toBe(200);
  expect((await fetch(`http://127.0.0.1:${s3Port}/minio/health/ready?port=main`)).status).toBe(200);
  expect(await (await fetch(`${last.url}/file/${key}/`)).text()).toBe("a blob");
}, 120_000);

test("the last node alive stays ready for S3 if every write had to reach it", async () => {
  cluster = await ProcessCluster.prepare(3, { CASK_REPLICATION: "3", CASK_WRITE_QUORUM: "3" });
  const [s3Port] = await freePorts(1);
  const last = cluster.node(0);
  for (const node of cluster.nodes) node.start(node === last ? { CASK_S3_API_PORT: String(s3Port) } : {});
  await cluster.untilFormed();
  expect((await fetch(`${last.url}/files/docs/a`, { method: "PUT", body: "an object" })).ok).toBe(true);

  await Promise.all([cluster.node(1).kill(), cluster.node(2).kill()]);
  await until("both count as dead", async () => (await last.status()).members.every(({ state }) => state === "dead"));
  expect((await fetch(`http://127.0.0.1:${s3Port}/readyz`)).status).toBe(200);
  expect(await (await fetch(`http://127.0.0.1:${s3Port}/docs/a`)).text()).toBe("an object");
}, 120_000);

test("cask wait ends only when a node that was down has its replicas", async () => {
  cluster = await ProcessCluster.start(3, { CASK_REPLICATION: "3", CASK_WRITE_QUORUM: "2" });
  const first = cluster.node(0);
  const last = cluster.node(2);
  await runCask(first.url, "wait");
  await last.stop();
  for (let i = 0; i < 50; i++) expect((await post(`blob ${i}`)).status).toBe(200);
  const { code, result } = await startCask(first.url, "wait", "--timeout", "1s").ended;
  expect(code).toBe(1);
  expect(String(result["recovering"])).toEqual(expect.stringContaining(last.url));
  last.start();
  await runCask(last.url, "wait");
  expect(await last.json("/status/")).toMatchObject({ repair: { inventory: { keys: 50 } } });
}, 120_000);

import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Environment, loadConfig } from "../../src/config/config.ts";
import { planMachine } from "../../src/config/minio/several-folders.ts";
import { readStart, serverSettings } from "../../src/config/minio/translation.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
let dir: string;
beforeEach(async () => {
  dir = await folders.make();
});
afterAll(() => folders.removeAll());

const plan = (pattern: string, env: Environment = {}) => {
  let last = 30_000;
  return planMachine(readStart([join(dir, pattern)], env), async (port) => port || ++last);
};

test("the disks of a machine get its zone, and ports that count up", async () => {
  const env = {
    CASK_BASE_URL: "http://m1:9001",
    CASK_NEIGHBORS: "http://m2:9001",
    CASK_CLUSTER_SECRET: "the-same-on-all",
  };
  const { s3, nodes } = await plan("d{09...10}", env);
  const shared = { CASK_ZONE: "m1", CASK_NAMES_QUORUM: "majority", CASK_WRITE_QUORUM: 2 };
  expect(s3.port).toBe(9000);
  expect(nodes.map((node) => loadConfig(serverSettings(node.words, node.env).env).config)).toMatchObject([
    { ...shared, CASK_BASE_URL: "http://m1:9001", CASK_GOSSIP_PORT: 7946, CASK_STATE_DIR: join(dir, "d09/.cask") },
    { ...shared, CASK_BASE_URL: "http://m1:9002", CASK_GOSSIP_PORT: 7947, CASK_STATE_DIR: join(dir, "d10/.cask") },
  ]);
  await expect(plan("d{1...2}", { ...env, CASK_CLUSTER_SECRET: undefined })).rejects.toThrow("CASK_CLUSTER_SECRET");
  await expect(plan("d{1...2}", { ...env, CASK_BASE_URL: undefined })).rejects.toThrow("CASK_BASE_URL");
});

test("the secret survives new and broken disks, and folders of two servers are refused", async () => {
  const secrets = async (pattern: string) => (await plan(pattern)).nodes.map(({ env }) => env["CASK_CLUSTER_SECRET"]);
  const [secret] = await secrets("d{1...3}");
  for (const name of ["d1", "d2"]) rmSync(join(dir, name), { recursive: true });
  writeFileSync(join(dir, "d2"), "");
  expect(await secrets("d{1...3}")).toEqual([secret, secret, secret]);
  await secrets("d{4...5}");
  await expect(secrets("d{3...4}")).rejects.toThrow("belongs to another server");
});

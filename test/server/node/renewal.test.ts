import { loadConfig } from "../../../src/config/config.ts";
import { digestKeys } from "../../../src/core/access-key.ts";
import { BackgroundRates } from "../../../src/core/async/background-rates.ts";
import { LogRing, silentLogger } from "../../../src/core/log.ts";
import { parseMetadata } from "../../../src/dht/cluster/metadata.ts";
import { Gossip } from "../../../src/dht/gossip/gossip.ts";
import { type CaskNode, createNode } from "../../../src/server/node/node.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
const BLOB = "stored";
let node: CaskNode;
let url: string;
let settings: Record<string, string>;

beforeAll(async () => {
  const state = { CASK_BACKEND: "memory", CASK_STATE_DIR: await folders.make(), CASK_GOSSIP_PORT: "0" };
  settings = { ...state, CASK_HOST: "127.0.0.1", CASK_PORT: "0", CASK_CLUSTER_SECRET: "the first secret" };
  const { config } = loadConfig({ ...settings, CASK_ACCESS_KEYS: "app:secret-of-app:write,anonymous::read" });
  const onFatal = (error: Error) => {
    throw error;
  };
  node = await createNode({ config, log: silentLogger(), logRing: new LogRing(), onFatal });
  url = `http://127.0.0.1:${(await node.start()).port}`;
});
afterAll(async () => {
  await node.stop();
  await folders.removeAll();
});

async function statusOf(path: string, headers: Record<string, string>, method = "GET"): Promise<number> {
  return (await fetch(url + path, { method, headers, body: method === "POST" ? "{}" : null })).status;
}

test("a running node changes access keys, the cluster secret and rates, and keeps them if the new ones are invalid", async () => {
  const authorization = "Bearer secret-of-app";
  const stored = await fetch(url, { method: "POST", headers: { authorization }, body: BLOB });
  const { key } = (await stored.json()) as { key: string };
  const accepted = async () => [
    await statusOf(`/file/${key}/`, {}),
    await statusOf(`/file/${key}/`, { authorization }),
    await statusOf(`/file/${key}/`, { authorization: "Bearer secret-of-new" }),
    await statusOf("/workers/space/resume/", { "x-cask-cluster-secret": "the first secret" }, "POST"),
    await statusOf("/workers/space/resume/", { "x-cask-cluster-secret": "the second secret" }, "POST"),
  ];
  expect(await accepted()).toEqual([200, 200, 401, 200, 403]);
  await node.renew(() => loadConfig({ ...settings, CASK_ACCESS_KEYS: "wrong" }).config);
  expect(await accepted()).toEqual([200, 200, 401, 200, 403]);
  const renewRates = jest.spyOn(BackgroundRates.prototype, "renew");
  const next = {
    CASK_REPAIR_RATE: "5MB",
    CASK_CLUSTER_SECRET: "the second secret",
    CASK_ACCESS_KEYS: "new:secret-of-new:read",
  };
  await node.renew(() => loadConfig({ ...settings, ...next }).config);
  expect(await accepted()).toEqual([401, 401, 200, 403, 200]);
  expect(renewRates.mock.calls).toMatchObject([[{ CASK_REPAIR_RATE: 5e6, CASK_SCRUB_RATE: 20e6 }]]);
});

test("a running node gossips with a new secret, and announces its new access keys", async () => {
  const renewSecrets = jest.spyOn(Gossip.prototype, "renewSecrets");
  const updateMeta = jest.spyOn(Gossip.prototype, "updateMeta");
  const next = {
    CASK_CLUSTER_SECRET: "the third secret",
    CASK_CLUSTER_SECRET_OLD: "the second secret",
    CASK_ACCESS_KEYS: "third:secret-of-third:read",
  };
  const { config } = loadConfig({ ...settings, ...next });
  await node.renew(() => config);
  expect(renewSecrets.mock.calls).toEqual([[["the third secret", "the second secret"]]]);
  expect(parseMetadata(updateMeta.mock.lastCall![0])?.nodeInfo.access_keys).toBe(
    digestKeys(config.CASK_ACCESS_KEYS, "the third secret"),
  );
});

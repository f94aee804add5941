import { loadConfig } from "../../../src/config/config.ts";
import { BackgroundRates } from "../../../src/core/async/background-rates.ts";
import { Worker } from "../../../src/core/async/worker.ts";
import { LogRing, silentLogger } from "../../../src/core/log.ts";
import { type CaskNode, createNode } from "../../../src/server/node/node.ts";
import { Wiring } from "../../../src/server/node/wiring.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
const wiring = new Wiring();
const dhtWiring = () => wiring["builtParts"].dht.wiring;
const newLimit = jest.spyOn(BackgroundRates.prototype, "newLimit");
let settings: Record<string, string>;
let node: CaskNode;

function create(given: Record<string, string>, ownWiring: Wiring): Promise<CaskNode> {
  const { config } = loadConfig(given);
  return createNode({ config, wiring: ownWiring, log: silentLogger(), logRing: new LogRing(), onFatal: jest.fn() });
}

beforeAll(async () => {
  settings = {
    CASK_DISK_BACKEND_ROOT: await folders.make(),
    CASK_HOST: "127.0.0.1",
    CASK_PORT: "0",
    CASK_GOSSIP_PORT: "0",
    CASK_CLUSTER_SECRET: "the secret of this test",
  };
  node = await create(settings, wiring);
  await node.start();
});

afterAll(async () => {
  await node.stop();
  await folders.removeAll();
});

test("reloaded rates reach all five limiters", async () => {
  await node.renew(() => loadConfig({ ...settings, CASK_REPAIR_RATE: "5MB", CASK_SCRUB_RATE: "7MB" }).config);
  const [compaction, repair, scrub, handover, orphans] = newLimit.mock.results.map(({ value }) => value.bytesPerSecond);
  expect({ compaction, repair, handover }).toEqual({ compaction: 5e6, repair: 5e6, handover: 5e6 });
  expect({ orphans, scrub }).toEqual({ orphans: 7e6, scrub: 7e6 });
});

test.each([
  ["a queued blob", "repair", () => dhtWiring().repairQueue.onAdd()],
  ["a new view", "reconcile", () => dhtWiring().cluster.onViewChange()],
  ["a new spread", "announce", () => dhtWiring().cluster.onSpreadChange()],
  ["a changed identity", "announce", () => dhtWiring().identity.onChange()],
  ["a shortage of space", "announce", () => dhtWiring().writes.onShortageChange()],
  ["a finished collection", "purge", wiring.collector.onCollected],
  ["a corrupt record", "compare names", wiring.metastore.onCorruptRecord],
])("%s wakes the worker %j", (_event, name, hook) => {
  const wake = jest.spyOn(Worker.prototype, "wake").mockClear();
  hook();
  expect(wake.mock.contexts.map((worker) => worker.name)).toEqual([name]);
});

test.each(["parts", "storedKeys", "lostBlobs"])("no node is created while %j is not connected", async (missing) => {
  const incomplete = new Wiring();
  const connect = incomplete.connect.bind(incomplete);
  incomplete.connect = (name, receiver) => {
    if (name !== missing) connect(name, receiver);
  };
  const inMemory = { CASK_BACKEND: "memory", CASK_STATE_DIR: await folders.make() };
  await expect(create(inMemory, incomplete)).rejects.toThrow(`without connecting "${missing}"`);
});

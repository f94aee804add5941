import { fetchAll, SETTINGS, storeMany } from "../../support/processes/many-fetches.ts";
import { ProcessCluster } from "../../support/processes/processes.ts";

let cluster: ProcessCluster;
afterEach(() => cluster.stop());

test("returns all blobs to many clients while one of two owners is suspended", async () => {
  cluster = await ProcessCluster.start(4, { ...SETTINGS, CASK_REPLICATION: "2", CASK_MAX_REPLICATION: "2" });
  const blobs = await storeMany(cluster.node(0), 200);
  await fetchAll(cluster.node(0), [...blobs.keys()]);
  cluster.node(3).signal("SIGSTOP");
  const answers = await fetchAll(cluster.node(0), [...blobs.keys()]);
  for (const [key, bytes] of blobs) expect(answers.get(key)?.bytes.equals(bytes)).toBe(true);
}, 60_000);

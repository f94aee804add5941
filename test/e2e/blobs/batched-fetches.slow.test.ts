import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { fetchAll, SETTINGS, storeMany } from "../../support/processes/many-fetches.ts";
import { type NodeProcess, ProcessCluster } from "../../support/processes/processes.ts";
import { DAMAGES_OF_RECORDS, findRecord } from "../../support/storage/segment-records.ts";

let cluster: ProcessCluster;
afterEach(() => cluster.stop());

async function batchesAskedOf(node: NodeProcess): Promise<number> {
  const metrics = await (await fetch(`${node.url}/metrics`)).text();
  return Number(/^cask_http_request_duration_seconds_count\{route="batch".*\} (\d+)/m.exec(metrics)?.[1] ?? 0);
}

/** A slow upload can leave a second replica, from which a download would rightly succeed. */
async function hasOneReplica(key: Key): Promise<boolean> {
  const records = await Promise.all(cluster.nodes.map(({ root }) => findRecord(root, key)));
  return records.filter((record) => record !== null).length === 1;
}

test("returns the right small blobs in batches, and handles large, absent and damaged ones as usual", async () => {
  cluster = await ProcessCluster.start(3, SETTINGS);
  const blobs = await storeMany(cluster.node(0), 400);
  const absent = Array.from({ length: 20 }, (_, i) => keyOfBytes(Buffer.from(`absent ${i}`)));
  const owner = cluster.node(1);
  let damaged: Key | undefined;
  for (const key of blobs.keys()) {
    const record = await findRecord(owner.root, key);
    if (!record || (blobs.get(key) as Buffer).length < 100) continue;
    if (!(await hasOneReplica(key))) continue;
    await DAMAGES_OF_RECORDS["flipped in the middle"]?.(owner.root, record);
    damaged = key;
    break;
  }
  const answers = await fetchAll(cluster.node(0), [...blobs.keys(), ...absent]);
  for (const [key, bytes] of blobs) {
    if (key === damaged) expect(answers.get(key)?.status).toBe(503);
    else expect(answers.get(key)?.bytes.equals(bytes)).toBe(true);
  }
  expect(absent.map((key) => answers.get(key)?.status)).toEqual(absent.map(() => 404));
  expect(damaged).toBeDefined();
  expect(await batchesAskedOf(owner)).toBeGreaterThan(0);
}, 120_000);

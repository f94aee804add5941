import type { PlacementTable } from "../../../src/dht/placement/table.ts";
import { type NodeProcess, type NodeSettings, ProcessCluster, post, until } from "../../support/processes/processes.ts";
import { type Load, restart, underLoad, untilServed } from "../../support/processes/rolling-restart.ts";
import { bytesOf } from "../../support/storage/store-blob.ts";

/** Exactly two replicas, so that the blobs of each node follow from the table. */
const SETTINGS = {
  CASK_REPLICATION: "2",
  CASK_MAX_REPLICATION: "2",
  CASK_TRIM_GRACE: "2",
  CASK_RECONCILE_INTERVAL: "1",
};
const PHASE_MAX_MS = 90_000;
const REQUESTS_PER_SECOND = 20;
const BLOBS_COUNT = 400;
const BLOB_BYTES = 30_000;

let cluster: ProcessCluster;
beforeAll(async () => {
  cluster = await ProcessCluster.prepare(4, SETTINGS);
});
afterAll(() => cluster.stop());

async function storeBlobs({ acknowledged }: Load, nodes: readonly NodeProcess[]): Promise<void> {
  const storeSome = async (from: number) => {
    for (let i = from; i < BLOBS_COUNT; i += nodes.length) {
      const bytes = bytesOf(BLOB_BYTES, i);
      const { success, key } = await post(nodes[from] as NodeProcess, bytes);
      if (success) acknowledged.set(key, bytes);
    }
  };
  await Promise.all(nodes.map((_, i) => storeSome(i)));
}

async function restartAll(load: Load, nodes: readonly NodeProcess[], settings: NodeSettings): Promise<void> {
  for (const node of nodes) {
    await restart(load, node, settings);
    await untilServed(load, REQUESTS_PER_SECOND);
  }
}

/** Resolves with the table when every node uses the same one, and it has this number of nodes. */
async function tableOf(nodes: readonly NodeProcess[]): Promise<PlacementTable> {
  let table: PlacementTable | undefined;
  await until(
    `a table for ${nodes.length} nodes`,
    async () => {
      const shown = await Promise.all(
        nodes.map((node) => node.json<{ id: string | null; table: PlacementTable }>("/placement/")),
      );
      table = shown[0]?.table;
      return table?.nodes.length === nodes.length && shown.every(({ id }) => id !== null && id === shown[0]?.id);
    },
    PHASE_MAX_MS,
  );
  return table as PlacementTable;
}

function ownersOf(key: string, { nodes, partitions }: PlacementTable): string[] {
  return (partitions[Number.parseInt(key.slice(5, 8), 16)] ?? []).map((i) => nodes[i]?.uuid as string).sort();
}

/** Waits until each blob lies on the nodes that the table names, and on no others. */
async function untilInPlace({ acknowledged }: Load, nodes: readonly NodeProcess[], table: PlacementTable) {
  const inPlace = async () => {
    const sizes = await Promise.all(nodes.map(async (node) => [node.name, await node.copies.sizes()] as const));
    return [...acknowledged.keys()].every((key) => {
      const holders = sizes.filter(([, held]) => held.has(key as never)).map(([name]) => name);
      return holders.sort().join() === ownersOf(key, table).join();
    });
  };
  await until("every blob is in its place", inPlace, PHASE_MAX_MS);
}

async function sentBytes(nodes: readonly NodeProcess[]): Promise<number> {
  const all = await Promise.all(
    nodes.map((node) => node.json<{ repair: { repair: { sent_bytes: number } } }>("/status/")),
  );
  return all.reduce((sum, { repair }) => sum + repair.repair.sent_bytes, 0);
}

test("a cluster changes from ring to table and back under load, a node joins, and no request fails", async () => {
  const three = cluster.nodes.slice(0, 3);
  const fourth = cluster.node(3);
  for (const node of three) node.start();
  await cluster.untilMet(three);
  const report = await underLoad(cluster, REQUESTS_PER_SECOND, async (load) => {
    load.restarting.add(fourth);
    await storeBlobs(load, three);
    await restartAll(load, three, { CASK_PLACEMENT: "table" });
    const before = await tableOf(three);
    load.onlyReads = true;
    await untilInPlace(load, three, before);

    const sentBefore = await sentBytes(three);
    fourth.start({ CASK_PLACEMENT: "table" });
    const after = await tableOf(cluster.nodes);
    await untilInPlace(load, cluster.nodes, after);
    const leastBytes = [...load.acknowledged].reduce((sum, [key, bytes]) => {
      const moved = ownersOf(key, after).filter((uuid) => !ownersOf(key, before).includes(uuid));
      return sum + moved.length * bytes.length;
    }, 0);
    const moved = (await sentBytes(cluster.nodes)) - sentBefore;
    process.stdout.write(`the join moved ${moved} bytes, at least ${leastBytes} were necessary\n`);
    // two nodes sometimes send the same replica (decision 051)
    expect(moved).toBeLessThan(1.5 * leastBytes);

    load.onlyReads = false;
    load.restarting.delete(fourth);
    await restartAll(load, cluster.nodes, { CASK_PLACEMENT: "ring" });
  });
  expect(report).toMatchObject({ failedGets: [], lost: [] });
  expect(report.gets).toBeGreaterThan(100);
}, 400_000);

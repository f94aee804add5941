import { fetchFile, type NodeProcess, ProcessCluster, post, until } from "../../support/processes/processes.ts";

const ZONES = ["a", "a", "a", "b", "b", "c"];
const BLOBS_COUNT = 100;

let cluster: ProcessCluster;
beforeAll(async () => {
  cluster = await ProcessCluster.prepare(ZONES.length, { CASK_REPLICATION: "3", CASK_WRITE_QUORUM: "2" });
  for (const [i, zone] of ZONES.entries()) cluster.node(i).start({ CASK_ZONE: zone });
  await cluster.untilMet();
}, 60_000);
afterAll(() => cluster.stop());

interface Copies {
  readonly copies: ReadonlyArray<{ readonly uuid: string; readonly state: string }>;
}

async function zonesOf(key: string, asked: NodeProcess): Promise<number> {
  const { copies } = await asked.json<Copies>(`/file/${key}/copies/`);
  const holders = copies.filter(({ state }) => state === "present").map(({ uuid }) => Number(uuid.slice(4)));
  return new Set(holders.map((i) => ZONES[i])).size;
}

test("each blob lies in three zones, and no download fails while a whole zone is down", async () => {
  const keys: string[] = [];
  for (let i = 0; i < BLOBS_COUNT; i++) {
    const { key } = await post(cluster.node(i % ZONES.length), Buffer.from(`blob ${i}`));
    keys.push(key as string);
  }
  await until("all replicas are made", async () => {
    const zones = await Promise.all(keys.map((key) => zonesOf(key, cluster.node(0))));
    return zones.every((count) => count === 3);
  });
  await Promise.all([0, 1, 2].map((i) => cluster.node(i).kill()));
  for (const [i, key] of keys.entries()) {
    const { status } = await fetchFile(cluster.node(3 + (i % 3)), key);
    expect(status).toBe(200);
  }
}, 120_000);

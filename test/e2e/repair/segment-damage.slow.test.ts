import { createHash } from "node:crypto";
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { hexOf, type Key } from "../../../src/core/key.ts";
import { storeRandom } from "../../conformance/healing.ts";
import { firstOrAll } from "../../support/long-run.ts";
import { whilePaused } from "../../support/processes/paused-workers.ts";
import { fetchFile, type NodeProcess, ProcessCluster, until } from "../../support/processes/processes.ts";
import {
  bytesOfRecord,
  DAMAGES_OF_RECORDS,
  damageHeader,
  findRecord,
  type RecordAt,
} from "../../support/storage/segment-records.ts";

/** A scrub pass and the pause after it are shorter, even on a busy machine. */
const HEAL_MS = 60_000;

let cluster: ProcessCluster;
beforeAll(async () => {
  cluster = await ProcessCluster.start(4, {
    CASK_REPLICATION: "3",
    CASK_MAX_REPLICATION: "3",
    CASK_TRIM_GRACE: "2",
    CASK_RECONCILE_INTERVAL: "2",
    CASK_SCRUB_RATE: "200MB",
  });
}, 60_000);
afterAll(() => cluster.stop());

async function isWhole(node: NodeProcess, key: Key): Promise<boolean> {
  const bytes = await bytesOfRecord(node.root, key);
  return bytes !== null && `sha1:${createHash("sha1").update(bytes).digest("hex")}` === key;
}

async function holders(key: Key): Promise<NodeProcess[]> {
  const whole = await Promise.all(cluster.nodes.map((node) => isWhole(node, key)));
  return cluster.nodes.filter((_, i) => whole[i]);
}

async function quarantined(node: NodeProcess, key: Key): Promise<boolean> {
  return (await readdir(join(node.root, "quarantine"))).some((name) => name.startsWith(hexOf(key)));
}

const store = (size: number) => storeRandom(cluster, size);

/** Earlier repairs leave garbage, so compaction could remove a segment while a test reads or damages it. */
const withoutCompaction = (work: () => Promise<void>) => whilePaused("compaction", cluster.nodes, work);

test("small blobs are in segments on all nodes, and none is a file", async () => {
  const key = await store(5_000);
  expect(await holders(key)).toHaveLength(3);
  for (const node of cluster.nodes) expect((await node.storedFiles()).join()).not.toContain(hexOf(key).slice(2));
});

test.each(firstOrAll(1, [2, 1]))(
  "the scrub repairs every kind of damage on %i of three records, and moves corrupt replicas to quarantine",
  async (times) => {
    const damaged: Array<{ key: Key; nodes: NodeProcess[] }> = [];
    await withoutCompaction(async () => {
      for (const damage of Object.values(DAMAGES_OF_RECORDS)) {
        for (const size of [700, 200_000]) {
          const key = await store(size);
          const nodes = (await holders(key)).slice(0, times);
          for (const node of nodes) await damage(node.root, (await findRecord(node.root, key)) as RecordAt);
          damaged.push({ key, nodes });
        }
      }
    });
    const areWhole = async () =>
      (await Promise.all(damaged.map(({ key }) => holders(key)))).every((nodes) => nodes.length === 3);
    await until("all blobs have three intact replicas again", areWhole, HEAL_MS);
    for (const { key, nodes } of damaged) for (const node of nodes) expect(await quarantined(node, key)).toBe(true);
  },
  120_000,
);

test("a damaged record is repaired within 10 s after a GET, and one with a damaged header is written again", async () => {
  const key = await store(2_000);
  const other = await store(2_000);
  await withoutCompaction(async () => {
    const [node] = (await holders(key)) as [NodeProcess];
    await DAMAGES_OF_RECORDS["flipped in the middle"]?.(node.root, (await findRecord(node.root, key)) as RecordAt);
    expect((await fetchFile(node, key)).status).toBe(200);
    await until("the record is intact again", async () => (await holders(key)).length === 3, 10_000);
    expect(await quarantined(node, key)).toBe(true);

    const [second] = (await holders(other)) as [NodeProcess];
    // The scrub would also rewrite the header.
    await whilePaused("scrub", [second], async () => {
      await damageHeader(second.root, (await findRecord(second.root, other)) as RecordAt);
      expect(await findRecord(second.root, other)).toBeNull();
      expect((await fetchFile(second, other)).status).toBe(200);
      await until("the record has a valid header again", async () => (await holders(other)).length === 3, 10_000);
    });
    expect(await quarantined(second, other)).toBe(false);
  });
}, 60_000);

test("a blob without an intact record is answered with a 5xx status and its key, while other blobs stay available", async () => {
  const key = await store(900);
  const other = await store(900);
  await withoutCompaction(async () => {
    // Repair could restore the first replica before the last one is damaged.
    await whilePaused("repair", cluster.nodes, async () => {
      for (const node of await holders(key)) {
        await DAMAGES_OF_RECORDS["flipped in the last byte"]?.(
          node.root,
          (await findRecord(node.root, key)) as RecordAt,
        );
      }
    });
  });
  const all = async () => (await Promise.all(cluster.nodes.map((node) => quarantined(node, key)))).filter(Boolean);
  await until("all replicas are in quarantine", async () => (await all()).length === 3, HEAL_MS);
  const answer = await fetch(`${cluster.node(3).url}/file/${key}/`);
  expect(answer.status).toBeGreaterThanOrEqual(500);
  expect(await answer.text()).toContain(key);
  expect((await fetchFile(cluster.node(3), other)).status).toBe(200);
}, 90_000);

test("a node that lost a segment while it was down reports the loss, and gets its replicas back", async () => {
  const keys = await Promise.all(Array.from({ length: 20 }, () => store(3_000)));
  const node = cluster.node(1);
  await node.stop();
  // After the damage above, the node may have begun a new segment and compacted the first.
  const folder = join(node.root, "segments");
  for (const name of await readdir(folder)) if (name.endsWith(".seg")) await rm(join(folder, name));
  await node.start();
  await until("the loss is reported", async () =>
    node.output.includes("replicas were in segments that are missing or too short"),
  );
  const incomplete = async () => (await node.json<{ node: { incomplete: boolean } }>("/status/")).node.incomplete;
  const whole = async () => (await Promise.all(keys.map((key) => holders(key)))).every((nodes) => nodes.length === 3);
  await until("all blobs have three replicas again", whole, HEAL_MS);
  await until("the node is rebuilt", async () => !(await incomplete()), HEAL_MS);
}, 120_000);

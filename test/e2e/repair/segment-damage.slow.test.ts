import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { hexOf } from "../../../src/core/key.ts";
import { whilePaused } from "../../support/processes/paused-workers.ts";
import { fetchFile, type NodeProcess, until } from "../../support/processes/processes.ts";
import {
  cluster,
  HEAL_MS,
  holders,
  quarantined,
  store,
  testScrubOfRecords,
  useClusterWithSegments,
  withoutCompaction,
} from "../../support/storage/healing-segments.ts";
import { DAMAGES_OF_RECORDS, damageHeader, findRecord, type RecordAt } from "../../support/storage/segment-records.ts";

useClusterWithSegments();

test("small blobs are in segments on all nodes, and none is a file", async () => {
  const key = await store(5_000);
  expect(await holders(key)).toHaveLength(3);
  for (const node of cluster.nodes) expect((await node.storedFiles()).join()).not.toContain(hexOf(key).slice(2));
});

testScrubOfRecords(2);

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

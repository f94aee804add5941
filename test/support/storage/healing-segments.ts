import { createHash } from "node:crypto";
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { hexOf, type Key } from "../../../src/core/key.ts";
import { storeRandom } from "../../conformance/healing.ts";
import { whilePaused } from "../processes/paused-workers.ts";
import { eventually, type NodeProcess, ProcessCluster } from "../processes/processes.ts";
import { bytesOfRecord, DAMAGES_OF_RECORDS, findRecord, type RecordAt } from "./segment-records.ts";

/** A scrub pass and the pause after it are shorter, even on a busy machine. */
export const HEAL_MS = 60_000;

export let cluster: ProcessCluster;

/** Starts four nodes that keep small replicas in segments, and scrub continuously. */
export function useClusterWithSegments(): void {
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
}

async function isWhole(node: NodeProcess, key: Key): Promise<boolean> {
  const bytes = await bytesOfRecord(node.root, key);
  return bytes !== null && `sha1:${createHash("sha1").update(bytes).digest("hex")}` === key;
}

export async function holders(key: Key): Promise<NodeProcess[]> {
  const whole = await Promise.all(cluster.nodes.map((node) => isWhole(node, key)));
  return cluster.nodes.filter((_, i) => whole[i]);
}

export async function quarantined(node: NodeProcess, key: Key): Promise<boolean> {
  return (await readdir(join(node.root, "quarantine"))).some((name) => name.startsWith(hexOf(key)));
}

export const store = (size: number) => storeRandom(cluster, size);

/** Earlier repairs leave garbage, so compaction could remove a segment while a test reads or damages it. */
export const withoutCompaction = (work: () => Promise<void>) => whilePaused("compaction", cluster.nodes, work);

export function testScrubOfRecords(damagedCount: number): void {
  test.each([damagedCount])(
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
      await eventually(async () => {
        const intactCounts = await Promise.all(damaged.map(async ({ key }) => (await holders(key)).length));
        expect(intactCounts).toEqual(damaged.map(() => 3));
      }, HEAL_MS);
      for (const { key, nodes } of damaged) for (const node of nodes) expect(await quarantined(node, key)).toBe(true);
    },
    120_000,
  );
}

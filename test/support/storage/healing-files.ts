import { readdir } from "node:fs/promises";
import path from "node:path";
import { hexOf, isKey, type Key } from "../../../src/core/key.ts";
import type { HealingCluster } from "../../conformance/healing.ts";
import { type NodeProcess, ProcessCluster } from "../processes/processes.ts";
import { filePlace } from "./replica-places.ts";

export let cluster: ProcessCluster;

/** Starts four nodes that keep each replica in a file, and scrub continuously. */
export function useClusterWithFiles(): void {
  beforeAll(async () => {
    cluster = await ProcessCluster.start(4, {
      CASK_REPLICATION: "3",
      CASK_MAX_REPLICATION: "3",
      CASK_TRIM_GRACE: "2",
      CASK_SEGMENT_THRESHOLD: "0",
      CASK_RECONCILE_INTERVAL: "2",
      CASK_SCRUB_RATE: "200MB",
    });
  }, 60_000);
  afterAll(() => cluster.stop());
}

export function fileOf(node: NodeProcess, key: Key): string {
  const hex = hexOf(key);
  return path.join(node.root, "sha1", hex.slice(0, 2), hex.slice(2));
}

export function made(): HealingCluster {
  return {
    cluster,
    copyOf: (node, key) => filePlace(fileOf(node, key)),
    isQuarantined: async ({ root }, key) =>
      (await readdir(path.join(root, "quarantine"))).some((name) => name.startsWith(hexOf(key))),
    replicasOn: async (node) =>
      (await node.storedFiles()).flatMap((file) => {
        const key = `sha1:${path.basename(path.dirname(file))}${path.basename(file)}`;
        return isKey(key) ? [[key, filePlace(file)] as const] : [];
      }),
  };
}

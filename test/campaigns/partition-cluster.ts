/**
 * `npm run campaign partition-cluster [-- --seconds=30]`: splits five real nodes in network namespaces into
 * two and three (root, iptables), with uploads on both sides. Exits with code 1 if the replicas are
 * not in place within 60 s after the partition.
 */
import { randomBytes } from "node:crypto";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { Key } from "../../src/core/key.ts";
import { Ring } from "../../src/dht/placement/ring.ts";
import { Namespaces, whyNoNamespaces } from "../support/processes/namespaces.ts";
import { NodeProcess, post, SECRET, until } from "../support/processes/processes.ts";

const { values } = parseArgs({ options: { seconds: { type: "string", default: "30" } } });
const reason = whyNoNamespaces();
if (reason) throw new Error(`partition-cluster: ${reason}`);
const COUNT = 5;
const COPIES = 2;
const spaces = Namespaces.make(COUNT);
const folder = await mkdtemp(path.join(tmpdir(), "cask-partition-"));
const nodes = Array.from({ length: COUNT }, (_, i) => nodeAt(i));
const keys: Key[] = [];
let refused = 0;
try {
  for (const node of nodes) node.start();
  await until("all nodes have joined", () => allMet(), 30_000);
  await write(40);
  spaces.partition([0, 1], [2, 3, 4]);
  const begun = performance.now();
  console.log(`partitioned into node0 node1 | node2 node3 node4 for ${values.seconds} s`);
  while (performance.now() - begun < Number(values.seconds) * 1_000) {
    await write(5);
    await sleep(1_000);
  }
  const lacked = await missing();
  if (lacked === 0) throw new Error("no owner lacks a replica, so there is nothing to repair");
  spaces.heal();
  const healed = performance.now();
  await until("all nodes have rejoined", () => allMet(), 60_000);
  const met = (performance.now() - healed) / 1_000;
  await until("all replicas are in place", async () => (await missing()) === 0, 120_000);
  const placed = (performance.now() - healed) / 1_000;
  console.log(
    `${keys.length} blobs acknowledged, ${refused} not; owners lacked ${lacked} replicas; all ` +
      `nodes rejoined after ${met.toFixed(1)} s, all replicas in place after ${placed.toFixed(1)} ` +
      "s",
  );
  if (placed > 60) process.exitCode = 1;
} finally {
  await Promise.all(nodes.map((node) => node.kill().catch(() => undefined)));
  spaces.remove();
  await rm(folder, { recursive: true, force: true });
}

function nodeAt(i: number): NodeProcess {
  const url = `http://${spaces.address(i)}:8080`;
  const others = Array.from({ length: COUNT }, (_, j) => j).filter((j) => j !== i);
  const settings = {
    CASK_PORT: "8080",
    CASK_HOST: spaces.address(i),
    CASK_BASE_URL: url,
    CASK_UUID: `node${i}`,
    CASK_DISK_BACKEND_ROOT: path.join(folder, `node${i}`),
    CASK_NEIGHBORS: others.map((j) => `http://${spaces.address(j)}:8080`).join(","),
    CASK_CLUSTER_SECRET: SECRET,
    CASK_REPLICATION: String(COPIES),
    CASK_MAX_REPLICATION: "3",
    CASK_KEEP_FREE: "1MiB",
  };
  return new NodeProcess(`node${i}`, settings, spaces.prefix(i));
}

async function allMet(): Promise<boolean> {
  const all = await Promise.all(nodes.map((node) => node.status()));
  return all.every(({ members }) => members.filter(({ state }) => state === "alive").length === COUNT - 1);
}

/** Uploads to all nodes in turn. */
async function write(count: number): Promise<void> {
  const work = Array.from({ length: count }, async (_, i) => {
    const stored = await post(nodes[i % COUNT] as NodeProcess, randomBytes(10_000));
    if (stored.success) keys.push(stored.key as Key);
    else refused++;
  });
  await Promise.all(work);
}

/** Returns how many replicas the owners lack. */
async function missing(): Promise<number> {
  const ring = new Ring(nodes.map(({ name }) => ({ uuid: name, points: 128 })));
  const held = new Map<string, Set<Key>>();
  for (const node of nodes) {
    held.set(node.name, await node.copies.keys());
  }
  return keys.reduce((sum, key) => {
    const owners = ring.order(key).slice(0, COPIES);
    return sum + owners.filter((owner) => !held.get(owner)?.has(key)).length;
  }, 0);
}

/**
 * `npm run campaign rolling-upgrade -- --from OTHER/dist/main.js`: replaces three nodes of another build one
 * by one with nodes of this build, while clients use the cluster. Meanwhile the data folder of the
 * first new node is deleted, which only old nodes can restore, and then that of the last old node.
 */
import { rm } from "node:fs/promises";
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { type NodeProcess, ProcessCluster, until } from "../support/processes/processes.ts";
import { type Load, restart, underLoad } from "../support/processes/rolling-restart.ts";

const REPLICATION = 2;

const { values } = parseArgs({ options: { from: { type: "string" }, rate: { type: "string", default: "50" } } });
if (!values.from) throw new Error("name the build of the old nodes: --from OTHER/dist/main.js");
const old = resolve(values.from);

const settings = { CASK_REPLICATION: String(REPLICATION), CASK_RECONCILE_INTERVAL: "1" };
const cluster = await ProcessCluster.prepare(3, settings);
const [first, second, third] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
const current = first.main;
try {
  for (const node of cluster.nodes) {
    node.main = old;
    node.start();
  }
  await cluster.untilMet();
  const { gets, puts, failedGets, failedPuts, lost } = await underLoad(cluster, Number(values.rate), async (load) => {
    await sleep(5_000);
    await upgrade(load, first);
    await loseFolder(load, first);
    await upgrade(load, second);
    await loseFolder(load, third);
    await upgrade(load, third);
  });
  const failures = [...failedGets, ...failedPuts, ...lost];
  for (const failure of failures.slice(0, 20)) console.log(failure);
  console.log(
    `${gets} GETs, ${puts} PUTs: ${failedGets.length} GETs and ${failedPuts.length} PUTs failed, ` +
      `${lost.length} acknowledged blobs lost`,
  );
  process.exitCode = failures.length > 0 ? 1 : 0;
} finally {
  await cluster.stop();
}

async function upgrade(load: Load, node: NodeProcess): Promise<void> {
  node.main = current;
  const ms = await restart(load, node);
  await untilReplicated(load);
  console.log(`${node.name} runs the new build after ${ms} ms`);
}

async function loseFolder(load: Load, node: NodeProcess): Promise<void> {
  const before = (await node.copies.keys()).size;
  await restart(load, node, {}, () => rm(node.root, { recursive: true }));
  const begunMs = performance.now();
  await untilReplicated(load);
  const build = node.main === old ? "old" : "new";
  const seconds = ((performance.now() - begunMs) / 1000).toFixed(1);
  const after = (await node.copies.keys()).size;
  console.log(`${node.name} (${build}) lost ${before} replicas, and has ${after} again after ${seconds} s`);
}

/** Resolves when every blob that was acknowledged before this call has enough replicas on disks. */
async function untilReplicated({ acknowledged }: Load): Promise<void> {
  const keys = [...acknowledged.keys()];
  await until("every blob has enough replicas", async () => {
    const held = await Promise.all(cluster.nodes.map((node) => node.copies.keys()));
    return keys.every((key) => held.filter((each) => (each as ReadonlySet<string>).has(key)).length >= REPLICATION);
  });
}

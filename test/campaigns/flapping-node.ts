/**
 * `npm run campaign flapping-node [-- --minutes=5]`: kills and restarts one of four real nodes every ten
 * seconds, with default grace periods. Exits with code 1 if repair sent more than 5 % of the bytes
 * on that node.
 */
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { type NodeProcess, ProcessCluster, post, until } from "../support/processes/processes.ts";

const { values } = parseArgs({
  options: { minutes: { type: "string", default: "5" }, blobs: { type: "string", default: "1000" } },
});
const SIZE = 16_384;
const HALF_PERIOD_MS = 5_000;
const cluster = await ProcessCluster.start(4, { CASK_REPLICATION: "3", CASK_MAX_REPLICATION: "3" });
try {
  for (let i = 0; i < Number(values.blobs); i++) {
    const stored = await post(cluster.node(i % 4), randomBytes(SIZE));
    if (!stored.success) throw new Error(`the upload returned status ${stored.status}`);
  }
  const flapping = cluster.node(1);
  const held = (await flapping.copies.keys()).size * SIZE;
  const others = cluster.nodes.filter((node) => node !== flapping);
  const before = await sent(others);
  const end = performance.now() + Number(values.minutes) * 60_000;
  let times = 0;
  let ownSent = 0;
  while (performance.now() < end) {
    ownSent += await sentOnceUp(flapping);
    await flapping.kill();
    await sleep(HALF_PERIOD_MS);
    flapping.start();
    await sleep(HALF_PERIOD_MS);
    times++;
  }
  ownSent += await sentOnceUp(flapping);
  const moved = (await sent(others)) - before + ownSent;
  const share = ((100 * moved) / held).toFixed(2);
  console.log(`${times} restarts; the node has ${held} bytes, repair sent ${moved}: ${share} %`);
  if (moved > 0.05 * held) process.exitCode = 1;
} finally {
  await cluster.stop();
}

/** A busy machine may take longer to start a node. */
async function sentOnceUp(node: NodeProcess): Promise<number> {
  await until("the node is up", async () => (await node.status()).node.uuid !== "");
  return sent([node]);
}

async function sent(nodes: readonly NodeProcess[]): Promise<number> {
  type Sent = { readonly repair: { readonly repair: { readonly sent_bytes: number } } };
  const all = await Promise.all(nodes.map((node) => node.json<Sent>("/status/")));
  return all.reduce((sum, { repair }) => sum + repair.repair.sent_bytes, 0);
}

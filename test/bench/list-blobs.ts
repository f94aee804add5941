/**
 * `npm run campaign bench-list-blobs [-- --counts 100000,1000000 --bytes 1024]`: lists all blobs of one node with the
 * client library, for stores of several sizes. Prints the time for each blob, the node's resident memory along the way,
 * and the count that the status estimates. It needs Linux.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import type { StatusOfAll } from "../../src/api/schemas/status.ts";
import { Cask } from "../../src/client/cask-on-node.ts";
import { until } from "../support/processes/processes.ts";
import { fillFolder } from "./fill-folder.ts";
import { type Server, startNode } from "./servers.ts";
import { cpuSeconds } from "./wrk.ts";

const TOKEN = "secret-of-the-operator";

const { values: options } = parseArgs({
  options: { counts: { type: "string", default: "100000,1000000" }, bytes: { type: "string", default: "1024" } },
});

for (const count of options.counts.split(",").map(Number)) {
  const folder = mkdtempSync(join(tmpdir(), "cask-list-"));
  try {
    const root = join(folder, "data");
    await fillFolder(root, { count, bytes: Number(options.bytes), say: () => undefined });
    // With ample memory, V8 lets garbage pile up, which would hide what the listing holds.
    const settings = {
      CASK_MEMORY: "384MiB",
      CASK_DISK_BACKEND_ROOT: root,
      CASK_ACCESS_KEYS: `operator:${TOKEN}:admin`,
    };
    const server = await startNode({ name: "node", main: "dist/main.js", folder, settings });
    await measure(server, count).finally(() => server.stop());
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

async function measure(server: Server, count: number): Promise<void> {
  const cask = new Cask({ nodes: server.url, token: TOKEN });
  const estimate = async () => (await cask.requests.json<StatusOfAll>("/status/?notices")).blobs?.count;
  await cask.requests.send("/workers/scrub/pause/", { method: "POST" });
  await until("the node has counted its blobs", async () => (await estimate()) !== undefined);

  const memory = [residentMib(server)];
  const begunMs = performance.now();
  const cpuBefore = cpuSeconds(server.pids);
  let listed = 0;
  for await (const _blob of cask.blobs()) {
    if (++listed % Math.floor(count / 4) === 0) memory.push(residentMib(server));
  }
  const seconds = (performance.now() - begunMs) / 1_000;
  const cpuUs = (1e6 * (cpuSeconds(server.pids) - cpuBefore)) / count;
  assert.equal(listed, count);
  console.log(`${count} blobs: listed in ${seconds.toFixed(1)} s, with ${cpuUs.toFixed(0)} µs of CPU time for each`);
  console.log(`  resident memory before, and after each quarter: ${memory.join(", ")} MiB`);
  console.log(`  the status estimates ${await estimate()} blobs`);
}

function residentMib({ pids }: Server): number {
  return Math.round(Number(/^VmRSS:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pids[0]}/status`, "utf8"))?.[1]) / 1_024);
}

/**
 * `npm run campaign bench-clean-up [-- --counts 100000,1000000 --bytes 1024]`: lets `cask gc` mark half of the blobs
 * of one node and then delete them, for stores of several sizes. Prints the time of each run, and the peak memory of the
 * node and of the command. It needs Linux.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, mkdtempSync, rmSync, utimesSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { StatusOfAll } from "../../src/api/schemas/status.ts";
import { Cask } from "../../src/client/cask-on-node.ts";
import { until } from "../support/processes/processes.ts";
import { fillFolder } from "./fill-folder.ts";
import { proportionalMib } from "./proportional-size.ts";
import { type Server, startNode } from "./servers.ts";
import { cpuSeconds } from "./wrk.ts";

const TOKEN = "secret-of-the-operator";

/** A list counts as older by the time that its run takes to begin. */
const EXPORT_AFTER_MS = 2_000;

const { values: options } = parseArgs({
  options: { counts: { type: "string", default: "100000,1000000" }, bytes: { type: "string", default: "1024" } },
});

for (const count of options.counts.split(",").map(Number)) {
  const folder = mkdtempSync(join(tmpdir(), "cask-clean-up-"));
  try {
    const root = join(folder, "data");
    await fillFolder(root, { count, bytes: Number(options.bytes), say: () => undefined });
    // With ample memory, V8 lets garbage pile up, which would hide what the clean-up holds.
    const settings = {
      CASK_MEMORY: "384MiB",
      CASK_DISK_BACKEND_ROOT: root,
      CASK_ACCESS_KEYS: `operator:${TOKEN}:admin`,
    };
    const server = await startNode({ name: "node", main: "dist/main.js", folder, settings });
    await measureBoth(server, count, join(folder, "used.txt")).finally(() => server.stop());
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

async function measureBoth(server: Server, count: number, list: string): Promise<void> {
  const cask = new Cask({ nodes: server.url, token: TOKEN });
  const hasCounted = async () => (await cask.requests.json<StatusOfAll>("/status/?notices")).blobs?.count !== undefined;
  await cask.requests.send("/workers/scrub/pause/", { method: "POST" });
  await until("the node has counted its blobs", hasCounted);
  let listedCount = 0;
  for await (const { key } of cask.blobs()) if (listedCount++ % 2 === 0) appendFileSync(list, `${key}\n`);
  await measure(server, count, list, "marked");
  await sleep(EXPORT_AFTER_MS);
  const now = new Date();
  utimesSync(list, now, now);
  await measure(server, count, list, "deleted");
}

async function measure(server: Server, count: number, list: string, outcome: "marked" | "deleted"): Promise<void> {
  const nodeBeforeMib = proportionalMib(server.pids);
  const peaks = { node: 0, command: 0 };
  const begunMs = performance.now();
  const cpuBefore = cpuSeconds(server.pids);
  const args = ["dist/cli/cask.js", "gc", "--keep", list, "--older-than", "0s", "--up-to", "50%", "--yes", "--json"];
  const env = { CASK_URL: server.url, CASK_TOKEN: TOKEN };
  const command = spawn(process.execPath, args, { env, stdio: ["ignore", "pipe", "ignore"] });
  const sampling = setInterval(() => {
    peaks.node = Math.max(peaks.node, proportionalMib(server.pids));
    if (command.exitCode === null) peaks.command = Math.max(peaks.command, proportionalMib([command.pid as number]));
  }, 200);
  const [printed] = await Promise.all([text(command.stdout), once(command, "exit")]);
  clearInterval(sampling);

  const seconds = (performance.now() - begunMs) / 1_000;
  const cpuUs = (1e6 * (cpuSeconds(server.pids) - cpuBefore)) / count;
  assert.equal(JSON.parse(printed)[outcome].count, Math.floor(count / 2));
  console.log(
    `${count} blobs, half ${outcome}: ${seconds.toFixed(1)} s, ${((1e6 * seconds) / count).toFixed(0)} µs for each`,
  );
  console.log(
    `  the node: ${cpuUs.toFixed(0)} µs of CPU time for each, ${nodeBeforeMib.toFixed(0)} MiB before, peak ${peaks.node.toFixed(0)} MiB`,
  );
  console.log(`  the command: peak ${peaks.command.toFixed(0)} MiB`);
}

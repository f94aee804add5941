/**
 * `npm run campaign bench-many-blobs [-- --count 1000000 --bytes 4096]`: compares a data folder of many
 * small blobs with one of 1,000. Measures how long a node takes from its start until it serves, and
 * until it knows all its keys (after a stop with a checkpoint, and after a kill without one), how
 * much memory it uses compared with an empty node, and how fast it serves uncached blobs, in turns
 * with the node of 1,000.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { keyOfBytes } from "../../src/core/key.ts";
import { fillFolder, numberedBlob } from "./fill-folder.ts";
import { proportionalMib } from "./proportional-size.ts";
import { type Server, startNode } from "./servers.ts";
import { runWrk } from "./wrk.ts";

const { values: options } = parseArgs({
  options: { count: { type: "string", default: "1000000" }, bytes: { type: "string", default: "4096" } },
});
const count = Number(options.count);
const bytes = Number(options.bytes);
const ROUNDS = 5;
const PATHS = 4_096;

const folder = mkdtempSync(join(tmpdir(), "cask-many-"));
const roots = { none: join(folder, "none"), few: join(folder, "few"), many: join(folder, "many") };
try {
  await fillFolder(roots.few, { count: 1_000, bytes, say });
  const filledMs = await timed(() => fillFolder(roots.many, { count, bytes, say }));
  say(`${count} blobs of ${bytes} bytes stored in ${(filledMs / 1000).toFixed(1)} s`);
  const empty = await look("an empty folder", roots.none);
  const afterStop = await look("after a stop, with a checkpoint", roots.many);
  rmSync(join(roots.many, "segments", "checkpoint"));
  const afterKill = await look("without a checkpoint", roots.many);
  for (const [name, found] of Object.entries({ afterStop, afterKill })) {
    say(`${name}: ${((found - empty) / count).toFixed(1)} bytes per blob more than the empty node`);
  }
  await serve();
} finally {
  rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 });
}

/** Returns the memory of the idle node in bytes. */
async function look(what: string, root: string): Promise<number> {
  const startedMs = performance.now();
  const server = await start(root, "64MiB");
  const servesMs = performance.now() - startedMs;
  let keys: number | null = null;
  while (keys === null) {
    await sleep(50);
    const status = (await (await fetch(`${server.url}/status/`)).json()) as { repair: { inventory: { keys: number } } };
    keys = status.repair.inventory.keys;
  }
  const knowsMs = performance.now() - startedMs;
  await sleep(10_000);
  const memoryMib = proportionalMib(server.pids);
  say(
    `${what}: serves after ${(servesMs / 1000).toFixed(1)} s, knows its ${keys} keys after ` +
      `${(knowsMs / 1000).toFixed(1)} s, ${memoryMib.toFixed(0)} MiB`,
  );
  await server.stop();
  return memoryMib * 2 ** 20;
}

async function serve(): Promise<void> {
  const lanes = [
    { name: "1,000 blobs", server: await start(roots.few, "0"), paths: paths(1_000) },
    { name: `${count} blobs`, server: await start(roots.many, "0"), paths: paths(count) },
  ];
  const rates = new Map<string, number[]>();
  for (let round = 0; round < ROUNDS; round++) {
    for (const { name, server, paths } of lanes) {
      const { url, pids } = server;
      const load = { kind: "get", paths } as const;
      const { perSecond } = await runWrk({ url, pids, load, connections: 64, seconds: 2, folder });
      rates.set(name, [...(rates.get(name) ?? []), perSecond]);
    }
  }
  for (const [name, all] of rates)
    say(`GET from ${name}: ${all.sort((a, b) => a - b)[ROUNDS >> 1]?.toFixed(0)} per second`);
  for (const { server } of lanes) await server.stop();
}

function paths(total: number): string[] {
  const step = Math.max(1, Math.floor(total / PATHS));
  return Array.from(
    { length: Math.min(PATHS, total) },
    (_, i) => `/file/${keyOfBytes(numberedBlob(i * step, bytes))}/`,
  );
}

async function start(root: string, cache: string): Promise<Server> {
  const settings = { CASK_DISK_BACKEND_ROOT: root, CASK_CACHE_BYTES: cache } as const;
  return startNode({ name: root, main: "dist/main.js", folder, settings });
}

async function timed(work: () => Promise<void>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return performance.now() - startedMs;
}

function say(text: string): void {
  console.log(text);
}

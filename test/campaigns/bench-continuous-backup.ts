/**
 * `npm run campaign bench-continuous-backup [-- --objects 10000,100000 --equal]`: measures what CASK_BACKUP costs for stores of
 * several sizes. The objects have 4 KiB, and the target is a second `cask server` behind a counting proxy. Needs Linux.
 * With `--equal`, the first objects all have one content, which shortens only the first snapshot.
 */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { loadavg } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { bytesOf, send, times } from "../support/backup/filled-cluster.ts";
import { untilSaved } from "../support/backup/offsite.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";
import { CASK, ROOT, Server } from "../support/takeover/server.ts";

const ROUNDS_COUNT = 9;
const CLIENT_MS = 6_000;
const CREDENTIALS = { AWS_ACCESS_KEY_ID: ROOT.name, AWS_SECRET_ACCESS_KEY: ROOT.secret, AWS_REGION: "us-east-1" };

/** Counts the requests to the target, and emits "round" and "unlock". */
class CountingProxy extends EventEmitter {
  count = 0;
  hangs = false;

  async start(targetUrl: string): Promise<string> {
    const server = createServer((req, res) => {
      if (this.hangs) return;
      this.count++;
      if (req.url?.includes("snapshots%2F")) this.emit("round");
      if (req.method === "DELETE") this.emit("unlock");
      const forwarded = request(targetUrl + req.url, { method: req.method, headers: req.headers }, (answer) => {
        answer.pipe(res.writeHead(answer.statusCode ?? 502, answer.headers));
      });
      req.pipe(forwarded).on("error", () => res.destroy());
    });
    await once(server.listen(0, "127.0.0.1").unref(), "listening");
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }
}

const { values } = parseArgs({
  options: { objects: { type: "string", default: "10000,100000" }, equal: { type: "boolean" } },
});
const folders = new TemporaryFolders();
let uploadsCount = 0;
for (const count of values.objects.split(",").map(Number)) {
  try {
    await measure(count, await folders.make());
  } finally {
    await Server.stopAll();
    await folders.removeAll();
  }
}

async function measure(count: number, folder: string): Promise<void> {
  console.log(`${count} objects, load ${loadavg()[0]?.toFixed(1)}`);
  const target = await Server.start(CASK, join(folder, "target"));
  await target.send("PUT /backups");
  const proxy = new CountingProxy();
  const endpoint = await proxy.start(target.url);

  const plain = await Server.start(CASK, join(folder, "data"));
  await plain.send("PUT /docs");
  await times(count, () => upload(plain, values.equal ? "equal" : undefined));
  await showLatency("without a backup", plain);
  await plain.stop();

  // The scrub is slowed down, because its pass over all replicas would count toward the CPU time of the rounds.
  const settings = {
    ...CREDENTIALS,
    CASK_AAE_INTERVAL: "1h",
    CASK_BACKUP: `s3://backups/cask endpoint=${endpoint} every=1s`,
  };
  const server = await Server.start(CASK, join(folder, "data"), settings);
  const saving = showDuration("first snapshot", untilSaved(server, 3_600_000));
  await once(proxy, "round");
  const backupPid = backupPidOf(server);
  let peakMib = 0;
  const sampling = setInterval(() => {
    peakMib = Math.max(peakMib, anonymousMibOf(backupPid));
  }, 100).unref();
  await showLatency("during the first snapshot", server);
  await saving;
  await untilSaved(server);
  await showRounds(server, proxy, 0);
  await showRounds(server, proxy, 10);
  clearInterval(sampling);
  console.log(`  anonymous memory of the backup process: ${anonymousMibOf(backupPid)} MiB, at most ${peakMib}`);
  await showLatency("with a round every second", server);
  await untilSaved(server);
  proxy.hangs = true;
  await showLatency("while the target hangs", server);
  await server.stop();

  const replacement = await Server.start(CASK, join(folder, "new"));
  replacement.cliVariables = CREDENTIALS;
  const restoring = replacement.cask("--json", "restore", "s3://backups/cask", "--endpoint", target.url);
  await showDuration("restore", restoring);
  assert(JSON.parse((await restoring).stdout).restored > count);
}

function upload(server: Server, seed?: string): Promise<unknown> {
  const name = `${++uploadsCount % 100}/${uploadsCount}`;
  const headers = { authorization: `Bearer ${ROOT.secret}` };
  return send("PUT", `${server.consoleUrl}/files/docs/${name}`, bytesOf(seed ?? name, 4_096), headers);
}

/** Prints the median cost of a round, for the node and its backup process together. */
async function showRounds(server: Server, proxy: CountingProxy, changesCount: number): Promise<void> {
  const cpuMs = () => cpuMsOf(server.child.pid as number) + cpuMsOf(backupPidOf(server));
  const requests: number[] = [];
  const costsMs: number[] = [];
  await once(proxy, "round").then(() => sleep(200));
  for (let round = 0; round < ROUNDS_COUNT; round++) {
    await times(changesCount, () => upload(server));
    const beforeMs = cpuMs();
    proxy.count = 0;
    await once(proxy, changesCount > 0 ? "unlock" : "round").then(() => sleep(200));
    requests.push(proxy.count);
    costsMs.push(cpuMs() - beforeMs);
  }
  console.log(
    `  a round with ${changesCount} changes: ${quantile(requests, 0.5)} requests, ${quantile(costsMs, 0.5).toFixed(0)} ms of CPU time`,
  );
}

/** One client uploads an object about every 20 ms. */
async function showLatency(situation: string, server: Server): Promise<void> {
  const latenciesMs: number[] = [];
  for (const endMs = performance.now() + CLIENT_MS; performance.now() < endMs; await sleep(20)) {
    const begunMs = performance.now();
    await upload(server);
    latenciesMs.push(performance.now() - begunMs);
  }
  const median = quantile(latenciesMs, 0.5).toFixed(1);
  const tail = quantile(latenciesMs, 0.99).toFixed(1);
  console.log(`  uploads ${situation}: median ${median} ms, 99th percentile ${tail} ms`);
}

async function showDuration(what: string, work: Promise<unknown>): Promise<void> {
  const begunMs = performance.now();
  await work;
  console.log(`  ${what}: ${((performance.now() - begunMs) / 1_000).toFixed(0)} s`);
}

function quantile(numbers: readonly number[], share: number): number {
  return numbers.toSorted((a, b) => a - b)[Math.floor(share * numbers.length)] as number;
}

function backupPidOf({ child }: Server): number {
  return Number(execFileSync("pgrep", ["-P", String(child.pid)]));
}

function cpuMsOf(pid: number): number {
  const threads = readdirSync(`/proc/${pid}/task`);
  const nanoseconds = threads.map((id) =>
    Number.parseInt(readFileSync(`/proc/${pid}/task/${id}/schedstat`, "utf8"), 10),
  );
  return nanoseconds.reduce((sum, each) => sum + each, 0) / 1e6;
}

function anonymousMibOf(pid: number): number {
  return Math.round(Number(/RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) / 1_024);
}

import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { loadavg, tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { freePorts } from "../support/processes/free-ports.ts";
import { sendSigned } from "../support/s3/signed-request.ts";

/**
 * `npm run campaign bench-start [-- --rounds 9 --idle 90]`: processor time of `cask server` until the first PUT, and
 * while idle. It also measures MinIO if `minio` is in the PATH. Needs Linux.
 */

const { values } = parseArgs({
  options: { rounds: { type: "string", default: "9" }, idle: { type: "string", default: "90" } },
});
const KEY = { name: "bench", secret: "a-secret-for-benchmarks" };
const START_MAX_MS = 60_000;
const TICK_MS = 10;

const servers = [
  { name: "cask", command: process.execPath, args: [resolve("dist/cli/cask.js")], startsMs: [] as number[] },
  ...(spawnSync("minio", ["--version"]).error ? [] : [{ name: "MinIO", command: "minio", args: [], startsMs: [] }]),
];

/** Of all threads, in user and kernel mode. */
function processorMs(pid: number | undefined): number {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").replace(/.*\) /, "").split(" ");
  return (Number(fields[11]) + Number(fields[12])) * TICK_MS;
}

async function putWhenReady(url: string, path: string, body: string): Promise<void> {
  for (const endMs = Date.now() + START_MAX_MS; Date.now() < endMs; await sleep(20)) {
    const answer = await sendSigned(url, { method: "PUT", path, body }, KEY).catch(() => null);
    if (answer?.status === 200) return;
  }
  throw new Error(`${url} did not accept PUT ${path}`);
}

/** Each start has a new folder and a new home, as in a new container. */
async function measure({ command, args }: (typeof servers)[number], idleSeconds: number) {
  const HOME = mkdtempSync(join(tmpdir(), "cask-bench-"));
  const [s3, pages] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const env = {
    PATH: process.env["PATH"],
    HOME,
    MINIO_ROOT_USER: KEY.name,
    MINIO_ROOT_PASSWORD: KEY.secret,
    MINIO_UPDATE: "off",
  };
  const words = [...args, "server", join(HOME, "data"), `--address=${s3}`, `--console-address=${pages}`];
  const child = spawn(command, words, { env, stdio: "ignore" });
  const ended = once(child, "exit");
  try {
    await putWhenReady(`http://${s3}`, "/bench", "");
    await putWhenReady(`http://${s3}`, "/bench/first", "content");
    const startMs = processorMs(child.pid);
    if (idleSeconds > 0) await sleep(5_000); // MinIO starts its console after the S3 API
    const settledMs = processorMs(child.pid);
    await sleep(idleSeconds * 1000);
    return { startMs, idleMs: processorMs(child.pid) - settledMs };
  } finally {
    child.kill("SIGKILL");
    await ended;
    rmSync(HOME, { recursive: true });
  }
}

for (let round = 0; round < Number(values.rounds); round++) {
  for (const server of servers) server.startsMs.push((await measure(server, 0)).startMs);
}
const load = loadavg()[0]?.toFixed(1);
const idle = await Promise.all(servers.map((server) => measure(server, Number(values.idle))));
for (const [i, { name, startsMs }] of servers.entries()) {
  const sorted = startsMs.toSorted((a, b) => a - b);
  const start = `${sorted[sorted.length >> 1]} ms (${sorted[0]} to ${sorted.at(-1)})`;
  process.stdout.write(`${name}: start ${start}, idle ${idle[i]?.idleMs} ms in ${values.idle} s, load ${load}\n`);
}

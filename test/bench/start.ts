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
 * `npm run campaign bench-start [-- --rounds 9 --idle 90 --against OTHER/dist/main.js]`: CPU time and memory of a plain
 * node and of `cask server` until the first PUT, and CPU time while idle. It also measures MinIO if `minio` is in the
 * PATH. Needs Linux.
 */

const { values } = parseArgs({
  options: {
    rounds: { type: "string", default: "9" },
    idle: { type: "string", default: "90" },
    against: { type: "string" },
  },
});
const KEY = { name: "bench", secret: "a-secret-for-benchmarks" };
const START_MAX_MS = 60_000;
const TICK_MS = 10;

interface Server {
  readonly name: string;
  readonly command: string;
  readonly args: readonly string[];
  /** A plain node takes cask's variables instead of MinIO's command line. */
  readonly isPlain: boolean;
  readonly starts: Array<{ readonly startMs: number; readonly residentMib: number }>;
}

function serversOf(build: string, main: string): Server[] {
  const command = process.execPath;
  const cli = resolve(main, "../cli/cask.js");
  return [
    { name: `plain node, ${build}`, command, args: [resolve(main)], isPlain: true, starts: [] },
    { name: `cask server, ${build}`, command, args: [cli], isPlain: false, starts: [] },
  ];
}

const own = serversOf("this build", "dist/main.js");
const others = values.against ? serversOf("other build", values.against) : [];
const servers = [...own, ...others];
if (!spawnSync("minio", ["--version"]).error) {
  servers.push({ name: "MinIO", command: "minio", args: [], isPlain: false, starts: [] });
}

function residentMibOf(pid: number | undefined): number {
  const kib = /VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1];
  return Math.round(Number(kib) / 1024);
}

function median({ starts }: Server, figure: "startMs" | "residentMib"): number {
  const sorted = starts.map((start) => start[figure]).sort((a, b) => a - b);
  return sorted[sorted.length >> 1] as number;
}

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
async function measure({ command, args, isPlain }: Server, idleSeconds: number) {
  const HOME = mkdtempSync(join(tmpdir(), "cask-bench-"));
  const folder = join(HOME, "data");
  const [s3Port, mainPort, gossipPort] = (await freePorts(3)).map(String);
  const s3 = `127.0.0.1:${s3Port}`;
  const plainVariables = {
    CASK_HOST: "127.0.0.1",
    CASK_PORT: mainPort,
    CASK_S3_API_PORT: s3Port,
    CASK_GOSSIP_PORT: gossipPort,
    CASK_DISK_BACKEND_ROOT: folder,
  };
  const serverVariables = { MINIO_ROOT_USER: KEY.name, MINIO_ROOT_PASSWORD: KEY.secret, MINIO_UPDATE: "off" };
  const serverArgs = [...args, "server", folder, `--address=${s3}`, `--console-address=127.0.0.1:${mainPort}`];
  const env = { PATH: process.env["PATH"], HOME, ...(isPlain ? plainVariables : serverVariables) };
  const child = spawn(command, isPlain ? args : serverArgs, { env, cwd: HOME, stdio: "ignore" });
  const ended = once(child, "exit");
  try {
    await putWhenReady(`http://${s3}`, "/bench", "");
    await putWhenReady(`http://${s3}`, "/bench/first", "content");
    const startMs = processorMs(child.pid);
    const residentMib = residentMibOf(child.pid);
    if (idleSeconds > 0) await sleep(5_000); // MinIO starts its console after the S3 API
    const settledMs = processorMs(child.pid);
    await sleep(idleSeconds * 1000);
    return { startMs, residentMib, idleMs: processorMs(child.pid) - settledMs };
  } finally {
    child.kill("SIGKILL");
    await ended;
    rmSync(HOME, { recursive: true });
  }
}

for (let round = 0; round < Number(values.rounds); round++) {
  for (const server of servers) server.starts.push(await measure(server, 0));
}
const load = loadavg()[0]?.toFixed(1);
const idle = await Promise.all(servers.map((server) => measure(server, Number(values.idle))));
for (const [i, server] of servers.entries()) {
  const timesMs = server.starts.map(({ startMs }) => startMs);
  const start = `start ${median(server, "startMs")} ms (${Math.min(...timesMs)} to ${Math.max(...timesMs)})`;
  const memory = `${median(server, "residentMib")} MiB resident`;
  const rest = `idle ${idle[i]?.idleMs} ms in ${values.idle} s`;
  process.stdout.write(`${server.name}: ${start}, ${memory}, ${rest}, load ${load}\n`);
}
for (const [i, other] of others.entries()) {
  const server = own[i] as Server;
  const ratio = median(server, "startMs") / median(other, "startMs");
  process.stdout.write(`${server.name}: ${ratio.toFixed(2)} of the other build's CPU time\n`);
}

/**
 * `npm run campaign bench-memory [-- --limit 200 --drives 1 --objects 100000 --seconds 600 --server cask]`: measures the
 * memory of a server in a control group, under 20 clients and then in bursts of 200. It needs Linux, root and Go, and
 * fails if a process is killed or a request of the 20 clients fails. `--limit` is in MiB, and `--server` may be `minio` or
 * `garage`. `--folder` keeps the data for further runs, `--built` names another checkout, and cask gets all CASK_ variables.
 */
import { execFile, execFileSync, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs, promisify } from "node:util";
import { freePorts } from "../support/processes/free-ports.ts";
import { until } from "../support/processes/processes.ts";
import { MemoryGroup } from "./memory-group.ts";
import { PROGRAMS } from "./s3-servers.ts";
import { buildClient, MIXED_STEPS } from "./sdk-client.ts";
import { serverOf } from "./servers.ts";

const { values: options } = parseArgs({
  options: {
    limit: { type: "string" },
    drives: { type: "string", default: "1" },
    objects: { type: "string", default: "100000" },
    seconds: { type: "string", default: "600" },
    server: { type: "string", default: "cask" },
    built: { type: "string", default: "." },
    folder: { type: "string" },
  },
});

const MIB = 2 ** 20;
const CLIENTS_COUNT = 20;
const BURST_CLIENTS_COUNT = 200;
const PHASE_SECONDS = 6;
const START_MAX_MS = 180_000;
const SAMPLE_EVERY_MS = 50;

/** Garage accepts only keys of this form. */
const KEY = { name: `GK${"0".repeat(24)}`, secret: "5".repeat(64) };
const CREDENTIALS = { MINIO_ROOT_USER: KEY.name, MINIO_ROOT_PASSWORD: KEY.secret };

const SIZES = [
  { prefix: "4k/", sizeBytes: 4_096, count: Number(options.objects) },
  { prefix: "128k/", sizeBytes: MIB / 8, count: 1_000 },
  { prefix: "1m/", sizeBytes: MIB, count: 200 },
  { prefix: "10m/", sizeBytes: 10 * MIB, count: 20 },
];

/** The clients use all sizes at once, and then each size alone. */
const PHASES = [SIZES, ...SIZES.map((size) => [size])];

const home = mkdtempSync(join(tmpdir(), "cask-bench-"));
const folder = resolve(options.folder ?? join(home, "data"));
const filledMarker = join(folder, "filled");
const client = buildClient(home);
// The nodes of further drives take the ports after that of the console.
const [port = 0, ...otherPorts] = await freePorts(1 + Number(options.drives));
const address = `127.0.0.1:${port}`;
const setup = { folder, port, other: () => otherPorts.shift() as number, key: KEY, syncs: false };
const peer = PROGRAMS.find(({ command }) => command === options.server);
const group = new MemoryGroup(options.limit === undefined ? undefined : Number(options.limit) * MIB);
let requestCount = 0;

/** A copy is charged to the group, as the program in a container is. The original is already in the page cache. */
function copyOf(program: string): string {
  const copy = join(home, "program");
  execFileSync("sh", group.shellArgs(["sh", "-c", 'cp "$(command -v "$0")" "$1" && sync "$1"', program, copy]));
  return copy;
}

function commandLine(): string[] {
  if (peer?.command === "garage") return [copyOf(peer.command), ...peer.start(setup).args];
  const program = peer
    ? [copyOf(peer.command)]
    : [copyOf(process.execPath), resolve(options.built, "dist/cli/cask.js")];
  const drives = join(folder, options.drives === "1" ? "drive" : `drive{1...${options.drives}}`);
  return [
    ...program,
    "server",
    "--quiet",
    drives,
    `--address=${address}`,
    `--console-address=127.0.0.1:${setup.other()}`,
  ];
}

/** Divides the clients among the sizes. Rejects if a request fails: the SDK makes no retries. */
async function load(
  sizes: typeof SIZES,
  steps: readonly string[],
  clientCount: number,
  seconds: number,
): Promise<void> {
  const loadSize = async (size: (typeof SIZES)[number]) => {
    const clients = clientCount / sizes.length;
    const job = { ...size, steps, seconds, clients, first: randomInt(size.count), addresses: [address] };
    const { stdout } = await promisify(execFile)(client, [JSON.stringify(job)], {
      env: CREDENTIALS,
      maxBuffer: 2 ** 28,
    });
    requestCount += JSON.parse(stdout).us?.length ?? 0;
  };
  await Promise.all(sizes.map(loadSize));
}

async function measure(name: string, work: () => Promise<void>): Promise<void> {
  const samples = [group.anonymousBytes()];
  const sampling = setInterval(() => samples.push(group.anonymousBytes()), SAMPLE_EVERY_MS);
  requestCount = 0;
  try {
    await work();
  } finally {
    clearInterval(sampling);
    const sorted = samples.map((bytes) => Math.round(bytes / MIB)).sort((a, b) => a - b);
    const memory = `median ${sorted[sorted.length >> 1]} MiB, peak ${sorted.at(-1)} MiB`;
    console.log(`${name}: ${memory}, ${requestCount} requests, ${group.killCount()} kills`);
  }
}

async function fill(): Promise<void> {
  for (const size of SIZES) await load([size], ["fill"], CLIENTS_COUNT, 0);
  writeFileSync(filledMarker, "");
}

async function sustain(): Promise<void> {
  const endMs = performance.now() + 1_000 * Number(options.seconds);
  while (performance.now() < endMs) {
    for (const sizes of PHASES) await load(sizes, MIXED_STEPS, CLIENTS_COUNT, PHASE_SECONDS);
  }
}

/** A server may refuse requests of a burst. */
async function burst(sizes: typeof SIZES): Promise<void> {
  for (const step of ["get", "put"]) {
    await load(sizes, [step], BURST_CLIENTS_COUNT, PHASE_SECONDS / 2).catch(({ stderr }) => console.log(stderr.trim()));
  }
}

mkdirSync(folder, { recursive: true });
const quiet = { CASK_LOG_LEVEL: "warn", RUST_LOG: "error", ...(peer && { MINIO_UPDATE: "off", MINIO_CI_CD: "1" }) };
const env = { ...quiet, CASK_FILES_KEEP: "0", ...process.env, ...CREDENTIALS, HOME: home };
const child = spawn("sh", group.shellArgs(commandLine()), { env, stdio: "inherit" });
const server = serverOf(options.server, `http://${address}`, child);
try {
  const isFilled = existsSync(filledMarker);
  if (!isFilled) await peer?.prepare?.(setup);
  await until(
    "the server accepts objects",
    async () => {
      await load([{ prefix: "first/", sizeBytes: 1, count: 1 }], ["fill"], 1, 0);
      return true;
    },
    START_MAX_MS,
  );
  console.log(`anonymous memory at the start: ${Math.round(group.anonymousBytes() / MIB)} MiB`);
  if (!isFilled) await measure("filling", fill);
  if (Number(options.seconds) > 0) {
    await measure(`${CLIENTS_COUNT} clients`, sustain);
    for (const size of SIZES) await measure(`${BURST_CLIENTS_COUNT} clients, ${size.prefix}`, () => burst([size]));
  }
  if (group.killCount() > 0) process.exitCode = 1;
} finally {
  await server.stop();
  rmSync(home, { recursive: true, force: true });
  group.remove();
}

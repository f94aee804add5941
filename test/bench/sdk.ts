/**
 * The rows of `npm run bench-apis` with a real SDK: 20 clients of minio-go, which signs each chunk of an upload, against
 * `cask server` and `minio server` with their defaults. `--only sdk` chooses one of `LAYOUTS`, and `--only sdk-put10m`
 * one row. They need Go, and those with TLS need OpenSSL.
 */

import { execFile, execFileSync, spawn, spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { Namespaces, whyNoNamespaces } from "../support/processes/namespaces.ts";
import { until } from "../support/processes/processes.ts";
import { proportionalMib } from "./proportional-size.ts";
import { medianOf } from "./report.ts";
import { buildClient, MIXED_STEPS } from "./sdk-client.ts";
import { type Server, serverOf } from "./servers.ts";
import { buildsIn, isChosen, isNamed, takeTurns } from "./turns.ts";
import { cpuSeconds, type Round } from "./wrk.ts";

const CLIENTS_COUNT = 20;
const KEY = { name: "bench", secret: "a-secret-of-the-bench" };
const ENV = {
  PATH: process.env["PATH"],
  MINIO_ROOT_USER: KEY.name,
  MINIO_ROOT_PASSWORD: KEY.secret,
  MINIO_UPDATE: "off",
  MINIO_CI_CD: "1",
};

interface Layout {
  readonly name: string;
  readonly where: string;
  readonly hasFourDrives?: true;
  readonly machineCount?: number;
  readonly hasTls?: true;
}

const LAYOUTS: readonly Layout[] = [
  { name: "sdk", where: "one drive" },
  { name: "drives", where: "four drives", hasFourDrives: true },
  { name: "machines", where: "four servers in network namespaces", machineCount: 4 },
  { name: "drives-tls", where: "four drives with TLS", hasFourDrives: true, hasTls: true },
  { name: "machines-tls", where: "three servers with TLS in network namespaces", machineCount: 3, hasTls: true },
];
const SIZES = [
  { suffix: "4k", label: "4 KiB", sizeBytes: 4_096, count: 4_000 },
  { suffix: "1m", label: "1 MiB", sizeBytes: 2 ** 20, count: 400 },
  { suffix: "10m", label: "10 MiB", sizeBytes: 10 * 2 ** 20, count: 60 },
];
const WORKS = {
  put: ["put"],
  get: ["get"],
  mixed: MIXED_STEPS,
  copy: ["copy"],
};

/** Rows such as `drives-tls-put4k-at40` begin so many uploads in each second. They run only if they are named. */
const FIXED_RATES = [10, 40, 200];

type Size = (typeof SIZES)[number];

const home = mkdtempSync(join(tmpdir(), "cask-bench-"));
const certificates = join(home, "certs");
let client: string | undefined;

/** Makes one self-signed certificate for all servers, which they and the client trust. */
function makeCertificate(addresses: readonly string[]): void {
  mkdirSync(join(certificates, "CAs"), { recursive: true });
  const names = `subjectAltName=${addresses.map((address) => `IP:${address}`).join()}`;
  const request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=bench -keyout private.key -out public.crt".split(" ");
  execFileSync("openssl", [...request, "-addext", names], { cwd: certificates, stdio: "ignore" });
  copyFileSync(join(certificates, "public.crt"), join(certificates, "CAs/public.crt"));
}

function addressesOf(hosts: Namespaces | undefined): string[] {
  return hosts?.names.map((_, i) => hosts.address(i)) ?? ["127.0.0.1"];
}

function start(
  name: string,
  command: string[],
  layout: Layout,
  folder: string,
  port: number,
  hosts?: Namespaces,
): Server[] {
  const addresses = addressesOf(hosts);
  const scheme = layout.hasTls ? "https" : "http";
  const drives = hosts
    ? addresses.map((address, i) => `${scheme}://${address}:${port}${folder}/${port}-${i}`)
    : [`${folder}/${port}${layout.hasFourDrives ? "-{1...4}" : ""}`];
  return addresses.map((address, i) => {
    const flags = [`--address=${address}:${port}`, `--console-address=${address}:${port + 1}`];
    if (layout.hasTls) flags.push(`--certs-dir=${certificates}`);
    const [program = "", ...line] = [...(hosts?.prefix(i) ?? []), ...command, "server", ...drives, ...flags];
    const env = { ...ENV, HOME: folder, CASK_GOSSIP_PORT: String(port + 20) };
    return serverOf(name, `${scheme}://${address}:${port}`, spawn(program, line, { env, stdio: "ignore" }));
  });
}

function pidsOf(servers: readonly Server[]): number[] {
  const parents = servers.flatMap(({ pids }) => pids);
  return [...parents, ...(String(spawnSync("pgrep", ["-P", parents.join()]).stdout).match(/\d+/g) ?? []).map(Number)];
}

function memoryOf(servers: readonly Server[]): string {
  return `${servers[0]?.name} ${proportionalMib(pidsOf(servers)).toFixed(0)} MiB`;
}

async function load(
  servers: readonly Server[],
  steps: string[],
  size: Pick<Size, "sizeBytes" | "count">,
  wanted = 0,
  perSecond = 0,
): Promise<Round> {
  client ??= buildClient(home);
  spawnSync("sync");
  const job = {
    ...size,
    steps,
    seconds: wanted,
    perSecond,
    clients: CLIENTS_COUNT,
    addresses: servers.map(({ url }) => new URL(url).host),
    secure: servers[0]?.url.startsWith("https:"),
  };
  const mainThreadNs = () => Number.parseInt(readFileSync(`/proc/${servers[0]?.pids[0]}/schedstat`, "utf8"), 10);
  const mainThreadBeforeNs = mainThreadNs();
  const before = cpuSeconds(pidsOf(servers));
  const env = { ...ENV, SSL_CERT_FILE: join(certificates, "public.crt") };
  const { stdout } = await promisify(execFile)(client, [JSON.stringify(job)], { env, maxBuffer: 2 ** 28 });
  const { seconds, us } = JSON.parse(stdout);
  const sorted = Float64Array.from(us ?? []).sort();
  const [p50Us = 0, p99Us = 0, p999Us = 0] = [0.5, 0.99, 0.999].map(
    (share) => sorted[Math.floor(share * sorted.length)],
  );
  return {
    perSecond: sorted.length / seconds,
    p50Us,
    p99Us,
    p999Us,
    cpuUs: (1e6 * (cpuSeconds(pidsOf(servers)) - before)) / sorted.length,
    mainThreadUs: (mainThreadNs() - mainThreadBeforeNs) / 1_000 / sorted.length,
  };
}

/** With more cores than this, a MinIO that scales perfectly overtakes one node. */
function printCeiling(cask: readonly Round[] = [], minio: readonly Round[] = []): void {
  const cores = medianOf({ rounds: minio }, "cpuUs") / medianOf({ rounds: cask }, "mainThreadUs");
  console.log(`computed ceiling: cask's main thread equals ${cores.toFixed(1)} cores of MinIO`);
}

async function measure(layout: Layout, size: Size): Promise<void> {
  const { where, machineCount } = layout;
  const pacedRows = FIXED_RATES.map((perSecond) => ({
    name: `${layout.name}-put${size.suffix}-at${perSecond}`,
    what: `put ${size.label}, ${perSecond} a second, ${where}`,
    connections: CLIENTS_COUNT,
    steps: WORKS.put,
    perSecond,
  }));
  const loopRows = Object.entries(WORKS)
    .map(([work, steps]) => ({
      name: `${layout.name}-${work}${size.suffix}`,
      what: `${work} ${size.label}, ${where}`,
      connections: CLIENTS_COUNT,
      steps,
      perSecond: 0,
    }))
    .filter((row) => isChosen(row) || isChosen({ ...row, name: layout.name }));
  const rows = [...loopRows, ...pacedRows.filter(isNamed)];
  if (rows.length === 0) return;
  const obstacle = machineCount && whyNoNamespaces();
  if (obstacle) return console.log(`${where} are skipped: ${obstacle}`);
  const hosts = machineCount ? Namespaces.make(machineCount) : undefined;
  if (layout.hasTls) makeCertificate(addressesOf(hosts));
  const folder = mkdtempSync(join(home, "data-"));
  const programs = buildsIn(folder).map(({ name, main }) => ({
    name,
    line: [process.execPath, join(dirname(main), "cli/cask.js")],
  }));
  if (spawnSync("minio", ["--version"]).status === 0) programs.push({ name: "MinIO", line: ["minio"] });
  const sides = programs.map(({ name, line }, i) => ({
    name,
    servers: start(name, line, layout, folder, 19_000 + 100 * i, hosts),
  }));
  try {
    for (const { name, servers } of sides) {
      await until(`${name} accepts objects`, async () => {
        await load(servers, ["fill"], { sizeBytes: 1, count: 1 }).catch(() => undefined); // creates the bucket
        return Boolean(await load(servers, ["fill"], { sizeBytes: 1, count: CLIENTS_COUNT }));
      });
    }
    const idle = sides.map(({ servers }) => memoryOf(servers));
    for (const { servers } of sides) await load(servers, ["fill"], size);
    for (const row of rows) {
      const rounds = await takeTurns(
        row,
        sides.map(({ name, servers }) => ({
          name,
          turn: (seconds) => load(servers, row.steps, size, seconds, row.perSecond),
        })),
      );
      if (layout.name === "sdk" && sides.at(-1)?.name === "MinIO") printCeiling(rounds[0], rounds.at(-1));
    }
    console.log(
      `\nmemory at the start: ${idle.join(", ")}; at the end: ${sides.map(({ servers }) => memoryOf(servers)).join(", ")}`,
    );
  } finally {
    await Promise.all(sides.flatMap(({ servers }) => servers.map((server) => server.stop())));
    hosts?.remove();
    rmSync(folder, { recursive: true, force: true });
  }
}

try {
  if (spawnSync("go", ["version"]).status !== 0)
    console.log("the rows with a real SDK are skipped: Go is not installed");
  else for (const layout of LAYOUTS) for (const size of SIZES) await measure(layout, size);
} finally {
  rmSync(home, { recursive: true, force: true });
}

/**
 * `npm run campaign check-clients [-- --sdks | NAME…]`: runs real clients of S3 and of build caches on three real
 * nodes with access keys, and compares all bytes. Exits with code 1 if one fails. `--sdks` selects one client of each
 * family of SDKs, with smaller files. A selected client must be installed; without a selection, missing ones are skipped.
 */
import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { APPLICATIONS } from "../support/clients/applications.ts";
import { AWS_SDK } from "../support/clients/aws-sdk.ts";
import { BUILD_CACHES } from "../support/clients/build-caches.ts";
import { type CheckedClient, type ClientRun, pathOf } from "../support/clients/client-run.ts";
import { MOVE } from "../support/clients/move.ts";
import { S3_TOOLS } from "../support/clients/s3-tools.ts";
import { OTHER_SDKS } from "../support/clients/sdk-families.ts";
import { freePorts } from "../support/processes/free-ports.ts";
import { type NodeProcess, ProcessCluster, type Status, until } from "../support/processes/processes.ts";

const KEY = "clients";
const SECRET = "secret-of-clients";
const CLIENTS = [...S3_TOOLS, AWS_SDK, ...OTHER_SDKS, ...APPLICATIONS, MOVE, ...BUILD_CACHES];
const SDKS = [
  "pyarrow",
  "obstore",
  "rclone",
  "mc",
  "boto3",
  AWS_SDK.name,
  "aws-sdk-ruby",
  "fog-aws",
  "minio-js",
  "samtools",
];
const isShort = process.argv.includes("--sdks");
const FILES: Readonly<Record<string, number>> = {
  "one-byte": 1,
  small: 10_000,
  "folder/with space + ü": 300_000,
  "folder/medium": 9_000_000,
  large: isShort ? 40_000_000 : 200_000_000,
};

const wanted = isShort ? SDKS : process.argv.slice(2);
for (const name of wanted) {
  if (!CLIENTS.some((client) => client.name === name)) throw new Error(`there is no client named ${name}`);
}
const root = await mkdtemp(join(tmpdir(), "cask-clients-")); // too large for a folder in memory
const files = join(root, "files");
await mkdir(join(files, "folder"), { recursive: true });
for (const [name, size] of Object.entries(FILES)) await writeFile(join(files, name), randomBytes(size));

const ports = await freePorts(3);
const cluster = await ProcessCluster.prepare(3, {
  CASK_REPLICATION: "3",
  CASK_ACCESS_KEYS: `${KEY}:${SECRET}:write`,
  CASK_ENCRYPTED_DISKS: "true",
  CASK_FILES_KEEP: "30s", // or deleted files would fill the disk
});
for (const [i, node] of cluster.nodes.entries()) node.start({ CASK_S3_API_PORT: String(ports[i]) });
let failed = 0;
try {
  await Promise.all(cluster.nodes.map(untilMet));
  const s3 = ports.map((port) => `http://127.0.0.1:${port}`) as unknown as ClientRun["s3"];
  const caches = cluster.nodes.map(({ url }) => `${url}/cache`) as unknown as ClientRun["caches"];
  for (const client of CLIENTS) {
    if (wanted.length > 0 && !wanted.includes(client.name)) continue;
    const folder = await mkdtemp(join(root, "client-"));
    if (!(await passes(client, { s3, caches, key: KEY, secret: SECRET, files, folder }))) failed++;
    await rm(folder, { recursive: true });
  }
} finally {
  await cluster.stop();
  await rm(root, { recursive: true });
}
process.exitCode = failed === 0 ? 0 : 1;

/** `ProcessCluster.untilMet` has no access key. */
function untilMet(node: NodeProcess): Promise<void> {
  return until(`${node.name} has met the others`, async () => {
    const answer = await fetch(`${node.url}/status/`, { headers: { authorization: `Bearer ${SECRET}` } });
    const { members } = (await answer.json()) as Status;
    return members.filter(({ state }) => state === "alive").length === 2;
  });
}

function whyUnavailable({ command, library }: CheckedClient): string | null {
  if (command !== null && pathOf(command) === null) return `${command} is not installed`;
  if (library && spawnSync(library[0], library.slice(1)).status !== 0) return `this fails: ${library.join(" ")}`;
  return null;
}

async function passes(client: CheckedClient, run: ClientRun): Promise<boolean> {
  const { name, check } = client;
  const reason = whyUnavailable(client);
  if (reason) {
    const isRequired = wanted.includes(name);
    console.log(`${name}: ${isRequired ? "FAILED" : "skipped"}, because ${reason}`);
    return !isRequired;
  }
  const startedMs = performance.now();
  try {
    const done = await check(run);
    console.log(`${name}: ${done} (${((performance.now() - startedMs) / 1_000).toFixed(1)} s)`);
    return true;
  } catch (error) {
    console.error(`${name}: FAILED: ${(error as Error).message}`);
    return false;
  }
}

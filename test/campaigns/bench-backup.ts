/**
 * `npm run campaign bench-backup [-- --files 20000 --mebibytes 5120 --rounds 3 --rclone PATH --parts]`: backs up one
 * node to a folder and restores it into a new node, in turn with `rclone copy` through S3. Prints seconds and memory.
 * With `--parts`, rclone stores the large file. It then has an MD5, which rclone verifies as cask verifies the SHA-1.
 * With `--encrypted`, it compares a target with a password and one without, and leaves out rclone.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { loadavg, tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs, promisify } from "node:util";
import { request } from "undici";
import { commandVariables, runCask } from "../support/backup/cask-command.ts";
import { bytesOf, send, times } from "../support/backup/filled-cluster.ts";
import { freePorts } from "../support/processes/free-ports.ts";
import { ProcessCluster, SECRET, until } from "../support/processes/processes.ts";

const { values } = parseArgs({
  options: {
    files: { type: "string", default: "20000" },
    mebibytes: { type: "string", default: "5120" },
    rounds: { type: "string", default: "3" },
    encrypted: { type: "boolean" },
    parts: { type: "boolean" },
    rclone: { type: "string", default: "rclone" },
  },
});
const files = Number(values.files);
const mebibytes = Number(values.mebibytes);
const run = promisify(execFile);

interface Node {
  readonly url: string;
  readonly s3Url: string;
}

if (files > 0) await compare(`${files} files of 4 KiB`, storeSmall);
if (mebibytes > 0) await compare(`one file of ${mebibytes} MiB`, storeLarge);

function storeSmall({ s3Url }: Node): Promise<void> {
  return times(files, (i) => send("PUT", `${s3Url}/docs/${i % 100}/${i}`, bytesOf(`file ${i}`, 4_096)));
}

async function storeLarge(node: Node): Promise<void> {
  const chunk = bytesOf("large", 2 ** 20);
  async function* body() {
    for (let i = 0; i < mebibytes; i++) yield Buffer.from(chunk).fill(`${i} `, 0, 8); // equal parts are saved once
  }
  if (values.parts) {
    const folder = await mkdtemp(join(tmpdir(), "cask-large-"));
    await writeFile(join(folder, "large"), body());
    await rclone(node, folder, ":s3:docs").finally(() => rm(folder, { recursive: true }));
    return;
  }
  const response = await request(`${node.url}/files/docs/large`, { method: "PUT", body: body() as never });
  assert.equal(response.statusCode, 201, await response.body.text());
}

async function compare(what: string, store: (node: Node) => Promise<void>): Promise<void> {
  await withNode(async (source) => {
    await store(source);
    for (let round = 0; round < Number(values.rounds); round++) {
      const folder = await mkdtemp(join(tmpdir(), "cask-target-"));
      try {
        await (values.encrypted ? compareWithPlaintext : compareWithRclone)(what, source, folder);
      } finally {
        await rm(folder, { recursive: true });
      }
    }
  });
}

async function compareWithRclone(what: string, source: Node, folder: string): Promise<void> {
  const ours = join(folder, "cask");
  const theirs = join(folder, "rclone");
  show(`backup of ${what}`, [await cask(source, "backup", ours), await rclone(source, ":s3:docs", theirs)]);
  show(`restore of ${what}`, [
    await withNode((node) => cask(node, "restore", ours)),
    await withNode((node) => rclone(node, theirs, ":s3:docs")),
  ]);
}

async function compareWithPlaintext(what: string, source: Node, folder: string): Promise<void> {
  const backups: string[] = [];
  const restores: string[] = [];
  const target = join(folder, "cask");
  // Whichever came first would otherwise pay for a cold node and cold caches.
  await cask(source, "backup", target);
  for (const isEncrypted of [true, false]) {
    if (isEncrypted) commandVariables["CASK_BACKUP_PASSWORD"] = "a password";
    else delete commandVariables["CASK_BACKUP_PASSWORD"];
    await rm(target, { recursive: true });
    backups.push(await cask(source, "backup", target));
    restores.push(await withNode((node) => cask(node, "restore", target)));
  }
  show(`encrypted backup of ${what}`, backups);
  show(`encrypted restore of ${what}`, restores);
}

function show(what: string, [ours, theirs]: string[]): void {
  const ratio = (Number.parseFloat(theirs as string) / Number.parseFloat(ours as string)).toFixed(2);
  const other = values.encrypted ? "plaintext" : "rclone";
  console.log(`${what}: cask ${ours}; ${other} ${theirs}; ${ratio} of its rate; load ${loadavg()[0]?.toFixed(1)}`);
}

async function cask({ url }: Node, ...args: string[]): Promise<string> {
  await run("sync"); // rclone leaves its files in the page cache
  return (await runCask(url, ...args, "--rate", "100000")).cost;
}

async function rclone({ s3Url }: Node, from: string, to: string): Promise<string> {
  await run("sync");
  const server = ["--s3-provider=Other", `--s3-endpoint=${s3Url}`, "--s3-access-key-id=a", "--s3-secret-access-key=a"];
  const env = { PATH: process.env["PATH"], AWS_EC2_METADATA_DISABLED: "true" };
  const begunMs = performance.now();
  await run(values.rclone, ["copy", "--config=", ...server, from, to], { env });
  return `${((performance.now() - begunMs) / 1_000).toFixed(1)} s`;
}

async function withNode<T>(work: (node: Node) => Promise<T>): Promise<T> {
  const [port] = await freePorts(1);
  const cluster = await ProcessCluster.prepare(1, {
    CASK_CLUSTER_SECRET: SECRET,
    CASK_REPLICATION: "1",
    CASK_MAX_UPLOAD_SIZE: "100GiB",
  });
  try {
    cluster.node(0).start({ CASK_S3_API_PORT: String(port) });
    const node = { url: cluster.node(0).url, s3Url: `http://127.0.0.1:${port}` };
    await until("it makes a bucket", async () => (await fetch(`${node.s3Url}/docs`, { method: "PUT" })).ok);
    return await work(node);
  } finally {
    await cluster.stop();
  }
}

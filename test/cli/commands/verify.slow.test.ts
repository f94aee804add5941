import { randomBytes } from "node:crypto";
import { readdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import * as S3 from "@aws-sdk/client-s3";
import { program } from "../../../src/cli/commands/program.ts";
import { Terminal } from "../../../src/cli/commands/terminal.ts";
import { KIB } from "../../../src/core/limits.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { SECRET, startNodes, untilFormed } from "../../support/processes/local-nodes.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { s3ClientFor } from "../../support/s3/s3-client.ts";

const Bucket = "docs";
const CopySource = "docs/source";
/** Large enough for a file of its own on the disk. */
const CONTENT = randomBytes(800 * KIB);
const IN_FOOTER = CONTENT.length + 30;

const folders = new TemporaryFolders();
let root: string;
let node: StartedNode;
let s3: S3.S3Client;
async function start(more = {}): Promise<void> {
  const [gossipPort] = await freePorts(1);
  node = await startNode({
    CASK_BACKEND: "disk",
    CASK_DISK_BACKEND_ROOT: root,
    CASK_CACHE_BYTES: "0",
    CASK_S3_API_PORT: "0",
    CASK_GOSSIP_PORT: String(gossipPort),
    CASK_CLUSTER_SECRET: SECRET,
    CASK_STATE_DIR: root,
    ...more,
  });
  s3 = s3ClientFor(node.s3Url as string);
}

async function addMasterKey(): Promise<void> {
  s3.destroy();
  await node.stop();
  await start({ CASK_ENCRYPTION_KEYS: randomBytes(32).toString("base64") });
}

beforeEach(async () => {
  root = await folders.make();
  await start();
  await s3.send(new S3.CreateBucketCommand({ Bucket, ObjectLockEnabledForBucket: true }));
  await put("source");
});
afterEach(async () => {
  jest.restoreAllMocks();
  s3.destroy();
  await node.stop();
  await folders.removeAll();
});

async function verify(args: string[] = [], url = node.url) {
  const results: object[] = [];
  const lines: string[] = [];
  jest.spyOn(Terminal.prototype, "note").mockImplementation(() => undefined);
  jest.spyOn(Terminal.prototype, "result").mockImplementation(async (json, text) => {
    results.push(json);
    lines.push([text].flat().join("\n"));
  });
  await program({ CASK_URL: url, CASK_CLUSTER_SECRET: SECRET }).parseAsync(["verify", ...args], { from: "user" });
  const exitCode = process.exitCode ?? 0;
  process.exitCode = undefined;
  return { exitCode, lines, findings: results.slice(0, -1), totals: results.at(-1) };
}

function put(Key: string, more: Partial<S3.PutObjectCommandInput> = {}) {
  return s3.send(new S3.PutObjectCommand({ Bucket, Key, Body: CONTENT, ...more }));
}

function copy(more: Partial<S3.CopyObjectCommandInput> = {}) {
  return s3.send(new S3.CopyObjectCommand({ Bucket, Key: "copy", CopySource, ...more }));
}

async function copyAsPart(): Promise<void> {
  const { UploadId } = await s3.send(new S3.CreateMultipartUploadCommand({ Bucket, Key: "copy" }));
  const upload = { Bucket, Key: "copy", UploadId };
  const { CopyPartResult } = await s3.send(new S3.UploadPartCopyCommand({ ...upload, PartNumber: 1, CopySource }));
  const Parts = [{ PartNumber: 1, ETag: CopyPartResult?.ETag }];
  await s3.send(new S3.CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts } }));
}

async function largeReplicas(): Promise<string[]> {
  const entries = await readdir(join(root, "sha1"), { recursive: true, withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
}

/** Changes one byte of the replica that `store` makes. */
async function storeDamaged(store: () => Promise<unknown>, offset: number): Promise<void> {
  const before = await largeReplicas();
  await store();
  const path = (await largeReplicas()).find((each) => !before.includes(each)) as string;
  const bytes = await readFile(path);
  bytes.writeUInt8(bytes.readUInt8(offset) ^ 1, offset);
  await writeFile(path, bytes);
}

test("intact versions of all kinds are good, and delete markers are not counted", async () => {
  await copy();
  await copyAsPart();
  await put("empty", { Body: Buffer.alloc(0) });
  await put("large", { Body: randomBytes(3_000 * KIB) });
  await fetch(`${node.url}/files/docs/plain-http`, { method: "PUT", body: "text" });
  await addMasterKey();
  await until("the restarted node can list its blobs", async () => (await verify()).exitCode === 0);
  await copy();
  await s3.send(new S3.DeleteObjectCommand({ Bucket, Key: "source" }));

  expect(await verify()).toMatchObject({ exitCode: 0, lines: ["checked 7 versions: 7 good, 0 damaged, 0 unknown"] });
});

test.each<[string, () => Promise<unknown>]>([
  ["a copy", () => copy()],
  ["a copied part", copyAsPart],
])("%s whose footer is wrong is listed", async (_what, store) => {
  await storeDamaged(store, IN_FOOTER);
  expect(await verify()).toMatchObject({ exitCode: 2, findings: [{ name: "copy", state: "damaged" }] });
  expect(await readdir(join(root, "quarantine"))).toHaveLength(1);
});

test("a replica whose content is wrong is damaged", async () => {
  await storeDamaged(copy, 1_000);
  expect(await verify(["docs/copy"])).toMatchObject({ exitCode: 2, totals: { checked: 1, damaged: 1 } });
});

test("a noncurrent, encrypted copy with wrong bytes is listed with its version id", async () => {
  await addMasterKey();
  let versionId: string | undefined;
  await storeDamaged(async () => {
    versionId = (await copy()).VersionId;
  }, 1_000);
  await put("copy");

  const { lines } = await verify(["docs/copy"]);
  expect(lines[0]).toContain(`damaged  docs/copy (version ${versionId}): `);
});

test("with a customer-provided key, an upload and a copy are good", async () => {
  const customerKey = { SSECustomerAlgorithm: "AES256", SSECustomerKey: randomBytes(32).toString("base64") };
  await put("upload", customerKey);
  await copy(customerKey);
  expect(await verify(["docs"])).toMatchObject({ exitCode: 0, totals: { checked: 3, good: 3 } });
});

test("objects that only a stopped node has are unknown, not damaged", async () => {
  const oneReplica = { CASK_REPLICATION: "1", CASK_WRITE_QUORUM: "1", CASK_NAMES_QUORUM: "majority" };
  const nodes = await startNodes(3, { ...oneReplica, CASK_CACHE_BYTES: "0" });
  try {
    await untilFormed(nodes);
    const { url } = nodes[0] as StartedNode;
    for (let i = 0; i < 40; i++) await fetch(`${url}/files/docs/${i}`, { method: "PUT", body: "text" });
    await nodes.pop()?.stop();
    expect(await verify([], url)).toMatchObject({ exitCode: 1, totals: { checked: 40, damaged: 0 } });
  } finally {
    await Promise.all(nodes.map((each) => each.stop()));
  }
});

test("a bucket that does not exist is an error, not a clean result", async () => {
  await expect(verify(["misspelled"])).rejects.toThrow("there is no bucket misspelled");
});

test("/verify/ is only for operators", async () => {
  expect((await fetch(`${node.url}/verify/`)).status).toBe(403);
});

/** Three real nodes, one of them with an S3 backend, and the commands that erase one thing everywhere. */
import { randomBytes } from "node:crypto";
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  GetObjectCommand,
  UploadPartCommand,
} from "@aws-sdk/client-s3";
import { runCask, startCask } from "../../support/backup/cask-command.ts";
import { send } from "../../support/backup/filled-cluster.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { eventually, fetchFile, ProcessCluster, post, SECRET } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { s3ClientFor } from "../../support/s3/s3-client.ts";
import { BUCKET, FAKE_S3, objectNames, type S3Server, s3Settings } from "../../support/s3/s3-server.ts";

jest.setTimeout(180_000);

const folders = new TemporaryFolders();
let cluster: ProcessCluster;
let backend: S3Server;
let backup: string;
let s3Url: string;

beforeAll(async () => {
  const [s3Port] = await freePorts(1);
  s3Url = `http://127.0.0.1:${s3Port}`;
  backend = await FAKE_S3.start();
  backup = join(await folders.make(), "backup");
  cluster = await ProcessCluster.prepare(3, { CASK_REPLICATION: "3", CASK_WRITE_QUORUM: "2" });
  cluster.node(0).start({ CASK_S3_API_PORT: String(s3Port) });
  cluster.node(1).start({ ...s3Settings(backend.url), CASK_STATE_DIR: cluster.node(1).root });
  cluster.node(2).start();
  await cluster.untilFormed();
});

afterAll(async () => {
  await cluster.stop();
  await backend.stop();
  await folders.removeAll();
});

const cask = (...args: string[]) => runCask(cluster.node(0).url, ...args);
const urlOf = (place: string) => `${cluster.node(0).url}/files/${place}`;
const large = (text: string) => Buffer.concat([randomBytes(2_000_000), Buffer.from(text)]);

async function folderHolds(folder: string, text: string): Promise<boolean> {
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const bytes = await readFile(join(entry.parentPath, entry.name)).catch(() => null); // a node may have deleted it
    if (bytes?.includes(text)) return true;
  }
  return false;
}

/** Searches every byte of the nodes' folders, of the S3 backend and of the backup. */
async function holdersOf(text: string): Promise<string[]> {
  const holders: string[] = [];
  for (const { name, root } of cluster.nodes) if (await folderHolds(root, text)) holders.push(name);
  for (const Key of await objectNames(backend.client)) {
    const { Body } = await backend.client.send(new GetObjectCommand({ Bucket: BUCKET, Key }));
    if ((await Body?.transformToString("latin1"))?.includes(text)) holders.push("S3");
  }
  if (await folderHolds(backup, text).catch(() => false)) holders.push("backup");
  return [...new Set(holders)];
}

/** Uploads one part twice, so that the first attempt is left over. */
async function uploadInParts(Key: string, text: string, end: "complete" | "abort"): Promise<void> {
  const client = s3ClientFor(s3Url, { maxAttempts: 5 });
  const { UploadId } = await client.send(new CreateMultipartUploadCommand({ Bucket: "docs", Key }));
  const upload = { Bucket: "docs", Key, UploadId };
  await client.send(new UploadPartCommand({ ...upload, PartNumber: 1, Body: `${text}, first attempt` }));
  const { ETag } = await client.send(new UploadPartCommand({ ...upload, PartNumber: 1, Body: text }));
  const MultipartUpload = { Parts: [{ PartNumber: 1, ETag }] };
  if (end === "abort") await client.send(new AbortMultipartUploadCommand(upload));
  else await client.send(new CompleteMultipartUploadCommand({ ...upload, MultipartUpload }));
}

test("no drive and no backup has the bytes when the commands end, and other history stays", async () => {
  const secret = "the first leak";
  await send("PUT", urlOf("docs/draft"), "deleted by mistake");
  await send("PUT", urlOf("docs/keys/small"), secret);
  await send("PUT", urlOf("docs/keys/large"), large(secret));
  await uploadInParts("keys/parts", secret, "complete");
  await uploadInParts("keys/aborted", secret, "abort");
  const { key } = await post(cluster.node(0), Buffer.from(`${secret} in a blob`));
  await cask("backup", backup);
  await eventually(async () => expect(await holdersOf(secret)).toEqual(["node0", "node2", "S3", "backup"]));

  const refused = await startCask(cluster.node(0).url, "purge", key, "--yes").ended;
  expect(refused).toMatchObject({ code: 1, notes: expect.stringContaining(`cask rm ${key}`) });
  for (const name of ["draft", "keys/small", "keys/large", "keys/parts"]) await send("DELETE", urlOf(`docs/${name}`));
  expect((await cask("rm", key)).result).toMatchObject({ was: "stored" });
  for (const command of [["purge"], ["backup", "erase", backup]]) {
    const unconfirmed = await startCask(cluster.node(0).url, ...command, "docs/").ended;
    expect(unconfirmed).toMatchObject({ code: 1, notes: expect.stringContaining("--yes") });
  }
  for (const place of ["docs/keys/", key]) {
    expect((await cask("purge", place, "--yes")).result).toMatchObject({ finished: true });
    await cask("backup", "erase", backup, place, "--yes");
  }

  expect(await holdersOf(secret)).toEqual([]);
  await cask("backup", "check", backup);
  await cask("undelete", "docs/draft");
  expect(String(await send("GET", urlOf("docs/draft")))).toBe("deleted by mistake");
});

test("a node that was away erases the bytes when it is back", async () => {
  const secret = "the second leak";
  const away = cluster.node(2);
  await send("PUT", urlOf("docs/env"), secret);
  await send("PUT", urlOf("docs/env"), large(secret));
  const { key } = await post(cluster.node(0), Buffer.from(`${secret} in a blob`));
  await eventually(async () => expect(await holdersOf(`${secret} in a blob`)).toEqual(["node0", "node2", "S3"]));
  await away.kill();

  await send("DELETE", urlOf("docs/env"));
  await cask("rm", key);
  for (const place of ["docs/env", key]) {
    const unfinished = await startCask(cluster.node(0).url, "purge", place, "--yes").ended;
    expect(unfinished).toMatchObject({ code: 1, result: { finished: false } });
  }
  expect(await holdersOf(secret)).toEqual(["node2"]);

  away.start();
  await eventually(async () => expect(await cluster.node(0).status()).not.toHaveProperty("purge"), 90_000);
  expect(await holdersOf(secret)).toEqual([]);
  expect((await fetchFile(away, key)).status).toBe(410);
});

test.each([
  "?deleted&place=",
  "?deleted&palce=docs/",
  "?deleted=docs/",
  "?place=docs/",
  "?deleted&place=a/&place=docs/",
])("DELETE /files/%s is refused", async (query) => {
  const headers = { "x-cask-cluster-secret": SECRET };
  expect((await fetch(urlOf(query), { method: "DELETE", headers })).status).toBe(400);
});

test("cask rm tells a stored blob from a mistyped hash and from an earlier deletion", async () => {
  const { key } = await post(cluster.node(0), Buffer.from("an attachment"));
  expect((await cask("rm", `sha1:${"0".repeat(40)}`)).result).toMatchObject({ was: "absent" });
  expect((await cask("rm", `${key}\r`)).result).toMatchObject({ deleted: key, was: "stored" });
  expect((await cask("rm", key)).result).toMatchObject({ was: "banned" });
});

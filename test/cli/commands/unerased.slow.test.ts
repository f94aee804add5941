/** `cask purge` fails, and says why, while purged data may be where no node erases it. */
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { S3 } from "@aws-sdk/client-s3";
import { activityOf, writeTakeover } from "../../../src/config/minio/takeover-state.ts";
import { Erasure } from "../../../src/model/objects/gc/erasure.ts";
import { stub } from "../../support/fakes/stub.ts";
import { DiskNodes } from "../../support/processes/disk-nodes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
const started: DiskNodes[] = [];
afterEach(async () => {
  for (const nodes of started.splice(0).reverse()) await nodes.stop();
});
afterAll(() => folders.removeAll());

async function start(settings = {}, root?: string): Promise<DiskNodes> {
  const nodes = await DiskNodes.start(root ?? (await folders.make()), 1, settings);
  started.push(nodes);
  return nodes;
}

async function versionedBucket(nodes: DiskNodes, Bucket: string): Promise<S3> {
  const credentials = { accessKeyId: "any", secretAccessKey: "any" };
  const s3 = new S3({ endpoint: nodes.s3Url(), region: "us-east-1", forcePathStyle: true, credentials });
  await s3.createBucket({ Bucket, ObjectLockEnabledForBucket: true });
  return s3;
}

async function putAndDelete(nodes: DiskNodes, name: string): Promise<void> {
  await nodes.cask.bucket("docs").put(name, "a secret");
  await nodes.run(`rm docs/${name}`);
}

test("an object that was never deleted", async () => {
  const nodes = await start();
  await nodes.cask.bucket("docs").put("env", "a secret");
  expect(await nodes.run("purge docs/env --yes")).toMatch(/NOT erased, because not deleted.*exit 1$/s);
  await nodes.cask.bucket("docs").put("env", "no secret");
  expect(await nodes.run("purge docs/env --yes")).not.toContain("exit 1");
});

test("an object that was stored after its key was purged, but not one that a repeated purge has spared before", async () => {
  const nodes = await start();
  await nodes.cask.bucket("docs").put("env", "a secret");
  await nodes.cask.bucket("docs").put("env", "no secret");
  for (let i = 0; i < 3; i++) expect(await nodes.run("purge docs/env --yes")).not.toContain("exit 1");
  await nodes.run("rm docs/env");
  expect(await nodes.run("purge docs/env --yes")).not.toContain("exit 1");
  await nodes.cask.bucket("docs").put("env", "another secret");
  for (let i = 0; i < 2; i++) expect(await nodes.run("purge docs/env --yes")).toMatch(/not deleted.*exit 1$/s);
});

test("the parts of an unfinished multipart upload, but only of one in the place", async () => {
  const nodes = await start();
  const s3 = await versionedBucket(nodes, "docs");
  const object = { Bucket: "docs", Key: "keys/env" };
  const { UploadId } = await s3.createMultipartUpload(object);
  await s3.uploadPart({ ...object, UploadId, PartNumber: 1, Body: "a secret" });
  for (const place of ["docs/keys/env", "docs/keys/", "docs"]) {
    expect(await nodes.run(`purge ${place} --yes`)).toMatch(
      /NOT erased: the parts of an unfinished multipart upload.*exit 1$/s,
    );
  }
  expect(await nodes.run("purge docs/keys/en --yes")).not.toContain("exit 1");
  await s3.abortMultipartUpload({ ...object, UploadId });
  expect(await nodes.run("purge docs/keys/env --yes")).not.toContain("exit 1");
  s3.destroy();
});

test("a version that versioning keeps", async () => {
  const nodes = await start();
  const s3 = await versionedBucket(nodes, "docs");
  await putAndDelete(nodes, "env");
  expect(await nodes.run("purge docs/env --yes")).toMatch(/versioning keeps them: 1 noncurrent.*exit 1$/s);
  const { Versions = [] } = await s3.listObjectVersions({ Bucket: "docs" });
  await s3.deleteObject({ Bucket: "docs", Key: "env", VersionId: Versions[0]?.VersionId });
  expect(await nodes.run("purge docs/env --yes")).not.toContain("exit 1");
  s3.destroy();
});

test("an old version in the bucket of a node, which it erases once the bucket lets it", async () => {
  const server = await start();
  const Bucket = "replicas";
  const s3 = await versionedBucket(server, Bucket);
  const nodes = await start({
    CASK_BACKEND: "s3",
    CASK_S3_BUCKET: Bucket,
    CASK_S3_ENDPOINT: server.s3Url(),
    CASK_S3_REGION: "us-east-1",
    CASK_S3_FORCE_PATH_STYLE: "true",
    CASK_S3_ACCESS_KEY: "any",
    CASK_S3_SECRET_KEY: "any",
  });
  const { key } = await nodes.cask.store("a secret");
  const Key = `node0/blobs/sha1/${key.slice("sha1:".length)}`;
  const versions = async () => (await s3.listObjectVersions({ Bucket, Prefix: Key })).Versions ?? [];
  const VersionId = (await versions())[0]?.VersionId;
  const hold = (Status: "ON" | "OFF") => s3.putObjectLegalHold({ Bucket, Key, VersionId, LegalHold: { Status } });
  await hold("ON");
  await nodes.run(`rm ${key} --yes`);
  expect(await nodes.run(`purge ${key} --yes`)).toMatch(/NOT erased on http.* the bucket replicas has .*exit 1$/s);
  expect(await versions()).toHaveLength(1);

  await hold("OFF");
  expect(await nodes.run(`purge ${key} --yes`)).toMatch(/^erased \S+ from every drive\n[^\n]+$/);
  expect(await versions()).toEqual([]);
  s3.destroy();
});

test("the files that MinIO has left, but only for the keys that they have", async () => {
  const volume = await folders.make();
  const root = await folders.make();
  const nodes = await start({}, root);
  await nodes.stop();
  mkdirSync(join(volume, "docs/old"), { recursive: true });
  await writeTakeover(join(root, "node0"), { state: "done", digest: "", activity: await activityOf(volume), volume });
  await nodes.start();
  for (const name of ["old", "new"]) await putAndDelete(nodes, name);

  for (const place of ["docs/old", "docs", "--all"]) {
    expect(await nodes.run(`purge ${place} --yes`)).toMatch(/^purged .*NOT erased on \S+ MinIO's files in .*exit 1$/s);
  }
  expect(await nodes.run("purge docs/new --yes")).not.toContain("NOT erased");
  rmSync(join(volume, "docs/old"), { recursive: true });
  expect(await nodes.run("purge --all --yes")).toMatch(/^erased from every drive/);
});

test("a node of Go Cask", () => {
  const nodes = [false, true].map((isGo) => ({ baseUrl: isGo ? "http://go" : "http://own", peer: { isGo } }));
  const table = { purgeMark: () => 1, remainsOn: () => [] };
  const erasure = new Erasure(stub({ metastore: { table }, view: () => ({ nodes }) }));
  expect(erasure.remains()).toEqual([{ node: "http://go", why: expect.stringContaining("Go Cask deletes nothing") }]);
});

import { hash } from "node:crypto";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { S3 } from "@aws-sdk/client-s3";
import { blake3 } from "@noble/hashes/blake3.js";
import { program } from "../../../src/cli/commands/program.ts";
import { Terminal } from "../../../src/cli/commands/terminal.ts";
import { KeySelector } from "../../../src/model/encryption/key-selector.ts";
import { Keyring } from "../../../src/model/encryption/keyring.ts";
import { GarbageCollector } from "../../../src/model/objects/gc/garbage-collector.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { codeOf } from "../../support/s3/s3-client.ts";
import { filesWith } from "../../support/storage/find-secrets.ts";

const OLD = hash("sha256", "old", "base64");
const NEW = hash("sha256", "new", "base64");
const [OLD_ID, NEW_ID] = new Keyring([OLD, NEW]).ids;
const MARKER = "the-secret-marker";
const Body = MARKER.repeat(9_000);
const LARGE = MARKER.repeat(310_000);
const ETag = `"${hash("md5", Body)}"`;
const SSE = { ServerSideEncryption: "AES256" } as const;
const OWN = { SSECustomerAlgorithm: "AES256", SSECustomerKey: "the-key-of-a-client-has-32-bytes" };
const Bucket = "docs";
const at = (Key: string) => ({ Bucket, Key });
const folders = new TemporaryFolders();
let root = "";
let node = undefined as StartedNode | undefined;
let s3 = {} as S3;

function clientOf(accessKeyId: string): S3 {
  const credentials = { accessKeyId, secretAccessKey: `secret-of-${accessKeyId}` };
  return new S3({
    endpoint: String(node?.s3Url),
    region: "us-east-1",
    forcePathStyle: true,
    maxAttempts: 1,
    credentials,
  });
}

async function stop() {
  await node?.stop();
  node = undefined;
}

async function start(CASK_ENCRYPTION_KEYS: string, more = {}) {
  await stop();
  const disk = { CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: root, CASK_STATE_DIR: root, CASK_KEEP_FREE: "1MiB" };
  const CASK_ACCESS_KEYS = "boss:secret-of-boss:admin";
  node = await startNode({ ...disk, CASK_ACCESS_KEYS, CASK_S3_API_PORT: "0", CASK_ENCRYPTION_KEYS, ...more });
  s3 = clientOf("boss");
}

/** Starts on an empty folder, for a test that needs plaintext. */
async function startWithoutKey() {
  root = await folders.make();
  await start("");
  await s3.createBucket({ Bucket });
}

beforeEach(async () => {
  root = await folders.make();
  await start(OLD);
  await s3.createBucket({ Bucket });
});
afterEach(async () => {
  jest.restoreAllMocks();
  await stop();
  await folders.removeAll();
});

async function cask(...words: string[]): Promise<string> {
  const lines: string[] = [];
  jest.spyOn(Terminal.prototype, "note").mockImplementation((text) => void lines.push([text].flat().join("\n")));
  jest
    .spyOn(Terminal.prototype, "result")
    .mockImplementation(async (_json, text) => void lines.push([text].flat().join("\n")));
  await program({ CASK_URL: node?.url, CASK_TOKEN: "secret-of-boss" }).parseAsync(words, { from: "user" });
  process.exitCode = undefined;
  return lines.join("\n");
}

async function http(method: string, path: string, body: string | null = null) {
  const response = await fetch(node?.url + path, { method, body, headers: { authorization: "Bearer secret-of-boss" } });
  return { status: response.status, text: await response.text() };
}

const read = async (name: string, more = {}) =>
  (await s3.getObject({ ...at(name), ...more })).Body?.transformToString();
const keepVersions = () => s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: "Enabled" } });
const Rules = [{ ApplyServerSideEncryptionByDefault: { SSEAlgorithm: "AES256" as const } }];
const encryptBucket = () => s3.putBucketEncryption({ Bucket, ServerSideEncryptionConfiguration: { Rules } });

async function putInParts(name: string, how = {}) {
  const { UploadId } = await s3.createMultipartUpload({ ...at(name), ...how, ChecksumAlgorithm: "SHA256" });
  const upload = { ...at(name), ...how, UploadId };
  const Parts: object[] = [];
  for (const [i, text] of [LARGE, Body].entries()) {
    const part = await s3.uploadPart({ ...upload, PartNumber: i + 1, Body: text, ChecksumAlgorithm: "SHA256" });
    Parts.push({ PartNumber: i + 1, ETag: part.ETag, ChecksumSHA256: part.ChecksumSHA256 });
  }
  expect((await s3.listParts(upload)).Parts).toMatchObject(Parts);
  return s3.completeMultipartUpload({ ...upload, MultipartUpload: { Parts } });
}

async function attributesOf(name: string) {
  const { $metadata, ...all } = await s3.getObjectAttributes({
    ...at(name),
    ObjectAttributes: ["ETag", "Checksum", "ObjectParts", "ObjectSize"],
  });
  return all;
}

async function expectHidden(folder = root) {
  const hashes = [hash("md5", Body), hash("sha1", Body), hash("sha256", Body, "base64")];
  const keys = [OLD.slice(0, 40), OWN.SSECustomerKey, btoa(OWN.SSECustomerKey)];
  expect(await filesWith(folder, MARKER, ...hashes, ...keys)).toEqual([]);
}

test("every list and the feed show the hashes of the plaintext, which no disk has", async () => {
  await keepVersions();
  const { cursor } = JSON.parse((await http("GET", "/files/docs/?events")).text);
  const { VersionId } = await s3.putObject({ ...at("a"), Body, ...SSE, ChecksumAlgorithm: "SHA256" });
  expect(await s3.headObject({ ...at("a"), VersionId, ChecksumMode: "ENABLED" })).toMatchObject({
    ETag,
    ...SSE,
    ChecksumSHA256: hash("sha256", Body, "base64"),
  });
  expect((await s3.listObjectsV2({ Bucket })).Contents).toMatchObject([{ ETag, Size: Body.length }]);
  expect((await s3.listObjectVersions({ Bucket })).Versions).toMatchObject([{ ETag }]);
  expect((await http("GET", `/files/docs/?events&cursor=${cursor}`)).text).toContain(ETag);
  expect((await http("GET", "/files/docs/")).text).toContain(hash("sha1", Body));
  expect(await read("a", { Range: "bytes=70000-140000" })).toBe(Body.slice(70_000, 140_001));
  await s3.copyObject({ ...at("copy"), CopySource: "docs/a" });
  await expectHidden();
});

test("with a master key, every new object is encrypted, whichever way it comes", async () => {
  await s3.putObject({ ...at("a"), Body: LARGE });
  await putInParts("parts");
  await http("PUT", "/files/docs/http", Body);
  const { UploadId } = await s3.createMultipartUpload(at("copy"));
  const part = { ...at("copy"), UploadId, PartNumber: 1 };
  const { CopyPartResult } = await s3.uploadPartCopy({ ...part, CopySource: "docs/a" });
  await s3.completeMultipartUpload({ ...part, MultipartUpload: { Parts: [{ ...part, ETag: CopyPartResult?.ETag }] } });
  for (const name of ["a", "parts", "http", "copy"]) expect(await s3.headObject(at(name))).toMatchObject(SSE);
  await expectHidden();

  const putBlob = () => http("PUT", `/file/sha1:${hash("sha1", MARKER)}/`, MARKER);
  expect((await putBlob()).text).toContain("CASK_ENCRYPT_ALL=false");
  await expectHidden();
  await start(OLD, { CASK_ENCRYPT_ALL: "false" });
  await putBlob();
  expect(await filesWith(root, MARKER)).not.toEqual([]);
});

test("conditions use the ETag of the plaintext, also while equal bytes replace the object", async () => {
  await encryptBucket();
  await s3.putObject({ ...at("a"), Body });
  const race = (bodies: string[]) =>
    Promise.all(bodies.map((text) => codeOf(s3.putObject({ ...at("a"), Body: text, IfMatch: ETag }))));
  expect(await race([Body, Body, Body])).toEqual(["", "", ""]);
  expect((await race(["1", "2", "3"])).sort()).toEqual(["", "PreconditionFailed", "PreconditionFailed"]);
  await s3.deleteObject({ ...at("a"), IfMatch: (await s3.headObject(at("a"))).ETag });
});

test("a key that only adds may repeat an upload, but a plain object does not count as an encrypted one", async () => {
  await startWithoutKey();
  await s3.putObject({ ...at("plain"), Body });
  await start(OLD, { CASK_CLUSTER_SECRET: "a-cluster-secret" });
  await http(
    "POST",
    "/keys/",
    JSON.stringify({ name: "camera", buckets: "docs", right: "add", key_secret: "secret-of-camera" }),
  );
  const add = (name: string, how: object) => codeOf(clientOf("camera").putObject({ ...at(name), Body, ...how }));
  for (const [name, how] of Object.entries({ SSE, OWN, byDefault: {} })) {
    expect(await add(name, how)).toBe("");
    expect(await add(name, how)).toBe("");
    expect(await add(name, { ...how, Body: "x" })).toBe("AccessDenied");
  }
  const repeated = await clientOf("camera").putObject({ ...at("OWN"), Body, ...OWN });
  expect(repeated.ETag).toBe((await s3.headObject({ ...at("OWN"), ...OWN })).ETag);
  expect([await add("plain", SSE), await add("SSE", OWN), await add("OWN", {})]).toEqual(Array(3).fill("AccessDenied"));
});

test("only the SSE-C key reads its object, and undeleting needs none", async () => {
  await s3.putObject({ ...at("a"), Body, ...OWN });
  await putInParts("parts", OWN);
  for (const [name, text] of Object.entries({ a: Body, parts: LARGE + Body })) {
    await s3.deleteObject(at(name));
    expect((await http("POST", `/files/docs/${name}?undelete`)).status).toBe(201);
    expect((await read(name, OWN)) === text).toBe(true);
    for (const how of [{}, { ...OWN, SSECustomerKey: "-".repeat(32) }])
      expect(await codeOf(read(name, how))).toBe("InvalidRequest");
    expect((await http("GET", `/files/docs/${name}`)).status).toBe(400);
  }
  expect(await codeOf(s3.putObject({ ...at("b"), Body, ...OWN, ...SSE }))).toBe("InvalidArgument");
  await expectHidden();
});

test("an archive with an SSE-C object is refused before it begins", async () => {
  await s3.putObject({ ...at("a"), Body, ...SSE });
  expect((await http("GET", "/files/docs/?archive")).text).toContain(Body);
  await s3.putObject({ ...at("own"), Body, ...OWN });
  expect(await http("GET", "/files/docs/?archive")).toEqual({ status: 400, text: expect.stringContaining("docs/own") });
});

test("an upload that began before the first master key takes no plain part", async () => {
  await startWithoutKey();
  const { UploadId } = await s3.createMultipartUpload(at("a"));
  await start(OLD);
  await expect(s3.uploadPart({ ...at("a"), UploadId, PartNumber: 1, Body: MARKER })).rejects.toThrow("start it again");
  await expectHidden();
});

test("CASK_ENCRYPT_ALL binds the cache and blobs until it is false, and limits count the plaintext", async () => {
  await start(OLD, { CASK_ENCRYPT_ALL: "true", CASK_MAX_UPLOAD_SIZE: String(Body.length) });
  const path = `/cache/cas/${Buffer.from(blake3(new TextEncoder().encode(Body))).toString("hex")}`;
  expect((await http("PUT", path, Body)).status).toBeLessThan(300);
  expect((await http("GET", path)).text).toBe(Body);
  const putBlob = () => http("PUT", `/file/sha1:${hash("sha1", MARKER)}/`, MARKER);
  expect((await putBlob()).text).toContain("CASK_ENCRYPT_ALL");
  await expectHidden();
  await start(OLD);
  expect((await putBlob()).text).toContain("CASK_ENCRYPT_ALL=false");
  await start(OLD, { CASK_ENCRYPT_ALL: "false" });
  await until("blobs are accepted", async () => (await putBlob()).status < 300);
});

test("`cask encrypt` changes nothing that clients see, and frees the old key", async () => {
  await startWithoutKey();
  await s3.putObject({ ...at("plain"), Body, Tagging: "a=b" });
  await start(OLD);
  await s3.putObject({ ...at("empty"), Body: "", ...SSE });
  await s3.putObject({ ...at("own"), Body, ...OWN });
  await putInParts("parts", SSE);
  const seen = () => Promise.all(["plain", "empty", "parts"].map(attributesOf));
  const before = await seen();
  expect(before[2]?.ObjectParts?.Parts?.[1]?.ChecksumSHA256).toBe(hash("sha256", Body, "base64"));
  await expect(start(NEW)).rejects.toThrow(`encrypted with the key ${OLD_ID}`);
  await start(`${NEW},${OLD}`);
  expect(await cask("encrypt", "docs/pl")).toMatch(/^checked 1 object, encrypted 1 /);
  expect(await cask("encrypt")).toMatch(/^checked 4 objects, encrypted 2 /);
  expect(await cask("encrypt")).toMatch(/^checked 4 objects, encrypted 0 /);
  expect(await cask("status")).toContain(
    `${NEW_ID}: for new objects, needed by 3 versions\nencryption key ${OLD_ID}: needed by 2 versions`,
  );
  await cask("purge", "--all", "--yes");
  await until("the key is free", async () => (await cask("status")).includes(`${OLD_ID}: needed by no object`));
  await start(NEW);
  expect(await seen()).toEqual(before);
  expect((await s3.getObjectTagging(at("plain"))).TagSet).toEqual([{ Key: "a", Value: "b" }]);
  expect([await read("plain"), (await read("parts")) === LARGE + Body]).toEqual([Body, true]);
});

async function purge() {
  await cask("purge", "--all", "--yes");
  await until("the purge is finished", async () => !JSON.parse((await http("GET", "/status/")).text).purge);
}

test("`cask encrypt` keeps noncurrent and locked versions, and a purge leaves neither plaintext nor hashes", async () => {
  await startWithoutKey();
  await keepVersions();
  await s3.putObjectLockConfiguration({ Bucket, ObjectLockConfiguration: { ObjectLockEnabled: "Enabled" } });
  await s3.putObject({ ...at("filler"), Body: Body.repeat(3), ...OWN });
  const { VersionId } = await s3.putObject({ ...at("a"), Body, ObjectLockLegalHoldStatus: "ON" });
  await putInParts("a");
  await s3.deleteObject(at("a"));
  await s3.createMultipartUpload(at("unfinished"));
  await start(OLD);
  const { cursor } = JSON.parse((await http("GET", "/files/docs/?events")).text);
  const { Versions } = await s3.listObjectVersions({ Bucket });
  expect(await cask("encrypt")).toMatch(/encrypted 2 .*uploads without this key: 1/s);
  expect(JSON.parse((await http("GET", `/files/docs/?events&cursor=${cursor}`)).text).events).toEqual([]);
  await purge();
  await expectHidden();
  expect((await s3.listObjectVersions({ Bucket })).Versions).toEqual(Versions);
  expect(await codeOf(s3.deleteObject({ ...at("a"), VersionId }))).toBe("AccessDenied");
  expect(await read("a", { VersionId })).toBe(Body);
});

test("re-encrypted versions survive lost blobs with an earlier backup, lost metadata, and a lost cluster", async () => {
  await startWithoutKey();
  await keepVersions();
  await s3.putObject({ ...at("a"), Body: LARGE });
  await start(OLD);
  await putInParts("parts", SSE);
  const target = await folders.make();
  await cask("backup", target);
  await start(`${NEW},${OLD}`);
  await cask("encrypt");
  const lose = async (...names: string[]) => {
    await stop();
    for (const name of names) await rm(join(root, name), { recursive: true, force: true });
    await start(`${NEW},${OLD}`);
  };
  const expectAll = async () =>
    expect([(await read("a")) === LARGE, (await read("parts")) === LARGE + Body]).toEqual([true, true]);
  await lose("files.sqlite", "files.sqlite-wal", "files.sqlite-shm");
  await http("POST", "/files-found/");
  await keepVersions();
  await purge();
  await expectHidden();
  await expectAll();
  await lose("sha1");
  expect(await cask("restore", target)).toContain("restored 2");
  await expectAll();
  await cask("backup", target);
  root = await folders.make();
  await start(NEW);
  await cask("restore", target);
  await expectAll();
});

test("an upload fails if its key is retired while the body arrives", async () => {
  const { choose } = KeySelector.prototype;
  jest.spyOn(KeySelector.prototype, "choose").mockImplementationOnce(async function (this: KeySelector, ...asked) {
    return choose.apply(this, asked).finally(() => this.renew([NEW]));
  });
  expect(await codeOf(s3.putObject({ ...at("a"), Body, ...SSE }))).toBe("ServiceUnavailable");
  expect(await codeOf(read("a"))).toBe("NoSuchKey");
});

test("a node asks for a key that deleted objects need, but not for one that only garbage has", async () => {
  await s3.putObject({ ...at("kept"), Body, ...SSE });
  await s3.putObject({ ...at("deleted"), Body, ...SSE });
  await s3.deleteObject(at("deleted"));
  await start(`${NEW},${OLD}`);
  await cask("encrypt");
  await expect(start(NEW)).rejects.toThrow(`add lost:${OLD_ID} instead`);

  jest.spyOn(GarbageCollector.prototype, "step").mockResolvedValue("idle");
  await start(`${NEW},${OLD}`);
  // "cask purge" would wait for the collector.
  expect((await http("DELETE", "/files/?deleted")).status).toBe(200);
  expect(await cask("status")).toContain(`${OLD_ID}: needed by 2 versions`);
  await start(NEW);
  expect(await cask("status")).not.toContain(OLD_ID);
  expect(await read("kept")).toBe(Body);
});

test("objects with a lost key can be listed and deleted, but not read", async () => {
  await s3.putObject({ ...at("a"), Body, ...SSE });
  await start(`${NEW},lost:${OLD_ID}`);
  await expect(read("a")).rejects.toThrow(`the key ${OLD_ID}`);
  expect(await codeOf(s3.deleteObject({ ...at("a"), IfMatch: ETag }))).toBe("ServiceUnavailable");
  expect((await s3.listObjectsV2({ Bucket })).KeyCount).toBe(1);
  expect(await cask("status")).toContain(`${OLD_ID} is lost`);
  await s3.deleteObject(at("a"));
});

test("a backup has only ciphertext, and restores lost bytes and a lost cluster", async () => {
  await Promise.all([keepVersions(), encryptBucket()]);
  const { VersionId } = await s3.putObject({ ...at("a"), Body });
  const inParts = await putInParts("a");
  await s3.putObject({ ...at("own"), Body: LARGE, ...OWN });
  const target = await folders.make();
  expect(await cask("backup", target)).toContain(`not in the backup: ${OLD_ID}`);
  expect(await cask("backup", "list", target)).toContain(`needs the keys ${OLD_ID}`);
  await expectHidden(target);
  const expectAll = async () => {
    expect([
      await read("a", { VersionId }),
      (await read("a")) === LARGE + Body,
      (await read("own", OWN)) === LARGE,
    ]).toEqual([Body, true, true]);
    expect((await s3.headObject(at("a"))).ETag).toBe(inParts.ETag);
    expect(await cask("restore", target)).toMatch(/restored 0, 3 were there already$/);
    await expectHidden();
  };
  await stop();
  await rm(join(root, "sha1"), { recursive: true });
  await start(OLD);
  expect(await cask("restore", target)).toContain("restored 2");
  await expectAll();
  root = await folders.make();
  await start(NEW);
  expect(await cask("restore", target)).toContain(`with the key ${OLD_ID}: add that`);
  await start(`${NEW},${OLD}`);
  await cask("restore", target);
  await expectAll();
  expect(await s3.putObject({ ...at("new"), Body })).toMatchObject(SSE);
});

test("metadata is rebuilt from footers and sidecars without the encryption key", async () => {
  await keepVersions();
  await s3.putObject({ ...at("a"), Body, ...SSE });
  await putInParts("parts", SSE);
  await stop();
  for (const end of ["", "-wal", "-shm"]) await rm(join(root, `files.sqlite${end}`), { force: true });
  await start("");
  expect((await http("POST", "/files-found/")).text).toContain('"restored":2');
  expect((await http("GET", "/files/docs/a")).status).toBe(503);
  await start(OLD);
  expect([await read("a", { IfMatch: ETag }), (await read("parts")) === LARGE + Body]).toEqual([Body, true]);
});

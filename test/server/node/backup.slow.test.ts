import { createHash, hash, randomBytes } from "node:crypto";
import { readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import {
  CompleteMultipartUploadCommand,
  CreateBucketCommand,
  CreateMultipartUploadCommand,
  DeleteBucketPolicyCommand,
  PutBucketCorsCommand,
  PutBucketPolicyCommand,
  PutObjectAclCommand,
  PutObjectCommand,
  PutObjectTaggingCommand,
  S3Client,
  UploadPartCommand,
} from "@aws-sdk/client-s3";
import type { BackupLine } from "../../../src/api/schemas/backup.ts";
import type { Status } from "../../../src/api/status/status.ts";
import { type BackupOptions, backUp } from "../../../src/cli/backup/back-up.ts";
import { checkBackup } from "../../../src/cli/backup/check.ts";
import { contentPath } from "../../../src/cli/backup/contents.ts";
import { Lock } from "../../../src/cli/backup/lock.ts";
import { removeOld } from "../../../src/cli/backup/pruning/keep.ts";
import { type RestoreOptions, restore } from "../../../src/cli/backup/restore.ts";
import { snapshotPath } from "../../../src/cli/backup/snapshot.ts";
import { FolderTarget } from "../../../src/cli/backup/targets/folder-target.ts";
import { openTarget } from "../../../src/cli/backup/targets/open-target.ts";
import type { Target } from "../../../src/cli/backup/targets/target.ts";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { parseKeep } from "../../../src/config/backup-setting.ts";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { allow, deny, forEverybody, policy } from "../../support/access/policies.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const KEYS = "boss:secret-of-boss:admin,anonymous::write";
const FAST = 1e12;
const folders = new TemporaryFolders();
const running: StartedNode[] = [];
let target: Target;
beforeEach(async () => {
  target = new FolderTarget(await folders.make());
});
afterEach(async () => {
  await Promise.all(running.splice(0).map((node) => node.stop()));
  await folders.removeAll();
});

async function newNode(more: Record<string, string> = {}, clock = new SystemClock()) {
  const root = await folders.make();
  const settings = { CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: root, CASK_STATE_DIR: root, CASK_KEEP_FREE: "1MiB" };
  const node = await startNode({ ...settings, CASK_ACCESS_KEYS: KEYS, CASK_S3_API_PORT: "0", ...more }, { clock });
  running.push(node);
  const credentials = { accessKeyId: "boss", secretAccessKey: "secret-of-boss" };
  const s3 = new S3Client({ endpoint: node.s3Url, region: "us-east-1", forcePathStyle: true, credentials });
  return { node, s3, cask: new Cask({ nodes: node.url, token: "secret-of-boss" }) };
}

type Running = Awaited<ReturnType<typeof newNode>>;

function save({ cask }: Running, more: Partial<BackupOptions> = {}) {
  const problems: string[] = [];
  const onProblem = (problem: string) => void problems.push(problem);
  return backUp({ cask, target, bytesPerSecond: FAST, onProblem, ...more }).then((result) => ({ ...result, problems }));
}

function bringBack({ cask }: Running, more: Partial<RestoreOptions> = {}) {
  const problems: string[] = [];
  const onProblem = (problem: string) => void problems.push(problem);
  const options = { cask, target, bytesPerSecond: FAST, onProblem, ...more };
  return restore(options).then((result) => ({ ...result, problems }));
}

/** Everything about all files and buckets, except what only this cluster knows. */
async function stateOf({ cask, node }: Running) {
  const response = await cask.requests.send("/backup/");
  const lines = ((await response?.text()) ?? "").trimEnd().split("\n");
  const shown = [];
  for (const line of lines.map((text) => JSON.parse(text) as BackupLine)) {
    if (!("file" in line)) {
      shown.push(line);
      continue;
    }
    const { id: _new, details, ...file } = line.file;
    const {
      parts,
      born: _ownEvent,
      shownMs: _shown,
      timesMs: _times,
      uploader: _key,
      setMs: _set,
      changedAsCurrentMs: _changed,
      inherits: _seen,
      follows: _follows,
      privateMs: _private,
      sum: _sum,
      uploadChecksums: _upload,
      ...kept
    } = details as typeof details & {
      sum?: string;
      uploadChecksums?: object;
    };
    const path = `/files/${file.bucket}/${encodeURIComponent(file.name)}`;
    const got = await fetch(node.url + path, { headers: { authorization: "Bearer secret-of-boss" } });
    const { date: _date, ...headers } = Object.fromEntries(got.headers);
    const sha1 = createHash("sha1")
      .update(Buffer.from(await got.arrayBuffer()))
      .digest("hex");
    shown.push({
      ...file,
      ...kept,
      parts: parts.map(({ sizeBytes, checksum }) => [sizeBytes, checksum]),
      bytes: sha1,
      headers,
    });
  }
  return shown;
}

/** Files of all kinds. */
async function fill({ s3, cask }: Running): Promise<string> {
  const docs = cask.bucket("docs");
  await docs.put("a.txt", "content of a", { type: "text/special", metadata: { owner: "Ann" } });
  await docs.put("copy of a.txt", "content of a");
  await docs.put("empty", "");
  await docs.put("Grüße/日本 語 + 100%.txt", "names");
  await docs.put("expiring", "soon gone", { expires: new Date(Date.now() + 3_600_000) });
  await docs.put("replaced", "old");
  await docs.put("replaced", "new");
  await docs.put("deleted", "deleted");
  await docs.delete("deleted");
  await cask.requests.send("/files/docs/", {
    method: "PUT",
    headers: { "content-type": "application/json" },
    body: () => new Blob(['{"ttl": 864000, "max_bytes": 1000000000, "quota_bytes": 1}']),
  });
  await s3.send(new CreateBucketCommand({ Bucket: "nothing" }));
  await s3.send(new CreateBucketCommand({ Bucket: "media" }));
  const rule = { AllowedOrigins: ["https://example.org"], AllowedMethods: ["GET"] };
  await s3.send(new PutBucketCorsCommand({ Bucket: "media", CORSConfiguration: { CORSRules: [rule] } }));
  const object = { Bucket: "media", Key: "public.bin", Body: randomBytes(300_000), CacheControl: "max-age=60" };
  await s3.send(new PutObjectCommand({ ...object, ACL: "public-read", ChecksumAlgorithm: "SHA256", Tagging: "a=1" }));
  const TagSet = [{ Key: "color", Value: "deep blue" }];
  await s3.send(new PutObjectTaggingCommand({ Bucket: "media", Key: "public.bin", Tagging: { TagSet } }));
  const film = { Bucket: "media", Key: "film" };
  const begun = await s3.send(
    new CreateMultipartUploadCommand({
      ChecksumAlgorithm: "CRC32",
      ...film,
      ContentType: "video/mp4",
      Metadata: { x: "y" },
    }),
  );
  const parts = [];
  for (const [i, size] of [5 * 2 ** 20, 5 * 2 ** 20 + 1, 77].entries()) {
    const part = { ...film, UploadId: begun.UploadId, PartNumber: i + 1, Body: randomBytes(size) };
    const { ETag, ChecksumCRC32 } = await s3.send(new UploadPartCommand(part));
    parts.push({ PartNumber: i + 1, ETag, ChecksumCRC32 });
  }
  const done = { ...film, UploadId: begun.UploadId, MultipartUpload: { Parts: parts } };
  await s3.send(new CompleteMultipartUploadCommand(done));
  return (await cask.store("stored by its hash")).key;
}

test("restores all files, settings and blobs into a new cluster", async () => {
  const old = await newNode();
  const key = await fill(old);
  const before = await stateOf(old);
  const first = await save(old);
  expect(first).toMatchObject({ files: 8, blobs: 1, problems: [] });
  expect(await save(old)).toMatchObject({ files: 8, blobs: 1, sent: 0, sentBytes: 0, problems: [] });
  await old.node.stop();
  running.splice(0);
  const fresh = await newNode();
  expect(await bringBack(fresh)).toMatchObject({ restored: 9, unchanged: 0, newer: 0, expired: 0, problems: [] });
  expect(await stateOf(fresh)).toEqual(before);
  expect(await (await fresh.cask.fetch(key))?.text()).toBe("stored by its hash");
  expect(await bringBack(fresh)).toMatchObject({ restored: 0, unchanged: 9 });
}, 60_000);

test("saves to a bucket of another cluster, and removes old snapshots there", async () => {
  const clock = new SystemClock();
  const cluster = await newNode({}, clock);
  const other = await newNode();
  await other.s3.send(new CreateBucketCommand({ Bucket: "backups" }));
  const environment = { ...process.env };
  Object.assign(process.env, { AWS_ACCESS_KEY_ID: "boss", AWS_SECRET_ACCESS_KEY: "secret-of-boss" });
  try {
    target = openTarget("s3://backups/cask", { endpoint: other.node.s3Url });
    const docs = cluster.cask.bucket("docs");
    await docs.put("a", "content of a");
    await docs.put("b", "old");
    await save(cluster);
    await docs.put("b", "new");
    expect(await save(cluster)).toMatchObject({ files: 2, sent: 1, problems: [] });
    clock.wallMs = () => Date.now() + 3 * 86_400_000;
    await save(cluster);
    expect(await removeOld(target, parseKeep("1d"))).toEqual({ kept: 2, snapshots: 1, contents: 1 });
    const fresh = await newNode();
    expect(await bringBack(fresh)).toMatchObject({ restored: 2, problems: [] });
    expect(await stateOf(fresh)).toEqual(await stateOf(cluster));
  } finally {
    process.env = environment;
  }
});

test("names damaged contents, restores everything else, and sends them again", async () => {
  const old = await newNode();
  const docs = old.cask.bucket("docs");
  await docs.put("damaged", "damaged in the backup");
  await docs.put("lost", "lost in the backup");
  const damaged = hash("sha256", "damaged in the backup");
  const lost = hash("sha256", "lost in the backup");
  await docs.put("intact", "intact");
  await save(old);
  await writeFile(join(target.name, contentPath(damaged)), "damaged!");
  await rm(join(target.name, contentPath(lost)));
  const fresh = await newNode();
  const restored = await bringBack(fresh);
  expect(restored).toMatchObject({ restored: 1 });
  expect(restored.problems.sort()).toEqual([
    `docs/damaged: ${contentPath(damaged)} is damaged: its hash is wrong`,
    `docs/lost: ${contentPath(lost)} is missing in the backup`,
  ]);
  const names: string[] = [];
  for await (const { name } of fresh.cask.bucket("docs").list()) names.push(name);
  expect(names).toEqual(["intact"]);
  const check = async (deletesDamaged: boolean) => {
    const problems: string[] = [];
    const onProblem = (problem: string) => void problems.push(problem);
    await checkBackup({ target, bytesPerSecond: FAST, deletesDamaged, onProblem });
    return problems.map((problem) => problem.split(" in ")[0]).sort();
  };
  expect(await check(true)).toEqual(["docs/damaged", "docs/lost"]);
  expect(await save(old)).toMatchObject({ sent: 2 });
  expect(await check(false)).toEqual([]);
  expect(await bringBack(fresh)).toMatchObject({ restored: 2, unchanged: 1, problems: [] });
});

test("keeps newer files and settings in the cluster, unless it is asked to replace them", async () => {
  const clock = new SystemClock();
  const cluster = await newNode({}, clock);
  const docs = cluster.cask.bucket("docs");
  const read = async (name: string) => (await docs.get(name))?.text();
  const setTtl = (ttl: number) =>
    cluster.cask.requests.send("/files/docs/", {
      method: "PUT",
      headers: { "content-type": "application/json" },
      body: () => new Blob([JSON.stringify({ ttl })]),
    });
  await setTtl(1_000);
  for (const name of ["deleted", "expired", "replaced", "same"]) {
    const expires = name === "expired" ? { expires: new Date(Date.now() + 60_000) } : {};
    await docs.put(name, `old ${name}`, expires);
  }
  const { snapshot } = await save(cluster);
  await docs.delete("deleted");
  await docs.delete("expired");
  await docs.put("replaced", "new");
  await setTtl(2_000);
  clock.wallMs = () => Date.now() + 70_000;
  expect(await bringBack(cluster, { clock })).toMatchObject({ restored: 1, unchanged: 1, newer: 1, expired: 1 });
  expect(await read("deleted")).toBe("old deleted");
  expect(await read("replaced")).toBe("new");
  expect(await read("expired")).toBeUndefined();
  const ttl = async () => (await cluster.cask.requests.json<{ ttl: number }>("/files/docs/")).ttl;
  expect(await ttl()).toBe(2_000);
  expect(await bringBack(cluster, { clock, replace: true, place: "docs/x" })).toMatchObject({ restored: 0 });
  const replacing = { clock, replace: true, snapshot: snapshot.slice(0, 16) };
  expect(await bringBack(cluster, replacing)).toMatchObject({ restored: 1, unchanged: 2, newer: 0, expired: 1 });
  expect(await read("replaced")).toBe("old replaced");
  expect(await ttl()).toBe(1_000);
});

test("refuses clients that may not operate the cluster, and requests that are not valid", async () => {
  const { node, cask } = await newNode();
  const nobody = { node, cask: new Cask(node.url) } as Running;
  await expect(save(nobody)).rejects.toThrow("the cluster secret is missing or wrong");
  const post = (body: string) =>
    cask.requests.send("/backup/", {
      method: "POST",
      body: () => new Blob([body]),
      headers: { "content-type": "a/b" },
    });
  const file = {
    bucket: "docs",
    name: "a",
    expiresMs: null,
    sha1: "",
    type: null,
    modifiedMs: 1,
    headers: {},
    metadata: {},
  };
  const line = (more: object) => `${JSON.stringify({ file: { ...file, partBytes: [1], ...more } })}\n`;
  await expect(post("{}")).rejects.toThrow("file: expected an object");
  await expect(post(line({ headers: { "a b": "c" } }))).rejects.toThrow("Header name must be a valid HTTP token");
  await expect(post(line({ other: 1 }))).rejects.toThrow("the field other is missing, unknown or invalid");
  await expect(post(line({}))).rejects.toThrow("the body ended 1 bytes early");
  await expect(post(`${line({})}ab`)).rejects.toThrow("the body has more bytes than its first line says");
  await expect(post(line({ sha1: "a".repeat(40), partBytes: [1, 2] }))).rejects.toThrow("has one part");
  await expect(post('{"bucket":"docs","settings":{"ttlSeconds":"1"}}')).rejects.toThrow("the field ttlSeconds is");
  expect(await cask.buckets()).toEqual([]);
});

function sendJson<T>({ cask }: Running, method: string, path: string, json: object): Promise<T> {
  return cask.requests.json<T>(path, {
    method,
    body: () => new Blob([JSON.stringify(json)], { type: "application/json" }),
  });
}

test("the status says when the last backup is overdue, and a failed one does not count", async () => {
  const clock = new SystemClock();
  const cluster = await newNode({}, clock);
  const last = async () => (await cluster.cask.requests.json<Status>("/status/")).last_backup;
  await cluster.cask.bucket("docs").put("a", "a");
  const onProgress = () => {
    throw new Error("interrupted");
  };
  await expect(save(cluster, { onProgress })).rejects.toThrow("interrupted");
  expect(await last()).toBeNull();
  await save(cluster, { everySeconds: 3_600 });
  await save(cluster);
  expect(await last()).toMatchObject({ every_seconds: 3_600, overdue: false, problems: 0 });
  clock.wallMs = () => Date.now() + 7_200_000;
  expect(await last()).toMatchObject({ overdue: true });
  await save(cluster, { everySeconds: null });
  expect(await last()).toMatchObject({ every_seconds: null, overdue: false });
});

test("restores access keys only on request, and only with their cluster secret", async () => {
  const withSecret = (secret: string) => newNode({ CASK_CLUSTER_SECRET: secret });
  const old = await withSecret("the first secret");
  const same = await withSecret("the first secret");
  const other = await withSecret("another secret");
  const key = await sendJson<{ secret: string }>(old, "POST", "/keys/", { name: "app", right: "read", buckets: "*" });
  await save(old);
  const onNote = jest.fn();
  expect(await bringBack(same, { onNote })).toMatchObject({ restored: 0 });
  expect(onNote.mock.calls).toEqual([
    [expect.stringContaining("from another cluster")],
    ["left out the access key app; --keys restores it"],
  ]);
  expect(await bringBack(same, { keys: true })).toMatchObject({ restored: 1, problems: [] });
  expect(await new Cask({ nodes: same.node.url, token: key.secret }).buckets()).toEqual([]);
  expect((await bringBack(other, { keys: true })).problems).toEqual([
    expect.stringContaining("another cluster secret"),
  ]);
});

test("a restore with a wrong secret names that, and a rollback of access then removes nothing", async () => {
  const withSecret = (secret: string) => newNode({ CASK_CLUSTER_SECRET: secret });
  const old = await withSecret("the first secret");
  const other = await withSecret("another secret");
  await sendJson(old, "POST", "/policies/", { name: "readers", policy: policy(allow("GetObject", "docs/*")) });
  const { snapshot } = await save(old);
  await save(old);
  const key = await sendJson<{ secret: string }>(other, "POST", "/keys/", { name: "app", right: "read", buckets: "*" });

  expect((await bringBack(other, { snapshot, keys: true })).problems).toEqual([
    expect.stringContaining("another cluster secret"),
  ]);
  for (const onPlanned of [undefined, async () => undefined]) {
    await expect(bringBack(other, { snapshot, rollbackAccess: true, onPlanned })).rejects.toThrow(
      "nothing was restored",
    );
  }
  expect(await new Cask({ nodes: other.node.url, token: key.secret }).buckets()).toEqual([]);
});

test("with OIDC, an older state brings no policy while the cluster lacks one that was tightened later", async () => {
  const settings = { CASK_CLUSTER_SECRET: "the first secret" };
  const old = await newNode(settings);
  const put = (name: string, statement: object) =>
    sendJson(old, "POST", "/policies/", { name, policy: policy(statement) });
  await put("staff", allow("GetObject", "docs/*"));
  await put("no-pay", deny("GetObject", "docs/pay/*"));
  const { snapshot } = await save(old);
  await put("no-pay", deny("GetObject", "docs/pay/* docs/plans/*"));
  await save(old);

  // The provider is asked only when somebody presents a token.
  const fresh = await newNode({
    ...settings,
    CASK_OPENID_URL: `${old.node.url}/openid`,
    CASK_OPENID_AUDIENCE: "cask",
  });
  await expect(bringBack(fresh, { snapshot, keys: true })).rejects.toThrow("without the policy no-pay");
  expect(await bringBack(fresh, { keys: true })).toMatchObject({ restored: 2, problems: [] });
  expect(await bringBack(fresh, { snapshot, keys: true })).toMatchObject({ restored: 0, problems: [] });
});

test("a rollback of a prefix gives no object an ACL that only a former Deny made harmless", async () => {
  const cluster = await newNode();
  const place = { Bucket: "docs", Key: "pay/a" };
  await cluster.s3.send(new CreateBucketCommand({ Bucket: "docs" }));
  await cluster.s3.send(new PutObjectCommand({ ...place, Body: "text", ACL: "public-read" }));
  await cluster.s3.send(
    new PutBucketPolicyCommand({ Bucket: "docs", Policy: forEverybody(deny("GetObjectVersion", "docs/pay/*")) }),
  );
  await save(cluster);
  await cluster.s3.send(new DeleteBucketPolicyCommand({ Bucket: "docs" }));
  await cluster.s3.send(new PutObjectAclCommand({ ...place, ACL: "private" }));

  const { restored, problems } = await bringBack(cluster, { place: "docs/pay/", rollbackAccess: true });
  expect({ restored, problems }).toEqual({
    restored: 0,
    problems: [expect.stringContaining("only the saved bucket policy denies")],
  });
});

test("after a rebuild from footers, a backup warns that the former state has more, and pruning keeps that", async () => {
  const clock = new SystemClock();
  const root = await folders.make();
  const settings = { CASK_DISK_BACKEND_ROOT: root, CASK_STATE_DIR: root };
  const old = await newNode(settings, clock);
  for (const name of "abc") await old.cask.bucket("docs").put(name, name);
  const { snapshot } = await save(old);
  await running.pop()?.stop();
  for (const suffix of ["", "-wal", "-shm"]) await rm(join(root, `files.sqlite${suffix}`), { force: true });

  const rebuilt = await newNode(settings, clock);
  expect(await (await rebuilt.cask.requests.send("/files-found/", { method: "POST" }))?.text()).toContain(
    '"done":true',
  );
  for (const day of [1, 4, 7, 10]) {
    clock.wallMs = () => Date.now() + day * 86_400_000;
    expect(await save(rebuilt)).toMatchObject({ files: 3, rolledBack: true });
  }
  await removeOld(target, parseKeep("1d"));
  expect(await target.exists(snapshotPath(snapshot))).toBe(true);
});

test("names files that would expire at once, and restores no rule that deletes files", async () => {
  const clock = new SystemClock();
  const cluster = await newNode({}, clock);
  const docs = cluster.cask.bucket("docs");
  const setTtl = (ttl: number | null) => sendJson(cluster, "PUT", "/files/docs/", { ttl });
  const notesOf = async (more: Partial<RestoreOptions> = {}) => {
    const notes: string[] = [];
    await bringBack(cluster, { clock, onNote: (text) => void notes.push(text), ...more });
    return notes.join("\n");
  };
  await setTtl(1_000);
  await docs.put("a", "content");
  await save(cluster);
  await setTtl(null);
  clock.wallMs = () => Date.now() + 5_000_000;
  expect(await notesOf()).toContain("docs keeps its settings");
  expect(await notesOf({ replace: true })).toContain("ttl 1000 would delete objects such as a");
  expect(await (await docs.get("a"))?.text()).toBe("content");
  await setTtl(2_000);
  expect(await notesOf()).toContain("would expire at once: docs/a");
  expect(await docs.get("a")).toBeNull();
  await notesOf({ expired: true });
  expect(await (await docs.get("a"))?.text()).toBe("content");
});

test("restores nothing from a damaged snapshot, but the one before it", async () => {
  const old = await newNode();
  const fresh = await newNode();
  await old.cask.bucket("docs").put("a", "a");
  const { snapshot } = await save(old);
  await old.cask.bucket("docs").put("b", "b");
  const path = join(target.name, snapshotPath((await save(old)).snapshot));
  await writeFile(path, (await readFile(path)).subarray(0, -8)); // all lines, without their checksum
  await expect(bringBack(fresh, { replace: true })).rejects.toThrow("choose another with --snapshot");
  expect(await bringBack(fresh)).toMatchObject({
    snapshot,
    restored: 1,
    problems: [expect.stringContaining("is damaged")],
  });
});

test("a backup waits for a removal of old snapshots", async () => {
  const cluster = await newNode();
  const { promise: waits, resolve: onNote } = Promise.withResolvers<string>();
  const { saving } = await Lock.hold(target, "removal", new SystemClock(), async () => {
    const started = { saving: save(cluster, { onNote }) };
    expect(await waits).toContain("a removal of old snapshots is running");
    return started;
  });
  expect(await saving).toMatchObject({ problems: [] });
}, 60_000);

test("restores one bucket, and no other whose name begins like it", async () => {
  const cluster = await newNode();
  const buckets = ["docs", "docs-live"].map((name) => cluster.cask.bucket(name));
  for (const bucket of buckets) await bucket.put("a", "old");
  await save(cluster);
  for (const bucket of buckets) await bucket.put("a", "new");
  await bringBack(cluster, { place: "docs", replace: true });
  expect(await Promise.all(buckets.map(async (bucket) => (await bucket.get("a"))?.text()))).toEqual(["old", "new"]);
});

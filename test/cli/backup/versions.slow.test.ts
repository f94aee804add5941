import * as S3 from "@aws-sdk/client-s3";
import { backUp } from "../../../src/cli/backup/back-up.ts";
import { checkBackup } from "../../../src/cli/backup/check.ts";
import { removeOld } from "../../../src/cli/backup/pruning/keep.ts";
import { type RestoreOptions, restore } from "../../../src/cli/backup/restore.ts";
import { readBeginning } from "../../../src/cli/backup/snapshot.ts";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { parseKeep } from "../../../src/config/backup-setting.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { RestoredVersions } from "../../../src/model/objects/versions/restored-versions.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { MemoryTarget } from "../../support/backup/memory-target.ts";
import { codeOf, s3ClientFor } from "../../support/s3/s3-client.ts";

const Bucket = "docs";
const UNTIL = new Date("2099-01-01T00:00:00Z");
const LOCK = { ObjectLockMode: "COMPLIANCE", ObjectLockRetainUntilDate: UNTIL } as const;

let target: MemoryTarget;
const nodes: StartedNode[] = [];
beforeEach(() => {
  target = new MemoryTarget();
});
afterEach(async () => {
  jest.restoreAllMocks();
  await Promise.all(nodes.splice(0).map((node) => node.stop()));
});

/** A new cluster of one node. */
async function site() {
  const node = await startNode({ CASK_ACCESS_KEYS: "writer:secret-of-writer:admin", CASK_S3_API_PORT: "0" });
  nodes.push(node);
  const s3 = s3ClientFor(node.s3Url as string);
  const cask = new Cask({ nodes: node.url, token: "secret-of-writer" });
  const notes: string[] = [];
  const onNote = (text: string) => void notes.push(text);
  const options = { cask, target, bytesPerSecond: 1e12, onNote, onProblem: onNote };
  const text = async (Key: string, VersionId?: string) =>
    (await s3.send(new S3.GetObjectCommand({ Bucket, Key, VersionId }))).Body?.transformToString();
  const list = () => s3.send(new S3.ListObjectVersionsCommand({ Bucket }));
  return {
    ...{ s3, cask, notes, text, list },
    backUp: () => backUp(options),
    restore: (more: Partial<RestoreOptions> = {}) => restore({ ...options, ...more }),
    create: (ObjectLockEnabledForBucket = false) =>
      s3.send(
        new S3.CreateBucketCommand({ Bucket, ...(ObjectLockEnabledForBucket && { ObjectLockEnabledForBucket }) }),
      ),
    versioning: (Status: "Enabled" | "Suspended") =>
      s3.send(new S3.PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status } })),
    put: async (Key: string, Body: string, more: Partial<S3.PutObjectCommandInput> = {}) =>
      (await s3.send(new S3.PutObjectCommand({ Bucket, Key, Body, ...more }))).VersionId,
    remove: async (Key: string, VersionId?: string) =>
      (await s3.send(new S3.DeleteObjectCommand({ Bucket, Key, VersionId }))).VersionId,
    async putParts(Key: string, Body: string, more = {}) {
      const { UploadId } = await s3.send(new S3.CreateMultipartUploadCommand({ Bucket, Key, ...more }));
      const { ETag } = await s3.send(new S3.UploadPartCommand({ Bucket, Key, UploadId, PartNumber: 1, Body }));
      const MultipartUpload = { Parts: [{ ETag, PartNumber: 1 }] };
      await s3.send(new S3.CompleteMultipartUploadCommand({ Bucket, Key, UploadId, MultipartUpload }));
    },
    /** All that a client of S3 sees of the versions. */
    async all() {
      const { Versions = [], DeleteMarkers } = await list();
      const versions = Versions.map(async (version) => {
        const got = await s3.send(new S3.GetObjectCommand({ Bucket, Key: version.Key, VersionId: version.VersionId }));
        const lock = [got.ObjectLockMode, got.ObjectLockRetainUntilDate, got.ObjectLockLegalHoldStatus];
        return { ...version, lock, tags: got.TagCount, text: await got.Body?.transformToString() };
      });
      return { versions: await Promise.all(versions), DeleteMarkers };
    },
  };
}

async function versioned() {
  const made = await site();
  await made.create();
  await made.versioning("Enabled");
  return made;
}

test("a restore into an empty cluster gives the same versions and markers, and a second one changes nothing", async () => {
  const from = await site();
  const to = await site();
  await from.create();
  for (const name of ["a", "plain"]) await from.put(name, "before versioning");
  await from.versioning("Enabled");
  await from.put("a", "second", { Tagging: "kind=old" });
  await from.remove("a");
  await from.put("a", "third", { IfNoneMatch: "*" });
  await from.putParts("b", "in parts");
  await from.remove("b");
  await from.remove("only a marker");
  await from.put("c", "with an id");
  await from.versioning("Suspended");
  await from.remove("c");
  const Rules = [
    { ID: "old", Status: "Enabled" as const, Filter: {}, NoncurrentVersionExpiration: { NoncurrentDays: 9 } },
  ];
  await from.s3.send(new S3.PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration: { Rules } }));
  const { snapshot, ...saved } = await from.backUp();
  expect(saved).toMatchObject({ files: 2, old: 8, blobs: 0, problems: 0 });
  expect(await readBeginning(target, snapshot)).toMatchObject({ format: 7 });
  await removeOld(target, parseKeep("1d"));
  expect(await checkBackup({ target, bytesPerSecond: 1e12, onProblem: jest.fn() })).toMatchObject({
    contents: 5,
    problems: 0,
  });
  expect(await to.restore({ onPlanned: async () => undefined })).toMatchObject({ restored: 10, problems: 0 });
  expect(await to.cask.buckets()).toEqual([]);
  expect(await to.restore()).toMatchObject({ restored: 10, problems: 0 });
  expect(await to.all()).toEqual(await from.all());
  expect(await to.restore({ replace: true })).toMatchObject({ restored: 0, unchanged: 10, problems: 0 });
  expect(await to.all()).toEqual(await from.all());
  expect(await to.s3.send(new S3.GetBucketLifecycleConfigurationCommand({ Bucket }))).toMatchObject({ Rules });
});

test("restores locks, and gives no restored version the default retention", async () => {
  const from = await site();
  const to = await site();
  await from.create(true);
  const locked = await from.put("a", "locked", LOCK);
  await from.putParts("a", "held", { ObjectLockLegalHoldStatus: "ON" });
  await from.put("a", "free");
  await from.putParts("b", "free");
  const Rule = { DefaultRetention: { Mode: "COMPLIANCE" as const, Days: 5 } };
  const ObjectLockConfiguration = { ObjectLockEnabled: "Enabled" as const, Rule };
  await from.s3.send(new S3.PutObjectLockConfigurationCommand({ Bucket, ObjectLockConfiguration }));
  await from.backUp();
  await to.restore();
  expect(await to.all()).toEqual(await from.all());
  expect(await codeOf(to.remove("a", locked))).toBe("AccessDenied");
  for (const name of ["a", "b"]) await to.remove(name);
  expect(await to.restore()).toMatchObject({ restored: 2, problems: 0 });
  const current = (await to.all()).versions.filter(({ IsLatest }) => IsLatest);
  expect(current.map(({ text, lock }) => [text, lock[0]])).toEqual([
    ["free", undefined],
    ["free", undefined],
  ]);
});

test("adds a new version above later rows, once, and supersedes no null version", async () => {
  const own = await versioned();
  for (const name of ["deleted", "replaced"]) await own.put(name, "saved");
  await own.versioning("Suspended");
  await own.backUp();
  await own.remove("deleted");
  await own.put("replaced", "later");
  expect(await own.restore()).toMatchObject({ restored: 1, newer: 1 });
  expect(await own.text("deleted")).toBe("saved");
  expect(await own.text("replaced")).toBe("later");
  for (const restored of [1, 0]) expect(await own.restore({ replace: true })).toMatchObject({ restored });
  expect((await own.all()).versions.map(({ text }) => text)).toEqual(["saved", "saved", "saved", "later", "saved"]);
});

test("puts a destroyed version back in its place, and no marker above a file", async () => {
  const own = await versioned();
  const first = await own.put("a", "first");
  await own.put("a", "second");
  const marker = await own.remove("a");
  await own.backUp();
  for (const id of [first, marker]) await own.remove("a", id);
  for (const restored of [1, 0]) expect(await own.restore()).toMatchObject({ restored, newer: 1, problems: 0 });
  expect(await own.all()).toMatchObject({ versions: [{ text: "second", IsLatest: true }, { text: "first" }] });
});

test("keeps a file current that new nodes got with a condition before the restore", async () => {
  const from = await versioned();
  const to = await versioned();
  for (const text of ["first", "second"]) await from.put("a", text);
  await from.backUp();
  await to.put("a", "newer", { IfNoneMatch: "*" });
  await to.restore();
  expect((await to.all()).versions.map(({ text }) => text)).toEqual(["newer", "second", "first"]);
});

test("a restore that failed after it stored the bytes keeps the ids when it is repeated", async () => {
  const from = await versioned();
  const to = await site();
  await from.put("a", "whole");
  await from.putParts("b", "in parts");
  await from.backUp();
  const failing = jest
    .spyOn(RestoredVersions.prototype, "publish")
    .mockRejectedValue(new CaskError("BAD_REQUEST", "no"));
  expect(await to.restore()).toMatchObject({ restored: 0, problems: 2 });
  failing.mockRestore();
  expect(await to.restore()).toMatchObject({ restored: 2, problems: 0 });
  expect(await to.all()).toEqual(await from.all());
  expect(await to.backUp()).toMatchObject({ files: 2, blobs: 0 });
});

test("gives a bucket that was only created again its versions", async () => {
  const from = await versioned();
  const to = await site();
  const first = await from.put("a", "first");
  await from.put("a", "second");
  await from.backUp();
  await to.create();
  expect(await to.restore()).toMatchObject({ restored: 2, problems: 0 });
  expect(await to.text("a", first)).toBe("first");
  expect(await to.text("a")).toBe("second");
});

test("does not publish the files of a bucket that was created again", async () => {
  const from = await versioned();
  const to = await site();
  const Statement = [{ Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::docs/*" }];
  await from.s3.send(new S3.PutBucketPolicyCommand({ Bucket, Policy: JSON.stringify({ Statement }) }));
  await from.backUp();
  await to.create();
  await to.put("private", "text");
  await to.restore();
  expect(to.notes).toContainEqual(expect.stringContaining("docs is private, although it is public in the snapshot"));
  await expect(to.s3.send(new S3.GetBucketPolicyCommand({ Bucket }))).rejects.toHaveProperty(
    "name",
    "NoSuchBucketPolicy",
  );
});

test("names a bucket whose own settings have no versioning, and restores its current files", async () => {
  const from = await versioned();
  const to = await site();
  for (const text of ["first", "second"]) await from.put("a", text);
  await from.backUp();
  await to.create();
  const body = () => new Blob(['{"ttl":86400}'], { type: "application/json" });
  await to.cask.requests.json(`/files/${Bucket}/`, { method: "PUT", body });
  expect(await to.restore()).toMatchObject({ restored: 1, problems: 1 });
  expect(to.notes).toContainEqual(expect.stringContaining("docs has no versioning"));
  expect(await to.text("a")).toBe("second");
});

test("a snapshot without versions leaves object lock on", async () => {
  const from = await site();
  const to = await site();
  await from.create();
  await from.put("a", "saved");
  await from.backUp();
  await to.create(true);
  await to.put("a", "locked", LOCK);
  expect(await to.restore({ replace: true })).toMatchObject({ restored: 1, problems: 0 });
  expect(await to.all()).toMatchObject({ versions: [{ text: "saved" }, { lock: ["COMPLIANCE", UNTIL, undefined] }] });
});

function setRule({ s3 }: { s3: S3.S3Client }, Expiration: S3.LifecycleExpiration) {
  const Rules = [{ ID: "rule", Status: "Enabled" as const, Filter: {}, Expiration }];
  return s3.send(new S3.PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration: { Rules } }));
}

test.each(["put", "putParts"] as const)("an old version never appears without its delete marker: %s", async (put) => {
  const from = await versioned();
  const to = await site();
  await from[put]("a", "deleted");
  const marker = await from.remove("a");
  await setRule(from, { ExpiredObjectDeleteMarker: true });
  await from.backUp();
  // The rule ends the lone marker, and the command is interrupted when the file has arrived.
  const send = to.cask.requests.send.bind(to.cask.requests);
  jest.spyOn(to.cask.requests, "send").mockImplementation(async (path, request) => {
    const response = await send(path, request);
    if (request?.method !== "POST") return response;
    const { Versions = [], DeleteMarkers = [] } = await to.list();
    if (Versions.length > 0) throw new Error("interrupted");
    if (DeleteMarkers.length > 0) await to.remove("a", marker);
    return response;
  });
  await expect(to.restore()).rejects.toThrow("interrupted");
  jest.restoreAllMocks();
  expect(await to.restore()).toMatchObject({ problems: 0 });
  expect(await to.list()).toMatchObject({ Versions: [{ IsLatest: false }], DeleteMarkers: [{ IsLatest: true }] });
});

test.each([false, true])("--expired renews a file that a rule would delete (versioning: %s)", async (hasVersioning) => {
  const realMs = Date.now();
  jest.spyOn(Date, "now").mockImplementation(() => realMs - 40 * 86_400_000);
  const from = await site();
  await from.cask.bucket(Bucket).put("a", "text");
  jest.restoreAllMocks();
  if (hasVersioning) await from.versioning("Enabled");
  await setRule(from, { Days: 30 });
  await from.backUp();
  const to = await site();
  expect(await to.restore({ expired: true })).toMatchObject({ newer: 0, problems: 0 });
  const { LastModified } = await to.s3.send(new S3.HeadObjectCommand({ Bucket, Key: "a" }));
  expect(LastModified?.getTime()).toBeGreaterThan(realMs - 2_000);
  expect(await (await site()).restore()).toMatchObject({ expired: 1 });
});

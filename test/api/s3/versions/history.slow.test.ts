import { type ListObjectVersionsOutput, S3 } from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { codeOf, s3ClientFor } from "../../../support/s3/s3-client.ts";

let node: StartedNode;
let [writer, boss] = [] as S3[] as [S3, S3];
beforeAll(async () => {
  const keys = "boss:secret-of-boss:admin,writer:secret-of-writer:write";
  node = await startNode({ CASK_ACCESS_KEYS: keys, CASK_S3_API_PORT: "0" });
  const options = { endpoint: node.s3Url, region: "us-east-1", forcePathStyle: true, maxAttempts: 1 };
  const as = (name: string) =>
    new S3({ ...options, credentials: { accessKeyId: name, secretAccessKey: `secret-of-${name}` } });
  writer = as("writer");
  boss = as("boss");
});
afterAll(() => node.stop());

let count = 0;
const Key = "k";
const inDays = (days: number) => new Date(Date.now() + days * 86_400_000);

async function bucket(kind: "versioned" | "locked" | "plain" = "versioned") {
  const Bucket = `history-${count++}`;
  await writer.createBucket({ Bucket, ObjectLockEnabledForBucket: kind === "locked" });
  const set = (Status: "Enabled" | "Suspended") =>
    writer.putBucketVersioning({ Bucket, VersioningConfiguration: { Status } });
  if (kind === "versioned") await set("Enabled");
  return {
    Bucket,
    set,
    put: async (Body: string, more = {}) =>
      (await writer.putObject({ Bucket, Key, Body, ...more })).VersionId as string,
    get: (VersionId?: string) =>
      writer.getObject({ Bucket, Key, VersionId }).then(
        ({ Body }) => Body?.transformToString(),
        ({ name }) => name,
      ),
    destroy: (VersionId: string, client = writer, more = {}) =>
      codeOf(client.deleteObject({ Bucket, Key, VersionId, ...more })),
    ids: async () => (await writer.listObjectVersions({ Bucket })).Versions?.map(({ VersionId }) => VersionId) ?? [],
  };
}

function http(method: string, path: string, body?: object, key = "boss") {
  const headers = { authorization: `Bearer secret-of-${key}`, "content-type": "application/json" };
  return fetch(node.url + path, { method, headers, body: body ? JSON.stringify(body) : null });
}

describe("versions", () => {
  test("the latest remaining version is current, unless it is a delete marker", async () => {
    const { Bucket, put, get, destroy } = await bucket();
    const one = await put("one");
    const two = await put("two");
    const { DeleteMarker, VersionId: marker = "" } = await writer.deleteObject({ Bucket, Key });
    expect(DeleteMarker).toBe(true);
    expect(await get()).toBe("NoSuchKey");
    expect(await get(one)).toBe("one");
    expect(await get(marker)).toBe("MethodNotAllowed");
    expect((await writer.listObjectsV2({ Bucket })).KeyCount).toBe(0);
    expect(await codeOf(writer.deleteBucket({ Bucket }))).toBe("BucketNotEmpty");
    await destroy(marker);
    expect(await get()).toBe("two");
    await destroy(two);
    expect(await get()).toBe("one");
    expect(await get(two)).toBe("NoSuchVersion");
    expect(await destroy(two)).toBe("");
    await destroy(one);
    expect(await codeOf(writer.deleteBucket({ Bucket }))).toBe("");
  });

  test("a later null version supersedes the earlier one for good", async () => {
    const { put, get, set, destroy, ids } = await bucket("plain");
    await put("before");
    await set("Enabled");
    const kept = await put("kept");
    expect(await get("null")).toBe("before");
    await set("Suspended");
    expect(await put("suspended")).toBeUndefined();
    expect(await ids()).toEqual(["null", kept]);
    await destroy("null");
    expect([await ids(), await get()]).toEqual([[kept], "kept"]);
  });

  test("a deletion just before versioning leaves no marker", async () => {
    const { Bucket, put, set, destroy } = await bucket("plain");
    await put("before");
    await writer.deleteObject({ Bucket, Key });
    await set("Enabled");
    await destroy(await put("after"));
    expect(await codeOf(writer.deleteBucket({ Bucket }))).toBe("");
  });

  test("pages continue behind a version that was deleted, and behind a prefix", async () => {
    const { Bucket, put } = await bucket();
    const made: string[] = [];
    for (const name of ["a", "a", "a", "b/1", "b/2", "c", "c"]) made.push(await put("x", { Key: name }));
    const seen: unknown[] = [];
    for (let markers: object | null = {}; markers;) {
      const page: ListObjectVersionsOutput = await writer.listObjectVersions({
        Bucket,
        MaxKeys: 2,
        Delimiter: "/",
        ...markers,
      });
      seen.push(
        ...(page.Versions ?? []).map(({ VersionId }) => VersionId),
        ...(page.CommonPrefixes ?? []).map(({ Prefix }) => Prefix),
      );
      await writer.deleteObjects({
        Bucket,
        Delete: { Objects: page.Versions?.map(({ Key, VersionId }) => ({ Key, VersionId })) },
      });
      markers = page.IsTruncated ? { KeyMarker: page.NextKeyMarker, VersionIdMarker: page.NextVersionIdMarker } : null;
    }
    expect(seen).toEqual([made[2], made[1], made[0], "b/", made[6], made[5]]);
  });

  test("conditions see the current version, and tags, copies and parts have their own", async () => {
    const { Bucket, put, get } = await bucket();
    const first = await put("first", { IfNoneMatch: "*" });
    expect(await codeOf(put("x", { IfNoneMatch: "*" }))).toBe("PreconditionFailed");
    expect(await writer.deleteObject({ Bucket, Key, IfMatch: "*" })).toMatchObject({ DeleteMarker: true });
    await put("second", { IfNoneMatch: "*" });
    const TagSet = [{ Key: "a", Value: "b" }];
    await writer.putObjectTagging({ Bucket, Key, VersionId: first, Tagging: { TagSet } });
    expect((await writer.getObjectTagging({ Bucket, Key })).TagSet).toEqual([]);
    const copy = await writer.copyObject({ Bucket, Key, CopySource: `${Bucket}/${Key}?versionId=${first}` });
    expect([copy.CopySourceVersionId, await get(), (await writer.getObjectTagging({ Bucket, Key })).TagSet]).toEqual([
      first,
      "first",
      TagSet,
    ]);
    const params = { Bucket, Key, Body: Buffer.alloc(6e6, "x") };
    const { VersionId } = await new Upload({ client: s3ClientFor(node.s3Url), params }).done();
    expect(await get(VersionId)).toHaveLength(6e6);
  });

  test("noncurrent versions of a public object are not public", async () => {
    const { Bucket, put } = await bucket();
    const ids = [await put("old", { ACL: "public-read" }), await put("new", { ACL: "public-read" })];
    const urls = [
      ...ids.map((id) => `${node.s3Url}/${Bucket}/k?versionId=${id}`),
      `${node.url}/files/${Bucket}/k?version_id=${ids[0]}`,
    ];
    expect(await Promise.all(urls.map(async (url) => (await fetch(url)).status))).toEqual([403, 200, 401]);
  });

  test("a restored version is not public in a bucket that has blocked that since", async () => {
    const { Bucket, put } = await bucket();
    const id = await put("old", { ACL: "public-read" });
    await writer.putPublicAccessBlock({ Bucket, PublicAccessBlockConfiguration: { BlockPublicAcls: true } });
    expect((await http("POST", `/files/${Bucket}/k?restore=${id}`)).status).toBe(200);
    expect((await fetch(`${node.s3Url}/${Bucket}/k`)).status).toBe(403);
  });

  test("old versions count for the quota, and exclude max_bytes", async () => {
    const { Bucket, put, destroy } = await bucket();
    await http("PUT", `/files/${Bucket}/`, { quota_bytes: 10 });
    const first = await put("1234");
    await put("1234");
    expect(await codeOf(put("1234"))).toBe("QuotaExceeded");
    await destroy(first);
    expect(await codeOf(put("1234"))).toBe("");
    expect((await http("PUT", `/files/${Bucket}/`, { max_bytes: 1 })).status).toBe(412);
  });
});

test("only an administrator changes the period for which a bucket keeps its past", async () => {
  const set = async (keep: unknown, key: string) => (await http("PUT", "/files/period/", { keep }, key)).status;
  expect(await set(1e6, "writer")).toBe(403);
  expect(await set(null, "writer")).toBe(403);
  expect(await set(-1, "boss")).toBe(400);
  expect(await (await http("PUT", "/files/period/", { keep: 60 })).json()).toMatchObject({ keep: 60 });
});

describe("object lock", () => {
  const bypass = { BypassGovernanceRetention: true };

  test("nobody ends or shortens a retention in the mode COMPLIANCE", async () => {
    const { Bucket, put, get, set, destroy } = await bucket("locked");
    const VersionId = await put("kept", { ObjectLockMode: "COMPLIANCE", ObjectLockRetainUntilDate: inDays(2) });
    const retain = (Retention: object) =>
      codeOf(boss.putObjectRetention({ Bucket, Key, VersionId, Retention, ...bypass }));
    const weaker = [
      {},
      { Mode: "COMPLIANCE", RetainUntilDate: inDays(1) },
      { Mode: "GOVERNANCE", RetainUntilDate: inDays(3) },
    ];
    for (const retention of weaker) expect(await retain(retention)).toBe("AccessDenied");
    expect(await retain({ Mode: "COMPLIANCE", RetainUntilDate: inDays(3) })).toBe("");
    expect(await destroy(VersionId, boss, bypass)).toBe("AccessDenied");
    expect(await codeOf(set("Suspended"))).toBe("InvalidBucketState");
    const lines = (await (await http("GET", "/backup/")).text()).trim().split("\n");
    const { file } = JSON.parse(lines.find((line) => line.includes(VersionId)) as string);
    expect((await http("DELETE", `/file/${file.details.parts[0].key}/`)).status).toBe(403);
    await http("DELETE", `/files/${Bucket}/k`);
    expect((await http("POST", `/files/${Bucket}/?delete`)).status).toBe(412);
    await http("DELETE", "/files/?deleted");
    expect(await get()).toBe("NoSuchKey");
    expect(await get(VersionId)).toBe("kept");
  });

  test("only an administrator bypasses the default retention in the mode GOVERNANCE, and nobody a legal hold", async () => {
    const { Bucket, put, destroy } = await bucket("locked");
    const Rule = { DefaultRetention: { Mode: "GOVERNANCE", Days: 1 } } as const;
    await writer.putObjectLockConfiguration({
      Bucket,
      ObjectLockConfiguration: { ObjectLockEnabled: "Enabled", Rule },
    });
    const id = await put("x", { ObjectLockLegalHoldStatus: "ON" });
    expect(await writer.headObject({ Bucket, Key })).toMatchObject({
      ObjectLockMode: "GOVERNANCE",
      ObjectLockLegalHoldStatus: "ON",
    });
    expect(await destroy(id, boss, bypass)).toBe("AccessDenied");
    await writer.putObjectLegalHold({ Bucket, Key, LegalHold: { Status: "OFF" } });
    expect(await destroy(id, writer, bypass)).toBe("AccessDenied");
    expect(await destroy(id, boss)).toBe("AccessDenied");
    expect(await destroy(id, boss, bypass)).toBe("");
  });

  test("a bucket without object lock refuses a lock", async () => {
    expect(await codeOf((await bucket()).put("x", { ObjectLockLegalHoldStatus: "ON" }))).toBe("InvalidRequest");
  });
});

describe("lifecycle rules", () => {
  const Status = "Enabled";
  const set = (Bucket: string, Rules: object[]) =>
    writer.putBucketLifecycleConfiguration({ Bucket, LifecycleConfiguration: { Rules } as never });

  test("come back as they were written, and an object names the one that expires it first", async () => {
    const { Bucket, put } = await bucket();
    const Tags = [{ Key: "tmp", Value: "1" }];
    const rules = [
      { ID: 'a "b" ü', Status, Filter: { And: { Prefix: "k", Tags, ObjectSizeLessThan: 5 } }, Expiration: { Days: 1 } },
      { ID: "old", Status, Filter: {}, NoncurrentVersionExpiration: { NoncurrentDays: 7, NewerNoncurrentVersions: 2 } },
      { ID: "date", Status, Prefix: "", Expiration: { Date: new Date("2999-01-01") } },
      {
        ID: "off",
        Status: "Disabled",
        Filter: { Prefix: "" },
        Expiration: { ExpiredObjectDeleteMarker: true },
        AbortIncompleteMultipartUpload: { DaysAfterInitiation: 2 },
      },
    ];
    await set(Bucket, rules);
    expect((await writer.getBucketLifecycleConfiguration({ Bucket })).Rules).toEqual(rules);
    const expiration = async (body: string) =>
      put(body, { Tagging: "tmp=1" }).then(async () => (await writer.headObject({ Bucket, Key })).Expiration);
    expect(await expiration("1234")).toMatch(/ 00:00:00 GMT", rule-id="a %22b%22 %C3%BC"$/);
    expect(await expiration("12345")).toBe('expiry-date="Tue, 01 Jan 2999 00:00:00 GMT", rule-id="date"');
  });

  test.each([
    [{ Transitions: [{ Days: 1, StorageClass: "GLACIER" }] }, "NotImplemented"],
    [{}, "InvalidRequest"],
    [{ Expiration: { Days: 0 } }, "InvalidArgument"],
    [{ Expiration: { Date: new Date("2999-01-01T01:00Z") } }, "InvalidArgument"],
    [{ Expiration: { Days: 1 }, Filter: { Prefix: "a", Tag: { Key: "a", Value: "b" } } }, "MalformedXML"],
  ])("refuses %j", async (rule, code) => {
    expect(await codeOf(set((await bucket("plain")).Bucket, [{ Status, ...rule }]))).toBe(code);
  });

  test("one rule for all objects is the ttl of the bucket, and another ttl replaces it", async () => {
    const { Bucket } = await bucket("plain");
    await set(Bucket, [{ ID: "mine", Status, Filter: {}, Expiration: { Days: 2 } }]);
    const rules = async () => (await writer.getBucketLifecycleConfiguration({ Bucket })).Rules;
    expect(await (await http("PUT", `/files/${Bucket}/`, { ttl: 172_800 })).json()).toMatchObject({ ttl: 172_800 });
    expect(await rules()).toMatchObject([{ ID: "mine" }]);
    await http("PUT", `/files/${Bucket}/`, { ttl: 259_200 });
    expect(await rules()).toMatchObject([{ ID: "expiration", Expiration: { Days: 3 } }]);
  });
});

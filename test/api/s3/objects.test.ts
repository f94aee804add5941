import {
  CompleteMultipartUploadCommand,
  CopyObjectCommand,
  CreateBucketCommand,
  CreateMultipartUploadCommand,
  DeleteBucketCommand,
  DeleteObjectCommand,
  DeleteObjectsCommand,
  GetObjectAttributesCommand,
  GetObjectCommand,
  type GetObjectCommandInput,
  HeadBucketCommand,
  HeadObjectCommand,
  ListBucketsCommand,
  type ObjectAttributes,
  PutObjectCommand,
  type PutObjectCommandInput,
  type S3Client,
  UploadPartCommand,
} from "@aws-sdk/client-s3";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { codeOf, s3ClientFor } from "../../support/s3/s3-client.ts";
import { sendRaw } from "../../support/s3/signed-request.ts";

const Bucket = "docs";

let node: StartedNode;
let client: S3Client;
beforeAll(async () => {
  node = await startNode({ CASK_S3_API_PORT: "0" });
  client = s3ClientFor(node.s3Url);
  await client.send(new CreateBucketCommand({ Bucket }));
});
afterAll(async () => {
  client.destroy();
  await node.stop();
});

const put = (Key: string, Body: string, more: Partial<PutObjectCommandInput> = {}) =>
  client.send(new PutObjectCommand({ Bucket, Key, Body, ...more }));

async function read(Key: string, more: Partial<GetObjectCommandInput> = {}) {
  const { Body, ...answer } = await client.send(new GetObjectCommand({ Bucket, Key, ...more }));
  return { ...answer, text: await Body?.transformToString() };
}

it("creates, lists and deletes buckets", async () => {
  const CreateBucketConfiguration = { LocationConstraint: "eu-central-1" } as const;
  await client.send(new CreateBucketCommand({ Bucket: "another", CreateBucketConfiguration }));
  expect(await codeOf(client.send(new CreateBucketCommand({ Bucket: "another" })))).toBe("BucketAlreadyOwnedByYou");
  expect(await codeOf(client.send(new CreateBucketCommand({ Bucket: "Not_A_Name" })))).toBe("InvalidBucketName");
  const typed = { Bucket: "typed", CreateBucketConfiguration: { Bucket: { Type: "Directory" } } } as const;
  expect(await codeOf(client.send(new CreateBucketCommand(typed)))).toBe("NotImplemented");
  const { Buckets = [] } = await client.send(new ListBucketsCommand());
  expect(Buckets.map(({ Name }) => Name)).toEqual(["another", "docs"]);
  expect(Buckets[0]?.CreationDate?.getTime()).toBeGreaterThan(Date.now() - 60_000);
  await client.send(new DeleteBucketCommand({ Bucket: "another" }));
  expect(await codeOf(client.send(new HeadBucketCommand({ Bucket: "another" })))).toBe("NotFound");
});

it("returns what was stored, with its headers, metadata and checksum", async () => {
  const headers = { ContentType: "text/x-test", CacheControl: "no-cache", ContentDisposition: "inline" };
  const { ETag } = await put("a.txt", "content", { ...headers, Metadata: { owner: "Ann" } });
  expect(await read("a.txt", { ChecksumMode: "ENABLED" })).toMatchObject({
    ...headers,
    text: "content",
    ETag,
    Metadata: { owner: "Ann" },
    ChecksumCRC32: expect.any(String),
    ChecksumType: "FULL_OBJECT",
  });
  expect(await client.send(new HeadObjectCommand({ Bucket, Key: "a.txt" }))).toMatchObject({ ContentLength: 7, ETag });
});

it("shows the same object through S3 and /files/", async () => {
  await put("both.txt", "from S3");
  expect(await (await fetch(`${node.url}/files/docs/both.txt`)).text()).toBe("from S3");
  await fetch(`${node.url}/files/docs/both.txt`, { method: "PUT", body: "from /files/" });
  expect((await read("both.txt")).text).toBe("from /files/");
});

it.each(["a/../b", "a/../etc/passwd", "/a//b/", "ü €/😀", "a+b&c=d?e#f%20", "<x>&amp;", "'\"\\", "a".repeat(1_024)])(
  "keeps the key %s as it is",
  async (key) => {
    await put(key, key);
    expect((await read(key)).text).toBe(key);
    await client.send(
      new CopyObjectCommand({ Bucket, Key: "copy", CopySource: `${Bucket}/${encodeURIComponent(key)}` }),
    );
    expect((await read("copy")).text).toBe(key);
    const deleted = await client.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects: [{ Key: key }] } }));
    expect(deleted.Deleted).toEqual([{ Key: key }]);
    expect(await codeOf(read(key))).toBe("NoSuchKey");
  },
);

it("rejects what S3 rejects, too", async () => {
  expect(await codeOf(put("../../etc/passwd", "x"))).toBe("InvalidRequest");
  const headers = { "x-custom": "x".repeat(8_193) };
  const response = await fetch(`${node.s3Url}/${Bucket}/a`, { headers });
  expect(await response.text()).toContain("<Code>RequestHeaderSectionTooLarge</Code>");
});

it.each([
  ["bytes=0-2", "012", "bytes 0-2/10"],
  ["bytes=7-", "789", "bytes 7-9/10"],
  ["bytes=-2", "89", "bytes 8-9/10"],
  ["bytes=0-99", "0123456789", "bytes 0-9/10"],
  ["bytes=5-2", "0123456789", undefined],
  ["bytes=0-1,3-4", "0123456789", undefined],
])("answers the range %s", async (Range, text, ContentRange) => {
  await put("digits", "0123456789");
  const answer = await read("digits", { Range });
  expect(answer).toMatchObject({ text });
  expect(answer.ContentRange).toBe(ContentRange);
  const head = await client.send(new HeadObjectCommand({ Bucket, Key: "digits", Range }));
  expect(head.ContentLength).toBe(text.length);
});

it("has no last bytes of an empty object, and answers with all of it", async () => {
  await sendRaw(node.s3Url, { method: "PUT", path: "/docs/empty" });
  expect((await read("empty", { Range: "bytes=-5" })).text).toBe("");
  expect(await codeOf(read("empty", { Range: "bytes=0-" }))).toBe("InvalidRange");
});

it("rejects ranges behind the end", async () => {
  await put("digits", "0123456789");
  expect(await codeOf(read("digits", { Range: "bytes=10-" }))).toBe("InvalidRange");
});

it("reads on condition", async () => {
  const { ETag } = await put("a", "a");
  const past = new Date(Date.now() - 60_000);
  const future = new Date(Date.now() + 60_000);
  expect(await codeOf(read("a", { IfMatch: '"other"' }))).toBe("PreconditionFailed");
  expect(await codeOf(read("a", { IfNoneMatch: ETag }))).toBe("304");
  expect(await codeOf(read("a", { IfNoneMatch: ETag?.replaceAll('"', "") }))).toBe("304");
  const { LastModified } = await client.send(new HeadObjectCommand({ Bucket, Key: "a" }));
  expect(await codeOf(read("a", { IfModifiedSince: LastModified }))).toBe("304");
  expect(await codeOf(read("a", { IfModifiedSince: future }))).toBe(""); // the client's clock is wrong
  expect(await codeOf(read("a", { IfUnmodifiedSince: past }))).toBe("PreconditionFailed");
  expect(await codeOf(read("a", { IfMatch: ETag, IfUnmodifiedSince: past }))).toBe("");
});

it("writes and deletes on condition", async () => {
  const { ETag } = await put("condition", "1", { IfNoneMatch: "*" });
  expect(await codeOf(put("condition", "2", { IfNoneMatch: "*" }))).toBe("PreconditionFailed");
  expect(await codeOf(put("condition", "2", { IfMatch: '"other"' }))).toBe("PreconditionFailed");
  expect(await codeOf(put("absent", "2", { IfMatch: ETag }))).toBe("NoSuchKey");
  expect(await codeOf(put("condition", "2", { IfMatch: ETag }))).toBe("");
  const remove = (IfMatch?: string) => client.send(new DeleteObjectCommand({ Bucket, Key: "condition", IfMatch }));
  expect(await codeOf(remove(ETag))).toBe("PreconditionFailed");
  expect((await read("condition")).text).toBe("2");
  expect(await codeOf(remove())).toBe("");
});

it("copies with the old or with new metadata", async () => {
  await put("source", "x", { Metadata: { a: "1" }, ContentType: "text/x-old" });
  const copy = (Key: string, more = {}) =>
    client.send(new CopyObjectCommand({ Bucket, Key, CopySource: `${Bucket}/source`, ...more }));
  await copy("same");
  expect(await read("same")).toMatchObject({ text: "x", Metadata: { a: "1" }, ContentType: "text/x-old" });
  await copy("source", { MetadataDirective: "REPLACE", Metadata: { b: "2" }, ContentType: "text/x-new" });
  expect(await read("source")).toMatchObject({ text: "x", Metadata: { b: "2" }, ContentType: "text/x-new" });
  expect(await codeOf(copy("source"))).toBe("InvalidRequest");
  expect(await codeOf(copy("same", { CopySourceIfMatch: '"other"' }))).toBe("PreconditionFailed");
});

it("returns the attributes that a client asks for", async () => {
  await put("a.txt", "content", { ChecksumAlgorithm: "CRC32" });
  const ask = (...ObjectAttributes: ObjectAttributes[]) =>
    client.send(new GetObjectAttributesCommand({ Bucket, Key: "a.txt", ObjectAttributes }));
  const { $metadata: _, LastModified, ...all } = await ask("ETag", "Checksum", "StorageClass", "ObjectSize");
  expect(all).toEqual({
    ETag: "9a0364b9e99bb480dd25e1f0284c8555",
    Checksum: { ChecksumCRC32: "/sUwqQ==", ChecksumType: "FULL_OBJECT" },
    StorageClass: "STANDARD",
    ObjectSize: 7,
  });
  expect(LastModified).toBeInstanceOf(Date);
  expect((await ask("ObjectSize")).ETag).toBeUndefined();
  expect(await codeOf(ask("Owner" as ObjectAttributes))).toBe("InvalidArgument");
});

it.each([
  ["x-amz-checksum-crc32", "AAAAAA==", "BadDigest"],
  ["x-amz-checksum-sha256", "AAAA", "InvalidRequest"],
  ["content-md5", "1B2M2Y8AsgTpgAmY7PhCfg==", "BadDigest"],
  ["content-md5", "AAAA", "InvalidDigest"],
  ["x-amz-content-sha256", "0".repeat(64), "XAmzContentSHA256Mismatch"],
  ["x-amz-tagging", "a=%7B", "InvalidTag"],
  ["x-amz-server-side-encryption", "AES256", "NotImplemented"],
  ["x-amz-server-side-encryption-customer-key", "x", "InvalidArgument"],
])("rejects an upload with %s: %s, and stores nothing", async (header, value, code) => {
  const toSend = { method: "PUT", path: "/docs/rejected", headers: { [header]: value }, body: "content" };
  expect(await sendRaw(node.s3Url, toSend)).toMatchObject({ code });
  expect(await codeOf(read("rejected"))).toBe("NoSuchKey");
});

it("names what it does not support", async () => {
  const answer = await sendRaw(node.s3Url, { method: "PUT", path: "/docs?replication", body: "<x/>" });
  expect(answer).toMatchObject({ status: 501, code: "NotImplemented" });
  expect(answer.body).toContain("replication");
});

it("finds the bucket in the host name", async () => {
  await put("host.txt", "by host");
  const headers = { host: "docs.localhost" };
  expect(await sendRaw(node.s3Url, { method: "GET", path: "/host.txt", headers })).toMatchObject({ body: "by host" });
});

it("returns the number of parts as an attribute", async () => {
  const file = { Bucket, Key: "parts" };
  const { UploadId } = await client.send(new CreateMultipartUploadCommand(file));
  const { ETag } = await client.send(new UploadPartCommand({ ...file, UploadId, PartNumber: 1, Body: "a" }));
  const MultipartUpload = { Parts: [{ ETag, PartNumber: 1 }] };
  await client.send(new CompleteMultipartUploadCommand({ ...file, UploadId, MultipartUpload }));
  const found = await client.send(new GetObjectAttributesCommand({ ...file, ObjectAttributes: ["ObjectParts"] }));
  expect(found.ObjectParts?.TotalPartsCount).toBe(1);
});

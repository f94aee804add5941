import { createHash, randomBytes } from "node:crypto";
import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CreateBucketCommand,
  CreateMultipartUploadCommand,
  type CreateMultipartUploadCommandInput,
  GetObjectCommand,
  type GetObjectCommandInput,
  HeadObjectCommand,
  ListMultipartUploadsCommand,
  ListPartsCommand,
  PutObjectCommand,
  type S3Client,
  UploadPartCommand,
  UploadPartCopyCommand,
} from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { VERSION } from "../../../../src/core/version.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { HEADER } from "../../../support/metadata/header.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";
import { codeOf, s3ClientFor } from "../../../support/s3/s3-client.ts";

const Bucket = "docs";
const SECRET = "a-cluster-secret";
const PART_BYTES = 5 * 2 ** 20;
const FIRST = randomBytes(PART_BYTES);
const SECOND = randomBytes(1_000);

let node: StartedNode;
let client: S3Client;
const folders = new TemporaryFolders();
beforeAll(async () => {
  node = await startNode({
    CASK_S3_API_PORT: "0",
    CASK_CLUSTER_SECRET: SECRET,
    CASK_MAX_UPLOAD_SIZE: "6MB",
    CASK_BACKEND: "disk", // so that requests can overtake each other
    CASK_DISK_BACKEND_ROOT: await folders.make(),
  });
  client = s3ClientFor(node.s3Url);
  await client.send(new CreateBucketCommand({ Bucket }));
});
afterAll(async () => {
  client.destroy();
  await node.stop();
  await folders.removeAll();
});

/** An upload for the key `Key`, and what tests do with it. */
async function begin(Key: string, more: Partial<CreateMultipartUploadCommandInput> = {}) {
  const place = { Bucket, Key, ...more };
  const { UploadId } = await client.send(new CreateMultipartUploadCommand(place));
  const target = { Bucket: place.Bucket, Key, UploadId };
  const part = async (PartNumber: number, Body: Uint8Array) => {
    const { ETag, ChecksumCRC32 } = await client.send(new UploadPartCommand({ ...target, PartNumber, Body }));
    return { PartNumber, ETag, ChecksumCRC32 };
  };
  const complete = (Parts: { PartNumber?: number; ETag?: string | undefined }[], options = {}) =>
    client.send(new CompleteMultipartUploadCommand({ ...target, ...options, MultipartUpload: { Parts } }));
  return { target, part, complete };
}

async function read(Key: string, more: Partial<GetObjectCommandInput> = {}): Promise<Buffer> {
  const { Body } = await client.send(new GetObjectCommand({ Bucket, Key, ...more }));
  return Buffer.from((await Body?.transformToByteArray()) ?? []);
}

it("joins parts that arrived in any order, above the limit for one upload", async () => {
  const { part, complete, target } = await begin("joined", { ContentType: "text/x-parts", Metadata: { a: "1" } });
  const last = await part(7, SECOND);
  const replaced = await part(2, randomBytes(10));
  const middle = await part(2, FIRST);
  const first = await part(1, FIRST);
  expect(await codeOf(complete([first, replaced, last]))).toBe("InvalidPart");
  const { ETag } = await complete([first, middle, last]);
  expect(ETag).toMatch(/^"[0-9a-f]{32}-3"$/);
  expect((await read("joined")).equals(Buffer.concat([FIRST, FIRST, SECOND]))).toBe(true);
  const head = await client.send(new HeadObjectCommand({ Bucket, Key: "joined" }));
  expect(head).toMatchObject({
    ContentType: "text/x-parts",
    Metadata: { a: "1" },
    ContentLength: 2 * PART_BYTES + 1_000,
  });
  // clients repeat the request if its response was lost
  expect((await complete([first, middle, last])).ETag).toBe(ETag);
  expect(await codeOf(client.send(new ListPartsCommand(target)))).toBe("NoSuchUpload");
});

it("gives simultaneous requests that complete one upload the same result", async () => {
  const { part, complete } = await begin("simultaneous");
  const parts = [await part(1, FIRST), await part(2, FIRST), await part(3, SECOND)];
  const results = await Promise.all(Array.from({ length: 10 }, () => complete(parts)));
  expect(new Set(results.map(({ ETag }) => ETag)).size).toBe(1);
});

it("reads single parts, and ranges over several", async () => {
  const { part, complete } = await begin("ranges");
  await complete([await part(1, FIRST), await part(2, SECOND)]);
  expect((await read("ranges", { PartNumber: 2 })).equals(SECOND)).toBe(true);
  const across = await read("ranges", { Range: `bytes=${PART_BYTES - 2}-${PART_BYTES + 1}` });
  expect(across).toEqual(Buffer.concat([FIRST.subarray(-2), SECOND.subarray(0, 2)]));
  expect(await codeOf(read("ranges", { PartNumber: 3 }))).toBe("InvalidPartNumber");
});

it("rejects parts that are missing, small, or in the wrong order", async () => {
  const { part, complete } = await begin("wrong");
  const first = await part(1, SECOND);
  const second = await part(2, SECOND);
  expect(await codeOf(complete([second, first]))).toBe("InvalidPartOrder");
  expect(await codeOf(complete([first, second]))).toBe("EntityTooSmall");
  expect(await codeOf(complete([first, { ...second, PartNumber: 3 }]))).toBe("InvalidPart");
  expect(await codeOf(complete([{ ...first, ETag: '"00"' }]))).toBe("InvalidPart");
  expect(await codeOf(complete([]))).toBe("MalformedXML");
  expect(await codeOf(part(10_001, SECOND))).toBe("InvalidArgument");
  expect(await codeOf(part(0, SECOND))).toBe("InvalidArgument");
  expect(await codeOf(part(3, randomBytes(6_500_000)))).toBe("EntityTooLarge");
  expect(await codeOf(read("wrong"))).toBe("NoSuchKey");
  expect(await codeOf(complete([first], { IfMatch: '"00"' }))).toBe("NoSuchKey");
});

it("lists uploads and parts until the upload is aborted", async () => {
  const { part, target } = await begin("aborted/a");
  await begin("aborted/b");
  await part(1, SECOND);
  await part(3, SECOND);
  const list = (more = {}) => client.send(new ListMultipartUploadsCommand({ Bucket, Prefix: "aborted", ...more }));
  expect((await list()).Uploads?.map(({ Key }) => Key)).toEqual(["aborted/a", "aborted/b"]);
  const page = await list({ MaxUploads: 1 });
  expect(page).toMatchObject({ IsTruncated: true, NextKeyMarker: "aborted/a" });
  const markers = { KeyMarker: page.NextKeyMarker, UploadIdMarker: page.NextUploadIdMarker };
  expect((await list(markers)).Uploads?.map(({ Key }) => Key)).toEqual(["aborted/b"]);
  expect((await list({ Delimiter: "/" })).CommonPrefixes).toEqual([{ Prefix: "aborted/" }]);
  const parts = await client.send(new ListPartsCommand({ ...target, MaxParts: 1 }));
  expect(parts).toMatchObject({ IsTruncated: true, NextPartNumberMarker: "1" });
  await client.send(new AbortMultipartUploadCommand(target));
  expect((await list()).Uploads?.map(({ Key }) => Key)).toEqual(["aborted/b"]);
  expect(await codeOf(part(1, SECOND))).toBe("NoSuchUpload");
});

it("copies parts from other objects", async () => {
  const source = await begin("source");
  await source.complete([await source.part(1, FIRST)]);
  const { target, complete } = await begin("copied");
  const copy = async (PartNumber: number, CopySourceRange?: string) => {
    const command = { ...target, PartNumber, CopySource: `${Bucket}/source`, CopySourceRange };
    return { PartNumber, ETag: (await client.send(new UploadPartCopyCommand(command))).CopyPartResult?.ETag };
  };
  expect(await codeOf(copy(3, `bytes=0-${PART_BYTES}`))).toBe("InvalidArgument");
  await complete([await copy(1), await copy(2, "bytes=10-19")]);
  expect((await read("copied")).equals(Buffer.concat([FIRST, FIRST.subarray(10, 20)]))).toBe(true);
});

it.each([
  ["COMPOSITE", /^.{8}-2$/],
  ["FULL_OBJECT", /^.{8}$/],
] as const)("computes %s checksums", async (ChecksumType, pattern) => {
  const { part, complete } = await begin(ChecksumType, { ChecksumAlgorithm: "CRC32", ChecksumType });
  const parts = [await part(1, FIRST), await part(2, SECOND)];
  const [first = {}, second = {}] = parts;
  expect(await codeOf(complete([{ ...first, ChecksumCRC32: "AAAAAA==" } as typeof first, second]))).toBe("InvalidPart");
  const { ChecksumCRC32 } = await complete(parts);
  expect(ChecksumCRC32).toMatch(pattern);
  // the client verifies the checksum of the whole object
  expect((await read(ChecksumType, { ChecksumMode: "ENABLED" })).length).toBe(PART_BYTES + 1_000);
});

it("stores what lib-storage uploads in parallel parts", async () => {
  const body = randomBytes(23_000_000);
  const upload = new Upload({ client, params: { Bucket, Key: "parallel", Body: body }, partSize: PART_BYTES });
  await upload.done();
  const md5 = (bytes: Uint8Array) => createHash("md5").update(bytes).digest("hex");
  expect(md5(await read("parallel"))).toBe(md5(body));
});

it("expires objects of multipart uploads as the bucket says", async () => {
  const headers = { "content-type": "application/json" };
  await fetch(`${node.url}/files/short/`, { method: "PUT", headers, body: '{"ttl":86400}' });
  const { target, part, complete } = await begin("expiring", { Bucket: "short" });
  await complete([await part(1, SECOND)]);
  const shown = await fetch(`${node.url}/files/${target.Bucket}/expiring`, { method: "HEAD" });
  expect(shown.headers.get("x-cask-expires")).not.toBeNull();
});

it("keeps an upload open whose condition does not hold", async () => {
  await client.send(new PutObjectCommand({ Bucket, Key: "taken", Body: FIRST }));
  const { target, part, complete } = await begin("taken");
  const parts = [await part(1, SECOND)];
  const partState = async () => (await versions()).find(({ name }) => name === `parts/${target.UploadId}/00001`)?.state;
  expect(await partState()).toBe("live");
  expect(await codeOf(complete(parts, { IfNoneMatch: "*" }))).toBe("PreconditionFailed");
  expect(await partState()).toBe("live");
  await complete(parts);
  expect(await partState()).toBe("gone");
});

/** What other nodes learn of this one. */
async function versions(): Promise<ReadonlyArray<{ name: string; state: string }>> {
  const headers = { "x-cask-cluster-secret": SECRET, "x-cask-version": VERSION };
  const body = JSON.stringify({ member: "other", seen: {}, wallMs: Date.now(), header: HEADER });
  const answer = await fetch(`${node.url}/local/changes/`, { method: "POST", headers, body });
  return (await answer.text())
    .trim()
    .split("\n")
    .flatMap((line) => JSON.parse(line).versions);
}

import {
  CreateBucketCommand,
  DeleteBucketCommand,
  ListObjectsCommand,
  ListObjectsV2Command,
  ListObjectVersionsCommand,
  PutObjectCommand,
  type S3Client,
} from "@aws-sdk/client-s3";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { codeOf, s3ClientFor } from "../../../support/s3/s3-client.ts";

const Bucket = "docs";
const KEYS = ["a", "b/1", "b/2", "b/c/3", "b0", "d/e f", "z+", "ü"];

let node: StartedNode;
let client: S3Client;
beforeAll(async () => {
  node = await startNode({ CASK_S3_API_PORT: "0" });
  client = s3ClientFor(node.s3Url);
  await client.send(new CreateBucketCommand({ Bucket }));
  for (const Key of KEYS) await client.send(new PutObjectCommand({ Bucket, Key, Body: Key }));
});
afterAll(async () => {
  client.destroy();
  await node.stop();
});

interface Listed {
  readonly Contents?: { Key?: string | undefined }[] | undefined;
  readonly CommonPrefixes?: { Prefix?: string | undefined }[] | undefined;
}

const namesIn = ({ Contents = [], CommonPrefixes = [] }: Listed) => [
  ...Contents.map(({ Key }) => Key),
  ...CommonPrefixes.map(({ Prefix }) => Prefix),
];

/** Lists all pages, as clients do. */
async function pagesOfV2(options: { Prefix?: string; Delimiter?: string; MaxKeys: number }) {
  const pages: (string | undefined)[][] = [];
  let ContinuationToken: string | undefined;
  do {
    const page = await client.send(new ListObjectsV2Command({ Bucket, ...options, ContinuationToken }));
    pages.push(namesIn(page));
    expect(page.IsTruncated).toBe(page.NextContinuationToken !== undefined);
    ContinuationToken = page.NextContinuationToken;
  } while (ContinuationToken !== undefined);
  return pages;
}

it("lists all keys in pages", async () => {
  expect(await pagesOfV2({ MaxKeys: 3 })).toEqual([KEYS.slice(0, 3), KEYS.slice(3, 6), KEYS.slice(6)]);
  expect(await pagesOfV2({ MaxKeys: 8 })).toEqual([KEYS]);
});

it("groups object keys into common prefixes, in pages of one", async () => {
  expect(await pagesOfV2({ Delimiter: "/", MaxKeys: 1 })).toEqual([["a"], ["b/"], ["b0"], ["d/"], ["z+"], ["ü"]]);
  expect(await pagesOfV2({ Delimiter: "/", Prefix: "b/", MaxKeys: 2 })).toEqual([["b/1", "b/2"], ["b/c/"]]);
  expect(await pagesOfV2({ Delimiter: "/", Prefix: "b/c", MaxKeys: 1 })).toEqual([["b/c/"]]);
});

it("lists in pages with version 1", async () => {
  const first = await client.send(new ListObjectsCommand({ Bucket, Delimiter: "/", MaxKeys: 2 }));
  expect(namesIn(first)).toEqual(["a", "b/"]);
  expect(first).toMatchObject({ IsTruncated: true, NextMarker: "b/" });
  const second = await client.send(new ListObjectsCommand({ Bucket, Delimiter: "/", Marker: first.NextMarker }));
  expect(namesIn(second)).toEqual(["b0", "z+", "ü", "d/"]);
});

it("continues behind an object whose key is the prefix", async () => {
  const bucket = { Bucket: "marked" };
  await client.send(new CreateBucketCommand(bucket));
  for (const Key of ["a/", "a/1", "a/2"]) await client.send(new PutObjectCommand({ ...bucket, Key, Body: "x" }));
  const page = { ...bucket, Prefix: "a/", Delimiter: "/", MaxKeys: 1 };
  const first = await client.send(new ListObjectsCommand(page));
  expect(namesIn(first)).toEqual(["a/"]);
  expect(namesIn(await client.send(new ListObjectsCommand({ ...page, Marker: first.NextMarker })))).toEqual(["a/1"]);
  const files = await fetch(`${node.url}/files/marked/?prefix=a/&delimiter=/&limit=1&after=a/`);
  expect(await files.json()).toMatchObject({ files: [{ name: "a/1" }] });
});

it("starts after a key, and encodes keys on request", async () => {
  const command = new ListObjectsV2Command({ Bucket, StartAfter: "b0", EncodingType: "url" });
  expect(namesIn(await client.send(command))).toEqual(["d/e%20f", "z%2B", "%C3%BC"]);
});

it("shows size, ETag and checksum algorithm of each object", async () => {
  const { Contents = [] } = await client.send(new ListObjectsV2Command({ Bucket, MaxKeys: 1 }));
  expect(Contents).toEqual([
    expect.objectContaining({
      Key: "a",
      Size: 1,
      ETag: '"0cc175b9c0f1b6a831c399e269772661"',
      ChecksumAlgorithm: ["CRC32"],
    }),
  ]);
});

it("lists one version of each object", async () => {
  const { Versions = [] } = await client.send(new ListObjectVersionsCommand({ Bucket, Prefix: "b/" }));
  expect(Versions.map(({ Key, VersionId, IsLatest }) => [Key, VersionId, IsLatest])).toEqual([
    ["b/1", "null", true],
    ["b/2", "null", true],
    ["b/c/3", "null", true],
  ]);
});

it("rejects invalid pages", async () => {
  expect(await codeOf(client.send(new ListObjectsV2Command({ Bucket, MaxKeys: -1 })))).toBe("InvalidArgument");
  const ContinuationToken = "not a token";
  expect(await codeOf(client.send(new ListObjectsV2Command({ Bucket, ContinuationToken })))).toBe("InvalidArgument");
  expect(await codeOf(client.send(new ListObjectsV2Command({ Bucket: "absent" })))).toBe("NoSuchBucket");
});

it("does not delete a bucket that has objects", async () => {
  expect(await codeOf(client.send(new DeleteBucketCommand({ Bucket })))).toBe("BucketNotEmpty");
});

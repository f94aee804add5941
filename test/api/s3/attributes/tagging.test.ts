import {
  CopyObjectCommand,
  CreateBucketCommand,
  DeleteBucketTaggingCommand,
  DeleteObjectTaggingCommand,
  GetBucketTaggingCommand,
  GetObjectTaggingCommand,
  HeadObjectCommand,
  PutBucketTaggingCommand,
  PutObjectCommand,
  PutObjectTaggingCommand,
  type S3Client,
  type Tag,
} from "@aws-sdk/client-s3";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { codeOf, s3ClientFor } from "../../../support/s3/s3-client.ts";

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

const put = (Key: string, Tagging?: string) =>
  client.send(new PutObjectCommand({ Bucket, Key, Body: "content", ...(Tagging === undefined ? {} : { Tagging }) }));
const tagsOf = async (Key: string) => (await client.send(new GetObjectTaggingCommand({ Bucket, Key }))).TagSet;
const setTags = (Key: string, ...TagSet: Tag[]) =>
  client.send(new PutObjectTaggingCommand({ Bucket, Key, Tagging: { TagSet } }));

it("keeps the tags of an upload, replaces them and deletes them, and nothing else changes", async () => {
  await put("a", "project=x&owner=Jos%C3%A9%20M.");
  expect(await tagsOf("a")).toEqual([
    { Key: "owner", Value: "José M." },
    { Key: "project", Value: "x" },
  ]);
  const before = await client.send(new HeadObjectCommand({ Bucket, Key: "a" }));
  await setTags("a", { Key: "k", Value: "" });
  expect(await tagsOf("a")).toEqual([{ Key: "k", Value: "" }]);
  const after = await client.send(new HeadObjectCommand({ Bucket, Key: "a" }));
  expect(before.TagCount).toBe(2);
  expect(after.TagCount).toBe(1);
  expect(after.ETag).toEqual(before.ETag);
  expect(after.LastModified).toEqual(before.LastModified);
  await client.send(new DeleteObjectTaggingCommand({ Bucket, Key: "a" }));
  expect(await tagsOf("a")).toEqual([]);
});

it("copies tags, or replaces them", async () => {
  await put("source", "a=1");
  const copy = (Key: string, more = {}) =>
    client.send(new CopyObjectCommand({ Bucket, Key, CopySource: `${Bucket}/source`, ...more }));
  await copy("same");
  await copy("other", { TaggingDirective: "REPLACE", Tagging: "b=2" });
  expect([await tagsOf("same"), await tagsOf("other")]).toEqual([
    [{ Key: "a", Value: "1" }],
    [{ Key: "b", Value: "2" }],
  ]);
});

it("refuses tags that S3 refuses", async () => {
  await put("a");
  const many = Array.from({ length: 11 }, (_, i) => ({ Key: `${i}`, Value: "" }));
  expect(await codeOf(setTags("a", ...many))).toBe("BadRequest");
  expect(await codeOf(setTags("a", { Key: "k", Value: "1" }, { Key: "k", Value: "2" }))).toBe("InvalidTag");
  expect(await codeOf(setTags("a", { Key: "k".repeat(129), Value: "" }))).toBe("InvalidTag");
  expect(await codeOf(put("b", "k=%7Bx%7D"))).toBe("InvalidTag");
  expect(await codeOf(setTags("missing", { Key: "k", Value: "" }))).toBe("NoSuchKey");
});

it("keeps bucket tags", async () => {
  expect(await codeOf(client.send(new GetBucketTaggingCommand({ Bucket })))).toBe("NoSuchTagSet");
  const TagSet = [{ Key: "team", Value: "web" }];
  await client.send(new PutBucketTaggingCommand({ Bucket, Tagging: { TagSet } }));
  expect((await client.send(new GetBucketTaggingCommand({ Bucket }))).TagSet).toEqual(TagSet);
  await client.send(new DeleteBucketTaggingCommand({ Bucket }));
  expect(await codeOf(client.send(new GetBucketTaggingCommand({ Bucket })))).toBe("NoSuchTagSet");
});

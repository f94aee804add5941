import {
  CompleteMultipartUploadCommand,
  CreateBucketCommand,
  CreateMultipartUploadCommand,
  DeleteBucketCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  type S3Client,
  UploadPartCommand,
} from "@aws-sdk/client-s3";
import { IS_LONG_RUN } from "../../support/long-run.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { ProcessCluster } from "../../support/processes/processes.ts";
import { codeOf, s3ClientFor } from "../../support/s3/s3-client.ts";

const Bucket = "docs";
const CREATORS_COUNT = 20;

let cluster: ProcessCluster;
let clients: S3Client[] = [];
beforeAll(async () => {
  cluster = await ProcessCluster.prepare(3, { CASK_REPLICATION: "3", CASK_WRITE_QUORUM: "2" });
  const ports = await freePorts(3);
  for (const [i, node] of cluster.nodes.entries()) node.start({ CASK_S3_API_PORT: String(ports[i]) });
  await cluster.untilMet();
  clients = ports.map((port) => s3ClientFor(`http://127.0.0.1:${port}`, { maxAttempts: 3 }));
  await client(0).send(new CreateBucketCommand({ Bucket }));
}, 60_000);
afterAll(async () => {
  for (const each of clients) each.destroy();
  await cluster.stop();
});

/** A client of one node after the other. */
const client = (i: number) => clients[i % 3] as S3Client;

async function read(i: number, Key: string): Promise<string> {
  const { Body } = await client(i).send(new GetObjectCommand({ Bucket, Key }));
  return (await Body?.transformToString()) ?? "";
}

test("every node shows at once what another one stored, replaced and deleted", async () => {
  for (let i = 0; i < (IS_LONG_RUN ? 100 : 12); i++) {
    const Key = `key/${i % 10}`;
    await client(i).send(new PutObjectCommand({ Bucket, Key, Body: `${i}` }));
    expect(await read(i + 1, Key)).toBe(`${i}`);
    expect(await read(i + 2, Key)).toBe(`${i}`);
    if (i % 3 > 0) continue;
    await client(i + 1).send(new DeleteObjectCommand({ Bucket, Key }));
    expect(await codeOf(read(i, Key))).toBe("NoSuchKey");
    expect(await codeOf(read(i + 2, Key))).toBe("NoSuchKey");
    const { Contents = [] } = await client(i).send(new ListObjectsV2Command({ Bucket, Prefix: Key }));
    expect(Contents).toEqual([]);
  }
}, 60_000);

test("the parts of an upload may arrive through different nodes", async () => {
  const target = { Bucket, Key: "parts" };
  const { UploadId } = await client(0).send(new CreateMultipartUploadCommand(target));
  const bodies = ["a", "b", "c"].map((text) => text.repeat(5 * 2 ** 20));
  const Parts = await Promise.all(
    bodies.map(async (Body, i) => {
      const part = { ...target, UploadId, PartNumber: i + 1 };
      const { ETag } = await client(i).send(new UploadPartCommand({ ...part, Body }));
      return { ETag, PartNumber: i + 1 };
    }),
  );
  const complete = (i: number) =>
    client(i).send(new CompleteMultipartUploadCommand({ ...target, UploadId, MultipartUpload: { Parts } }));
  const { ETag } = await complete(1);
  expect((await complete(2)).ETag).toBe(ETag); // a repeated request may reach another node
  expect(await read(0, "parts")).toBe(bodies.join(""));
}, 60_000);

test("of 20 clients that create one object through three nodes, one wins each time", async () => {
  for (let round = 0; round < (IS_LONG_RUN ? 200 : 10); round++) {
    const Key = `race/${round}`;
    const create = (i: number) =>
      codeOf(client(i).send(new PutObjectCommand({ Bucket, Key, Body: `${i}`, IfNoneMatch: "*" })));
    const codes = await Promise.all(Array.from({ length: CREATORS_COUNT }, (_creator, i) => create(i)));
    const winner = codes.indexOf("");
    expect(codes.filter((code) => code === "PreconditionFailed")).toHaveLength(CREATORS_COUNT - 1);
    expect(await Promise.all([0, 1, 2].map((i) => read(i, Key)))).toEqual(Array(3).fill(`${winner}`));
  }
}, 300_000);

test("a new bucket exists on every node, and a deleted one on none", async () => {
  for (let i = 0; i < 20; i++) {
    const another = { Bucket: "another" };
    await client(i).send(new CreateBucketCommand(another));
    expect(await codeOf(client(i + 1).send(new CreateBucketCommand(another)))).toBe("BucketAlreadyOwnedByYou");
    await client(i + 2).send(new DeleteBucketCommand(another));
    expect(await codeOf(client(i).send(new ListObjectsV2Command(another)))).toBe("NoSuchBucket");
  }
}, 60_000);

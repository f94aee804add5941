import {
  CompleteMultipartUploadCommand,
  CreateBucketCommand,
  CreateMultipartUploadCommand,
  DeleteBucketCommand,
  ListObjectsV2Command,
  UploadPartCommand,
} from "@aws-sdk/client-s3";
import { codeOf } from "../../support/s3/s3-client.ts";
import {
  Bucket,
  client,
  read,
  testRacingCreators,
  testReadsAfterWrites,
  useS3Cluster,
} from "../../support/s3/s3-cluster.ts";

useS3Cluster();

testReadsAfterWrites(12);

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

testRacingCreators(10);

test("a new bucket exists on every node, and a deleted one on none", async () => {
  for (let i = 0; i < 20; i++) {
    const another = { Bucket: "another" };
    await client(i).send(new CreateBucketCommand(another));
    expect(await codeOf(client(i + 1).send(new CreateBucketCommand(another)))).toBe("BucketAlreadyOwnedByYou");
    await client(i + 2).send(new DeleteBucketCommand(another));
    expect(await codeOf(client(i).send(new ListObjectsV2Command(another)))).toBe("NoSuchBucket");
  }
}, 60_000);

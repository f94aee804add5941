import { randomBytes } from "node:crypto";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as S3 from "@aws-sdk/client-s3";
import { KIB } from "../../../src/core/limits.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { s3ClientFor } from "../../support/s3/s3-client.ts";

const Bucket = "docs";
const ROUNDS = 5;

let folder: string;
let node: StartedNode;
let s3: S3.S3Client;
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "cask-copies-"));
  node = await startNode({ CASK_S3_API_PORT: "0", CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: folder });
  s3 = s3ClientFor(node.s3Url as string);
  await s3.send(new S3.CreateBucketCommand({ Bucket }));
});
afterAll(async () => {
  s3.destroy();
  await node.stop();
  await rm(folder, { recursive: true });
});

async function read(Key: string): Promise<Buffer> {
  const { Body } = await s3.send(new S3.GetObjectCommand({ Bucket, Key }));
  return Buffer.from(await Body!.transformToByteArray());
}

function copy(source: string, Key: string) {
  return s3.send(new S3.CopyObjectCommand({ Bucket, Key, CopySource: `${Bucket}/${source}` }));
}

test.each([100, 500, 1024])("concurrent copies of an object of %i KiB all have its content", async (kib) => {
  for (let round = 0; round < ROUNDS; round++) {
    const source = `source-${kib}-${round}`;
    const Body = randomBytes(kib * KIB);
    await s3.send(new S3.PutObjectCommand({ Bucket, Key: source, Body }));
    const copies = ["a", "b", "c"].map((suffix) => `${source}-${suffix}`);

    await Promise.all(copies.map((key) => copy(source, key)));

    for (const key of copies) expect((await read(key)).equals(Body)).toBe(true);
  }
});

test("copying a range as a part changes no concurrent copy or download of the source", async () => {
  for (let round = 0; round < ROUNDS; round++) {
    const source = `source-of-part-${round}`;
    const Body = randomBytes(800 * KIB);
    await s3.send(new S3.PutObjectCommand({ Bucket, Key: source, Body }));
    const { Key, UploadId } = await s3.send(new S3.CreateMultipartUploadCommand({ Bucket, Key: `${source}-parts` }));
    const range = { CopySource: `${Bucket}/${source}`, CopySourceRange: `bytes=0-${300 * KIB}` };

    const [, , downloaded] = await Promise.all([
      s3.send(new S3.UploadPartCopyCommand({ Bucket, Key, UploadId, PartNumber: 1, ...range })),
      copy(source, `${source}-copy`),
      read(source),
    ]);

    expect(downloaded.equals(Body)).toBe(true);
    expect((await read(`${source}-copy`)).equals(Body)).toBe(true);
  }
});

test("many concurrent copies of an object onto itself all succeed without a retry by the client", async () => {
  const Key = "edited";
  const Body = randomBytes(100 * KIB);
  await s3.send(new S3.PutObjectCommand({ Bucket, Key, Body }));
  const edit = new S3.CopyObjectCommand({ Bucket, Key, CopySource: `${Bucket}/${Key}`, MetadataDirective: "REPLACE" });

  const answers = await Promise.all(Array.from({ length: 24 }, () => s3.send(edit)));

  expect(answers.filter(({ $metadata }) => $metadata.attempts !== 1)).toEqual([]);
  expect((await read(Key)).equals(Body)).toBe(true);
});

import {
  CreateBucketCommand,
  GetBucketEncryptionCommand,
  HeadObjectCommand,
  PutBucketEncryptionCommand,
  PutObjectCommand,
  type ServerSideEncryption,
} from "@aws-sdk/client-s3";
import { startNode } from "../../../../src/server/node/start-node.ts";
import { codeOf, s3ClientFor } from "../../../support/s3/s3-client.ts";

const Bucket = "docs";
const rulesFor = (SSEAlgorithm: ServerSideEncryption) => ({
  Rules: [{ ApplyServerSideEncryptionByDefault: { SSEAlgorithm } }],
});

it.each([
  ["true", ["", "", "", "AES256"]],
  ["false", ["NotImplemented", "NotImplemented", "ServerSideEncryptionConfigurationNotFoundError", undefined]],
])("accepts AES256 only if the disks are encrypted: %s", async (CASK_ENCRYPTED_DISKS, expected) => {
  const node = await startNode({ CASK_S3_API_PORT: "0", CASK_ENCRYPTED_DISKS });
  const client = s3ClientFor(node.s3Url);
  const put = (more = {}) => client.send(new PutObjectCommand({ Bucket, Key: "a", Body: "x", ...more }));
  const setRules = (algorithm: ServerSideEncryption) => {
    const ServerSideEncryptionConfiguration = rulesFor(algorithm);
    return client.send(new PutBucketEncryptionCommand({ Bucket, ServerSideEncryptionConfiguration }));
  };
  await client.send(new CreateBucketCommand({ Bucket }));
  await put();
  const codes = [
    await codeOf(put({ ServerSideEncryption: "AES256" })),
    await codeOf(setRules("AES256")),
    await codeOf(client.send(new GetBucketEncryptionCommand({ Bucket }))),
  ];
  const { ServerSideEncryption } = await client.send(new HeadObjectCommand({ Bucket, Key: "a" }));
  expect([...codes, ServerSideEncryption]).toEqual(expected);
  expect(await codeOf(put({ ServerSideEncryption: "aws:kms" }))).toBe("NotImplemented");
  expect(await codeOf(setRules("aws:kms"))).toBe("NotImplemented");
  client.destroy();
  await node.stop();
});

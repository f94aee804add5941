import { createReadStream, createWriteStream } from "node:fs";
import { join } from "node:path";
import type { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import {
  CopyObjectCommand,
  CreateBucketCommand,
  DeleteBucketCommand,
  DeleteObjectsCommand,
  GetObjectCommand,
  ListObjectsV2Command,
} from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { s3ClientFor } from "../s3/s3-client.ts";
import { type CheckedClient, type ClientRun, mustEqual, sha256OfFile } from "./client-run.ts";

export const AWS_SDK: CheckedClient = { name: "@aws-sdk/client-s3", command: null, check: checkSdk };

async function checkSdk({ s3, key, secret, files, folder }: ClientRun): Promise<string> {
  const credentials = { accessKeyId: key, secretAccessKey: secret };
  const [first, second, third] = s3.map((url) => s3ClientFor(url, { credentials, maxAttempts: 3 }));
  if (!first || !second || !third) throw new Error("three nodes are needed");
  const Bucket = "sdk";
  const names = ["one-byte", "small", "large"];
  await first.send(new CreateBucketCommand({ Bucket }));
  for (const Key of names) {
    const path = join(files, Key);
    await new Upload({ client: first, params: { Bucket, Key, Body: createReadStream(path) } }).done();
    await second.send(new CopyObjectCommand({ Bucket, Key: `copy/${Key}`, CopySource: `${Bucket}/${Key}` }));
    const { Body } = await third.send(new GetObjectCommand({ Bucket, Key: `copy/${Key}` }));
    await pipeline(Body as Readable, createWriteStream(join(folder, "back")));
    mustEqual(await sha256OfFile(join(folder, "back")), await sha256OfFile(path));
  }
  const { Body } = await second.send(new GetObjectCommand({ Bucket, Key: "large", Range: "bytes=9000000-11999999" }));
  const range = await buffer(createReadStream(join(files, "large"), { start: 9_000_000, end: 11_999_999 }));
  mustEqual(range.equals(await buffer(Body as Readable)), true);
  const { Contents = [] } = await first.send(new ListObjectsV2Command({ Bucket }));
  const Objects = Contents.map(({ Key }) => ({ Key }));
  mustEqual(Objects.length, 2 * names.length);
  await second.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects } }));
  await third.send(new DeleteBucketCommand({ Bucket }));
  for (const client of [first, second, third]) client.destroy();
  return "lib-storage, copy, get, ranges, list, delete";
}

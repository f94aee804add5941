import { Readable } from "node:stream";
import { DeleteObjectCommand, PutObjectCommand } from "@aws-sdk/client-s3";
import type { Client } from "./client.ts";
import { type Content, sizeOf, slice } from "./content.ts";
import type { SharedObject } from "./shared-object.ts";
import type { Outcome } from "./tally.ts";

/** The SDK sends each chunk of a stream as one chunk of `aws-chunked`, for which S3 has this minimum. */
const CHUNK_MIN_BYTES = 8_192;
const CHUNK_MAX_BYTES = 300_000;

const UNKNOWN_ETAG = `"${"0".repeat(32)}"`;

/** A buffer is signed with its hash, whereas a stream is sent unsigned or with a trailing checksum. */
export function bodyOf({ choices }: Client, content: Content) {
  const ContentLength = sizeOf(content);
  if (ContentLength === 0 || choices.oneIn(2)) return { Body: Buffer.concat(content), ContentLength };
  const chunkBytes = CHUNK_MIN_BYTES + choices.below(CHUNK_MAX_BYTES - CHUNK_MIN_BYTES);
  return { Body: Readable.from(chunksOf(content, chunkBytes)), ContentLength };
}

function* chunksOf(content: Content, chunkBytes: number): Generator<Buffer> {
  for (let start = 0; start < sizeOf(content); start += chunkBytes) {
    yield Buffer.concat(slice(content, { start, end: start + chunkBytes }));
  }
}

export async function put(
  client: Client,
  object: SharedObject,
  content = client.newContent(object.isEncrypted),
  condition: { IfNoneMatch?: string } = {},
): Promise<Outcome> {
  const label = object.judge.newLabel();
  const write = object.judge.beginUpload(content, label);
  const input = { ...object.asDestination(label), ...bodyOf(client, content), ...condition };
  const { VersionId } = await client.s3.send(new PutObjectCommand(input));
  write.acknowledge();
  object.noteVersion(VersionId, label);
  return "ok";
}

/** No version has this ETag, so a 412 is a violation however many writes race. */
export function putIfNoneMatch(client: Client, object: SharedObject): Promise<Outcome> {
  return put(client, object, client.newContent(object.isEncrypted), { IfNoneMatch: UNKNOWN_ETAG });
}

export async function remove({ s3 }: Client, object: SharedObject): Promise<Outcome> {
  const write = object.judge.beginDelete();
  await s3.send(new DeleteObjectCommand(object.address));
  write.acknowledge();
  return "ok";
}

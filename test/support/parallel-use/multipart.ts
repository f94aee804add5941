import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  UploadPartCommand,
  UploadPartCopyCommand,
} from "@aws-sdk/client-s3";
import { type Client, orStatus } from "./client.ts";
import { type Content, sizeOf, slice } from "./content.ts";
import { pinSource } from "./copies.ts";
import { rangeHeader } from "./downloads.ts";
import type { SharedObject } from "./shared-object.ts";
import { chooseSpan, PART_MIN_BYTES } from "./sizes.ts";
import type { Outcome } from "./tally.ts";
import { bodyOf } from "./uploads.ts";

/** Most uploads have one part, because a second one needs 5 MiB before it. */
const TWO_PARTS_ONE_IN = 25;

type PartAddress = SharedObject["access"] & { readonly UploadId: string | undefined; readonly PartNumber: number };

interface Part {
  readonly etag: string | undefined;
  readonly content: Content;
}

/** Resolves with an outcome if it could not store the part. */
type PartSender = (address: PartAddress) => Promise<Part | Outcome>;

export function multipart(client: Client, object: SharedObject): Promise<Outcome> {
  return upload(client, object, (address) => uploadPart(client, address, client.newContent(object.isEncrypted)));
}

export function partCopy(
  client: Client,
  source: SharedObject,
  to = client.choices.pick(client.workspace.objects),
): Promise<Outcome> {
  return upload(client, to, (address) => copyPart(client, address, source));
}

async function upload(client: Client, object: SharedObject, sendLastPart: PartSender): Promise<Outcome> {
  const { s3, choices, workspace } = client;
  const label = object.judge.newLabel();
  const { UploadId } = await s3.send(new CreateMultipartUploadCommand(object.asDestination(label)));
  const senders = [sendLastPart];
  if (choices.oneIn(TWO_PARTS_ONE_IN)) {
    const first = workspace.pool.make(PART_MIN_BYTES + choices.below(2), choices);
    senders.unshift((address) => uploadPart(client, address, first));
  }
  const results = await Promise.all(senders.map((send, i) => send({ ...object.access, UploadId, PartNumber: i + 1 })));
  const refusal = results.find((result) => typeof result === "string");
  if (refusal) {
    await s3.send(new AbortMultipartUploadCommand({ ...object.address, UploadId }));
    return refusal;
  }
  const parts = results as Part[];
  const content = parts.flatMap((part) => part.content);
  const MultipartUpload = { Parts: parts.map(({ etag }, i) => ({ ETag: etag, PartNumber: i + 1 })) };
  const write = object.judge.beginUpload(content, label);
  const response = await s3.send(new CompleteMultipartUploadCommand({ ...object.access, UploadId, MultipartUpload }));
  write.acknowledge();
  object.noteVersion(response.VersionId, label);
  return "ok";
}

async function uploadPart(client: Client, address: PartAddress, content: Content): Promise<Part> {
  const { ETag } = await client.s3.send(new UploadPartCommand({ ...address, ...bodyOf(client, content) }));
  return { etag: ETag, content };
}

async function copyPart(client: Client, address: PartAddress, source: SharedObject): Promise<Part | Outcome> {
  const pinned = await pinSource(client, source);
  if (!pinned) return "absent";
  const sizeBytes = sizeOf(pinned.content);
  const span = sizeBytes > 0 && client.choices.oneIn(2) ? chooseSpan(client.choices, sizeBytes) : undefined;
  const input = { ...address, ...pinned.parameters, CopySourceRange: span && rangeHeader(span) };
  const response = await orStatus(client.s3.send(new UploadPartCopyCommand(input)), 404, 412);
  if (typeof response === "number") return pinned.judgeRefusal(response);
  return { etag: response.CopyPartResult?.ETag, content: span ? slice(pinned.content, span) : pinned.content };
}

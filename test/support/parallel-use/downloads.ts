import assert from "node:assert/strict";
import type { Readable } from "node:stream";
import { GetObjectCommand, HeadObjectCommand } from "@aws-sdk/client-s3";
import { type Client, orStatus } from "./client.ts";
import { expectBody, type Span, sizeOf, slice } from "./content.ts";
import type { Read } from "./judge.ts";
import type { SharedObject } from "./shared-object.ts";
import { chooseSpan } from "./sizes.ts";
import type { Outcome } from "./tally.ts";

export const LABEL_HEADER = "x-cask-meta-label";

export function rangeHeader({ start, end }: Span): string {
  return `bytes=${start}-${end - 1}`;
}

/** The outcome of a 404. Throws if the object must exist. */
export function absent(read: Read): Outcome {
  read.expectAbsent();
  return "absent";
}

/** Returns the current version, or null. It reads no data, so caches stay cold. */
export async function head({ s3 }: Client, object: SharedObject) {
  const read = object.judge.beginRead();
  const response = await orStatus(s3.send(new HeadObjectCommand(object.access)), 404);
  if (response === 404) {
    read.expectAbsent();
    return null;
  }
  const label = response.Metadata?.["label"] as string;
  const content = read.expectLabel(label);
  assert.equal(response.ContentLength, sizeOf(content));
  return { label, content, etag: response.ETag, versionId: response.VersionId };
}

/** With `fraction`, the client disconnects after that part of the body. */
export async function get({ s3 }: Client, object: SharedObject, fraction?: number): Promise<Outcome> {
  const read = object.judge.beginRead();
  const response = await orStatus(s3.send(new GetObjectCommand(object.access)), 404);
  if (response === 404) return absent(read);
  const content = read.expectLabel(response.Metadata?.["label"]);
  await expectBody(response.Body as Readable, content, fraction && fraction * sizeOf(content));
  return "ok";
}

export async function getRange(client: Client, object: SharedObject): Promise<Outcome> {
  const known = await head(client, object);
  if (!known) return "absent";
  if (sizeOf(known.content) === 0) return "skipped";
  const span = chooseSpan(client.choices, sizeOf(known.content));
  const read = object.judge.beginRead();
  const command = new GetObjectCommand({ ...object.access, Range: rangeHeader(span) });
  const response = await orStatus(client.s3.send(command), 404, 416);
  if (response === 404) return absent(read);
  if (response === 416) {
    read.expectOtherThan(known.label);
    return "conflict";
  }
  await expectBody(response.Body as Readable, slice(read.expectLabel(response.Metadata?.["label"]), span));
  return "ok";
}

/** Old versions have often left the cache. */
export async function getVersion({ s3, choices }: Client, object: SharedObject): Promise<Outcome> {
  if (object.versions.length === 0) return "skipped";
  const { id, label } = choices.pick(object.versions);
  const response = await s3.send(new GetObjectCommand({ ...object.access, VersionId: id }));
  await expectBody(response.Body as Readable, object.judge.contentOf(label));
  return "ok";
}

export async function getOverHttp(client: Client, object: SharedObject): Promise<Outcome> {
  const read = object.judge.beginRead();
  const response = await orStatus(client.api(object.path), 404);
  if (response === 404) return absent(read);
  await expectBody(response, read.expectLabel(response.headers[LABEL_HEADER] as string));
  return "ok";
}

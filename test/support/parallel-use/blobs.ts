/** Blobs that are stored by their hash: `POST /` and `GET /file/<key>/`. */
import assert from "node:assert/strict";
import { keyOfBytes } from "../../../src/core/key.ts";
import type { Client, StoredBlob } from "./client.ts";
import { expectBody, sizeOf, slice } from "./content.ts";
import { rangeHeader } from "./downloads.ts";
import { chooseSpan } from "./sizes.ts";
import type { Outcome } from "./tally.ts";

const BOUNDARY = "boundary-of-the-form";
const FORM_HEAD = Buffer.from(`--${BOUNDARY}\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\n`);
const FORM_TAIL = Buffer.from(`\r\n--${BOUNDARY}--\r\n`);

export async function postBlob(client: Client): Promise<Outcome> {
  const { choices, workspace } = client;
  const repeated = choices.oneIn(5) ? workspace.blobs.at(-1) : undefined;
  const content = repeated?.content ?? client.newContent();
  const bytes = Buffer.concat(content);
  const isForm = choices.oneIn(2);
  const { key } = await client.json<{ key: string }>("/", {
    method: "POST",
    headers: { "content-type": isForm ? `multipart/form-data; boundary=${BOUNDARY}` : "application/octet-stream" },
    body: isForm ? Buffer.concat([FORM_HEAD, bytes, FORM_TAIL]) : bytes,
  });
  assert.equal(key, keyOfBytes(bytes));
  if (!repeated) workspace.blobs.push({ hash: key, content });
  return "ok";
}

/** Prefers the newest blobs, so that readers meet. */
export async function getBlob(client: Client): Promise<Outcome> {
  const { choices, workspace } = client;
  if (workspace.blobs.length === 0) return "skipped";
  const blob = choices.pick(choices.oneIn(4) ? workspace.blobs : workspace.blobs.slice(-2));
  if (sizeOf(blob.content) === 0 || !choices.oneIn(3)) return readBlob(client, blob);
  const span = chooseSpan(choices, sizeOf(blob.content));
  const response = await client.api(`/file/${blob.hash}/`, { headers: { range: rangeHeader(span) } });
  await expectBody(response, slice(blob.content, span));
  return "ok";
}

export async function readBlob(client: Client, { hash, content }: StoredBlob): Promise<Outcome> {
  await expectBody(await client.api(`/file/${hash}/`), content);
  return "ok";
}

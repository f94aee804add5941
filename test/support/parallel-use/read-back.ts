/** Reads every version of an object once the writes have ended, including overwritten and deleted ones. */
import assert from "node:assert/strict";
import type { Readable } from "node:stream";
import { GetObjectCommand } from "@aws-sdk/client-s3";
import type { Client } from "./client.ts";
import { expectBody } from "./content.ts";
import { LABEL_HEADER } from "./downloads.ts";
import { type SharedObject, VERSIONED } from "./shared-object.ts";
import { expectTag } from "./tags.ts";

interface Page {
  readonly files: readonly { readonly version_id: string; readonly deleted?: true }[];
  readonly next: string | null;
  readonly next_version?: string;
}

/** Leaves out delete markers. */
export async function listVersionIds(client: Client, { bucket, key }: SharedObject): Promise<string[]> {
  const ids: string[] = [];
  let cursor = "";
  for (;;) {
    const page = await client.json<Page>(`/files/${bucket}/?versions&prefix=${key}${cursor}`);
    ids.push(...page.files.filter(({ deleted }) => !deleted).map((file) => file.version_id));
    if (page.next === null) return ids;
    cursor = `&after=${page.next}&after_version=${page.next_version ?? ""}`;
  }
}

/**
 * Only S3 takes a customer-provided key, and without versioning it reads only the current version. Such versions are
 * restored first, so they must be read one at a time.
 */
export function needsRestore({ bucket, encryption }: SharedObject): boolean {
  return bucket !== VERSIONED && encryption === "SSE-C";
}

/** Returns the label of the version. */
export async function readVersion(client: Client, object: SharedObject, id: string): Promise<string> {
  const { label, body } = await openVersion(client, object, id);
  await expectBody(body, object.judge.contentOf(label));
  const acknowledged = object.versions.find((version) => version.id === id);
  if (acknowledged) assert.equal(label, acknowledged.label);
  await expectTag(client, object, id);
  return label;
}

async function openVersion(client: Client, object: SharedObject, id: string) {
  if (object.bucket === VERSIONED) return openThroughS3(client, object, id);
  if (needsRestore(object)) {
    await client.json(`${object.path}?restore=${id}`, { method: "POST" });
    return openThroughS3(client, object);
  }
  const response = await client.api(`${object.path}?version_id=${id}`);
  return { label: response.headers[LABEL_HEADER] as string, body: response };
}

async function openThroughS3({ s3 }: Client, object: SharedObject, VersionId?: string) {
  const { Metadata, Body } = await s3.send(new GetObjectCommand({ ...object.access, VersionId }));
  return { label: Metadata?.["label"] as string, body: Body as Readable };
}

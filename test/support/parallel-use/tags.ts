import assert from "node:assert/strict";
import { GetObjectTaggingCommand, PutObjectTaggingCommand } from "@aws-sdk/client-s3";
import { type Client, orStatus } from "./client.ts";
import { absent } from "./downloads.ts";
import { Register } from "./register.ts";
import { type SharedObject, VERSIONED } from "./shared-object.ts";
import type { Outcome } from "./tally.ts";

export async function tag(client: Client, object: SharedObject): Promise<Outcome> {
  const { tagValues } = client.workspace;
  const value = String(tagValues.size);
  tagValues.add(value);
  return object.bucket === VERSIONED ? tagVersion(client, object, value) : tagCurrent(client, object, value);
}

function putTag({ s3 }: Client, object: SharedObject, Value: string, VersionId?: string) {
  const Tagging = { TagSet: [{ Key: "tag", Value }] };
  return s3.send(new PutObjectTaggingCommand({ ...object.address, VersionId, Tagging }));
}

async function getTag({ s3 }: Client, object: SharedObject, VersionId?: string): Promise<string | undefined> {
  const { TagSet } = await s3.send(new GetObjectTaggingCommand({ ...object.address, VersionId }));
  return TagSet?.[0]?.Value;
}

/** An overwrite may remove the tag or bring that of another object, so any value that a client has sent is accepted. */
async function tagCurrent(client: Client, object: SharedObject, value: string): Promise<Outcome> {
  const read = object.judge.beginRead();
  if ((await orStatus(putTag(client, object, value), 404)) === 404) return absent(read);
  const found = await orStatus(getTag(client, object), 404);
  if (found === 404) return absent(read);
  assert(found === undefined || client.workspace.tagValues.has(found), `no client has sent the tag ${found}`);
  return "ok";
}

async function tagVersion(client: Client, object: SharedObject, value: string): Promise<Outcome> {
  const version = object.versions.at(-1);
  if (!version) return "skipped";
  const register = object.tags.get(version.id) ?? new Register<string | undefined>(undefined);
  object.tags.set(version.id, register);
  const write = register.beginWrite(value);
  await putTag(client, object, value, version.id);
  write.acknowledge();
  await expectTag(client, object, version.id);
  return "ok";
}

/** Does nothing for a version that no client has tagged. */
export async function expectTag(client: Client, object: SharedObject, versionId: string): Promise<void> {
  const possible = object.tags.get(versionId)?.beginRead();
  if (!possible) return;
  const found = await getTag(client, object, versionId);
  assert(possible().includes(found), `version ${versionId} has the tag ${found}; expected one of ${possible()}`);
}

import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import { type Client, orStatus } from "./client.ts";
import type { SharedObject } from "./shared-object.ts";
import type { Outcome } from "./tally.ts";
import { remove } from "./uploads.ts";

const ROLLBACK_MAX_MS = 3_000;

interface Change {
  readonly change: "deleted" | "replaced" | "added" | "unknown";
  readonly version_id: string;
  readonly current_etag: string | null;
  readonly sha1?: string;
}

/** Deletes first, because an object that twenty clients write is seldom absent. */
export async function undelete(client: Client, object: SharedObject): Promise<Outcome> {
  await remove(client, object);
  const write = object.judge.beginRestore();
  const response = await orStatus(client.json(`${object.path}?undelete`, { method: "POST" }), 404, 412);
  if (typeof response === "number") {
    write.refuse();
    return "conflict";
  }
  write.acknowledge();
  return "ok";
}

/** Sends the requests of `cask rollback` itself, because the client library would hide a 5xx by retrying. */
export async function rollback(client: Client, object: SharedObject): Promise<Outcome> {
  const time = new Date(Date.now() - client.choices.below(ROLLBACK_MAX_MS)).toISOString();
  const listing = `/files/${object.bucket}/?changes&as_of=${time}&prefix=${object.key}`;
  const [entry] = (await client.json<{ files: Change[] }>(listing)).files;
  if (!entry || entry.change === "unknown") return "skipped";
  const condition = entry.current_etag === null ? { "if-none-match": "*" } : { "if-match": `"${entry.current_etag}"` };
  // Under this traffic the condition mostly fails. Restoring a chosen version has none.
  const headers = client.choices.oneIn(2) ? condition : {};
  const isDeletion = entry.change === "added";
  const write = isDeletion ? object.judge.beginDelete() : object.judge.beginRestore();
  const response = isDeletion
    ? await orStatus(client.api(object.path, { method: "DELETE", headers }), 404, 412)
    : await orStatus(client.api(`${object.path}?restore=${entry.version_id}`, { method: "POST", headers }), 412);
  if (typeof response === "number") {
    write.refuse();
    return "conflict";
  }
  write.acknowledge();
  const body = await text(response);
  // Multipart objects have no hash, and that of an SSE-C object is hidden.
  if (!isDeletion && entry.sha1 && object.encryption !== "SSE-C") assert.equal(JSON.parse(body).sha1, entry.sha1);
  return "ok";
}

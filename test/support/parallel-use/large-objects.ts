import type { Client } from "./client.ts";
import { copy } from "./copies.ts";
import { disconnectDownload } from "./disconnects.ts";
import { get, getRange } from "./downloads.ts";
import { partCopy } from "./multipart.ts";
import type { SharedObject } from "./shared-object.ts";
import type { Outcome } from "./tally.ts";
import { put } from "./uploads.ts";

/** Uploads an object, which several clients then use at once. It stays out of the mix, whose copies would multiply it. */
export async function useLargeObject(
  clients: readonly Client[],
  object: SharedObject,
  sizeBytes: number,
): Promise<Outcome> {
  const uploader = clients[0] as Client;
  const { choices, workspace } = uploader;
  const anyClient = () => choices.pick(clients);
  await put(uploader, object, workspace.pool.make(sizeBytes, choices));
  await Promise.all([
    get(anyClient(), object),
    getRange(anyClient(), object),
    disconnectDownload(anyClient(), object),
    choices.oneIn(2) ? copy(anyClient(), object, { to: object }) : partCopy(anyClient(), object, object),
  ]);
  return "ok";
}

/** Reads the stored bytes of objects from the cluster. For an encrypted object, they are its ciphertext. */

import { createHash } from "node:crypto";
import { pathTo } from "../../api/schemas/routes.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import type { NodeRequest } from "../../client/node-requests.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { MIB } from "../../core/limits.ts";
import type { ObjectDetails, ObjectPart } from "../../model/metadata/object-version.ts";
import { isMultipart } from "./lines.ts";
import { plainFetch } from "./streams/plain-fetch.ts";
import { resumed } from "./streams/resumed.ts";
import { untilAborted } from "./streams/until-aborted.ts";

/** A part up to this size stays in memory between its hashing and its upload. A larger one is read twice. */
const HELD_MAX_BYTES = 8 * MIB;

export interface HashedPart {
  readonly sha256: string;
  /** May be called once. */
  readonly read: () => Promise<AsyncIterable<Uint8Array>>;
}

/** Reads a part for its SHA-256. Rejects with CORRUPT unless the bytes have the SHA-1 of their upload. */
export async function hashPart(
  { cask, signal }: { readonly cask: Cask; readonly signal?: AbortSignal | undefined },
  details: ObjectDetails,
  part: ObjectPart,
): Promise<HashedPart> {
  const uploadedSha1 = isMultipart(details) ? await fetchSha1(cask, part) : details.sha1;
  const sha1 = createHash("sha1");
  const sha256 = createHash("sha256");
  const held: Uint8Array[] | null = part.sizeBytes <= HELD_MAX_BYTES ? [] : null;
  for await (const chunk of untilAborted(await readPart(cask, part), signal)) {
    sha1.update(chunk);
    sha256.update(chunk);
    held?.push(chunk);
  }
  if (sha1.digest("hex") !== uploadedSha1) throw new CaskError("CORRUPT", `${part.key} is damaged: its hash is wrong`);
  return { sha256: sha256.digest("hex"), read: async () => (held ? streamOf(held) : readPart(cask, part)) };
}

export async function readPart(cask: Cask, part: ObjectPart): Promise<AsyncIterable<Uint8Array>> {
  const request = (range: Pick<NodeRequest, "headers">) =>
    cask.requests.send(pathOf(part), { ...range, fetch: plainFetch });
  return resumedDownload(part.key, await request({}), request);
}

/** Reads a response, and requests the rest if it breaks. Throws NOT_FOUND if there is none. */
export function resumedDownload(
  key: Key,
  first: Response | null,
  request: (range: Pick<NodeRequest, "headers">) => Promise<Response | null>,
): AsyncIterable<Uint8Array> {
  const chunksOf = (response: Response | null) => {
    if (!response) throw new CaskError("NOT_FOUND", `no node has ${key}`);
    return bodyOf(response);
  };
  const reopen = async (offset: number) =>
    chunksOf(await request(offset === 0 ? {} : { headers: { range: `bytes=${offset}-` } }));
  const failed = (error: unknown) =>
    new CaskError("DONT_KNOW", `its download failed each time: ${messageOf(error)}`, error);
  return resumed(chunksOf(first), reopen, failed);
}

async function fetchSha1(cask: Cask, part: ObjectPart): Promise<string> {
  const response = await cask.requests.send(pathOf(part), { method: "HEAD" });
  const sha1 = response?.headers.get("x-content-sha1");
  if (sha1) return sha1;
  throw new CaskError("NOT_FOUND", `no node has ${part.key}`);
}

function pathOf({ key, sizeBytes, blobBytes }: ObjectPart): string {
  return `${pathTo("backup-content", key)}?size=${sizeBytes}&blob=${blobBytes}`;
}

async function* bodyOf({ body }: Response): AsyncGenerator<Uint8Array> {
  if (body) yield* body as unknown as AsyncIterable<Uint8Array>;
}

async function* streamOf(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks;
}

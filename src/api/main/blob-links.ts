import type { IncomingMessage, ServerResponse } from "node:http";
import { pathOfBlob } from "../../client/blob-path.ts";
import type { Key } from "../../core/key.ts";
import { queryIn, READING_BLOBS } from "../access/route-questions.ts";
import { assertKnown, closeSignal, sendJson } from "../http/transfer/responses.ts";
import type { SharedLink } from "../schemas/files.ts";
import type { BlobContext } from "../serving/blob-context.ts";
import type { BaseContext } from "../serving/context.ts";
import { keyIn } from "../serving/handlers.ts";
import { publicContent } from "./blobs/public-content.ts";
import { checkLink, endOfLink, reliesOnLink } from "./share-links.ts";

/** `GET /share/<key>/?for=7d&name=photo.png`. The name is not signed, because it only chooses among harmless types. */
export async function shareBlob(context: BlobContext & BaseContext, req: IncomingMessage, res: ServerResponse) {
  const blob = keyIn(req);
  const { access } = context;
  const query = queryIn(req);
  assertKnown("parameter", query.keys(), ["for", "name"]);
  const accessKey = access.keyFor(req);
  const until = endOfLink(context, accessKey, query);
  const path = pathOfBlob(blob, query.get("name") ?? "");
  await publicContent(context, blob).size(closeSignal(res)); // rejects as a download would
  if (!accessKey || access.mayEverybody(req, READING_BLOBS)) {
    return sendJson(res, 200, { path, expires: null } satisfies SharedLink);
  }
  const signature = access.sign(accessKey, signedText(blob, `${until}`));
  const signed = new URLSearchParams({ by: accessKey.name, until: `${until}`, signature });
  const expires = new Date(1_000 * until).toISOString();
  sendJson(res, 200, { path: `${path}?${signed}`, expires } satisfies SharedLink);
}

/** Admits a refused request for `/file/<key>/` if it is a download with a valid link. Otherwise throws. */
export function admitByLink(context: BaseContext, req: IncomingMessage, refusal: unknown): void {
  const query = queryIn(req);
  const isDownload = req.method === "GET" || req.method === "HEAD";
  if (!isDownload || !reliesOnLink(query, refusal)) throw refusal;
  const blob = keyIn(req);
  checkLink(context, req, query, { question: READING_BLOBS, signedText: (until) => signedText(blob, until) });
}

function signedText(blob: Key, until: string): string {
  return JSON.stringify(["cask blob link", blob, until]);
}

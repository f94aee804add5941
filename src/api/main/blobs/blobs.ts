import type { IncomingMessage, ServerResponse } from "node:http";
import { basename } from "node:path";
import { create as contentDisposition } from "content-disposition";
import type { Key } from "../../../core/key.ts";
import { type PutResult, tooFewReplicas } from "../../../dht/blobs/put.ts";
import { closeSignal, RETRY_AFTER_SECONDS, STATUS_OF_CODE, sendJson } from "../../http/transfer/responses.ts";
import { BLOB_HEADERS, serveBlob } from "../../http/transfer/serve-content.ts";
import { LINK_HEADERS, privateCacheControl } from "../../http/transfer/shared-caches.ts";
import type { BlobContext } from "../../serving/blob-context.ts";
import { findReplicas, store } from "../../serving/blobs.ts";
import { type Handlers, keyIn } from "../../serving/handlers.ts";
import { typeFromBlobPath } from "./go-paths.ts";
import { publicContent } from "./public-content.ts";

const PRIVATE_BLOB_HEADERS = { "cache-control": privateCacheControl(BLOB_HEADERS["cache-control"]) };

/** What clients ask of blobs. The caller has authorized the request. */
export function blobRoutes(context: BlobContext): Handlers {
  return {
    "POST /": (req, res) => putBlob(context, req, res),
    "PUT /file/<key>/": async (req, res) => putBlob(context, req, res, keyIn(req)),
    "GET /file/<key>/": async (req, res) => getBlob(context, req, res, keyIn(req), { headers: headersFor(req) }),
    "GET /file/<key>/copies/": async (req, res) => {
      sendJson(res, 200, await findReplicas(context, keyIn(req), closeSignal(res)));
    },
  };
}

/** The headers that follow from the query of a download. */
function headersFor({ url = "" }: IncomingMessage): Record<string, string> {
  if (!url.includes("?")) return {};
  const query = new URLSearchParams(url.slice(url.indexOf("?")));
  const filename = query.get("filename");
  return {
    ...(filename && { "content-disposition": contentDisposition(basename(filename)) }),
    ...(query.has("signature") && LINK_HEADERS),
  };
}

/** Answers GET and HEAD for a blob. */
export function getBlob(
  context: BlobContext,
  req: IncomingMessage,
  res: ServerResponse,
  key: Key,
  { isInternal = false, isBackup = false, headers = {} } = {},
): Promise<void> {
  const isRange = req.method === "GET" && req.headers.range !== undefined;
  const isPublic = context.rules.isPublic(req);
  const type = typeFromBlobPath(req);
  const own = type ? { "content-type": type, ...headers } : headers;
  return serveBlob(req, res, {
    key,
    content: publicContent(context, key, { isRange, isBackup }),
    isInternal,
    headers: isPublic ? own : { ...PRIVATE_BLOB_HEADERS, ...own },
    stallMs: context.writeTimeoutMs,
  });
}

/** Stores the body as a blob. `key` is the hash that it must have, if the path gives one. */
export async function putBlob(
  context: BlobContext,
  req: IncomingMessage,
  res: ServerResponse,
  key?: Key,
  options?: { readonly isRestored: boolean },
): Promise<void> {
  answerStored(req, res, await store(context, req, res, key, options));
}

/** Responds with Go Cask's `key` and `success`, and the number of replicas. */
function answerStored(req: IncomingMessage, res: ServerResponse, result: PutResult): void {
  const { key, success, wanted, isNew } = result;
  const copies = result.copies.length;
  if (success) {
    sendJson(res, req.method === "PUT" && isNew ? 201 : 200, { key, success, copies, wanted });
    return;
  }
  const { code, message } = tooFewReplicas(result);
  const error = { code, message, failures: result.failures };
  res.setHeader("retry-after", RETRY_AFTER_SECONDS);
  sendJson(res, STATUS_OF_CODE[code], { key, success, copies, wanted, error });
}

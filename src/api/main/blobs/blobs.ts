import type { IncomingMessage, ServerResponse } from "node:http";
import { type Request, type Response, Router } from "express";
import { type Key, parseKey } from "../../../core/key.ts";
import { type PutResult, tooFewReplicas } from "../../../dht/blobs/put.ts";
import { RETRY_AFTER_SECONDS, STATUS_OF_CODE, sendJson } from "../../http/transfer/responses.ts";
import { BLOB_HEADERS, closeSignal, serveBlob } from "../../http/transfer/serve-content.ts";
import { privateCacheControl } from "../../http/transfer/shared-caches.ts";
import type { BlobDeletionAnswer } from "../../schemas/purge.ts";
import { expressPath } from "../../schemas/routes.ts";
import { authorize } from "../../serving/authorize.ts";
import { findReplicas, store } from "../../serving/blobs.ts";
import type { BlobContext } from "../../serving/context.ts";
import { LINK_HEADERS } from "../share-links.ts";
import { typeFromBlobPath } from "./go-paths.ts";
import { publicContent, READING_BLOBS } from "./public-content.ts";
import { shareBlob } from "./share.ts";

const PRIVATE_BLOB_HEADERS = { "cache-control": privateCacheControl(BLOB_HEADERS["cache-control"]) };

export function publicRoutes(context: BlobContext): Router {
  const router = Router();
  router.post(expressPath("root"), (req, res) => putBlob(context, req, res));
  router.get(expressPath("copies"), (req, res) => copies(context, req, res));
  router.get(expressPath("file"), (req, res) => {
    const { filename, signature } = req.query;
    if (typeof filename === "string" && filename !== "") res.attachment(filename);
    const headers = signature === undefined ? {} : LINK_HEADERS;
    return getBlob(context, req, res, parseKey(String(req.params["key"])), { headers });
  });
  router.get(expressPath("share"), (req, res) => shareBlob(context, req, res, parseKey(String(req.params["key"]))));
  router.delete(expressPath("file"), (req, res) => deleteBlob(context, req, res));
  router.put(expressPath("file"), (req, res) => putBlob(context, req, res, parseKey(String(req.params["key"]))));
  return router;
}

/** Bans a standalone blob: no node keeps or accepts it any more. `?lift` allows it again. */
async function deleteBlob(context: BlobContext, req: Request, res: Response): Promise<void> {
  const key = parseKey(req.params["key"] as string);
  authorize(context, req, {});
  const isLifted = req.query["lift"] !== undefined;
  const { bans } = context.objects;
  const outcome = isLifted ? { nodes: await bans.allow(key) } : await bans.add(key, closeSignal(res));
  context.log.warn({ key }, `an operator ${isLifted ? "allowed" : "deleted"} ${key}`);
  sendJson(res, 200, { key, deleted: !isLifted, ...outcome } satisfies BlobDeletionAnswer);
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
  const isPublic = context.access.mayEverybody(req, READING_BLOBS);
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

async function copies(context: BlobContext, req: Request, res: Response): Promise<void> {
  sendJson(res, 200, await findReplicas(context, parseKey(req.params["key"] as string), closeSignal(res)));
}

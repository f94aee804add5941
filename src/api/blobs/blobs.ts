import type { IncomingMessage, ServerResponse } from "node:http";
import { type Request, type Response, Router } from "express";
import { type PutResult, tooFewReplicas } from "../../blobs/put.ts";
import { CaskError } from "../../core/errors.ts";
import { type Key, parseKey } from "../../core/key.ts";
import { RETRY_AFTER_SECONDS, STATUS_OF_CODE, sendJson } from "../../http/transfer/responses.ts";
import { BLOB_HEADERS, type Content, closeSignal, serveBlob } from "../../http/transfer/serve-content.ts";
import { privateCacheControl } from "../../http/transfer/shared-caches.ts";
import type { BlobDeletionAnswer } from "../../protocol/purge.ts";
import { expressPath } from "../../protocol/routes.ts";
import { endsWithFooter } from "../../replica/footer.ts";
import { closeOpened, type Opened } from "../../replica/opened.ts";
import { isSmall } from "../../replica/verify.ts";
import { authorize } from "../../serving/authorize.ts";
import { findReplicas, store } from "../../serving/blobs.ts";
import type { BlobContext } from "../../serving/context.ts";

const READING_BLOBS = { action: "cask:ReadBlob", bucket: null } as const;
const PRIVATE_BLOB_HEADERS = { "cache-control": privateCacheControl(BLOB_HEADERS["cache-control"]) };

export function publicRoutes(context: BlobContext): Router {
  const router = Router();
  router.post(expressPath("root"), (req, res) => putBlob(context, req, res));
  router.get(expressPath("copies"), (req, res) => copies(context, req, res));
  router.get(expressPath("file"), (req, res) => {
    const { filename } = req.query;
    if (typeof filename === "string" && filename !== "") res.attachment(filename);
    return getBlob(context, req, res, parseKey(String(req.params["key"])));
  });
  router.delete(expressPath("file"), (req, res) => deleteBlob(context, req, res));
  router.put(expressPath("file"), (req, res) => putBlob(context, req, res, parseKey(String(req.params["key"]))));
  return router;
}

/** Bans a standalone blob: no node keeps or accepts it any more. `?lift` allows it again. */
async function deleteBlob(context: BlobContext, req: Request, res: Response): Promise<void> {
  const key = parseKey(req.params["key"] as string);
  authorize(context, req, {});
  const isLifted = req.query["lift"] !== undefined;
  const { deletedBlobs } = context.objects;
  const outcome = isLifted ? { nodes: await deletedBlobs.allow(key) } : await deletedBlobs.add(key, closeSignal(res));
  context.log.warn({ key }, `an operator ${isLifted ? "allowed" : "deleted"} ${key}`);
  sendJson(res, 200, { key, deleted: !isLifted, ...outcome } satisfies BlobDeletionAnswer);
}

/** Answers GET and HEAD for a blob. */
export function getBlob(
  context: BlobContext,
  req: IncomingMessage,
  res: ServerResponse,
  key: Key,
  { isInternal = false, headers = {} } = {},
): Promise<void> {
  const isRange = req.method === "GET" && req.headers.range !== undefined;
  const isPublic = context.access.mayEverybody(req, READING_BLOBS);
  return serveBlob(req, res, {
    key,
    content: publicContent(context, key, isRange),
    isInternal,
    headers: isPublic ? headers : { ...PRIVATE_BLOB_HEADERS, ...headers },
    stallMs: context.writeTimeoutMs,
  });
}

/** Clients can't fetch blobs that belong to objects, or that were deleted by their hash. */
function publicContent({ get, objects }: BlobContext, key: Key, isRange: boolean): Content {
  return {
    getCached() {
      const opened = get.getCached(key);
      return opened && !endsWithFooter(opened.bytes) && !objects.deletedBlobs.mayHave(key) ? opened : null;
    },
    async open(signal) {
      await objects.deletedBlobs.assertAllowed(key);
      return refuseObjectData(key, await get.open(key, signal));
    },
    async openRange(sizeBytes, range, signal) {
      await objects.deletedBlobs.assertAllowed(key);
      return refuseObjectData(key, await get.openRange(key, sizeBytes, range, signal));
    },
    async size(signal) {
      await objects.deletedBlobs.assertAllowed(key);
      const sizeBytes = isRange ? await get.size(key, signal) : 0;
      if (!isSmall(sizeBytes)) return sizeBytes; // `openRange` refuses it
      const opened = await refuseObjectData(key, await get.open(key, signal));
      closeOpened(opened);
      return opened.sizeBytes;
    },
  };
}

async function refuseObjectData(key: Key, opened: Opened): Promise<Opened> {
  try {
    const belongsToObject = opened.kind === "stream" ? await opened.isOfFile?.() : endsWithFooter(opened.bytes);
    if (!belongsToObject) return opened;
    throw new CaskError("NOT_FOUND", `${key} is part of an object, which is read by its key`);
  } catch (error) {
    closeOpened(opened);
    throw error;
  }
}

/** Stores the body as a blob. `key` is the hash that it must have, if the path gives one. */
export async function putBlob(
  context: BlobContext,
  req: IncomingMessage,
  res: ServerResponse,
  key?: Key,
): Promise<void> {
  answerStored(req, res, await store(context, req, res, key));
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

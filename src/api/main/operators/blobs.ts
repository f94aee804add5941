import { type Request, type Response, Router } from "express";
import { CaskError } from "../../../core/errors.ts";
import { formatCount } from "../../../core/format.ts";
import { parseKey } from "../../../core/key.ts";
import { isAmount, type Json } from "../../../dht/peer/protocol.ts";
import { parseHasRequest } from "../../../dht/peer/repair-protocol.ts";
import { assertKnown, sendJson } from "../../http/transfer/responses.ts";
import { closeSignal } from "../../http/transfer/serve-content.ts";
import type { MissingBlobsAnswer } from "../../schemas/backup.ts";
import { expressPath } from "../../schemas/routes.ts";
import { authorize } from "../../serving/authorize.ts";
import type { OperatorContext } from "../../serving/context.ts";
import { limitIn } from "../objects/list-objects.ts";
import { operation } from "./operation.ts";

const PAGE_MAX_COUNT = 1_000;

/** These routes are for operators, because whoever knows a hash can fetch its blob. */
export function blobRoutes(context: OperatorContext): Router {
  const router = Router();
  router.get(expressPath("blobs"), (req, res) => listBlobs(context, req, res));
  router.post(expressPath("blobs-missing"), async (req, res) => {
    await answerMissingBlobs(context, await operation(context, req, res), res);
  });
  router.post(expressPath("clean-up"), async (req, res) => {
    await beginCleanUp(context, await operation(context, req, res), res);
  });
  router.post(expressPath("clean-up-delete"), async (req, res) => {
    await deleteUnused(context, await operation(context, req, res), res);
  });
  return router;
}

/** `POST /blobs/clean-up/` */
async function beginCleanUp({ cleanUp }: OperatorContext, given: Json, res: Response): Promise<void> {
  assertKnown("field", Object.keys(given), ["older_than_ms", "secret"]);
  const olderThanMs = given["older_than_ms"];
  if (!isAmount(olderThanMs)) throw new CaskError("BAD_REQUEST", "older_than_ms: expected a whole number, at least 0");
  sendJson(res, 200, { run: await cleanUp.begin(olderThanMs, closeSignal(res)) });
}

/** `POST /blobs/clean-up/delete/` */
async function deleteUnused({ cleanUp, log }: OperatorContext, given: Json, res: Response): Promise<void> {
  assertKnown("field", Object.keys(given), ["run", "keys", "dry_run", "secret"]);
  const isDryRun = given["dry_run"] ?? false;
  if (typeof isDryRun !== "boolean") throw new CaskError("BAD_REQUEST", "dry_run: expected true or false");
  const keys = parseHasRequest(given);
  const result = await cleanUp.deleteBatch(String(given["run"]), keys, { isDryRun, signal: closeSignal(res) });
  if (!isDryRun) log.info({}, `a clean-up deleted ${formatCount(result.deleted.length, "blob")}`);
  sendJson(res, 200, result);
}

/** `GET /blobs/?after=&limit=` */
async function listBlobs(context: OperatorContext, req: Request, res: Response): Promise<void> {
  authorize(context, req, {});
  assertKnown("parameter", Object.keys(req.query), ["after", "limit"]);
  const after = req.query["after"] ? parseKey(String(req.query["after"])) : undefined;
  const limit = limitIn(req.query["limit"]?.toString() ?? null, PAGE_MAX_COUNT);
  sendJson(res, 200, await context.blobListing.page(after, limit, closeSignal(res)));
}

/** `POST /blobs/missing/`: a backup names blobs of its last snapshot that no node has listed. */
export async function answerMissingBlobs({ lostBlobs }: OperatorContext, given: Json, res: Response): Promise<void> {
  assertKnown("field", Object.keys(given), ["keys", "accept_loss", "secret"]);
  const acceptsLoss = given["accept_loss"] === true;
  const { givenUp, collected } = await lostBlobs.report(parseHasRequest(given), acceptsLoss, closeSignal(res));
  sendJson(res, 200, { given_up: givenUp, collected } satisfies MissingBlobsAnswer);
}

import { type Request, type Response, Router } from "express";
import { CLEAN_UP_DEFAULTS } from "../../../client/clean-up.ts";
import { CaskError } from "../../../core/errors.ts";
import { parseKey } from "../../../core/key.ts";
import { DAY_MS } from "../../../core/limits.ts";
import { isAmount, type Json } from "../../../dht/peer/protocol.ts";
import { parseHasRequest } from "../../../dht/peer/repair-protocol.ts";
import { assertKnown, closeSignal, sendJson } from "../../http/transfer/responses.ts";
import type { MissingBlobsAnswer } from "../../schemas/backup.ts";
import type { BlobDeletionAnswer } from "../../schemas/purge.ts";
import { expressPath } from "../../schemas/routes.ts";
import { authorize } from "../../serving/authorize.ts";
import type { OperatorContext } from "../../serving/context.ts";
import { limitIn } from "../objects/list-objects.ts";
import { operation } from "./operation.ts";

const PAGE_MAX_COUNT = 1_000;
const DURATION_MAX_MS = 36_500 * DAY_MS;

/** These routes are for operators, because whoever knows a hash can fetch its blob. */
export function blobAdminRoutes(context: OperatorContext): Router {
  const router = Router();
  router.delete(expressPath("file"), (req, res) => deleteBlob(context, req, res));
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
  router.post(expressPath("clean-up-keep"), async (req, res) => {
    await keepListed(context, await operation(context, req, res), res);
  });
  return router;
}

/** `POST /blobs/clean-up/` */
async function beginCleanUp({ cleanUp, blobCounter }: OperatorContext, given: Json, res: Response): Promise<void> {
  assertKnown("field", Object.keys(given), ["older_than_ms", "up_to", "list", "secret"]);
  const olderThanMs = durationIn(given, "older_than_ms") ?? CLEAN_UP_DEFAULTS.olderThanMs;
  const { up_to: upTo = CLEAN_UP_DEFAULTS.upTo, list } = given;
  if (typeof upTo !== "number" || upTo < 0 || upTo > 1) {
    throw new CaskError("BAD_REQUEST", "up_to: expected a share from 0 to 1, such as 0.4");
  }
  if (list !== undefined && (typeof list !== "string" || list === "")) {
    throw new CaskError("BAD_REQUEST", "list: expected a text that identifies this export, and no other");
  }
  const signal = closeSignal(res);
  const stored = upTo < 1 ? await blobCounter.count(signal) : undefined;
  const limit = stored && { count: Math.floor(upTo * stored.count), bytes: Math.floor(upTo * stored.bytes) };
  sendJson(res, 200, { run: await cleanUp.begin({ olderThanMs, limit, list }, signal) });
}

/** `POST /blobs/clean-up/delete/` */
async function deleteUnused({ cleanUp }: OperatorContext, given: Json, res: Response): Promise<void> {
  assertKnown("field", Object.keys(given), ["run", "keys", "list_age_ms", "dry_run", "secret"]);
  const isDryRun = given["dry_run"] ?? false;
  if (typeof isDryRun !== "boolean") throw new CaskError("BAD_REQUEST", "dry_run: expected true or false");
  const options = { listAgeMs: durationIn(given, "list_age_ms") ?? 0, isDryRun, signal: closeSignal(res) };
  sendJson(res, 200, await cleanUp.deleteBatch(String(given["run"]), parseHasRequest(given), options));
}

/** `POST /blobs/clean-up/keep/` */
async function keepListed({ cleanUp }: OperatorContext, given: Json, res: Response): Promise<void> {
  assertKnown("field", Object.keys(given), ["keys", "secret"]);
  sendJson(res, 200, { has_marks: await cleanUp.keep(parseHasRequest(given)) });
}

function durationIn(given: Json, field: string): number | undefined {
  const ms = given[field];
  if (ms === undefined || (isAmount(ms) && ms <= DURATION_MAX_MS)) return ms;
  throw new CaskError("BAD_REQUEST", `${field}: expected a whole number, from 0 to the milliseconds of 100 years`);
}

/** `GET /blobs/?after=&limit=` */
async function listBlobs(context: OperatorContext, req: Request, res: Response): Promise<void> {
  authorize(context, req, {});
  assertKnown("parameter", Object.keys(req.query), ["after", "limit"]);
  const after = req.query["after"] ? parseKey(String(req.query["after"])) : undefined;
  const limit = limitIn(req.query["limit"]?.toString() ?? null, PAGE_MAX_COUNT);
  sendJson(res, 200, await context.blobListing.page(after, limit, closeSignal(res)));
}

/** `POST /backup/missing/`: a backup names blobs of its last snapshot that no node has listed. */
export async function answerMissingBlobs({ lostBlobs }: OperatorContext, given: Json, res: Response): Promise<void> {
  assertKnown("field", Object.keys(given), ["keys", "accept_loss", "secret"]);
  const acceptsLoss = given["accept_loss"] === true;
  const givenUp = await lostBlobs.report(parseHasRequest(given), acceptsLoss, closeSignal(res));
  sendJson(res, 200, { given_up: givenUp } satisfies MissingBlobsAnswer);
}

/** Bans a standalone blob: no node keeps or accepts it any more. `?lift` allows it again. */
async function deleteBlob(context: OperatorContext, req: Request, res: Response): Promise<void> {
  const key = parseKey(req.params["key"] as string);
  authorize(context, req, {});
  const isLifted = req.query["lift"] !== undefined;
  const { bans } = context.objects;
  const outcome = isLifted ? { nodes: await bans.allow(key) } : await bans.add(key, closeSignal(res));
  context.log.warn({ key }, `an operator ${isLifted ? "allowed" : "deleted"} ${key}`);
  sendJson(res, 200, { key, deleted: !isLifted, ...outcome } satisfies BlobDeletionAnswer);
}

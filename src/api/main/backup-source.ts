import type { RequestListener } from "node:http";
import express, { type NextFunction, type Request, type Response } from "express";
import { CaskError } from "../../core/errors.ts";
import { isEqualSecret } from "../access/secret-check.ts";
import { closeSignal, sendError, sendJson, sendLines } from "../http/transfer/responses.ts";
import { expressPath } from "../schemas/routes.ts";
import type { MainPortContexts } from "../serving/context.ts";
import { clusterState, noteState, sendContent, sendListing } from "./operators/backup.ts";
import { answerMissingBlobs } from "./operators/blobs.ts";
import { lostLines } from "./operators/lost-objects.ts";
import { fields } from "./operators/operation.ts";

/** The backup limits its own transfers. With a slow target, it would otherwise keep clients waiting for memory. */
const INTERNAL = { isInternal: true };

/**
 * Answers the node's own backup process, which presents `token`. The main port would not do: it may have no credentials
 * for operators, or a certificate for another name. No route here changes an object.
 */
export function backupSourceHandler({ operators, blobs }: MainPortContexts, token: string): RequestListener {
  const app = express();
  app.use((req, _res, next) => {
    if (!isEqualSecret(req.headers.authorization ?? "", `Bearer ${token}`)) {
      throw new CaskError("FORBIDDEN", "this port is only for the backup process of this node");
    }
    next();
  });
  app.get(expressPath("backup"), (req, res) => sendListing(operators, req, res));
  app.get(expressPath("backup-content"), (req, res) => sendContent(blobs, req, res, INTERNAL));
  app.get(expressPath("backup-state"), async (req, res) => {
    sendJson(res, 200, await clusterState(operators, req.query));
  });
  app.post(expressPath("backup-state"), async (req, res) => {
    sendJson(res, 200, await noteState(operators, await fields(operators, req), req.query));
  });
  app.post(expressPath("blobs-missing"), async (req, res) => {
    await answerMissingBlobs(operators, await fields(operators, req), res);
  });
  app.get(expressPath("files-lost"), (_req, res) => sendLines(res, lostLines(operators, closeSignal(res))));
  app.use((error: unknown, req: Request, res: Response, _next: NextFunction) => {
    sendError(req, res, error, operators);
  });
  return app;
}

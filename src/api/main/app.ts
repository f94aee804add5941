import express, { type Express, type NextFunction, type Request, type Response } from "express";
import { CaskError } from "../../core/errors.ts";
import { answerError, pageRoutes } from "../console/routes.ts";
import { expressPath } from "../schemas/routes.ts";
import type { MainPortContexts } from "../serving/context.ts";
import { shareBlob } from "./blob-links.ts";
import { backupRoutes } from "./operators/backup.ts";
import { adminRoutes } from "./operators/routes.ts";

/** Creates the app for operators and browsers. It gets the requests that `request-handler.ts` has no handler for. */
export function createApp({ blobs, operators, pages }: MainPortContexts): Express {
  const app = express();
  app.disable("x-powered-by");
  app.disable("etag"); // blob responses set their own, made from the key
  app.use(adminRoutes(operators), backupRoutes(operators, blobs), pageRoutes(pages));
  app.get(expressPath("share"), (req, res) => shareBlob(blobs, req, res));
  app.get("/favicon.ico", (_req, res) => void res.status(204).end());
  app.use(refuse);
  app.use((error: unknown, req: Request, res: Response, _next: NextFunction) => {
    answerError(pages, req, res, malformedUrl(error));
  });
  return app;
}

/** express throws URIError for a path with invalid percent-encoding. */
function malformedUrl(error: unknown): unknown {
  const isMalformed = typeof error === "object" && error !== null && "status" in error && error.status === 400;
  return isMalformed ? new CaskError("BAD_REQUEST", "the path has invalid percent-encoding", error) : error;
}

function refuse({ method, path }: Request): never {
  throw new CaskError("NO_ROUTE", `no route for ${method} ${path.slice(0, 100)}; /openapi.json lists them`);
}

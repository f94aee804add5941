import type { RequestListener } from "node:http";
import { type ErrorAnswerOptions, sendError } from "../../../src/api/http/transfer/responses.ts";
import { pathOf, routeAt } from "../../../src/api/schemas/routes.ts";
import { type Handlers, handlerFor } from "../../../src/api/serving/handlers.ts";
import { CaskError } from "../../../src/core/errors.ts";

/** Serves these handlers without the rest of the main port, and so without its access control. */
export function listenerOf(handlers: Handlers, options: ErrorAnswerOptions): RequestListener {
  return (req, res) => {
    const route = routeAt(pathOf(req));
    const handler = route && handlerFor(handlers, route, req);
    const answering = handler?.(req, res) ?? Promise.reject(new CaskError("NO_ROUTE", `no route for ${req.url}`));
    answering.catch((error: unknown) => sendError(req, res, error, options));
  };
}

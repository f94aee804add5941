/**
 * The routes for blobs and for other nodes bypass express, which would take most of the time of a small response. Their
 * handlers are in plain tables.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { type Key, parseKey } from "../../core/key.ts";
import { decodePath, pathOf, type Route } from "../schemas/routes.ts";

export type Handler = (req: IncomingMessage, res: ServerResponse) => Promise<void>;

/** By method and path, as the table of routes spells it: "GET /file/<key>/". A handler for GET also answers HEAD. */
export type Handlers = Readonly<Record<string, Handler>>;

/** `route` is the one that matches the request's path. */
export function handlerFor(handlers: Handlers, route: Route, req: IncomingMessage): Handler | undefined {
  const method = req.method === "HEAD" ? "GET" : req.method;
  // A row with several paths has no parameters in them, but the last slash is optional.
  const path = route.at.length === 1 ? route.at[0] : route.at.find((each) => each.startsWith(pathOf(req)));
  return handlers[`${method} ${path}`];
}

/** Returns the hash in a path such as `/file/<key>/`. Throws BAD_KEY or BAD_REQUEST. */
export function keyIn(req: IncomingMessage): Key {
  const [, , segment = ""] = pathOf(req).split("/");
  return parseKey(decodePath(segment));
}

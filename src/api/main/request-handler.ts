import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import { unescape as decoded } from "node:querystring";
import { ANONYMOUS } from "../../core/access-key.ts";
import { CaskError } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { HEADER, PATH } from "../../dht/peer/protocol.ts";
import { mayBeEndangered } from "../../dht/replica/blob-fates.ts";
import { closeOpened, type OpenedWhole } from "../../dht/replica/opened.ts";
import { pageOfPurpose, redirect, sendLinkRefusal, sendRefusal } from "../console/routes.ts";
import type { ServerOptions } from "../http/server/server.ts";
import { type FastPathSource, FETCH } from "../http/transfer/fast-path.ts";
import { noteWork, openAccount, type Sender } from "../http/transfer/request-memory.ts";
import { wantsPage } from "../http/transfer/responses.ts";
import {
  CLIENT_ROUTES,
  FILES_PATH,
  methodsOf,
  needOf,
  pathOf,
  pathTo,
  type Route,
  routeAt,
} from "../schemas/routes.ts";
import type { BlobContext } from "../serving/blob-context.ts";
import type { BaseContext, ConsoleContext, MainPortContexts } from "../serving/context.ts";
import { type Handlers, handlerFor } from "../serving/handlers.ts";
import { countUpload, measure } from "../serving/measure.ts";
import { createApp } from "./app.ts";
import { admitByLink } from "./blob-links.ts";
import { blobRoutes } from "./blobs/blobs.ts";
import { canonicalizeBlobPath } from "./blobs/go-paths.ts";
import { mayServeAtOnce } from "./blobs/public-content.ts";
import { replicaRoutes } from "./nodes/routes.ts";
import { answerCache, cacheError } from "./objects/cache.ts";
import { memberRoutes } from "./objects/member-routes.ts";
import { answerObjects, answerPublic } from "./objects/objects.ts";

/**
 * Finds the route of each request on the main port, and authorizes it. Blobs, objects and other nodes have handlers of
 * their own, and express serves the rest. `answersInstead` may take a request that has no such handler.
 */
export function createRequestHandler(
  contexts: MainPortContexts,
  answersInstead: Interceptor = () => false,
): RequestListener {
  const { files: context } = contexts;
  const handlers = { ...blobRoutes(contexts.blobs), ...replicaRoutes(contexts.peers), ...memberRoutes(contexts.peers) };
  const port = { contexts, handlers, answersInstead, app: createApp(contexts) };
  return (req, res) => {
    if (req.method === "GET" || req.method === "HEAD") canonicalizeBlobPath(req);
    const preparing = prepare(context, req);
    if (!preparing) return handle(port, req, res);
    const handleIfConnected = (doubt?: unknown) => {
      if (!req.destroyed) handle(port, req, res, doubt);
    };
    preparing
      .then(() => handleIfConnected(), handleIfConnected)
      .catch((error: unknown) => sendRefusal(context, res, error));
  };
}

/** Returns whether it has answered the request. */
type Interceptor = (req: IncomingMessage, res: ServerResponse) => boolean;

interface MainPort {
  readonly contexts: MainPortContexts;
  readonly handlers: Handlers;
  readonly answersInstead: Interceptor;
  readonly app: RequestListener;
}

/** A request whose route has been looked up. */
interface Routed {
  readonly req: IncomingMessage;
  readonly res: ServerResponse;
  readonly found: Route | undefined;
  readonly route: Route["name"] | "other";
  readonly fail: (error: unknown) => void;
}

/**
 * Brings the access settings of the request's bucket up to date. Returns undefined if the request need not wait for
 * that.
 */
function prepare(context: MainPortContexts["files"], req: IncomingMessage): Promise<unknown> | undefined {
  const [, bucket, name] = (req.url?.startsWith("/files/") && FILES_PATH.exec(pathOf(req))) || [];
  if (!bucket || req.method === "OPTIONS") return undefined;
  const isUpload = Boolean(name) && (req.method === "PUT" || req.method === "POST");
  const preparing = context.access.prepare(decoded(bucket));
  if (!preparing) return undefined;
  return isUpload ? countUpload(context, preparing, () => null) : preparing;
}

/** `doubt` is the error if `prepare` has failed. */
function handle(port: MainPort, req: IncomingMessage, res: ServerResponse, doubt?: unknown): void {
  const { contexts } = port;
  const { files: context } = contexts;
  const found = routeAt(pathOf(req));
  const handler = found && handlerFor(port.handlers, found, req);
  if (!handler && port.answersInstead(req, res)) return;

  const route = found?.name ?? "other";
  measure(context, route, req, res);
  openAccount(req, res, () => senderOf(contexts, req));
  // A download replaces this. Blobs by hash are left out only because a header that is set early slows their responses.
  const isOfBlob = route === "file" || route === "local";
  if (!isOfBlob) res.setHeader("cache-control", "no-store");
  const fail = (error: unknown) => {
    if (/[?&]signature=/.test(req.url as string)) sendLinkRefusal(context, res, error);
    else sendRefusal(context, res, route === "cache" ? cacheError(req, error, context.log) : error);
  };
  if (!authorize(contexts, { req, res, found, route, fail }, doubt)) return;

  if (found && needOf(found, req) === undefined) answerOtherMethod(found, req, res, fail);
  else if (handler)
    noteWork(
      req,
      handler(req, res).catch((error: unknown) => sendRefusal(context, res, error)),
    );
  else if (route === "files") noteWork(req, answerObjects(context, req, res).catch(fail));
  else if (route === "cache") noteWork(req, answerCache(context, req, res).catch(fail));
  else port.app(req, res);
}

/** A secret in the body does not count, because the body is charged before it is read. */
function senderOf({ files: { access }, peers }: MainPortContexts, req: IncomingMessage): Sender {
  const isOfNodeRoute = pathOf(req).startsWith(PATH.local);
  if (isOfNodeRoute && peers.secrets.accepts(req.headers[HEADER.secret])) return "node";
  const hasKey = (access.keyFor(req)?.name ?? ANONYMOUS) !== ANONYMOUS;
  return access.isOpen || hasKey || access.isOperator(req, undefined) ? "client" : "stranger";
}

/**
 * Returns whether the request may go on to its handler. Otherwise it has been answered here. With outdated access
 * settings, neither a grant nor the refusal of an object can be trusted, so the client gets the `doubt` instead.
 */
function authorize(contexts: MainPortContexts, { req, res, found, route, fail }: Routed, doubt: unknown): boolean {
  const { files: context, pages, browsers } = contexts;
  try {
    const wasPreflight = CLIENT_ROUTES.has(route) && browsers.permit(req, res);
    if (wasPreflight) return false;
    if (req.headers.cookie !== undefined) admitLogin(pages, found, res);
    checkRouteOrLink(context, req, found);
  } catch (refusal) {
    if (opensDashboardWithKey(context, req))
      redirect(res, pageOfPurpose(context.access.keyFor(req)) ?? pathTo("buckets"));
    else if (route !== "files") fail(refusal);
    else if (doubt) fail(doubt);
    else answerPublic(context, req, res, refusal).catch(fail); // the object's own ACL may allow it
    return false;
  }
  if (doubt) fail(doubt);
  return !doubt;
}

function checkRouteOrLink(context: BaseContext, req: IncomingMessage, route: Route | undefined): void {
  try {
    context.access.checkRoute(req, route);
  } catch (refusal) {
    if (route?.name !== "file") throw refusal;
    admitByLink(context, req, refusal);
  }
}

/** Shared caches keep no response to a request with `Authorization`, but they don't know the cookie. */
function admitLogin({ logins }: ConsoleContext, route: Route | undefined, res: ServerResponse): void {
  // The handler of the metrics decides for itself, because a setting may make them public.
  const isOpen = route && route.name !== "metrics" && needOf(route, res.req) === "nothing";
  if (!isOpen && logins.admit(res.req)) res.setHeader("cache-control", "private, no-store");
}

/** OPTIONS lists the methods of the route. `sendError` lists them for all others. */
function answerOtherMethod(
  route: Route,
  req: IncomingMessage,
  res: ServerResponse,
  fail: (error: CaskError) => void,
): void {
  const allow = methodsOf(route);
  if (req.method === "OPTIONS") res.writeHead(200, { allow, "cache-control": "no-store", "content-length": 0 }).end();
  else fail(new CaskError("BAD_METHOD", `${pathOf(req).slice(0, 100)} supports ${allow}, not ${req.method}`));
}

/**
 * Whether a browser opened the dashboard with a scoped access key. It is then sent to a page that the key may open,
 * instead of being refused.
 */
function opensDashboardWithKey({ access }: BaseContext, req: IncomingMessage): boolean {
  const key = access.keyFor(req);
  return req.method === "GET" && req.url === "/" && wantsPage(req) && key !== null && key.name !== ANONYMOUS;
}

/** Returns the bytes that the fast path may send. If `getBlob` may refuse them, null hands the request to it. */
function servableBytes(context: BlobContext, key: Key, opened: OpenedWhole | null): Buffer | null {
  if (opened && mayServeAtOnce(context, key, opened.bytes)) return opened.bytes;
  if (opened) closeOpened(opened);
  return null;
}

/** The socket fast path answers GET requests for small blobs before node:http parses them. */
export function fastPathOf(context: MainPortContexts["blobs"]): ServerOptions["fastPath"] {
  const { get, fates, foreground, metrics, traffic, writeTimeoutMs, access } = context;
  // The fast path checks no credentials, so it needs public access. That is checked again for each request, because
  // access keys may change.
  if (!access.areBlobsPublic) return undefined;
  const isPublic = () => access.areBlobsPublic && access.closedBecause === null;
  const source: FastPathSource = {
    getCached: (key) => (isPublic() ? servableBytes(context, key, get.getCached(key)) : null),
    async read(key) {
      // The cache has no blob that a clean-up has marked. For such a blob, `getBlob` must note the use.
      if (!isPublic() || mayBeEndangered(fates, key)) return null;
      const ended = foreground.begin();
      const opened = await get.tryOpenSmall(key);
      ended();
      return servableBytes(context, key, opened);
    },
    answered(status, seconds) {
      metrics.requests.observe({ ...FETCH, status }, seconds);
      traffic.note(seconds);
    },
  };
  return { blobs: source, stallMs: writeTimeoutMs };
}

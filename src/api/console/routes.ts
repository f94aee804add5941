import type { IncomingMessage, ServerResponse } from "node:http";
import { type Request, type Response, Router } from "express";
import { type AccessKey, ANONYMOUS, administersAll } from "../../core/access-key.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import { formatBytes } from "../../core/format.ts";
import { forgetLogin, loginCookie } from "../access/logins.ts";
import type { Html } from "../http/html.ts";
import { readBody } from "../http/transfer/read-body.ts";
import { assertKnown, sendDocument, sendError, sendJson, wantsPage } from "../http/transfer/responses.ts";
import { expressPath, pathOf, pathTo, routeAt } from "../schemas/routes.ts";
import { noteForAudit } from "../serving/audit/audit.ts";
import { store } from "../serving/blobs.ts";
import type { ConsoleContext, PageContext } from "../serving/context.ts";
import { machinesOf } from "../status/machines.ts";
import { nameOf, statusJson } from "../status/status.ts";
import { sendAsset } from "./assets.ts";
import {
  brokenLinkPage,
  errorPage,
  type FormFields,
  joinPage,
  logoutPage,
  type RefusedForm,
  secretPage,
  uploadedPage,
  uploadPage,
} from "./forms.ts";
import { layout, type Page } from "./layout.ts";
import { logPage } from "./log-page.ts";
import {
  LOGGED_OUT,
  loginPage,
  ownPath,
  pageAfterLogin,
  QUIET_CHALLENGE,
  reasonForLogin,
  usesLoginPage,
} from "./login-page.ts";
import { nodePage } from "./node-page.ts";
import { withActionId } from "./sent-form.ts";

/** Pages for people. They show the same values as the JSON routes. */
export function pageRoutes(context: ConsoleContext): Router {
  const router = Router();
  const page = (route: "upload" | "join" | "log", title: string, body: () => Html) => {
    const path = `${expressPath(route)}/`;
    router.get(path, (_req, res) => sendPage(context, res, { path, title, body: body() }));
  };
  router.get(expressPath("root"), (_req, res) => cluster(context, res));
  router.get(expressPath("events"), (_req, res) => context.dashboard.watch(res));
  router.get(expressPath("assets"), (req, res) => sendAsset(req, res, String(req.params["name"])));
  page("upload", "Store a blob by its hash", () => uploadPage(formatBytes(context.maxUploadBytes)));
  page("join", "Join a node", joinPage);
  page("log", "Log", () => logPage(context.logRing.lines));
  router.get(expressPath("login"), (_req, res) =>
    context.access.isOpen ? redirect(res, startPage(context)) : sendPage(context, res, loginPage("/")),
  );
  router.post(expressPath("login"), (req, res) => logIn(context, req, res));
  router.get(expressPath("logout"), (req, res) => {
    const isDone = "done" in req.query && userOf(context, req) === undefined && !loginCookie(req);
    sendPage(context, res, {
      path: pathTo("logout"),
      title: "Log out",
      body: logoutPage(isDone, loginCookie(req) !== undefined),
    });
  });
  router.post(expressPath("logout"), (req, res) => logOut(context, req, res));
  router.get(expressPath("config"), (req, res) => config(context, req, res));
  router.post(expressPath("upload"), (req, res) => upload(context, req, res));
  return router;
}

async function cluster(context: ConsoleContext, res: Response): Promise<void> {
  const body = await context.dashboard.page();
  sendPage(context, res, {
    path: "/",
    title: isSingleServer(context) ? "Status" : "Cluster",
    body,
    hasHeading: true,
    scripts: ["dashboard.js"],
  });
}

/** Whether the cluster is one machine, with any number of drives. */
function isSingleServer({ cluster }: PageContext): boolean {
  return machinesOf([cluster.nodeInfo(), ...cluster.members().map(({ nodeInfo }) => nodeInfo)]).length === 1;
}

function startPage(context: PageContext): string {
  return isSingleServer(context) ? pathTo("buckets") : "/";
}

/** The only page that a key for blobs or metrics may open. Undefined for other keys. */
export function pageOfPurpose(key: AccessKey | null): string | undefined {
  return key?.only && pathTo(key.only === "blobs" ? "upload" : "metrics");
}

async function logIn(context: ConsoleContext, req: Request, res: Response): Promise<void> {
  const fields = new URLSearchParams(await readBody(req, context));
  assertKnown("field", fields.keys(), ["name", "secret", "next"]);
  const name = fields.get("name") ?? "";
  const next = ownPath(fields.get("next"));
  const cookie = context.logins.begin(req, name, fields.get("secret") ?? "");
  if (cookie) noteForAudit(req, { key: name });
  if (cookie)
    return redirect(
      res.setHeader("set-cookie", [cookie, context.sessions.forget()]),
      next === "/" ? (pageOfPurpose(context.access.keyOf(name)) ?? startPage(context)) : next,
    );
  context.log.warn({ from: req.socket.remoteAddress }, "refused a login: the access key or its secret is wrong");
  res.status(401).setHeader("www-authenticate", QUIET_CHALLENGE);
  sendPage(context, res, loginPage(next, "The access key or its secret is wrong.", name));
}

/**
 * With `?replace`, accepts only the credentials of `assets/account.js`, so that the browser keeps these instead of a
 * key.
 */
async function logOut(context: ConsoleContext, req: Request, res: Response): Promise<void> {
  const hasLogin = loginCookie(req) !== undefined;
  res.setHeader("set-cookie", [context.sessions.forget(), forgetLogin(req)]);
  await context.logins.end(req);
  const { authorization } = req.headers;
  if ("replace" in req.query && (authorization ? authorization !== LOGGED_OUT : !hasLogin)) {
    throw new CaskError("UNAUTHORIZED", "to log out, send other credentials");
  }
  if (hasLogin && wantsPage(req)) redirect(res, `${pathTo("logout")}?done`);
  else res.writeHead(204).end();
}

function userOf({ access }: PageContext, req: IncomingMessage): string | undefined {
  const name = access.keyFor(req)?.name;
  return name === ANONYMOUS ? undefined : name;
}

/**
 * The address under which a browser has reached this node. Programs get CASK_BASE_URL, unless that is a loopback
 * address, as on a single server that was never told its public name.
 */
export function addressOf({ cluster }: Pick<PageContext, "cluster">, req: IncomingMessage): string {
  const { host, origin = host && `${new URL(cluster.baseUrl).protocol}//${host}` } = req.headers;
  const hasPublicName = !["localhost", "127.0.0.1"].includes(new URL(cluster.baseUrl).hostname);
  const url = wantsPage(req) || !hasPublicName ? URL.parse(origin ?? "") : null;
  return url && /^https?:\/\/[\w.:[\]-]+$/.test(url.origin) ? url.origin : cluster.baseUrl;
}

/** Returns the S3 endpoint on the host of `address`, or null without CASK_S3_API_PORT. */
export function s3AddressOf(
  { cluster, settings }: Pick<PageContext, "cluster" | "settings">,
  address: string,
): string | null {
  const port = Number(settings.find((setting) => setting.name === "CASK_S3_API_PORT")?.value);
  if (!port) return null;
  return `${new URL(cluster.baseUrl).protocol}//${new URL(address).hostname}:${port}`;
}

/** Sends the node's settings as JSON, as Go Cask does, or as a page to browsers. */
function config(context: ConsoleContext, req: Request, res: Response): void {
  const { cluster, settings } = context;
  if (req.accepts(["json", "html"]) === "html") {
    const body = nodePage(statusJson(context.status), settings);
    sendPage(context, res, { path: pathTo("config"), title: `Node ${nameOf(cluster.uuid)}`, body });
    return;
  }
  const values = Object.fromEntries(settings.map(({ name, value }) => [name, value]));
  const { uuid, baseUrl, isWriteable } = cluster;
  sendJson(res, 200, { uuid, base_url: baseUrl, writeable: isWriteable, settings: values });
}

async function upload(context: ConsoleContext, req: Request, res: Response): Promise<void> {
  const result = await store(context, req, res);
  const title = result.success ? "Stored" : "Not stored safely";
  sendPage(context, res.status(result.success ? 200 : 503), {
    path: pathTo("upload"),
    title,
    body: uploadedPage(result),
  });
}

/** For a form, browsers get a page that links back to it. */
export function answerError(context: ConsoleContext, req: Request, res: Response, thrown: unknown): void {
  const action = pathOf(req);
  const route = routeAt(action);
  if (route?.methods["POST"] !== "operate" && route?.name !== "upload") return void sendRefusal(context, res, thrown);
  const back = route.methods["GET"] ? action : "/";
  const given: FormFields | undefined = res.locals["operation"];
  const page = (error: CaskError) => {
    const content =
      error.code === "FORBIDDEN" && given
        ? refusedOperation(context, { action, given, back })
        : {
            title: "Request failed",
            body:
              route.name === "join" && given
                ? joinPage(String(given["url"] ?? ""), error.message)
                : errorPage(error.code, error.message, back),
          };
    return pageText(context, req, { path: back, ...content });
  };
  if (wantsPage(req)) setPageHeaders(res); // other errors are the same as those of requests that bypass express
  sendRefusal(context, res, thrown, page);
}

/** Asks for the secret, then sends the form again. */
function refusedOperation({ status, access }: ConsoleContext, refused: RefusedForm) {
  if (status.join || !access.isOpen)
    return { title: "Confirm that you operate this cluster", body: secretPage(refused) };
  const help = "This node has no secret. To operate it here, set CASK_CLUSTER_SECRET and restart it.";
  return { title: "Request failed", body: errorPage("FORBIDDEN", help, refused.back) };
}

/** Sends an error to a browser as a page that links back. */
export function sendErrorPage(context: PageContext, res: ServerResponse, thrown: unknown, back: string): void {
  const page = ({ code, message }: CaskError) => {
    setPageHeaders(res);
    return pageText(context, res.req, { path: back, title: "Request failed", body: errorPage(code, message, back) });
  };
  sendRefusal(context, res, thrown, page);
}

/** Sends the refusal of a share link. A browser gets a page. */
export function sendLinkRefusal(context: PageContext, res: ServerResponse, thrown: unknown): void {
  const page = ({ message }: CaskError) => {
    setPageHeaders(res);
    return pageText(context, res.req, { path: "", title: "This link does not work", body: brokenLinkPage(message) });
  };
  sendRefusal(context, res, thrown, page);
}

/** Like `sendError`, but a browser that needs another key gets the login page with its 401. */
export function sendRefusal(
  context: PageContext,
  res: ServerResponse,
  thrown: unknown,
  page?: (error: CaskError) => string,
): void {
  const { req } = res;
  if (!hasCode(thrown, "UNAUTHORIZED") || res.headersSent || !usesLoginPage(req)) {
    return void sendError(req, res, thrown, page ? { ...context, page } : context);
  }
  const user = userOf(context, req);
  const content = loginPage(pageAfterLogin(req), reasonForLogin(req, user));
  setPageHeaders(res.setHeader("www-authenticate", QUIET_CHALLENGE));
  const error = user ? thrown : new CaskError("UNAUTHORIZED", "you are not logged in: load the page again");
  sendError(req, res, error, { ...context, page: () => pageText(context, req, content) });
}

export function redirect(res: ServerResponse, location: string): void {
  res.writeHead(303, { location, "content-length": 0 }).end();
}

type Content = Omit<Page, "name" | "version" | "mayInspect" | "isAdministrator" | "user">;

export function sendPage(context: PageContext, res: ServerResponse, content: Content): void {
  setPageHeaders(res);
  sendDocument(
    res,
    res.statusCode,
    { "content-type": "text/html; charset=utf-8" },
    pageText(context, res.req, content),
  );
}

function pageText(context: PageContext, req: IncomingMessage, content: Content): string {
  const { access, cluster, version } = context;
  const key = access.keyFor(req);
  const permissions = {
    mayInspect: access.may(access.callerOf(req), { action: "cask:Inspect", bucket: null }),
    isAdministrator: key !== null && administersAll(key),
  };
  const text = layout({
    ...content,
    ...permissions,
    isSingleServer: isSingleServer(context),
    user: userOf(context, req),
    name: nameOf(cluster.uuid),
    version,
  });
  return withActionId(text, context.actions.newId());
}

function setPageHeaders(res: ServerResponse): void {
  res.setHeader("x-content-type-options", "nosniff");
  res.setHeader(
    "content-security-policy",
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; media-src 'self'; connect-src 'self'; " +
      "form-action 'self'; frame-ancestors 'none'; base-uri 'none'",
  );
}

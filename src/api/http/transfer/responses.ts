import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from "node:http";
import { setImmediate as turn } from "node:timers/promises";
import { type Clock, withGrace } from "../../../core/async/clock.ts";
import { CaskError, type ErrorCode } from "../../../core/errors.ts";
import type { Logger } from "../../../core/log.ts";
import { PATH } from "../../../dht/peer/protocol.ts";
import { methodsOf, pathOf, routeAt } from "../../schemas/routes.ts";
import { holdResponse } from "./request-memory.ts";

/** The HTTP status of each error code, for all APIs except that of S3, which has its own codes and statuses. */
export const STATUS_OF_CODE: Record<ErrorCode, number> = {
  BAD_KEY: 400,
  BAD_REQUEST: 400,
  BAD_TYPE: 415,
  BAD_METHOD: 405,
  BAD_RANGE: 416,
  KEY_MISMATCH: 400,
  KEY_COLLISION: 409,
  TOO_LARGE: 413,
  QUOTA_EXCEEDED: 413,
  NO_SPACE: 507,
  READ_ONLY: 503,
  TOO_FEW_COPIES: 503,
  NOT_FOUND: 404,
  NO_ROUTE: 404,
  DELETED: 410,
  CURSOR_EXPIRED: 410,
  NAME_DELETED: 409,
  NOT_CACHED: 409,
  PRECONDITION_FAILED: 412,
  DONT_KNOW: 503,
  CORRUPT: 500,
  STORAGE_FAILED: 500,
  PEER_FAILED: 503,
  PEER_SLOW: 503,
  WRONG_NODE: 421,
  UNAUTHORIZED: 401,
  FORBIDDEN: 403,
  CLOSED: 503,
  CROSS_ORIGIN: 403,
  OTHER_CLUSTER: 409,
  UUID_IN_USE: 409,
  STALLED: 408,
  OVERLOADED: 503,
  STOPPING: 503,
  BAD_CONFIG: 500,
  ROOT_IN_USE: 500,
  BAD_ROOT: 500,
  NOT_BUILT: 501,
  INTERNAL: 500,
};

export const RETRY_AFTER_SECONDS = 2;

export interface ErrorAnswerOptions {
  readonly log: Logger;
  readonly clock: Clock;
  /** Renders the error as a page, for a form that a browser sent. */
  readonly page?: (error: CaskError) => string;
}

/** Sends JSON, or text if the client asks for it. Closes a connection in mid-response. */
export function sendError(
  req: IncomingMessage,
  res: ServerResponse,
  thrown: unknown,
  options: ErrorAnswerOptions,
): void {
  const error = expected(req, thrown, options.log);
  if (res.headersSent || res.destroyed) {
    res.destroy();
    return;
  }
  const status = STATUS_OF_CODE[error.code];
  if (status === 503) res.setHeader("retry-after", RETRY_AFTER_SECONDS);
  if (status === 401 && !res.hasHeader("www-authenticate"))
    res.setHeader("www-authenticate", 'Basic realm="cask", charset="UTF-8"');
  const route = status === 405 && !res.hasHeader("allow") ? routeAt(pathOf(req)) : undefined;
  if (route) res.setHeader("allow", methodsOf(route));
  // The rest of the upload is not read, so this connection can't be reused.
  if (!req.complete) closeAfter(req, res, options.clock);
  const { type, body } = bodyOf(req, error, options.page);
  res.setHeader("x-content-type-options", "nosniff");
  res.setHeader("x-cask-error", error.code); // responses to HEAD have no body
  res.removeHeader("content-disposition"); // a browser would save the error as a file
  // otherwise a cache would hide a blob that is stored a moment later
  res.setHeader("cache-control", "no-store");
  res.writeHead(status, { "content-type": `${type}; charset=utf-8`, "content-length": Buffer.byteLength(body) });
  res.end(req.method === "HEAD" ? undefined : body);
}

function bodyOf(req: IncomingMessage, error: CaskError, page: ErrorAnswerOptions["page"]) {
  const { code, message } = error;
  const accept = req.headers.accept ?? "";
  if (page && wantsPage(req)) return { type: "text/html", body: page(error) };
  if (accept.includes("text/") && !accept.includes("application/json")) {
    return { type: "text/plain", body: `${code}: ${message.replaceAll(/\s+/g, " ")}\n` };
  }
  return { type: "application/json", body: `${JSON.stringify({ error: { code, message } })}\n` };
}

export function wantsPage({ headers }: Pick<IncomingMessage, "headers">): boolean {
  return (headers.accept ?? "").includes("text/html");
}

/** The rest of a refused upload is discarded for this time, so that the client can read. */
const LINGER_MS = 2_000;

export function closeAfter(req: IncomingMessage, res: ServerResponse, clock: Clock): void {
  const { socket } = req;
  res.setHeader("connection", "close");
  // by default, Node.js resets the connection before the client has read the response
  socket.destroySoon = () => void socket.end();
  res.once("finish", () => {
    req.resume();
    const cancel = clock.timer(withGrace(clock, LINGER_MS), () => socket.destroy());
    socket.once("close", cancel);
  });
}

function expected(req: IncomingMessage, thrown: unknown, log: Logger): CaskError {
  const where = `${req.method} ${pathOf(req).slice(0, 200)}`; // a query can contain a secret
  if (thrown instanceof CaskError) {
    const status = STATUS_OF_CODE[thrown.code];
    if (status === 500) log.error({ err: thrown }, `${where}: ${thrown.message}`);
    else if (status === 503 && !pathOf(req).startsWith(PATH.local)) logUnavailable(log, thrown.message);
    else log.debug({ err: thrown }, `${where}: ${thrown.message}`);
    return thrown;
  }
  if (req.destroyed && !req.complete) return new CaskError("BAD_REQUEST", "the client closed the connection", thrown);
  log.error({ err: thrown }, `${where}: unexpected`);
  return new CaskError("INTERNAL", "unexpected error; see the log of this node", thrown);
}

/** Logs why clients get 503. Paths and hashes are left out, so that the log can count repeats of one reason. */
export function logUnavailable(log: Logger, why: string): void {
  log.warn({}, `clients get 503: ${why.replaceAll(/sha1:[0-9a-f]{40}/g, "a blob")}`);
}

/** Throws BAD_REQUEST with the first name that is not known: ignoring it would do something else. */
export function assertKnown(what: string, names: Iterable<string>, known: readonly string[]): void {
  const other = [...names].find((name) => !known.includes(name));
  if (other !== undefined) throw new CaskError("BAD_REQUEST", `the ${what} ${other.slice(0, 100)} is not supported`);
}

/** Sends JSON and a newline in one write, with the headers that were set before. */
export function sendJson(res: ServerResponse, status: number, value: unknown): void {
  const body = `${JSON.stringify(value)}\n`;
  sendDocument(res, status, { "content-type": "application/json; charset=utf-8" }, body);
}

const LONG_TEXT_BYTES = 2 ** 16;

/** Sends a rendered response. Throws OVERLOADED if it is large, and too many others wait for their clients. */
export function sendDocument(
  res: ServerResponse,
  status: number,
  headers: OutgoingHttpHeaders,
  body: string | Buffer,
): void {
  const sizeBytes = Buffer.byteLength(body);
  holdResponse(res, sizeBytes);
  // A socket keeps a string beside its encoded copy for as long as the client takes.
  const sent = typeof body === "string" && sizeBytes > LONG_TEXT_BYTES ? Buffer.from(body) : body;
  res.writeHead(status, { ...headers, "content-length": sizeBytes }).end(sent);
}

/**
 * Sends one line of JSON for each value, as fast as the client reads. Other requests take their turn
 * after each line: while the client is fast, waiting for the socket takes no turn.
 */
export async function sendLines(
  res: ServerResponse,
  values: Iterable<unknown> | AsyncIterable<unknown>,
  /** Short lines are buffered until they total this many characters. */
  minChars = 0,
): Promise<void> {
  res.writeHead(200, { "content-type": "application/x-ndjson" });
  let text = "";
  for await (const value of values) {
    text += `${JSON.stringify(value)}\n`;
    if (text.length < minChars) continue;
    if (!res.write(text)) await drainedOrClosed(res);
    text = "";
    await turn();
    if (res.destroyed) return;
  }
  res.end(text);
}

/**
 * Waits until the response can take more bytes, or is closed. It removes its listeners, because a slow client causes
 * thousands of these waits.
 */
export function drainedOrClosed(res: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const done = () => {
      res.off("drain", done).off("close", done);
      resolve();
    };
    res.on("drain", done).on("close", done);
  });
}

/** Aborts when the connection closes before the response is complete. */
export function closeSignal(res: ServerResponse): AbortSignal {
  const controller = new AbortController();
  res.once("close", () => {
    if (!res.writableFinished) controller.abort(new CaskError("BAD_REQUEST", "the client closed the connection"));
  });
  return controller.signal;
}

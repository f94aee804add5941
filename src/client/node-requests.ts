import { type Clock, IdleTimeout, SystemClock } from "../core/async/clock.ts";
import { bodyPieces } from "../core/body-pieces.ts";
import { CaskError, ERROR_CODES, type ErrorCode, messageOf } from "../core/errors.ts";

/** Each node is asked this often, with longer pauses in between. */
const ROUNDS = 4;
const PAUSE_MS = 500;
/** A node that failed is asked last for this time. */
const AVOID_MS = 30_000;
/** The timeout until a response begins. */
export const RESPONSE_TIMEOUT_MS = 30_000;
/** Time in which a node must accept more of an upload, or respond after its end. */
const UPLOAD_TIMEOUT_MS = 120_000;
const PROBE_TIMEOUT_MS = 2_000;
/** Errors of Node.js for a certificate whose authority it does not trust. */
const UNKNOWN_AUTHORITY_CODES: readonly unknown[] = [
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
  "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  "SELF_SIGNED_CERT_IN_CHAIN",
  "DEPTH_ZERO_SELF_SIGNED_CERT",
];
/** A 404 without this header comes from another program. */
const ERROR_HEADER = "x-cask-error";
/**
 * Only Node.js knows iterables as bodies, and needs `duplex` for them. Without the other two options,
 * `fetch` keeps a copy of the whole body in memory, in case it must send it again.
 */
const STREAMED = { duplex: "half", redirect: "error", window: null } as const;

/** A node could not be reached, or did not answer in time. */
export class NoResponse extends CaskError {
  readonly node: string;

  constructor(node: string, reason: string, cause: unknown) {
    super("PEER_FAILED", `${node} did not respond: ${reason}`, cause);
    this.node = node;
  }
}

export interface NodesOptions {
  /** Base URLs of one or several nodes. If one fails, the next one is asked. */
  readonly nodes: string | readonly string[];
  /** The secret of an access key (`CASK_ACCESS_KEYS`), if the cluster has any. */
  readonly token?: string | undefined;
  /** Headers that are sent with every request. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly clock?: Clock | undefined;
}

export interface NodeRequest {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** Creates a new request body for each attempt. */
  readonly body?: () => Blob | AsyncIterable<Uint8Array>;
  /** Why the last body could not be read, if it could not. */
  readonly readError?: () => CaskError | null;
  /** False if the body can be read only once, or if repeating it changes the result. */
  readonly isRepeatable?: boolean;
  /** Nodes to ask first, if they are among the given ones. */
  readonly first?: readonly string[];
  /** A replacement for the global `fetch`. */
  readonly fetch?: (url: string, init: RequestInit) => Promise<Response>;
  readonly signal?: AbortSignal | undefined;
}

/** Sends requests to nodes. Repeats those that another node, or a later moment, may answer. */
export class NodeRequests {
  /** Base URLs without a slash at the end. */
  readonly nodes: readonly string[];
  /** Replaces the global `fetch` for requests that have no replacement of their own. */
  defaultFetch: NodeRequest["fetch"];
  private readonly headers: Readonly<Record<string, string>>;
  readonly clock: Clock;
  private readonly failedMs = new Map<string, number>();

  constructor({ nodes, token, headers, clock = new SystemClock() }: NodesOptions) {
    this.nodes = [nodes].flat().map(baseUrlOf);
    if (this.nodes.length === 0) throw new CaskError("BAD_REQUEST", "name the base URL of at least one node");
    this.headers = { ...headers, ...(token ? { authorization: `Bearer ${token}` } : {}) };
    this.clock = clock;
  }

  /** The node that is asked first. */
  get node(): string {
    return this.inOrder([])[0] as string;
  }

  /** Resolves with null if what was asked for does not exist. Rejects with a CaskError. */
  async send(path: string, request: NodeRequest = {}): Promise<Response | null> {
    const { first = [], isRepeatable = true, signal } = request;
    for (let round = 1; ; round++) {
      let failure: unknown;
      for (const node of this.inOrder(first)) {
        try {
          return await this.ask(node, path, request);
        } catch (error) {
          signal?.throwIfAborted();
          failure = error;
          if (!(error instanceof CaskError && error.retry && isRepeatable)) throw error;
        }
      }
      if (round === ROUNDS) throw failure;
      await this.clock.sleep(PAUSE_MS * 2 ** (round - 1), signal);
    }
  }

  /** Resolves with the JSON of a response that every node has. */
  async json<T>(path: string, request?: NodeRequest): Promise<T> {
    const response = await this.send(path, request);
    if (response) return (await response.json()) as T;
    throw new CaskError("NOT_FOUND", `${this.node} has no ${path}: is it a node of cask?`);
  }

  private inOrder(first: readonly string[]): string[] {
    const sinceMs = this.clock.nowMs() - AVOID_MS;
    const hasFailed = (node: string) => (this.failedMs.get(node) ?? Number.NEGATIVE_INFINITY) > sinceMs;
    const all = [...new Set([...first.filter((node) => this.nodes.includes(node)), ...this.nodes])];
    return [...all.filter((node) => !hasFailed(node)), ...all.filter(hasFailed)];
  }

  private async ask(node: string, path: string, request: NodeRequest): Promise<Response | null> {
    const { method = "GET", body } = request;
    const headers = headersOf({ ...this.headers, ...request.headers });
    const waitMs = body ? UPLOAD_TIMEOUT_MS : RESPONSE_TIMEOUT_MS;
    const idle = new IdleTimeout(this.clock, waitMs, () => new Error(`no response within ${waitMs / 1_000} s`));
    const sent = body ? watched(body(), idle) : {};
    const signal = request.signal ? AbortSignal.any([request.signal, idle.signal]) : idle.signal;
    try {
      const response = await (request.fetch ?? this.defaultFetch ?? fetch)(node + path, {
        method,
        headers,
        signal,
        ...sent,
      });
      if (response.ok) return response;
      const error = await errorOf(response, node);
      if (error.code === "NOT_FOUND" || error.code === "DELETED") return null;
      throw error;
    } catch (error) {
      const own = error instanceof CaskError ? error : request.readError?.();
      if (own) throw own;
      this.failedMs.set(node, this.clock.nowMs());
      const reason = reasonOf((error as Error).cause ?? error);
      throw new NoResponse(node, `${reason}${await corsAdvice(node, signal)}`, error);
    } finally {
      idle.stop(); // the body of the response may take longer
    }
  }
}

function reasonOf(cause: unknown): string {
  if (!UNKNOWN_AUTHORITY_CODES.includes((cause as { code?: unknown } | null)?.code)) return messageOf(cause);
  return "its certificate is from an unknown authority. Put the path of the authority's certificate into NODE_EXTRA_CA_CERTS";
}

/**
 * Browsers report a refusal by CORS like a broken connection. A request whose answer nobody reads shows which it was.
 */
async function corsAdvice(node: string, signal: AbortSignal): Promise<string> {
  const { location } = globalThis as { location?: { origin: string; hostname: string } };
  if (!location || new URL(node).origin === location.origin) return "";
  const limited = AbortSignal.any([signal, AbortSignal.timeout(PROBE_TIMEOUT_MS)]);
  const responds = (mode: "cors" | "no-cors") =>
    fetch(`${node}/files/`, { method: "HEAD", mode, credentials: "omit", signal: limited }).then(
      () => true,
      () => false,
    );
  if (!(await responds("no-cors")) || (await responds("cors"))) return "";
  return `. It runs, but CORS does not allow this page: add ${location.hostname} to CASK_ALLOWED_HOSTS of the nodes`;
}

/**
 * Runs the idle timeout while waiting for the node, but not while waiting for the body's source. Browsers can't tell
 * these apart.
 */
function watched(body: Blob | AsyncIterable<Uint8Array>, idle: IdleTimeout): RequestInit {
  idle.pause();
  return body instanceof Blob ? { body } : { body: whileAccepted(body, idle) as unknown as Blob, ...STREAMED };
}

async function* whileAccepted(chunks: AsyncIterable<Uint8Array>, idle: IdleTimeout): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    for (const piece of bodyPieces(chunk)) {
      idle.progress();
      yield piece;
    }
    idle.pause();
  }
  idle.progress();
}

function baseUrlOf(text: string): string {
  const url = URL.parse(text);
  if (url && /^https?:$/.test(url.protocol)) return url.href.replace(/\/+$/, "");
  throw new CaskError("BAD_REQUEST", `${text} is not the URL of a node, such as http://127.0.0.1:8080`);
}

function headersOf(headers: Record<string, string>): Headers {
  try {
    return new Headers(headers);
  } catch (error) {
    throw new CaskError("BAD_REQUEST", messageOf(error), error);
  }
}

/** A response without a known error code comes from a proxy. */
async function errorOf(response: Response, node: string): Promise<CaskError> {
  const text = await response.text().catch(() => "");
  // A response to HEAD has no body.
  const { code = response.headers.get(ERROR_HEADER) ?? "", message = "" } = errorIn(text);
  if (Object.hasOwn(ERROR_CODES, code)) return new CaskError(code as ErrorCode, message);
  if (response.headers.has("x-amz-request-id") && response.status < 500) {
    return new CaskError(
      "BAD_REQUEST",
      `${node} is the port of an S3 API: use the main port of the node (CASK_PORT), by default 8080, or 9001 with \`cask server\``,
    );
  }
  const isTemporary = response.status >= 500 || response.status === 429;
  return new CaskError(isTemporary ? "PEER_FAILED" : "BAD_REQUEST", `${node} responded with status ${response.status}`);
}

export function errorIn(text: string): { readonly code?: string; readonly message?: string } {
  try {
    return (JSON.parse(text) as { error?: object }).error ?? {};
  } catch (_notJson) {
    return {};
  }
}

import { Bucket, CaskError } from "../../../client/cask.ts";
import { errorIn, NodeRequests } from "../../../client/node-requests.ts";

/** Browsers open six connections to a host. This limit leaves two for the listing and for previews. */
export const REQUESTS_CONCURRENCY = 4;

/** A request fails if neither side sends anything for this time. */
const SILENCE_MAX_MS = 120_000;

/** The node copies an object to restore it, and sends nothing meanwhile. */
export const RESTORE_MAX_MS = 3_600_000;

/** The delays before retrying a request whose connection broke. */
const BROKEN_RETRY_MS = [250, 500, 1_000];
/** The delays before retrying a request that got one of `BUSY_STATUSES`. */
const BUSY_RETRY_MS = [1_000, 2_000, 4_000, 8_000, 15_000];
const BUSY_STATUSES = [408, 429, 502, 503, 504];

/** With this header, a 401 does not open the browser's own login dialog, behind which the request would wait. */
export const FROM_SCRIPT = { "x-requested-with": "XMLHttpRequest" };

const OFFLINE_MAX_MS = 600_000;
const OFFLINE_RETRY_MS = 1_000;
const PROBE_TIMEOUT_MS = 5_000;

/**
 * @typedef {object} Sending
 * @property {string} [method]
 * @property {Record<string, string>} [headers]
 * @property {Blob | string} [body]
 * @property {AbortSignal | undefined} [signal]
 * @property {number} [silenceMs]
 * @property {((sentBytes: number) => void) | undefined} [onProgress]
 */

export class Offline extends Error {}

/** The node answered with an error. */
export class Refusal extends CaskError {
  /**
   * @param {number} status
   * @param {string} body
   */
  constructor(status, body) {
    const { code = "PEER_FAILED", message = `the node answered ${status}` } = errorIn(body);
    super(/** @type {CaskError["code"]} */ (code), message);
    this.status = status;
  }
}

/** @param {Response} answer */
export async function problemOf(answer) {
  return new Refusal(answer.status, await answer.text()).message;
}

/** Returns the HTTP status of an error, or 0 if the node did not answer. @param {unknown} error */
export function statusOf(error) {
  return error instanceof Refusal ? error.status : 0;
}

/** @param {{ bucket: string, name: string }} file */
export function pathOf({ bucket, name }) {
  return `/files/${bucket}/${encodeURIComponent(name)}`;
}

/**
 * Resolves with the body of a successful response. Only XMLHttpRequest reports the progress of an upload.
 *
 * @param {string} url
 * @param {Sending} sending
 * @returns {Promise<string>}
 */
export function send(url, { method = "GET", headers, body, signal, silenceMs = SILENCE_MAX_MS, onProgress } = {}) {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const request = new XMLHttpRequest();
    const abort = () => request.abort();
    let timer = setTimeout(abort, silenceMs);
    if (onProgress) {
      request.upload.onprogress = ({ loaded }) => {
        clearTimeout(timer);
        timer = setTimeout(abort, silenceMs);
        onProgress(loaded);
      };
    }
    request.onloadend = () => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
      const { status, responseText } = request;
      if (status === 0) reject(new Error("the connection was lost"));
      else if (status >= 300) reject(new Refusal(status, responseText));
      else resolve(responseText);
    };
    signal?.addEventListener("abort", abort);
    request.open(method, url);
    for (const [name, value] of Object.entries({ accept: "application/json", ...FROM_SCRIPT, ...headers }))
      request.setRequestHeader(name, value);
    request.send(body);
  });
}

/**
 * The headers of a request that changes an object. Nodes answer all requests with the same id as they did the first, so
 * it does not matter whether the page or the browser repeats one. If the page has shown a bucket that exists, no
 * request creates it again.
 */
function actionHeaders() {
  const id = crypto.getRandomValues(new Uint32Array(4)).join("-"); // `randomUUID` needs TLS
  const isBucketMissing = document.getElementById("no-bucket") !== null;
  return { "cask-action": id, ...(!isBucketMissing && { "cask-bucket": "exists" }) };
}

/** Browsers report a file that has changed since it was chosen as a lost connection. @param {Sending} sending */
async function checkReadable({ body }) {
  if (!(body instanceof Blob)) return;
  await body
    .slice(0, 1)
    .arrayBuffer()
    .catch(() => {
      throw new Error("the file has been changed, moved or deleted since it was chosen: choose it again");
    });
}

/**
 * Like `send`, but repeats the request while that may help, and a change is made only once. `onWait` gets the reason
 * for a pause.
 *
 * @param {string} url
 * @param {Sending} request
 * @param {(reason: string) => void} onWait
 */
export async function sendPatiently(url, request, onWait) {
  const isChange = (request.method ?? "GET") !== "GET";
  const sending = isChange ? { ...request, headers: { ...request.headers, ...actionHeaders() } } : request;
  const broken = [...BROKEN_RETRY_MS];
  const busy = [...BUSY_RETRY_MS];
  while (true) {
    try {
      return await send(url, sending);
    } catch (error) {
      sending.signal?.throwIfAborted();
      const status = statusOf(error);
      if (status !== 0 && !BUSY_STATUSES.includes(status)) throw error;
      if (status === 0) await checkReadable(sending);
      const pauseMs = status === 0 ? broken.shift() : busy.shift();
      if (pauseMs === undefined) throw error;
      onWait(error instanceof Refusal ? `Trying again: ${error.message}.` : "Trying again.");
      await pause(pauseMs, sending.signal);
      const endMs = performance.now() + OFFLINE_MAX_MS;
      while (!(await isReachable())) {
        if (performance.now() > endMs) throw new Offline("the node does not respond");
        onWait("No connection to the node. This resumes when it is back.");
        await pause(OFFLINE_RETRY_MS, sending.signal);
      }
    }
  }
}

function isReachable() {
  return send("/healthz", { silenceMs: PROBE_TIMEOUT_MS }).then(
    () => true,
    (error) => error instanceof Refusal && error.status < 500, // a proxy may hide this path
  );
}

/**
 * @param {number} ms
 * @param {AbortSignal | undefined} signal
 */
async function pause(ms, signal) {
  signal?.throwIfAborted();
  const { promise, resolve } = Promise.withResolvers();
  setTimeout(resolve, ms);
  signal?.addEventListener("abort", resolve);
  await promise;
  signal?.removeEventListener("abort", resolve);
  signal?.throwIfAborted();
}

/** Carries the requests of `cask/client`. With `onWait`, it repeats them as `sendPatiently` does. */
export class PageRequests extends NodeRequests {
  /** @param {(reason: string) => void} [onWait] */
  constructor(onWait) {
    super({ nodes: location.origin });
    this.onWait = onWait;
  }

  /** @override @type {NodeRequests["send"]} */
  async send(path, request) {
    return this.textOf(path, request).then(
      (text) => new Response(text),
      (error) => (statusOf(error) === 404 ? null : Promise.reject(error)),
    );
  }

  /** A 404 keeps its message, which says what is missing. @override @type {NodeRequests["json"]} */
  async json(path, request) {
    return JSON.parse(await this.textOf(path, request));
  }

  /**
   * @param {string} path
   * @param {import("../../../client/node-requests.ts").NodeRequest | undefined} request
   */
  textOf(path, request) {
    const silenceMs = path.includes("?restore=") ? RESTORE_MAX_MS : SILENCE_MAX_MS;
    const sending = { ...request, body: /** @type {Blob} */ (request?.body?.()), silenceMs };
    return this.onWait ? sendPatiently(path, sending, this.onWait) : send(path, sending);
  }
}

/** @param {{ bucket: string, name: string }} folder */
export function filesBelow({ bucket, name }) {
  return new Bucket(new PageRequests(), bucket).list({ prefix: name });
}

/**
 * Yields the current objects below a folder, or the deleted ones that can be restored.
 *
 * @param {{ bucket: string, name: string }} folder
 * @param {"current" | "deleted"} kind
 * @param {(reason: string) => void} onWait
 * @returns {AsyncGenerator<{ name: string, version_id: string, acl?: string }>}
 */
export async function* versionsBelow({ bucket, name }, kind, onWait) {
  const headers = { "cask-listing": "version_id" };
  for (let after = ""; after !== null;) {
    const query = new URLSearchParams({ ...(kind === "deleted" && { deleted: "" }), prefix: name, after });
    const page = JSON.parse(await sendPatiently(`/files/${bucket}/?${query}`, { headers }, onWait));
    yield* page.files;
    after = page.next;
  }
}

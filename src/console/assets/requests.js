/** Browsers open six connections to a host. The others are for the list and for previews. */
export const REQUESTS_CONCURRENCY = 4;

/** A request fails if neither side sends anything for this time. */
const SILENCE_MAX_MS = 120_000;

/** Pauses before a request is repeated: if only its connection broke, and if the node asks for it. */
const BROKEN_RETRY_MS = [250, 500, 1_000];
const BUSY_RETRY_MS = [1_000, 2_000, 4_000, 8_000, 15_000];
const BUSY_STATUSES = [408, 429, 502, 503, 504];

const OFFLINE_MAX_MS = 600_000;
const OFFLINE_RETRY_MS = 1_000;
const PROBE_TIMEOUT_MS = 5_000;

/**
 * @typedef {object} Sending
 * @property {string} [method]
 * @property {Record<string, string>} [headers]
 * @property {Blob | string} [body]
 * @property {AbortSignal} [signal]
 * @property {number} [silenceMs]
 * @property {((sentBytes: number) => void) | undefined} [onProgress]
 */

export class Offline extends Error {}

/** The node answered with an error. */
export class Refusal extends Error {
  /**
   * @param {number} status
   * @param {string} body
   */
  constructor(status, body) {
    super(messageIn(body) ?? `the node answered ${status}`);
    this.status = status;
  }
}

/** @param {string} body */
function messageIn(body) {
  try {
    return JSON.parse(body).error.message;
  } catch (_notJson) {
    return null;
  }
}

/** @param {Response} answer */
export async function problemOf(answer) {
  return new Refusal(answer.status, await answer.text()).message;
}

/** 0 if the node did not answer. @param {unknown} error */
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
    for (const [name, value] of Object.entries({ accept: "application/json", ...headers }))
      request.setRequestHeader(name, value);
    request.send(body);
  });
}

/**
 * Like `send`, but repeats the request while that may help. `onWait` gets the reason for a pause.
 *
 * @param {string} url
 * @param {Sending} sending
 * @param {(reason: string) => void} onWait
 */
export async function sendPatiently(url, sending, onWait) {
  const [broken, busy] = [[...BROKEN_RETRY_MS], [...BUSY_RETRY_MS]];
  while (true) {
    try {
      return await send(url, sending);
    } catch (error) {
      sending.signal?.throwIfAborted();
      const status = statusOf(error);
      const pauseMs = status === 0 ? broken.shift() : BUSY_STATUSES.includes(status) ? busy.shift() : undefined;
      if (pauseMs === undefined) throw error;
      onWait(error instanceof Refusal ? `Trying again: ${error.message}.` : "Trying again.");
      await pause(pauseMs, sending.signal);
      const endMs = performance.now() + OFFLINE_MAX_MS;
      while (!(await isReachable())) {
        if (performance.now() > endMs) throw new Offline("the node does not respond");
        onWait("No connection to the node. This goes on when it is back.");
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

/**
 * Works on a few items at a time. After a failure it begins no more, and rejects when the others have ended.
 *
 * @template T
 * @param {T[]} items
 * @param {(item: T) => Promise<void>} work
 */
export async function forEachOf(items, work) {
  const waiting = items.values();
  /** @type {unknown[]} */
  const errors = [];
  const run = async () => {
    for (const item of waiting) {
      if (errors.length > 0) return;
      await work(item).catch((error) => errors.push(error));
    }
  };
  await Promise.all(Array.from({ length: REQUESTS_CONCURRENCY }, run));
  if (errors.length > 0) throw errors[0];
}

/**
 * Yields all files below a folder, a page at a time.
 *
 * @param {{ bucket: string, name: string }} folder
 * @returns {AsyncGenerator<{ name: string, size: number }[]>}
 */
export async function* filesBelow({ bucket, name }) {
  for (let after = ""; after !== null; ) {
    const { files, next } = JSON.parse(await send(`/files/${bucket}/?${new URLSearchParams({ prefix: name, after })}`));
    yield files;
    after = next;
  }
}

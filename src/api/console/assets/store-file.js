import { checkPartCount, PART_BYTES, PARTS_MAX_COUNT, PartsUpload } from "../../../client/upload-in-parts.ts";
import { forEachOf } from "../../../core/async/concurrently.ts";
import { hasCode } from "../../../core/errors.ts";
import { typeHeaderOf } from "./file-type.js";
import { bucket, folder } from "./list.js";
import { FROM_SCRIPT, PageRequests, pathOf, REQUESTS_CONCURRENCY, sendPatiently, statusOf } from "./requests.js";

/** Above this size, a file reports its progress, and the page asks first whether its name is in use. */
export const SMALL_MAX_BYTES = 262_144;

/** Larger files use multipart uploads: replicas are stored meanwhile, and a lost connection loses little. */
const WHOLE_MAX_BYTES = 64 * 2 ** 20;

const maxBytes = Number(document.getElementById("upload")?.dataset["max"]);

/**
 * @typedef {object} Chosen
 * @property {File} file
 * @property {string} name below the folder of the page
 * @property {boolean} [isReplacing]
 * @property {boolean} [isRepeated] an earlier request may have stored it, through a node that no longer knows that
 * @property {PartsUpload | undefined} [parts] what the cluster has of an upload in parts
 */

let freeCount = REQUESTS_CONCURRENCY;
/** @type {((value?: unknown) => void)[]} */
const waiting = [];

/** Files and their parts share one limit. @param {() => Promise<string>} request */
async function inTurn(request) {
  if (--freeCount < 0) await new Promise((resolve) => waiting.push(resolve));
  try {
    return await request();
  } finally {
    freeCount++;
    waiting.shift()?.();
  }
}

/** Frees the parts of a file. If that fails, the cluster does it after a day. @param {Chosen} chosen */
export async function abandon(chosen) {
  const { parts } = chosen;
  chosen.parts = undefined;
  await parts?.abort(new PageRequests());
}

/** One attempt to store a file. */
export class Transfer {
  sentBytes = 0;
  /** How many of the sent bytes are replicated. */
  storedBytes = 0;
  /** Why nothing is sent at the moment, or "". */
  waitingBecause = "";
  onWait = (/** @type {string} */ reason) => {
    this.chosen.isRepeated = true;
    this.waitingBecause = reason;
  };

  /**
   * @param {Chosen} chosen
   * @param {AbortSignal} signal
   */
  constructor(chosen, signal) {
    this.chosen = chosen;
    this.signal = signal;
    this.path = pathOf({ bucket, name: folder + chosen.name });
    /** @type {Record<string, string>} */
    this.condition = chosen.isReplacing ? {} : { "if-none-match": "*" };
  }

  /** Resolves with false if another object has the key. */
  async run() {
    const { file, isReplacing, isRepeated, parts } = this.chosen;
    const isWhole = file.size <= Math.min(maxBytes, WHOLE_MAX_BYTES);
    if (!isReplacing && !isRepeated && !parts && file.size > SMALL_MAX_BYTES && (await this.exists())) return false;
    try {
      await (isWhole
        ? this.put(this.path, file, { ...(await typeHeaderOf(file)), ...this.condition })
        : this.putParts());
      return true;
    } catch (error) {
      if (statusOf(error) === 412 && this.chosen.name.endsWith("/")) return true; // an empty folder replaces nothing
      if (statusOf(error) === 412) return isWhole && this.chosen.isRepeated === true && this.isStored();
      if (hasCode(error, "NOT_FOUND") || this.signal.reason === "canceled") await abandon(this.chosen);
      throw error;
    }
  }

  async exists() {
    const prefix = folder + this.chosen.name;
    const { files } = await this.request(`/files/${bucket}/?${new URLSearchParams({ prefix, limit: "1" })}`, {});
    return files[0]?.name === prefix;
  }

  /** Compares the bytes, because browsers compute hashes only with TLS. */
  async isStored() {
    const { file } = this.chosen;
    const answer = await fetch(this.path, { headers: FROM_SCRIPT, signal: this.signal, cache: "no-store" });
    if (!answer.ok || Number(answer.headers.get("content-length")) !== file.size) {
      await answer.body?.cancel();
      return false;
    }
    const stored = new Uint8Array(await answer.arrayBuffer());
    const own = new Uint8Array(await file.arrayBuffer());
    return own.every((byte, i) => byte === stored[i]);
  }

  async putParts() {
    const { file } = this.chosen;
    const partBytes = Math.min(maxBytes, Math.max(PART_BYTES, Math.ceil(file.size / PARTS_MAX_COUNT)));
    const count = Math.ceil(file.size / partBytes);
    checkPartCount(count);
    this.chosen.parts ??= new PartsUpload(this.path);
    const parts = this.chosen.parts;
    const requests = new PageRequests(this.onWait);
    await parts.begin(requests, await typeHeaderOf(file), this.signal);
    await forEachOf([...Array(count).keys()], REQUESTS_CONCURRENCY, async (i) => {
      const part = file.slice(i * partBytes, (i + 1) * partBytes);
      if (!(await parts.store(i, (url) => this.put(url, part, {})))) this.sentBytes += part.size;
      this.storedBytes += part.size;
    });
    await parts.complete(requests, this.condition, this.signal);
  }

  /**
   * @param {string} url
   * @param {Blob} body
   * @param {Record<string, string>} headers
   */
  async put(url, body, headers) {
    let counted = 0;
    const count = (/** @type {number} */ bytes) => {
      this.sentBytes += bytes - counted;
      this.waitingBecause = "";
      counted = bytes;
    };
    const onProgress = body.size > SMALL_MAX_BYTES ? count : undefined;
    const result = await this.request(url, { method: "PUT", body, headers, onProgress });
    count(body.size);
    return result;
  }

  /**
   * @param {string} url
   * @param {import("./requests.js").Sending} sending
   */
  async request(url, sending) {
    return JSON.parse(await inTurn(() => sendPatiently(url, { ...sending, signal: this.signal }, this.onWait)));
  }
}

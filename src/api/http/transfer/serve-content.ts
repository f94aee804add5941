import type { IncomingMessage, ServerResponse } from "node:http";
import { hasCode } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { assertNotReleased, isPooled, releaseBuffer } from "../../../core/memory/buffer-pool.ts";
import { isLargeTransfer, TRANSFERS, type Transfer } from "../../../core/memory/transfers.ts";
import type { ByteRange } from "../../../dht/peer/peer.ts";
import type { Opened } from "../../../dht/replica/opened.ts";
import { parseRange } from "./byte-range.ts";
import { needsContent, type Validators } from "./preconditions.ts";
import { closeSignal } from "./responses.ts";
import { writeBody } from "./write-body.ts";

/** What a response sends: a blob or an object. */
export interface Content {
  /** Undefined if only `size` can tell. */
  readonly sizeBytes?: number;
  /** Returns the verified bytes if they are in memory. */
  getCached?(): Opened | null;
  open(signal: AbortSignal): Promise<Opened>;
  openRange(sizeBytes: number, range: ByteRange, signal: AbortSignal): Promise<Opened>;
  size(signal: AbortSignal): Promise<number>;
}

export interface ServeOptions {
  readonly content: Content;
  /** The headers of every response for this content. They include `etag`, and perhaps `last-modified`. */
  readonly headers: Headers;
  /** The current time, by which `needsContent` recognizes dates in the future. */
  readonly nowMs?: number;
  /** A client that accepts no bytes for this time is disconnected. */
  readonly stallMs: number;
  /** Other nodes and the node's own backup neither wait for memory nor use the allowance of clients. */
  readonly isInternal?: boolean;
}

export const BLOB_HEADERS = {
  "content-type": "application/octet-stream",
  "x-content-type-options": "nosniff",
  "cache-control": "public, max-age=31536000, immutable",
  "accept-ranges": "bytes",
  vary: "origin", // a page of an allowed host gets a header that allows it to read the response
};

/** Answers GET and HEAD for a blob, as `serveContent` does. */
export function serveBlob(
  req: IncomingMessage,
  res: ServerResponse,
  { key, headers, ...options }: Omit<ServeOptions, "headers"> & { readonly key: Key; readonly headers?: Headers },
): Promise<void> {
  return serveContent(req, res, { ...options, headers: { etag: `"${key}"`, ...BLOB_HEADERS, ...headers } });
}

/** What decides how a content is sent. */
type RequestHead = Pick<IncomingMessage, "method" | "headers">;

/**
 * Answers GET and HEAD, with conditions and ranges. An error rejects if nothing was sent yet. Later, it closes the
 * connection, so that no client gets a complete but wrong body.
 */
export async function serveContent(req: RequestHead, res: ServerResponse, options: ServeOptions): Promise<void> {
  const { content, stallMs } = options;
  const cached = isPlain(req) ? content.getCached?.() : null;
  if (cached) return sendWhole(res, cached, options);
  const signal = closeSignal(res);
  const isUnchanged = !isPlain(req) && !needsContent(req.headers, validatorsIn(options.headers), options.nowMs);
  const hasBody = !isUnchanged && req.method !== "HEAD";
  const needsMemory = (sizeBytes: number | undefined) => !options.isInternal && isLargeTransfer(sizeBytes);
  const ranged = req.method === "GET" && req.headers.range !== undefined && rangeApplies(req, options.headers);
  if (!hasBody || ranged) {
    const size = await content.size(signal); // rejects if it is absent
    if (isUnchanged) return void res.writeHead(304, options.headers).end();
    if (req.method === "HEAD") return void res.writeHead(200, withLength(options, size)).end();
    const range = rangeOrExplain(req, res, size);
    if (range) {
      const length = range.end - range.start + 1;
      if (needsMemory(length) && !(await beginTransfer(res))) return;
      // Unlike a range, the whole content can be verified by its hash while it is sent.
      const opened = await (length === size ? content.open(signal) : content.openRange(size, range, signal));
      const headers = { ...withLength(options, length), "content-range": `bytes ${range.start}-${range.end}/${size}` };
      return send(res, { opened, status: 206, headers, stallMs });
    }
  }
  if (needsMemory(content.sizeBytes) && !(await beginTransfer(res))) return;
  return sendWhole(res, await content.open(signal), options);
}

/**
 * Waits for the memory of a large download, which lasts until the response closes. Returns false if the client has
 * left.
 */
async function beginTransfer(res: ServerResponse): Promise<boolean> {
  const bufferedBytes = () => (res.headersSent ? res.writableLength : null);
  // The size is left out, because even a short range is read and verified in whole blocks.
  const transfer: Transfer = { direction: "download", bufferedBytes };
  const end = TRANSFERS.tryBegin(transfer) ?? (await TRANSFERS.wait(transfer));
  if (res.closed) end();
  else res.once("close", end);
  return !res.closed;
}

/** True for an unconditional GET for the whole content. */
function isPlain({ method, headers }: RequestHead): boolean {
  return (
    method === "GET" &&
    headers["if-match"] === undefined &&
    headers["if-none-match"] === undefined &&
    headers["if-modified-since"] === undefined &&
    headers["if-unmodified-since"] === undefined &&
    headers.range === undefined
  );
}

function sendWhole(res: ServerResponse, opened: Opened, options: ServeOptions): Promise<void> {
  return send(res, { opened, status: 200, headers: withLength(options, opened.sizeBytes), stallMs: options.stallMs });
}

export type Headers = Readonly<Record<string, string | number>>;

function withLength({ headers }: Pick<ServeOptions, "headers">, length: number): Headers {
  return { ...headers, "content-length": length };
}

function rangeOrExplain(req: RequestHead, res: ServerResponse, size: number): ByteRange | null {
  try {
    return parseRange(req.headers.range, size);
  } catch (error) {
    if (hasCode(error, "BAD_RANGE")) res.setHeader("content-range", `bytes */${size}`);
    throw error;
  }
}

interface Sending {
  readonly opened: Opened;
  readonly status: number;
  readonly headers: Headers;
  readonly stallMs: number;
}

/** Sends `opened` and closes it. An error after the headers closes the connection. */
export async function send(res: ServerResponse, { opened, status, headers, stallMs }: Sending): Promise<void> {
  if (opened.kind === "whole") {
    assertNotReleased(opened.bytes);
    releaseWhenSent(res, opened.bytes);
    res.writeHead(status, headers);
    res.end(opened.bytes);
    if (res.socket?.writableLength !== 0) watchForStall(res, stallMs);
    return;
  }
  watchForStall(res, stallMs);
  try {
    if (res.destroyed) return;
    res.writeHead(status, headers);
    await writeBody(res, opened.chunks, Number(headers["content-length"] ?? Number.POSITIVE_INFINITY));
  } catch (error) {
    res.destroy(); // an incomplete body is the only way to report the error now
    throw error;
  } finally {
    opened.close();
  }
}

/** `close` is emitted once, when all bytes were handed to the operating system. */
function releaseWhenSent(res: ServerResponse, bytes: Buffer): void {
  if (!isPooled(bytes)) return;
  if (res.closed) releaseBuffer(bytes);
  else res.once("close", () => releaseBuffer(bytes));
}

/** Measures only the time in which the socket made no progress. */
function watchForStall(res: ServerResponse, stallMs: number): void {
  res.setTimeout(stallMs, () => res.destroy());
}

function validatorsIn({ etag, "last-modified": modified }: Headers): Validators {
  return { etag: String(etag).slice(1, -1), modifiedMs: Date.parse(String(modified)) };
}

export function rangeApplies(req: RequestHead, { etag, "last-modified": modified }: Headers): boolean {
  const ifRange = req.headers["if-range"];
  return ifRange === undefined || ifRange === etag || ifRange === modified;
}

/** The headers for an object that may have been replaced or deleted (CASK_STALE_READS). No cache may pass it on. */
export const STALE = { "x-cask-stale": "true", "cache-control": "no-store" } as const;

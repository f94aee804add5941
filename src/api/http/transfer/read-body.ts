import type { IncomingMessage, ServerResponse } from "node:http";
import { finished } from "node:stream";
import type { Clock } from "../../../core/async/clock.ts";
import { withTimeout } from "../../../core/async/deadlines.ts";
import { asCaskError, CaskError } from "../../../core/errors.ts";
import { CACHED_UPLOAD_MAX_BYTES, KIB, SMALL_BODY_MAX_BYTES } from "../../../core/limits.ts";
import { checkBufferGarbage } from "../../../core/memory/buffer-garbage.ts";
import { type BufferPool, freeAlone, releaseBuffer } from "../../../core/memory/buffer-pool.ts";
import type { BufferWriter } from "../../../core/memory/buffer-writer.ts";
import { decodeDocument } from "../../../core/text.ts";
import { ChunkCollector } from "../../../dht/replica/upload-buffers.ts";
import { expectedMd5, md5Mismatch, md5Of } from "./content-md5.ts";
import { holdMemory, holdReplica } from "./request-memory.ts";

/**
 * A parsed document and the work on it take up to this multiple of its size. The completion of a multipart upload needs
 * the most, because it reads a row for each short line of its list.
 */
const PARSED_FACTOR = 16;

export interface ReadTiming {
  /** A client that sends nothing for this time is disconnected. */
  readonly readTimeoutMs: number;
  readonly clock: Clock;
}

export interface ReadOptions extends ReadTiming {
  /** Sees each chunk of the body as it arrives. */
  readonly onChunk?: (chunk: Buffer) => void;
}

export function stalled(): CaskError {
  return new CaskError("STALLED", "no data arrived for too long, so the request was canceled and nothing was stored");
}

/** Reads a small text body. Rejects as `readDocument` and `decodeDocument` do, and if Content-MD5 differs. */
export async function readBody(req: IncomingMessage, options: ReadOptions): Promise<string> {
  const md5 = expectedMd5(req.headers);
  const bytes = await readDocument(req, SMALL_BODY_MAX_BYTES, options);
  if (md5 !== undefined && md5Of(bytes) !== md5) throw md5Mismatch();
  return decodeDocument(bytes);
}

/** Returns the declared body size, or undefined if the body has chunked encoding. */
export function contentLength(req: IncomingMessage): number | undefined {
  const header = req.headers["content-length"];
  return header === undefined ? undefined : Number(header);
}

/**
 * Reads the whole body of a small upload, or of a request from another node. Rejects with TOO_LARGE, STALLED,
 * BAD_REQUEST or OVERLOADED.
 */
export function readBytes(req: IncomingMessage, maxBytes: number, options: ReadOptions): Promise<Buffer> {
  return readCharged("upload", req, maxBytes, options);
}

/**
 * Like `readBytes`, for a batch of replicas. Messages must not wait for its memory, and its link may be narrow. `free`
 * saves the garbage collector's work, but may be called only once nothing reads the bytes any more.
 */
export async function readReplicas(req: IncomingMessage, maxBytes: number, options: ReadOptions) {
  const bytes = await readCharged("replica", req, maxBytes, options);
  return { bytes, free: () => freeAlone(bytes) };
}

/** Like `readBytes`, for a body that the caller parses. It also waits for the memory that this takes. */
export async function readDocument(req: IncomingMessage, maxBytes: number, options: ReadOptions): Promise<Buffer> {
  const bytes = await readCharged("body", req, maxBytes, options);
  await holdMemory(req, "document", PARSED_FACTOR * bytes.length);
  return bytes;
}

async function readCharged(
  use: "upload" | "body" | "replica",
  req: IncomingMessage,
  maxBytes: number,
  options: ReadOptions,
): Promise<Buffer> {
  let receiving: Receiving | undefined;
  let lastSentMs: number | undefined;
  const expectedBytes = Math.min(contentLength(req) ?? maxBytes, maxBytes);
  const reading = { cancel: (error: CaskError) => receiving?.cancel(error), lastSentMs: () => lastSentMs };
  const holding = use === "replica" ? holdReplica(req, expectedBytes) : holdMemory(req, use, expectedBytes, reading);
  if (holding) await holding;
  if (expectedBytes > CACHED_UPLOAD_MAX_BYTES) checkBufferGarbage(); // for the bodies of earlier requests
  const body = new JoinedChunks(expectedBytes);
  receiving = receive(req, maxBytes, options, (chunk) => {
    body.add(chunk);
    lastSentMs = options.clock.nowMs();
  });
  try {
    await receiving.done;
  } catch (error) {
    body.free();
    throw error;
  }
  return body.bytes();
}

/** Holds a body in one buffer, however many chunks it has. A body of one chunk is not copied. */
class JoinedChunks {
  private readonly maxBytes: number;
  private memory: Buffer | undefined;
  private length = 0;

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }

  add(chunk: Buffer): void {
    const { memory, length } = this;
    this.length += chunk.length;
    if (!memory) this.memory = chunk;
    else if (this.length <= memory.length) moveInto(memory, length, chunk);
    else {
      this.memory = Buffer.allocUnsafeSlow(this.maxBytes);
      moveInto(this.memory, 0, memory);
      moveInto(this.memory, length, chunk);
    }
  }

  bytes(): Buffer {
    const { memory = Buffer.alloc(0), length } = this;
    return memory.length === length ? memory : memory.subarray(0, length);
  }

  free(): void {
    if (this.memory) freeAlone(this.memory);
  }
}

function moveInto(target: Buffer, position: number, chunk: Buffer): void {
  chunk.copy(target, position);
  freeAlone(chunk);
}

/**
 * Like `readBytes`, but fills and seals a buffer of at least `maxBytes`. Frees the memory of the chunks. The request is
 * not charged, because the buffer comes from a pool of limited size.
 */
export async function readInto(
  writer: BufferWriter,
  req: IncomingMessage,
  maxBytes: number,
  options: ReadOptions,
): Promise<Buffer> {
  await receive(req, maxBytes, options, (chunk) => {
    writer.append(chunk);
    freeAlone(chunk);
  }).done;
  return writer.seal();
}

interface Receiving {
  readonly done: Promise<void>;
  cancel(error: CaskError): void;
}

/** Uses `data` events, because an async iterator takes longer than all other work. */
function receive(
  req: IncomingMessage,
  maxBytes: number,
  { readTimeoutMs, clock, onChunk }: ReadOptions,
  take: (chunk: Buffer) => void,
): Receiving {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  let receivedBytes = 0;
  const end = (error?: CaskError) => {
    cancelTimer();
    req.off("data", onData).off("end", onEnd).off("error", onError).off("close", onError);
    if (!error) return resolve();
    req.pause(); // the rest is discarded after the response
    reject(error);
  };
  const onStall = () => end(stalled());
  const onData = (part: Buffer) => {
    receivedBytes += part.length;
    if (receivedBytes > maxBytes) return end(new CaskError("TOO_LARGE", `more than ${maxBytes} bytes`));
    onChunk?.(part);
    take(part);
    cancelTimer();
    cancelTimer = clock.timer(readTimeoutMs, onStall);
  };
  const onEnd = () => end();
  const onError = (error: Error = new Error("the client closed the connection")) =>
    end(asCaskError(error, "BAD_REQUEST", "the request ended early"));
  let cancelTimer = clock.timer(readTimeoutMs, onStall);
  if (req.destroyed) onError();
  else req.on("data", onData).on("end", onEnd).on("error", onError).on("close", onError);
  return { done: promise, cancel: end };
}

/** The garbage of a shorter body is no larger than that of its request. */
const DISCARDED_MIN_BYTES = 16 * KIB;

/**
 * Frees whatever is unread of a body once its response has ended. Node.js would read that too, but leave it to the
 * garbage collector. Many refused uploads then fill a small container within one turn of the event loop, and malloc
 * keeps that memory.
 */
export function discardUnreadBody(req: IncomingMessage, res: ServerResponse): void {
  if (!req.headers["transfer-encoding"] && (contentLength(req) ?? 0) < DISCARDED_MIN_BYTES) return;
  res.once("prefinish", () => {
    if (req.readableEnded || req.listenerCount("data") > 0) return;
    checkBufferGarbage(); // for the chunks that a parser has already taken
    req.on("data", freeAlone).resume();
    // Node.js takes the body over unless somebody has asked for more of it.
    while (req.read() !== null);
  });
}

interface ChunksOptions {
  /** Its reason must be a CaskError. */
  readonly signal?: AbortSignal;
  /**
   * Collects the chunks in these buffers, which the reader must release. It then wakes once for each buffer, and not
   * for each TLS record of 16 KiB.
   */
  readonly pool?: BufferPool;
}

/**
 * Iterates over a request's body, with a time limit for each chunk instead of the whole. The request flows while the
 * reader keeps up: the stream's own iterator would stop and restart the socket for each chunk.
 */
export async function* receivedChunks(
  req: IncomingMessage,
  { readTimeoutMs, clock, onChunk }: ReadOptions,
  { signal, pool }: ChunksOptions = {},
): AsyncGenerator<Uint8Array> {
  const queue: Uint8Array[] = [];
  const collector = pool && new ChunkCollector(pool);
  let heardMs = Number.NEGATIVE_INFINITY;
  let outcome: CaskError | "complete" | undefined;
  let wake: (() => void) | undefined;
  const onData = (chunk: Buffer) => {
    onChunk?.(chunk);
    heardMs = clock.nowMs();
    const ready = collector ? [...collector.add(chunk)] : [chunk];
    if (ready.at(-1)?.buffer !== chunk.buffer) freeAlone(chunk);
    if (ready.length === 0) return;
    if (queue.push(...ready) > 1) req.pause();
    wake?.();
  };
  const end = (how: typeof outcome) => {
    if (collector && how === "complete") queue.push(...collector.end());
    outcome ??= how;
    wake?.();
  };
  const detach = finished(req, { writable: false }, (error) =>
    end(error ? asCaskError(error, "BAD_REQUEST", "the upload ended early") : "complete"),
  );
  signal?.addEventListener("abort", () => end(signal.reason), { once: true });
  req.on("data", onData);
  try {
    while (true) {
      if (outcome instanceof CaskError) throw outcome;
      if (queue.length > 0) yield queue.shift() as Uint8Array;
      else if (outcome) return;
      else {
        const woken = new Promise<void>((resolve) => {
          wake = resolve;
          req.resume();
        });
        await withTimeout(clock, readTimeoutMs, woken, stalled, () => heardMs);
      }
    }
  } finally {
    detach();
    collector?.discard();
    for (const chunk of queue) {
      releaseBuffer(chunk);
      freeAlone(chunk);
    }
    req.off("data", onData).pause(); // the rest of a refused upload is discarded after the response
  }
}

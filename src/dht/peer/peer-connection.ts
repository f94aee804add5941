import type { Dispatcher, Pool } from "undici";
import { type Clock, IdleTimeout } from "../../core/async/clock.ts";
import { WAIT_MAX_MS } from "../../core/async/request-limit.ts";
import { Semaphore } from "../../core/async/semaphore.ts";
import { CaskError, hasCode, messageOf } from "../../core/errors.ts";
import {
  PEER_ASK_TIMEOUT_MS,
  PEER_STALL_TIMEOUT_MS,
  PEER_SYNC_MIN_BYTES_PER_MS,
  SMALL_BODY_MAX_BYTES,
  WHOLE_BLOB_MAX_BYTES,
} from "../../core/limits.ts";
import { late } from "../../core/runtime/late.ts";
import { connectorOn } from "./connector.ts";
import type { DriveSockets } from "./drive-sockets.ts";
import { lenient } from "./lenient-clock.ts";
import { POOL_OPTIONS, tlsAdvice } from "./node-client.ts";
import type { BlobBody } from "./peer.ts";
import { requiringProof } from "./proof.ts";
import { HEADER } from "./protocol.ts";
import { type WholeAnswer, wholeAnswer } from "./whole-response.ts";

const undici = late<typeof import("undici")>("undici");

/** A peer is reported as unreachable after so many failures in a row without any response. */
export const PEER_UNREACHABLE_COUNT = 3;

/** Concurrent downloads of large blobs from one peer. A slow client occupies one for minutes. */
export const PEER_DOWNLOADS_MAX_COUNT = 1_000;

/** Requests that have waited this long are rejected with OVERLOADED. */
export const PEER_QUEUE_TIMEOUT_MS = 60_000;

/** Requests waiting for a connection. Further ones are rejected with OVERLOADED. */
export const PEER_QUEUE_MAX_COUNT = 10_000;

/** Concurrent requests to one peer, of each kind: messages, transfers of small blobs, and large uploads. */
export const PEER_REQUESTS_MAX_COUNT = 64;

/** A message on a broken connection must fail while the write that waits behind it can still succeed. */
const MESSAGE_LATE_MAX_MS = WAIT_MAX_MS / 2;

export interface PeerConnectionOptions {
  /** Responses that name another node are rejected with WRONG_NODE. Go nodes name none. */
  readonly uuid: string;
  readonly baseUrl: string;
  readonly headers: () => Readonly<Record<string, string>>;
  /** Certificates (PEM) of authorities to trust in addition to the system's. */
  readonly authorities: readonly string[] | undefined;
  readonly driveSockets?: DriveSockets | undefined;
  /** Makes the node prove on each connection that it has the cluster secret. Go nodes can't. */
  readonly nodeSecret?: () => string;
  readonly clock: Clock;
}

export type Answer = Dispatcher.ResponseData;

export interface PeerRequest {
  readonly method: "GET" | "HEAD" | "PUT" | "POST" | "DELETE";
  /** Relative to the base URL. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: AsyncIterable<Uint8Array> | Uint8Array | string;
  /** For `ask`: gets the headers of each response, including interim ones. */
  readonly onHeaders?: (headers: WholeAnswer["headers"]) => void;
}

/** A request whose response is still being read. It counts towards a limit until `leave`. */
export interface RequestSlot {
  readonly stall: IdleTimeout;
  readonly leave: () => void;
  /** Counts the request as a download from now on. Throws OVERLOADED. */
  readonly becomeDownload: () => void;
}

export interface RunOptions {
  readonly stallMs: number;
  readonly signal: AbortSignal | undefined;
  /** The size of the blob, if the request sends one. */
  readonly sizeBytes?: number;
  /** Such a transfer queues with the messages, so that it never waits for other blobs. */
  readonly isUrgent?: boolean;
}

/**
 * What all peers on other nodes have in common. Transfers have their own limits, so that messages never queue behind
 * them. A request times out when nothing at all arrives from the peer.
 */
export abstract class PeerConnection {
  readonly uuid: string;
  readonly baseUrl: string;
  protected readonly clock: Clock;
  private readonly options: PeerConnectionOptions;
  private readonly pool: Pool;
  private readonly prefix: string;
  private readonly timeouts: Clock;
  private readonly messageTimeouts: Clock;
  private readonly messages: Semaphore;
  private readonly smallTransfers: Semaphore;
  private readonly uploads: Semaphore;
  private readonly downloads: Semaphore;
  /** When the last bytes arrived from the node (`Clock.nowMs`). */
  lastHeardMs = Number.NEGATIVE_INFINITY;
  private isHanging = false;
  private failedCount = 0;
  private lastFailure = "";

  constructor(options: PeerConnectionOptions) {
    this.options = options;
    this.uuid = options.uuid;
    this.baseUrl = options.baseUrl;
    this.clock = options.clock;
    const url = new URL(options.baseUrl);
    this.prefix = url.pathname.replace(/\/+$/, "");
    this.timeouts = lenient(options.clock, () => this.signOfLifeMs);
    this.messageTimeouts = lenient(options.clock, () => this.signOfLifeMs, MESSAGE_LATE_MAX_MS);
    const gate = (what: string) =>
      new Semaphore(`${what} to ${options.baseUrl}`, PEER_REQUESTS_MAX_COUNT, PEER_QUEUE_MAX_COUNT);
    this.messages = gate("requests");
    this.smallTransfers = gate("requests with blobs");
    this.uploads = gate("large uploads");
    this.downloads = new Semaphore(`downloads from ${options.baseUrl}`, PEER_DOWNLOADS_MAX_COUNT, 0);
    const connect = connectorOn(this.timeouts, options.authorities, options.driveSockets);
    const { nodeSecret, baseUrl } = options;
    this.pool = new (undici().Pool)(url.origin, {
      ...POOL_OPTIONS,
      connections: 3 * PEER_REQUESTS_MAX_COUNT + PEER_DOWNLOADS_MAX_COUNT,
      connect: nodeSecret ? requiringProof(connect, { nodeSecret, baseUrl, clock: this.timeouts }) : connect,
      keepAliveTimeout: 30_000,
    });
  }

  get signOfLifeMs(): number {
    return this.isHanging ? Number.NEGATIVE_INFINITY : this.lastHeardMs;
  }

  /** Why no request gets a response from that node; null if some do. */
  get unreachableBecause(): string | null {
    return this.failedCount >= PEER_UNREACHABLE_COUNT ? this.lastFailure : null;
  }

  protected async run<T>(what: string, options: RunOptions, work: (stall: IdleTimeout) => Promise<T>): Promise<T> {
    const { stallMs, signal, sizeBytes, isUrgent } = options;
    const gate = isUrgent ? this.messages : this.gateFor(sizeBytes);
    await this.enter(gate, signal);
    const stall = this.stallTimer(
      what,
      stallMs,
      signal,
      sizeBytes === undefined ? this.messageTimeouts : this.timeouts,
    );
    try {
      return await work(stall);
    } catch (error) {
      throw this.failure(what, error, stall.signal);
    } finally {
      stall.stop();
      gate.leave();
    }
  }

  private gateFor(sizeBytes: number | undefined): Semaphore {
    if (sizeBytes === undefined) return this.messages;
    return sizeBytes > WHOLE_BLOB_MAX_BYTES ? this.uploads : this.smallTransfers;
  }

  /** Like `run`, for work that resolves with an unread body. */
  protected async open(
    what: string,
    signal: AbortSignal | undefined,
    work: (place: RequestSlot) => Promise<BlobBody | null>,
  ): Promise<BlobBody | null> {
    await this.enter(this.smallTransfers, signal);
    let gate = this.smallTransfers;
    const stall = this.stallTimer(what, PEER_STALL_TIMEOUT_MS, signal);
    const leave = once(() => {
      stall.stop();
      gate.leave();
    });
    const becomeDownload = () => {
      if (!this.downloads.tryEnter()) throw this.downloads.overloaded();
      gate.leave();
      gate = this.downloads;
    };
    try {
      const body = await work({ stall, leave, becomeDownload });
      if (!body) leave();
      return body;
    } catch (error) {
      leave();
      throw this.failure(what, error, stall.signal);
    }
  }

  private async enter(gate: Semaphore, signal: AbortSignal | undefined): Promise<void> {
    signal?.throwIfAborted();
    if (gate.tryEnter()) return;
    using deadline = new IdleTimeout(this.clock, PEER_QUEUE_TIMEOUT_MS, () => gate.overloaded(), signal);
    await gate.enter(deadline.signal);
  }

  protected async request(asked: PeerRequest, stall: IdleTimeout): Promise<Answer> {
    const answer = await this.pool.request({
      ...this.optionsOf(asked),
      signal: stall.signal,
      onInfo: () => this.heard(stall), // 102 Processing
    });
    this.heard(stall, answer.headers);
    try {
      this.assertNode(answer);
    } catch (wrong) {
      destroyQuietly(answer);
      throw wrong;
    }
    return answer;
  }

  /** Resolves with a complete response of at most `maxBytes`. */
  protected async ask(asked: PeerRequest, stall: IdleTimeout, maxBytes = SMALL_BODY_MAX_BYTES): Promise<WholeAnswer> {
    const answer = await wholeAnswer(this.pool, this.optionsOf(asked), {
      signal: stall.signal,
      onProgress: (headers) => {
        this.heard(stall, headers);
        if (headers) asked.onHeaders?.(headers);
      },
      maxBytes,
      tooLong: () => this.tooLong(),
    });
    this.assertNode(answer);
    return answer;
  }

  private assertNode(answer: Answer | WholeAnswer): void {
    const answering = header(answer, HEADER.node);
    if (answering === "" || answering === this.uuid) return;
    throw new CaskError("WRONG_NODE", `${this.baseUrl} is node ${answering}, not ${this.uuid}`);
  }

  /** The body of a response: a blob, or a range of one, of `sizeBytes`. */
  protected bodyOf(answer: Answer, sizeBytes: number, place: RequestSlot): BlobBody {
    const { stall, leave, becomeDownload } = place;
    try {
      if (sizeBytes > WHOLE_BLOB_MAX_BYTES) becomeDownload();
    } catch (error) {
      destroyQuietly(answer);
      throw error;
    }
    stall.pause(); // until somebody reads
    return {
      sizeBytes,
      chunks: this.chunksOf(answer, place),
      close: () => {
        destroyQuietly(answer);
        leave();
      },
      hashed: async () => undefined,
    };
  }

  protected async readSmall({ body }: Answer, stall: IdleTimeout): Promise<string> {
    const parts: Uint8Array[] = [];
    let size = 0;
    for await (const chunk of body as AsyncIterable<Uint8Array>) {
      this.heard(stall);
      size += chunk.length;
      if (size > SMALL_BODY_MAX_BYTES) throw this.tooLong();
      parts.push(chunk);
    }
    return Buffer.concat(parts).toString("utf8");
  }

  /** Converts an error to a CaskError, or to the reason of the caller's signal. */
  protected failure(what: string, error: unknown, signal: AbortSignal): unknown {
    if (signal.aborted && hasCode(signal.reason, "PEER_SLOW")) this.refuseWaiting(signal.reason);
    if (hasCode(error, "WRONG_NODE")) {
      this.failedCount = PEER_UNREACHABLE_COUNT; // there was a response, but not from that node
      this.lastFailure = error.message;
    }
    if (error instanceof CaskError) return error;
    if (signal.aborted) return signal.reason ?? error;
    this.failedCount++;
    this.lastFailure = messageOf(error);
    return new CaskError("PEER_FAILED", `${this.baseUrl}: ${what}: ${messageOf(error)}${tlsAdvice(error)}`, error);
  }

  /** Requests in the queue would wait for the same timeout again. */
  private refuseWaiting(reason: CaskError): void {
    if (this.clock.nowMs() - this.lastHeardMs < PEER_ASK_TIMEOUT_MS) return;
    for (const gate of [this.messages, this.smallTransfers, this.uploads]) gate.refuseWaiting(reason);
  }

  private heard(stall: IdleTimeout, headers?: WholeAnswer["headers"]): void {
    this.lastHeardMs = this.clock.nowMs();
    if (headers) this.isHanging = headers[HEADER.hanging] === "true";
    this.failedCount = 0;
    stall.progress();
  }

  async close(): Promise<void> {
    await this.pool.destroy();
  }

  /** undici rejects if the length differs from the announced one. */
  private async *chunksOf(answer: Answer, { stall, leave }: RequestSlot): AsyncGenerator<Uint8Array> {
    try {
      stall.progress();
      for await (const chunk of answer.body as AsyncIterable<Uint8Array>) {
        this.heard(stall);
        stall.pause(); // a slow reader is not the peer's fault
        yield chunk;
        stall.progress();
      }
    } catch (error) {
      throw this.failure("reading a blob", error, stall.signal);
    } finally {
      destroyQuietly(answer); // has no effect at the end of the body
      leave();
    }
  }

  private optionsOf({ method, path, headers = {}, body }: PeerRequest) {
    return {
      method,
      path: this.prefix + path,
      headers: { ...this.options.headers(), ...headers },
      body: body === undefined ? null : (body as never), // undici accepts AsyncIterable, but its types do not
    };
  }

  private tooLong(): CaskError {
    return new CaskError("PEER_FAILED", `${this.baseUrl}: the response is too long`);
  }

  private stallTimer(what: string, ms: number, signal?: AbortSignal, clock = this.timeouts): IdleTimeout {
    const reason = () =>
      new CaskError("PEER_SLOW", `${this.baseUrl} made no progress for ${Math.round(ms)} ms (${what})`);
    return new IdleTimeout(clock, ms, reason, signal);
  }
}

/** Each chunk counts as progress. After the last one the node makes the blob durable. */
export async function* progressing(
  chunks: AsyncIterable<Uint8Array>,
  sizeBytes: number,
  stall: IdleTimeout,
): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    stall.progress();
    yield chunk;
  }
  // Everything was sent: now the node hashes, writes and syncs it.
  stall.progress(PEER_STALL_TIMEOUT_MS + sizeBytes / PEER_SYNC_MIN_BYTES_PER_MS);
}

/** The response is not needed, so an error of its body is ignored. */
export function destroyQuietly(answer: Answer): void {
  answer.body.on("error", () => undefined).destroy();
}

export function header(answer: Pick<Answer | WholeAnswer, "headers">, name: string): string {
  const value = answer.headers[name];
  return (Array.isArray(value) ? value[0] : value) ?? "";
}

/** Returns null for anything but digits: a missing length must not become 0. */
export function wholeNumber(text: string | undefined): number | null {
  const value = Number(text);
  return /^\d+$/.test(text ?? "") && Number.isSafeInteger(value) ? value : null;
}

function once(then: () => void): () => void {
  let done = false;
  return () => {
    if (done) return;
    done = true;
    then();
  };
}

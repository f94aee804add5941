import { hash } from "node:crypto";
import type { Readable } from "node:stream";
import { S3Client, type S3ClientConfig } from "@aws-sdk/client-s3";
import { type Clock, IdleTimeout } from "../../../core/async/clock.ts";
import { retry } from "../../../core/async/retry.ts";
import { messageOf } from "../../../core/errors.ts";
import type { Random } from "../../../core/random.ts";
import { credentialsAsInAwsCli } from "./credentials.ts";
import { BadAnswer, isRefusal, mayStillHappen } from "./errors.ts";
import { sendInPieces } from "./send-in-pieces.ts";
import type { S3RequestKind, S3Traffic } from "./usage.ts";

export interface S3Location {
  readonly bucket: string;
  readonly prefix: string;
  readonly region: string | undefined;
  readonly endpoint: string | undefined;
  readonly forcePathStyle: boolean;
  /** Undefined: they are found as `aws` finds them (environment, files, the machine's role). */
  readonly credentials: { readonly accessKeyId: string; readonly secretAccessKey: string } | undefined;
}

export const S3_TIMING = {
  /** For one attempt to read, and for each chunk. Two fit in LOCAL_READ_TIMEOUT_MS. */
  attemptMs: 2_400,
  /** For one attempt to write, delete, or list. */
  changeMs: 10_000,
  attempts: 4,
  /** The wait before the second attempt, which doubles each time. */
  backoffMs: 200,
  /** An unanswered DELETE may still take effect within this time. */
  deleteSettleMs: 60_000,
  /** Interval at which the lease of the prefix is renewed, and the time after which it expires. */
  ownerRenewMs: 30_000,
  ownerStaleMs: 120_000,
};

export type S3Timing = Readonly<typeof S3_TIMING>;

/** An attempt's time starts again while its body advances. Buffers may hide that, so it also gets time at this rate. */
const S3_MIN_BYTES_PER_MS = 200;

export interface S3ConnectionOptions {
  readonly place: S3Location;
  readonly timing: Pick<S3Timing, "attemptMs" | "changeMs" | "attempts" | "backoffMs">;
  /** A request fails once this many of its attempts have timed out, even if it has attempts left. */
  readonly timeoutsMax?: number;
  readonly connectMs?: number;
  /**
   * Whether each chunk of a response restarts the timeout, such as the spaces that S3 sends during a long completion.
   */
  readonly allowsSlowResponses?: boolean;
  /** Replaces the fixed region of `place`. */
  readonly regionLookup?: Pick<S3ClientConfig, "region" | "followRegionRedirects">;
  readonly traffic: S3Traffic;
  readonly clock: Clock;
  readonly random: Random;
}

export interface SendOptions {
  readonly kind: S3RequestKind;
  readonly bodyBytes?: number;
  /** The number of attempts, which may depend on the latest error. */
  readonly attempts?: number | ((error: unknown) => number);
  readonly attemptMs?: number;
  readonly signal?: AbortSignal | undefined;
  /** Called if the outcome of an attempt is unknown and it may still take effect. */
  readonly onDoubt?: () => void;
}

const SILENT = { trace: ignore, debug: ignore, info: ignore, warn: ignore, error: ignore };
/** Slow readers hold connections, so other requests must not queue for them. */
const SOCKETS_MAX_COUNT = 2_000;
const CONNECT_MS = 3_000;

class NoResponse extends Error {}

/**
 * The transport of the S3 backend and of backups. Each request has a timeout, a limited number of retries, and is
 * counted.
 */
export class S3Connection {
  /** The SDK's client is exposed only for its configuration. Requests must go through `send`. */
  readonly client: S3Client;
  /** When a large body last advanced. */
  lastSentMs: number | undefined;
  private readonly options: S3ConnectionOptions;
  /** The timeouts of the running attempts, by their signals. */
  private readonly deadlines = new Map<object, IdleTimeout>();
  private serverAheadMs = 0;

  constructor(options: S3ConnectionOptions) {
    this.options = options;
    this.client = new S3Client(clientConfig(options));
    sendInPieces(this.client, (signal) => {
      this.lastSentMs = options.clock.nowMs();
      this.deadlines.get(signal)?.progress();
    });
    if (options.allowsSlowResponses) watchResponses(this.client, (signal) => this.deadlines.get(signal)?.progress());
    this.client.middlewareStack.add(
      (next) => async (args) => {
        const result = await next(args);
        this.noteServerTime(result.response);
        return result;
      },
      { step: "deserialize", name: "noteServerTime", priority: "low" },
    );
  }

  get bucket(): string {
    return this.options.place.bucket;
  }

  /** The time according to S3, for comparison with the times of objects. */
  serverNowMs(): number {
    return this.options.clock.wallMs() + this.serverAheadMs;
  }

  /** `attempt` sends one request. Rejects with the error of the last attempt. */
  async send<T>(options: SendOptions, attempt: (client: S3Client, signal: AbortSignal) => Promise<T>): Promise<T> {
    const { timing, traffic, clock, random, timeoutsMax = Number.POSITIVE_INFINITY } = this.options;
    const { attempts = timing.attempts } = options;
    let attemptsMax = Number.POSITIVE_INFINITY;
    let timeouts = 0;
    const pauseMsAfter = (error: unknown, count: number) => {
      if (mayStillHappen(error)) options.onDoubt?.();
      if (error instanceof BadAnswer) attemptsMax = Math.min(attemptsMax, error.attemptsMax);
      if (error instanceof NoResponse) timeouts++;
      options.signal?.throwIfAborted();
      const allowed = Math.min(attemptsMax, typeof attempts === "number" ? attempts : attempts(error));
      if (count >= allowed || timeouts >= timeoutsMax || isRefusal(error)) {
        if (!isRefusal(error)) traffic.failures++;
        throw error;
      }
      traffic.retries++;
      return timing.backoffMs * 2 ** (count - 1) * (0.5 + random.next());
    };
    return retry(() => this.once(options, attempt), { clock, pauseMsAfter, signal: options.signal });
  }

  close(): void {
    this.client.destroy();
  }

  private async once<T>(
    options: SendOptions,
    attempt: (client: S3Client, signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const { kind, bodyBytes = 0, signal } = options;
    const { timing, traffic, clock } = this.options;
    const usualMs = kind === "read" || kind === "look" ? timing.attemptMs : timing.changeMs;
    const ms = (options.attemptMs ?? usualMs) + bodyBytes / S3_MIN_BYTES_PER_MS;
    const deadline = new IdleTimeout(clock, ms, () => new Error(`no response within ${Math.round(ms)} ms`), signal);
    this.deadlines.set(deadline.signal, deadline);
    traffic.requests[kind]++;
    traffic.bytes_out += bodyBytes;
    try {
      return await attempt(this.client, deadline.signal);
    } catch (error) {
      if (deadline.signal.aborted) throw new NoResponse(messageOf(deadline.signal.reason), { cause: error });
      throw error;
    } finally {
      this.deadlines.delete(deadline.signal);
      deadline.stop();
    }
  }

  private noteServerTime(response: unknown): void {
    const headers = (response as { headers?: Record<string, string> } | undefined)?.headers;
    const toldMs = Date.parse(headers?.["date"] ?? "");
    if (Number.isFinite(toldMs)) this.serverAheadMs = toldMs - this.options.clock.wallMs();
  }
}

/**
 * Every upload carries Content-MD5: a bucket with default retention requires a checksum, and many servers know no
 * other.
 */
export function contentMd5Of(body: Uint8Array): string {
  return hash("md5", body, "base64");
}

/** `onProgress` gets the abort signal of a request whenever the SDK reads a chunk of its response. */
function watchResponses(client: S3Client, onProgress: (signal: object) => void): void {
  const handler = client.config.requestHandler;
  const handle = handler.handle.bind(handler);
  handler.handle = async (request: Parameters<typeof handle>[0], options?: { readonly abortSignal?: object }) => {
    const result = await handle(request, options);
    const body: Readable = result.response.body;
    const signal = options?.abortSignal;
    // An earlier listener would start the flow, and the reader would miss chunks.
    if (signal) body.once("resume", () => body.on("data", () => onProgress(signal)));
    return result;
  };
}

function clientConfig({ place, connectMs = CONNECT_MS, regionLookup, clock }: S3ConnectionOptions): S3ClientConfig {
  const { region, endpoint, forcePathStyle, credentials } = place;
  const config: S3ClientConfig = {
    forcePathStyle,
    maxAttempts: 1, // `send` retries, with a timeout for each attempt
    requestChecksumCalculation: "WHEN_REQUIRED",
    responseChecksumValidation: "WHEN_REQUIRED",
    requestHandler: {
      connectionTimeout: connectMs,
      httpAgent: { maxSockets: SOCKETS_MAX_COUNT, keepAlive: true },
      httpsAgent: { maxSockets: SOCKETS_MAX_COUNT, keepAlive: true },
    },
    logger: SILENT,
    credentialDefaultProvider: credentialsAsInAwsCli(clock),
  };
  if (credentials) config.credentials = credentials;
  if (endpoint !== undefined) config.endpoint = endpoint;
  // other servers accept any region
  const known = region ?? (endpoint === undefined ? undefined : "us-east-1");
  if (known !== undefined) config.region = known;
  return { ...config, ...regionLookup };
}

function ignore(): void {
  // The SDK's log is not needed: its errors contain what matters.
}

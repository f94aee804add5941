import { hash } from "node:crypto";
import { Readable } from "node:stream";
import {
  CompleteMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  HeadObjectCommand,
  type ListObjectsV2CommandOutput,
  PutObjectCommand,
  paginateListObjectsV2,
  S3Client,
  type S3ServiceException,
  UploadPartCommand,
} from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { loadConfig, NODE_REGION_CONFIG_FILE_OPTIONS, NODE_REGION_CONFIG_OPTIONS } from "@smithy/core/config";
import { type Clock, SystemClock } from "../core/async/clock.ts";
import { CaskError, messageOf } from "../core/errors.ts";
import { MIB } from "../core/limits.ts";
import { copiesOf } from "../replica/opened.ts";
import { sendInPieces } from "../storage/s3/send-in-pieces.ts";
import { resumed } from "./streams/resumed.ts";
import { untilAborted } from "./streams/until-aborted.ts";
import type { Target, TargetOptions } from "./target.ts";

const ATTEMPTS = 5;
/** The pauses of `patiently`. The attempts of the SDK follow each other within a few seconds. */
const PAUSES_MS = [1_000, 4_000, 15_000, 40_000];
const TOO_MANY_REQUESTS = 429;
const CONNECT_MS = 5_000;
/** Without a byte for this time, a request fails. */
const IDLE_MS = 60_000;
/** Allows more sockets than a restore uses, because waiting for one counts toward the connection timeout. */
const AGENT = { maxSockets: 256 };
const PART_BYTES = 8 * MIB;
/** Stays below S3's limit of 10,000 parts, because the size of an upload is only an estimate. */
const PARTS_MAX_COUNT = 9_000;
/** Amazon redirects from here to the region of the bucket. */
const FIRST_REGION = "us-east-1";

export interface S3TargetOptions extends TargetOptions {
  readonly bucket: string;
  readonly prefix: string;
  /** The server's URL. The default is Amazon S3. */
  readonly endpoint?: string | undefined;
  /** By default, the SDK finds the region. Most servers other than Amazon's accept any. */
  readonly region?: string | undefined;
  readonly clock?: Pick<Clock, "sleep">;
}

/** Backups in a bucket. The SDK finds the credentials, as `aws` does. */
export class S3Target implements Target {
  readonly name: string;
  private readonly client: S3Client;
  private readonly bucket: string;
  private readonly prefix: string;
  private readonly signal: AbortSignal | undefined;
  private readonly clock: Pick<Clock, "sleep">;

  constructor({ bucket, prefix, endpoint, region, signal, clock = new SystemClock() }: S3TargetOptions) {
    this.clock = clock;
    this.signal = signal;
    this.bucket = bucket;
    this.prefix = prefix === "" || prefix.endsWith("/") ? prefix : `${prefix}/`;
    this.name = `s3://${bucket}/${this.prefix}`;
    this.client = new S3Client({
      maxAttempts: ATTEMPTS,
      requestChecksumCalculation: "WHEN_REQUIRED", // other servers may know only Content-MD5
      responseChecksumValidation: "WHEN_REQUIRED",
      requestHandler: { connectionTimeout: CONNECT_MS, socketTimeout: IDLE_MS, httpAgent: AGENT, httpsAgent: AGENT },
      region: region ?? regionOfProfile(endpoint),
      ...(endpoint === undefined ? { followRegionRedirects: true } : { endpoint, forcePathStyle: true }),
    });
    sendInPieces(this.client);
  }

  async put(path: string, chunks: AsyncIterable<Uint8Array>, sizeBytes = 0): Promise<void> {
    const { signal } = this;
    let cause: unknown;
    async function* read() {
      try {
        yield* copiesOf(untilAborted(chunks, signal)); // `Upload` keeps them
      } catch (error) {
        cause = error;
        throw error;
      }
    }
    const body = Readable.from(read(), { objectMode: false });
    const partSize = Math.max(PART_BYTES, Math.ceil(sizeBytes / PARTS_MAX_COUNT));
    const params = { ...this.locationOf(path), Body: body };
    const upload = new Upload({ client: this.uploader(), params, partSize, queueSize: 2 });
    try {
      await upload.done();
    } catch (error) {
      throw cause ?? signal?.reason ?? this.failed(error);
    } finally {
      body.destroy();
    }
  }

  /**
   * Wraps the client, because `Upload` can neither abort a request nor send Content-MD5, which buckets with retention
   * require.
   */
  private uploader(): S3Client {
    const { client, signal } = this;
    const send = (command: PutObjectCommand) => {
      const hasBytes = [PutObjectCommand, UploadPartCommand].some((kind) => command instanceof kind);
      if (hasBytes) command.input.ContentMD5 = hash("md5", command.input.Body as Uint8Array, "base64");
      const attempt = () => client.send(command, hasBytes && signal ? { abortSignal: signal } : undefined);
      // If one of these fails, all parts that were sent before it are lost.
      const isCostly = [UploadPartCommand, CompleteMultipartUploadCommand].some((kind) => command instanceof kind);
      return isCostly ? this.patiently(attempt, isTemporary) : attempt();
    };
    return Object.create(client, { send: { value: send } }) as S3Client;
  }

  private async patiently<T>(attempt: () => Promise<T>, mayRepeat: (error: unknown) => boolean): Promise<T> {
    for (const pauseMs of PAUSES_MS) {
      try {
        return await attempt();
      } catch (error) {
        if (!mayRepeat(error)) throw error;
        await this.clock.sleep(pauseMs, this.signal);
      }
    }
    return attempt();
  }

  async get(path: string): Promise<AsyncIterable<Uint8Array> | null> {
    const found = await this.find(() => this.client.send(new GetObjectCommand(this.locationOf(path))));
    if (!found) return null;
    const reopen = async (offset: number) => {
      if (offset === found.ContentLength) return Readable.from([]);
      const rest = new GetObjectCommand({ ...this.locationOf(path), Range: `bytes=${offset}-`, IfMatch: found.ETag });
      return (await this.client.send(rest).catch((error: unknown) => Promise.reject(this.failed(error))))
        .Body as Readable;
    };
    return resumed(found.Body as Readable, reopen, (error) => this.failed(error));
  }

  async *list(folder: string, after?: string): AsyncGenerator<string> {
    const query = { Bucket: this.bucket, Prefix: this.prefix + folder, StartAfter: after && this.prefix + after };
    const pages: AsyncIterator<ListObjectsV2CommandOutput> = paginateListObjectsV2({ client: this.client }, query);
    for (;;) {
      const { done, value } = await pages.next().catch((error: unknown) => {
        throw this.failed(error);
      });
      if (done) return;
      for (const { Key } of value.Contents ?? []) yield (Key as string).slice(this.prefix.length);
    }
  }

  async delete(path: string): Promise<void> {
    const attempt = () => this.client.send(new DeleteObjectCommand(this.locationOf(path)));
    // Some providers allow one write a second to a key, and a short round deletes its lock sooner.
    await this.find(() => this.patiently(attempt, (error) => statusOf(error) === TOO_MANY_REQUESTS));
  }

  async exists(path: string): Promise<boolean> {
    return (await this.find(() => this.client.send(new HeadObjectCommand(this.locationOf(path))))) !== null;
  }

  private locationOf(path: string) {
    return { Bucket: this.bucket, Key: this.prefix + path };
  }

  /** Returns null if there is no such object. A missing bucket is an error. */
  private async find<T>(send: () => Promise<T>): Promise<T | null> {
    try {
      return await send();
    } catch (error) {
      const { name } = error as Error;
      if (name === "NoSuchKey" || name === "NotFound") return null;
      throw this.failed(error);
    }
  }

  private failed(error: unknown): CaskError {
    const { name } = error as Error;
    // The SDK has no better message for a response without a body.
    const status = statusOf(error);
    const reason = messageOf(error) === "UnknownError" ? `HTTP status ${status}` : messageOf(error);
    const shown = reason.includes(name) ? reason : `${name}: ${reason}`;
    return new CaskError("STORAGE_FAILED", `the backup in ${this.name}: ${shown}`, error);
  }
}

function statusOf(error: unknown): number | undefined {
  return (error as Partial<S3ServiceException>).$metadata?.httpStatusCode;
}

/** An error without a status comes from the network. */
function isTemporary(error: unknown): boolean {
  return [undefined, TOO_MANY_REQUESTS, 500, 502, 503, 504].includes(statusOf(error));
}

/**
 * Reads the region from the AWS configuration. Only for Amazon S3 does the SDK then ask the instance for its region.
 */
function regionOfProfile(endpoint: string | undefined): () => Promise<string> {
  const ofMachine = NODE_REGION_CONFIG_OPTIONS.default as () => Promise<string>;
  const fallback = async () => (endpoint === undefined ? ofMachine().catch(() => FIRST_REGION) : FIRST_REGION);
  // Compose passes a variable without a value as an empty one, which the SDK would take for a region.
  const environmentVariableSelector = (env: Record<string, string | undefined>) => env["AWS_REGION"] || undefined;
  const options = { ...NODE_REGION_CONFIG_OPTIONS, environmentVariableSelector, default: fallback };
  return loadConfig(options, NODE_REGION_CONFIG_FILE_OPTIONS);
}

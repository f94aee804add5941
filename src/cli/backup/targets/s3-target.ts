import { Readable } from "node:stream";
import { CompleteMultipartUploadCommand, PutObjectCommand, UploadPartCommand } from "@aws-sdk/client-s3";
import { loadConfig, NODE_REGION_CONFIG_FILE_OPTIONS, NODE_REGION_CONFIG_OPTIONS } from "@smithy/core/config";
import { type Clock, SystemClock } from "../../../core/async/clock.ts";
import { CaskError, messageOf } from "../../../core/errors.ts";
import { MIB } from "../../../core/limits.ts";
import { SystemRandom } from "../../../core/random.ts";
import { copiesOf } from "../../../dht/replica/opened.ts";
import { S3Connection, type SendOptions } from "../../../dht/storage/s3/client.ts";
import { hasStatus, saysNoSuchKey, statusOf } from "../../../dht/storage/s3/errors.ts";
import { type OpenedObject, S3Objects } from "../../../dht/storage/s3/objects.ts";
import { downloadStream, type S3Command, uploadStream } from "../../../dht/storage/s3/transfers.ts";
import { S3Traffic } from "../../../dht/storage/s3/usage.ts";
import { CONTENTS } from "../contents.ts";
import { resumed } from "../streams/resumed.ts";
import { untilAborted } from "../streams/until-aborted.ts";
import { TargetFull } from "./full-target.ts";
import { S3Versions } from "./s3-versions.ts";
import type { Target, TargetOptions } from "./target.ts";

/** A target is often far away and no client waits for it, so it gets more time than the S3 backend. */
const TIMING = { attemptMs: 60_000, changeMs: 60_000, attempts: 5, backoffMs: 150 };
/** With the pauses between them, these attempts outlast an outage of about a minute. */
const PATIENT_ATTEMPTS = 10;
/** A part that hangs fails after about five minutes. */
const TIMEOUTS_MAX_COUNT = 3;
const CONNECT_MS = 5_000;
/** Some servers copy all parts to complete a multipart upload, which takes minutes for a very large object. */
const COMPLETE_MS = 300_000;
const TOO_MANY_REQUESTS = 429;
const INSUFFICIENT_STORAGE = 507;
/** S3 has no standard code for a quota. These are the ones of cask, Ceph and versitygw, and of MinIO. */
const QUOTA_CODES = ["QuotaExceeded", "XMinioAdminBucketQuotaExceeded"];
const FORBIDDEN = 403;
/** Garage and Backblaze B2 answer AccessDenied at a quota, so only these words tell it from a missing permission. */
const QUOTA_WITHOUT_CODE = /quota is reached|storage cap exceeded/i;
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
  readonly clock?: Clock;
}

/** Backups in a bucket. The credentials are found as `aws` finds them. */
export class S3Target implements Target {
  readonly name: string;
  readonly formerVersions: S3Versions;
  private readonly connection: S3Connection;
  private readonly objects: S3Objects;
  private readonly prefix: string;
  private readonly signal: AbortSignal | undefined;
  private readonly clock: Clock;

  constructor({ bucket, prefix, endpoint, region, signal, clock = new SystemClock() }: S3TargetOptions) {
    this.clock = clock;
    this.signal = signal;
    this.prefix = prefix === "" || prefix.endsWith("/") ? prefix : `${prefix}/`;
    this.name = `s3://${bucket}/${this.prefix}`;
    const isAmazon = endpoint === undefined;
    this.connection = new S3Connection({
      place: { bucket, prefix, endpoint, region, forcePathStyle: !isAmazon, credentials: undefined },
      regionLookup: { region: region ?? regionOfProfile(endpoint), followRegionRedirects: isAmazon },
      timing: TIMING,
      timeoutsMax: TIMEOUTS_MAX_COUNT,
      connectMs: CONNECT_MS,
      allowsSlowResponses: true,
      traffic: new S3Traffic(),
      clock,
      random: new SystemRandom(),
    });
    this.objects = new S3Objects(this.connection);
    this.formerVersions = new S3Versions({
      connection: this.connection,
      prefix: this.prefix,
      chunksOf: (body) => downloadStream(body, clock, TIMING.attemptMs),
      failed: (error) => this.failed(error),
    });
  }

  async put(path: string, chunks: AsyncIterable<Uint8Array>, sizeBytes = 0): Promise<void> {
    const { signal } = this;
    let cause: unknown;
    async function* read() {
      try {
        yield* copiesOf(untilAborted(chunks, signal)); // the upload keeps them
      } catch (error) {
        cause = error;
        throw error;
      }
    }
    try {
      await uploadStream(this.connection, {
        object: { Key: this.prefix + path },
        chunks: read(),
        partBytes: Math.max(PART_BYTES, Math.ceil(sizeBytes / PARTS_MAX_COUNT)),
        prepare: (command) => this.prepareUploadRequest(command),
      });
    } catch (error) {
      throw cause ?? signal?.reason ?? this.failed(error);
    }
  }

  /** Only requests with data get the signal, because an interrupted upload must still remove its parts. */
  private prepareUploadRequest(command: S3Command): Partial<SendOptions> {
    const { signal } = this;
    if (command instanceof PutObjectCommand) return { signal };
    if (command instanceof UploadPartCommand) return { signal, attempts: multipartAttempts };
    if (command instanceof CompleteMultipartUploadCommand)
      return { attempts: multipartAttempts, attemptMs: COMPLETE_MS };
    return {};
  }

  async get(path: string): Promise<AsyncIterable<Uint8Array> | null> {
    const name = this.prefix + path;
    const first = await this.explained(this.objects.open(name));
    if (!first) return null;
    const { sizeBytes, etag } = first.stat;
    const chunksOf = ({ body }: OpenedObject) => downloadStream(body, this.clock, TIMING.attemptMs);
    const reopen = async (start: number) => {
      if (start === sizeBytes) return Readable.from([]);
      const rest = await this.explained(this.objects.open(name, { start, end: sizeBytes - 1 }, etag));
      if (!rest) throw this.failed(new Error(`${path} was deleted during its download`));
      return chunksOf(rest);
    };
    return resumed(chunksOf(first), reopen, (error) => this.failed(error));
  }

  async *list(folder: string, after?: string, onArchived?: (path: string) => void): AsyncGenerator<string> {
    const { prefix, signal } = this;
    const objects = this.objects.listAll(prefix + folder, after ? prefix + after : undefined, signal);
    try {
      for await (const { name, isArchived } of objects) {
        const path = name.slice(prefix.length);
        if (isArchived) onArchived?.(path);
        yield path;
      }
    } catch (error) {
      throw signal?.reason ?? this.failed(error);
    }
  }

  async delete(path: string): Promise<void> {
    // Some providers allow one write a second to a key, and a short round deletes its lock sooner.
    const attempts = (error: unknown) => (hasStatus(error, TOO_MANY_REQUESTS) ? PATIENT_ATTEMPTS : TIMING.attempts);
    try {
      await this.objects.remove(this.prefix + path, undefined, attempts);
    } catch (error) {
      if (!saysNoSuchKey(error)) throw this.failed(error);
    }
  }

  async exists(path: string): Promise<boolean> {
    const stat = await this.explained(this.objects.tryHead(this.prefix + path));
    const isArchivedContent = stat?.isArchived && path.startsWith(CONTENTS);
    return stat !== null && !isArchivedContent;
  }

  private explained<T>(request: Promise<T>): Promise<T> {
    return request.catch((error: unknown) => Promise.reject(this.failed(error)));
  }

  private failed(error: unknown): CaskError {
    const { name } = error as Error;
    // The SDK has no better message for a response without a body.
    const status = statusOf(error);
    const reason = messageOf(error) === "UnknownError" ? `HTTP status ${status}` : messageOf(error);
    const shown = reason.includes(name) ? reason : `${name}: ${reason}`;
    const advice = name === "CredentialsProviderError" ? ". Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY" : "";
    const message = `the backup in ${this.name}: ${shown}${advice}`;
    const isAtQuota = QUOTA_CODES.includes(name) || (status === FORBIDDEN && QUOTA_WITHOUT_CODE.test(reason));
    const isFull = status === INSUFFICIENT_STORAGE || isAtQuota;
    return isFull ? new TargetFull(message, error) : new CaskError("STORAGE_FAILED", message, error);
  }
}

/** A failed multipart upload loses all parts that it has sent, so it waits for a temporary fault to pass. */
function multipartAttempts(error: unknown): number {
  const isFromNetwork = statusOf(error) === undefined;
  const isTemporary = isFromNetwork || hasStatus(error, TOO_MANY_REQUESTS, 500, 502, 503, 504);
  return isTemporary ? PATIENT_ATTEMPTS : TIMING.attempts;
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

import { Readable } from "node:stream";
import {
  CompleteMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  type GetObjectCommandInput,
  HeadObjectCommand,
  ListObjectsV2Command,
  type ListObjectsV2CommandOutput,
  PutObjectCommand,
  UploadPartCommand,
} from "@aws-sdk/client-s3";
import { loadConfig, NODE_REGION_CONFIG_FILE_OPTIONS, NODE_REGION_CONFIG_OPTIONS } from "@smithy/core/config";
import { type Clock, SystemClock } from "../core/async/clock.ts";
import { CaskError, messageOf } from "../core/errors.ts";
import { MIB } from "../core/limits.ts";
import { SystemRandom } from "../core/random.ts";
import { copiesOf } from "../replica/opened.ts";
import { S3Connection, type SendOptions } from "../storage/s3/client.ts";
import { BadAnswer, hasStatus, statusOf } from "../storage/s3/errors.ts";
import { EMPTY_PAGES_MAX_COUNT } from "../storage/s3/objects.ts";
import { downloadStream, type S3Command, uploadStream } from "../storage/s3/transfers.ts";
import { S3Traffic } from "../storage/s3/usage.ts";
import { TargetFull } from "./full-target.ts";
import { resumed } from "./streams/resumed.ts";
import { untilAborted } from "./streams/until-aborted.ts";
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

/** Backups in a bucket. The SDK finds the credentials, as `aws` does. */
export class S3Target implements Target {
  readonly name: string;
  private readonly connection: S3Connection;
  private readonly bucket: string;
  private readonly prefix: string;
  private readonly signal: AbortSignal | undefined;
  private readonly clock: Clock;

  constructor({ bucket, prefix, endpoint, region, signal, clock = new SystemClock() }: S3TargetOptions) {
    this.clock = clock;
    this.signal = signal;
    this.bucket = bucket;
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
    const found = await this.find(() => this.open(path));
    if (!found) return null;
    const reopen = async (offset: number) => {
      if (offset === found.sizeBytes) return Readable.from([]);
      try {
        const rest = await this.open(path, { Range: `bytes=${offset}-`, IfMatch: found.etag });
        return rest.chunks;
      } catch (error) {
        throw this.failed(error);
      }
    };
    return resumed(found.chunks, reopen, (error) => this.failed(error));
  }

  private async open(path: string, range: Pick<GetObjectCommandInput, "Range" | "IfMatch"> = {}) {
    const command = new GetObjectCommand({ ...this.locationOf(path), ...range });
    const response = await this.connection.send({ kind: "read" }, (client, abortSignal) =>
      client.send(command, { abortSignal }),
    );
    const chunks = downloadStream(response.Body as Readable, this.clock, TIMING.attemptMs);
    return { chunks, sizeBytes: response.ContentLength, etag: response.ETag };
  }

  async *list(folder: string, after?: string): AsyncGenerator<string> {
    const query = { Bucket: this.bucket, Prefix: this.prefix + folder, StartAfter: after && this.prefix + after };
    const { signal } = this;
    let token: string | undefined;
    let emptyCount = 0;
    do {
      const command = new ListObjectsV2Command({ ...query, ContinuationToken: token });
      const page = await this.connection
        .send({ kind: "list", signal }, async (client, abortSignal) =>
          checkedPage(await client.send(command, { abortSignal }), token),
        )
        .catch((error: unknown) => Promise.reject(signal?.reason ?? this.failed(error)));
      emptyCount = page.Contents?.length ? 0 : emptyCount + 1;
      if (emptyCount > EMPTY_PAGES_MAX_COUNT) throw this.failed(new BadAnswer("a listing returns only empty pages"));
      for (const { Key } of page.Contents ?? []) yield (Key as string).slice(this.prefix.length);
      token = page.NextContinuationToken;
    } while (token);
  }

  async delete(path: string): Promise<void> {
    const command = new DeleteObjectCommand(this.locationOf(path));
    // Some providers allow one write a second to a key, and a short round deletes its lock sooner.
    const attempts = (error: unknown) => (hasStatus(error, TOO_MANY_REQUESTS) ? PATIENT_ATTEMPTS : TIMING.attempts);
    await this.find(() =>
      this.connection.send({ kind: "delete", attempts }, (client, abortSignal) =>
        client.send(command, { abortSignal }),
      ),
    );
  }

  async exists(path: string): Promise<boolean> {
    const command = new HeadObjectCommand(this.locationOf(path));
    const send = () =>
      this.connection.send({ kind: "look" }, (client, abortSignal) => client.send(command, { abortSignal }));
    // The response to a HEAD has no body, and so no error code.
    const found = await this.find(send, ["NoSuchKey", "NotFound"]);
    return found !== null;
  }

  private locationOf(path: string) {
    return { Bucket: this.bucket, Key: this.prefix + path };
  }

  /** Returns null if there is no such object. A missing bucket is an error, and so is a bare 404, as from a proxy. */
  private async find<T>(send: () => Promise<T>, absentNames = ["NoSuchKey"]): Promise<T | null> {
    try {
      return await send();
    } catch (error) {
      if (absentNames.includes((error as Error).name)) return null;
      throw this.failed(error);
    }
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

/**
 * Rejects a truncated page that does not say where the listing continues. Taking it for the last one would hide
 * snapshots, and pruning deletes the contents to which no listed snapshot refers.
 */
function checkedPage(page: ListObjectsV2CommandOutput, usedToken: string | undefined): ListObjectsV2CommandOutput {
  const { IsTruncated: isTruncated, NextContinuationToken: token } = page;
  if (isTruncated && !token) throw new BadAnswer("a listing is incomplete, and does not say where it continues");
  if (token && token === usedToken) throw new BadAnswer("the server repeats a page of a listing");
  return page;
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

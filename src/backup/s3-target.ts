import { Readable } from "node:stream";
import {
  DeleteObjectCommand,
  GetObjectCommand,
  HeadObjectCommand,
  type ListObjectsV2CommandOutput,
  paginateListObjectsV2,
  S3Client,
} from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { CaskError, messageOf } from "../core/errors.ts";
import { MIB } from "../core/limits.ts";
import type { Target } from "./target.ts";

const ATTEMPTS = 5;
const CONNECT_MS = 5_000;
/** Without a byte for this time, a request fails. */
const IDLE_MS = 60_000;
/** More than a restore uses: to wait for a socket counts as connecting. */
const AGENT = { maxSockets: 256 };
const PART_BYTES = 8 * MIB;
/** S3 allows 10,000. */
const PARTS_MAX_COUNT = 9_000;

export interface S3TargetOptions {
  readonly bucket: string;
  readonly prefix: string;
  /** Undefined: Amazon's. */
  readonly endpoint?: string | undefined;
  /** Most other servers accept any. Undefined: the SDK finds it. */
  readonly region?: string | undefined;
}

/** Backups in a bucket. The SDK finds the credentials, as `aws` does. */
export class S3Target implements Target {
  readonly name: string;
  private readonly client: S3Client;
  private readonly bucket: string;
  private readonly prefix: string;

  constructor({ bucket, prefix, endpoint, region }: S3TargetOptions) {
    this.bucket = bucket;
    this.prefix = prefix === "" || prefix.endsWith("/") ? prefix : `${prefix}/`;
    this.name = `s3://${bucket}/${this.prefix}`;
    this.client = new S3Client({
      maxAttempts: ATTEMPTS,
      requestChecksumCalculation: "WHEN_REQUIRED", // other servers may not know them
      responseChecksumValidation: "WHEN_REQUIRED",
      requestHandler: { connectionTimeout: CONNECT_MS, socketTimeout: IDLE_MS, httpAgent: AGENT, httpsAgent: AGENT },
      ...(endpoint === undefined ? {} : { endpoint, forcePathStyle: true, region: region ?? "us-east-1" }),
    });
  }

  async put(path: string, chunks: AsyncIterable<Uint8Array>, sizeBytes = 0): Promise<void> {
    let cause: unknown;
    async function* read() {
      try {
        yield* chunks;
      } catch (error) {
        cause = error;
        throw error;
      }
    }
    const body = Readable.from(read(), { objectMode: false });
    const partSize = Math.max(PART_BYTES, Math.ceil(sizeBytes / PARTS_MAX_COUNT));
    const params = { ...this.place(path), Body: body };
    const upload = new Upload({ client: this.client, params, partSize, queueSize: 2 });
    try {
      await upload.done();
    } catch (error) {
      throw cause ?? this.failed(error);
    } finally {
      body.destroy();
    }
  }

  async get(path: string): Promise<AsyncIterable<Uint8Array> | null> {
    const found = await this.find(() => this.client.send(new GetObjectCommand(this.place(path))));
    return found && this.read(found.Body as Readable);
  }

  private async *read(body: Readable): AsyncGenerator<Uint8Array> {
    try {
      yield* body;
    } catch (error) {
      throw this.failed(error);
    }
  }

  async *list(folder: string): AsyncGenerator<string> {
    const query = { Bucket: this.bucket, Prefix: this.prefix + folder };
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
    await this.find(() => this.client.send(new DeleteObjectCommand(this.place(path))));
  }

  async exists(path: string): Promise<boolean> {
    return (await this.find(() => this.client.send(new HeadObjectCommand(this.place(path))))) !== null;
  }

  private place(path: string) {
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
    const reason = messageOf(error);
    const shown = reason.includes(name) ? reason : `${name}: ${reason}`;
    return new CaskError("STORAGE_FAILED", `the backup in ${this.name}: ${shown}`, error);
  }
}

import type { Readable } from "node:stream";
import { GetObjectCommand, HeadObjectCommand } from "@aws-sdk/client-s3";
import { CaskError, messageOf } from "../../../core/errors.ts";
import type { S3Connection } from "../../../dht/storage/s3/client.ts";
import { hasStatus, isRefusal } from "../../../dht/storage/s3/errors.ts";
import { deleteVersion, noncurrentVersions } from "../../../dht/storage/s3/versions.ts";
import type { FormerVersion, FormerVersions } from "./target.ts";

const FORBIDDEN = 403;

export interface S3VersionsOptions {
  readonly connection: S3Connection;
  readonly prefix: string;
  readonly chunksOf: (body: Readable) => AsyncIterable<Uint8Array>;
  /** Turns an error of the SDK into that of the target. */
  readonly failed: (error: unknown) => CaskError;
}

/** The noncurrent versions in a bucket with versioning. */
export class S3Versions implements FormerVersions {
  private readonly options: S3VersionsOptions;

  constructor(options: S3VersionsOptions) {
    this.options = options;
  }

  async *list(folder: string): AsyncGenerator<FormerVersion> {
    const { connection, prefix } = this.options;
    try {
      for await (const { name, id } of noncurrentVersions(connection, prefix + folder)) {
        yield { path: name.slice(prefix.length), id };
      }
    } catch (error) {
      throw this.explained(error);
    }
  }

  async get(version: FormerVersion): Promise<AsyncIterable<Uint8Array> | null> {
    const { connection, chunksOf } = this.options;
    const command = new GetObjectCommand(this.addressOf(version));
    try {
      const answer = await connection.send({ kind: "read" }, (client, abortSignal) =>
        client.send(command, { abortSignal }),
      );
      return chunksOf(answer.Body as Readable);
    } catch (error) {
      if (hasStatus(error, 404)) return null;
      throw this.explained(error);
    }
  }

  async delete(version: FormerVersion): Promise<string | null> {
    const { connection, prefix, failed } = this.options;
    try {
      await deleteVersion(connection, { name: prefix + version.path, id: version.id });
      return null;
    } catch (error) {
      if (!isRefusal(error)) throw failed(error);
      const lock = await this.describeLock(version);
      return lock ?? `the target refuses to delete it (${messageOf(error)}). Use a key with s3:DeleteObjectVersion`;
    }
  }

  /** Returns null if the version has no lock, or if these credentials may not see it. */
  private async describeLock(version: FormerVersion): Promise<string | null> {
    const command = new HeadObjectCommand(this.addressOf(version));
    const head = await this.options.connection
      .send({ kind: "look" }, (client, abortSignal) => client.send(command, { abortSignal }))
      .catch(() => null);
    if (head?.ObjectLockLegalHoldStatus === "ON") return "object lock keeps it until its legal hold is lifted";
    const until = head?.ObjectLockRetainUntilDate;
    return until ? `object lock keeps it until ${until.toISOString()} (${head.ObjectLockMode})` : null;
  }

  private explained(error: unknown): CaskError {
    const failure = this.options.failed(error);
    return hasStatus(error, FORBIDDEN) ? new CaskError("FORBIDDEN", failure.message) : failure;
  }

  private addressOf({ path, id }: FormerVersion) {
    return { Bucket: this.options.connection.bucket, Key: this.options.prefix + path, VersionId: id };
  }
}

import type { Readable } from "node:stream";
import {
  CopyObjectCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  type GetObjectCommandOutput,
  HeadObjectCommand,
  type HeadObjectCommandOutput,
  ListObjectsV2Command,
  type ListObjectsV2CommandOutput,
  PutObjectCommand,
} from "@aws-sdk/client-s3";
import { S3_COMPLETE_MS, S3_PAGE_MAX_COUNT } from "../../../core/limits.ts";
import type { Generation, Stat } from "../backend.ts";
import { contentMd5Of, type S3Connection, type SendOptions } from "./client.ts";
import { BadAnswer, hasStatus, saysNoSuchKey } from "./errors.ts";

/** Metadata with the expected length and a unique id of the PUT. */
export const PUT_TAG = "cask-put";

/** A listing fails after so many empty pages in a row. At 1,000 delete markers a page, these are ten million. */
export const EMPTY_PAGES_MAX_COUNT = 10_000;

/** A GET of an object in these storage classes fails until somebody has restored it from the archive. */
const ARCHIVE_CLASSES: readonly unknown[] = ["GLACIER", "DEEP_ARCHIVE"];

export interface S3Stat extends Stat {
  readonly etag: string;
  /** By S3's clock, in whole seconds. */
  readonly modifiedMs: number;
  /** The id of the PUT that created it; undefined for objects of other programs. */
  readonly putTag: string | undefined;
  /** The object's version id, if the bucket is versioned. */
  readonly versionId: string | undefined;
  readonly isArchived: boolean;
}

export interface OpenedObject {
  readonly stat: S3Stat;
  readonly body: Readable;
}

export interface ByteSpan {
  readonly start: number;
  readonly end: number;
}

export interface ListedObject {
  readonly name: string;
  readonly sizeBytes: number;
  readonly isArchived: boolean;
}

export interface PageQuery {
  readonly after?: string | undefined;
  readonly maxCount?: number;
  /** That of the page before. */
  readonly token?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface ListedPage {
  readonly objects: readonly ListedObject[];
  readonly more: boolean;
  /** Only in an empty page that is not the last: where the listing continues. */
  readonly token?: string;
}

export interface PutConditions {
  readonly ifMatch?: string | undefined;
  readonly ifAbsent?: boolean;
  readonly onDoubt?: () => void;
}

/** A wrong response, or, if repeated, a damaged object. */
export class WrongLength extends BadAnswer {
  override readonly attemptsMax = 2;
  readonly stat: S3Stat;

  constructor(name: string, stat: S3Stat) {
    super(`${name} has ${stat.sizeBytes} bytes in this response, but was stored with another length (${stat.putTag})`);
    this.stat = stat;
  }
}

/**
 * The requests of the S3 backend and of backups, apart from streamed uploads. Status 200 alone proves nothing, so each
 * response is checked. Null: S3 reported the object as absent.
 */
export class S3Objects {
  private readonly connection: S3Connection;

  constructor(connection: S3Connection) {
    this.connection = connection;
  }

  async head(name: string): Promise<S3Stat | null> {
    const stat = await this.tryHead(name);
    if (stat) return stat;
    // a HEAD response has no body, so a missing object looks like a missing bucket
    const opened = await this.open(name, { start: 0, end: 0 });
    opened?.body.destroy();
    return opened && this.head(name); // it was created in between
  }

  /** Saves the second request of `head`, so null may also mean that the bucket is missing. */
  async tryHead(name: string): Promise<S3Stat | null> {
    const input = { Bucket: this.connection.bucket, Key: name };
    try {
      return await this.connection.send({ kind: "look" }, async (client, abortSignal) =>
        statOf(name, await client.send(new HeadObjectCommand(input), { abortSignal })),
      );
    } catch (error) {
      if (hasStatus(error, 404)) return null;
      throw error;
    }
  }

  /** Like `head`, but returns a damaged object too, if its length is wrong repeatedly. */
  async look(name: string): Promise<S3Stat | null> {
    try {
      return await this.head(name);
    } catch (error) {
      if (error instanceof WrongLength) return error.stat;
      throw error;
    }
  }

  /** With `etag`, rejects with status 412 if it changed. Read the body to its end or destroy it. */
  async open(name: string, span?: ByteSpan, etag?: string): Promise<OpenedObject | null> {
    const range = span ? { Range: `bytes=${span.start}-${span.end}` } : {};
    const input = { Bucket: this.connection.bucket, Key: name, ...range, ...(etag ? { IfMatch: etag } : {}) };
    try {
      return await this.connection.send({ kind: "read" }, async (client, abortSignal) => {
        const answer = await client.send(new GetObjectCommand(input), { abortSignal });
        const body = bodyOf(answer);
        try {
          return { stat: openedStat(name, answer, span), body };
        } catch (error) {
          body.destroy();
          throw error;
        }
      });
    } catch (error) {
      if (saysNoSuchKey(error)) return null;
      throw error;
    }
  }

  async put(name: string, bytes: Uint8Array, putTag: string, conditions: PutConditions = {}): Promise<string> {
    const { ifMatch, ifAbsent, onDoubt } = conditions;
    const input = {
      Bucket: this.connection.bucket,
      Key: name,
      Body: bytes,
      ContentLength: bytes.length,
      ContentMD5: contentMd5Of(bytes),
      Metadata: { [PUT_TAG]: putTag },
      ...(ifMatch === undefined ? {} : { IfMatch: ifMatch }),
      ...(ifAbsent ? { IfNoneMatch: "*" } : {}),
    };
    const options = { kind: "write", bodyBytes: bytes.length, ...(onDoubt ? { onDoubt } : {}) } as const;
    return this.connection.send(options, async (client, abortSignal) => {
      const { ETag: etag } = await client.send(new PutObjectCommand(input), { abortSignal });
      if (!etag) throw new BadAnswer(`no ETag in the response to the PUT of ${name}`);
      return etag;
    });
  }

  async copy(from: string, to: string, etag: string): Promise<void> {
    const source = [this.connection.bucket, ...from.split("/")].map(encodeURIComponent).join("/");
    const input = { Bucket: this.connection.bucket, Key: to, CopySource: source, CopySourceIfMatch: etag };
    await this.connection.send({ kind: "write", attemptMs: S3_COMPLETE_MS }, async (client, abortSignal) => {
      const { CopyObjectResult: result } = await client.send(new CopyObjectCommand(input), { abortSignal });
      if (!result?.ETag) throw new BadAnswer(`no ETag in the response to the copy of ${from}`);
    });
  }

  /** By default, it sends one request, and the caller must handle an unknown outcome. */
  async remove(name: string, etag: string | undefined, attempts: SendOptions["attempts"] = 1): Promise<void> {
    const input = { Bucket: this.connection.bucket, Key: name, ...(etag === undefined ? {} : { IfMatch: etag }) };
    await this.connection.send({ kind: "delete", attempts }, (client, abortSignal) =>
      client.send(new DeleteObjectCommand(input), { abortSignal }),
    );
  }

  /** Frees the space of a version that is not current any more. Never rejects. */
  async removeVersion(name: string, { versionId }: Pick<S3Stat, "versionId">): Promise<void> {
    if (versionId === undefined || versionId === "null") return;
    const input = { Bucket: this.connection.bucket, Key: name, VersionId: versionId };
    await this.connection
      .send({ kind: "delete" }, (client, abortSignal) => client.send(new DeleteObjectCommand(input), { abortSignal }))
      .catch(() => undefined);
  }

  /** Returns one page of the objects below a prefix with names after `after`, in order. */
  async list(prefix: string, { after, maxCount = S3_PAGE_MAX_COUNT, token, signal }: PageQuery): Promise<ListedPage> {
    const input = {
      Bucket: this.connection.bucket,
      Prefix: prefix,
      MaxKeys: maxCount,
      ...(after === undefined ? {} : { StartAfter: after }),
      ...(token === undefined ? {} : { ContinuationToken: token }),
    };
    return this.connection.send({ kind: "list", signal }, async (client, abortSignal) =>
      pageOf(prefix, after, await client.send(new ListObjectsV2Command(input), { abortSignal })),
    );
  }

  /**
   * Each page starts after the last name received, so no continuation token can expire while the caller is busy. But S3
   * may end a page before it has found any object, as in a long run of delete markers. Starting after the same name
   * would then return the same empty page forever, so its token is followed, and at once.
   */
  async *listAll(prefix: string, after?: string, signal?: AbortSignal): AsyncGenerator<ListedObject> {
    let last = after;
    let token: string | undefined;
    let emptyCount = 0;
    let more = true;
    while (more) {
      const page = await this.list(prefix, { after: last, token, signal });
      emptyCount = page.token === undefined ? 0 : emptyCount + 1;
      if (emptyCount > EMPTY_PAGES_MAX_COUNT || (token !== undefined && page.token === token)) {
        throw new BadAnswer(`the listing of ${prefix} does not advance: S3 returns only empty pages`);
      }
      yield* page.objects;
      token = page.token;
      last = page.objects.at(-1)?.name ?? last;
      more = page.more;
    }
  }
}

export function makePutTag(sizeBytes: number, nonce: string): string {
  return `${sizeBytes}-${nonce}`;
}

/** From the response to a HEAD, or to a GET of the whole object. */
function statOf(name: string, answer: HeadObjectCommandOutput | GetObjectCommandOutput): S3Stat {
  return makeStat(name, answer, answer.ContentLength);
}

function makeStat(
  name: string,
  answer: HeadObjectCommandOutput | GetObjectCommandOutput,
  sizeBytes: number | undefined,
): S3Stat {
  const { ETag: etag, LastModified: modified, Metadata: metadata, VersionId: versionId } = answer;
  if (!etag || sizeBytes === undefined) throw new BadAnswer(`no ETag or no length in the response for ${name}`);
  const putTag = metadata?.[PUT_TAG];
  const modifiedMs = modified?.getTime() ?? 0;
  const generation = `${etag} ${sizeBytes} ${modifiedMs} ${putTag ?? ""}` as Generation;
  // The archive tiers of Intelligent-Tiering have no storage class of their own.
  const isArchived =
    ARCHIVE_CLASSES.includes(answer.StorageClass) || ("ArchiveStatus" in answer && !!answer.ArchiveStatus);
  const stat = { sizeBytes, generation, etag, modifiedMs, putTag, versionId, isArchived };
  const putBytes = Number.parseInt(putTag ?? "", 10);
  if (Number.isFinite(putBytes) && putBytes !== sizeBytes) throw new WrongLength(name, stat);
  return stat;
}

/** For a range, the total length is in Content-Range. */
function openedStat(name: string, answer: GetObjectCommandOutput, span: ByteSpan | undefined): S3Stat {
  if (!span) return statOf(name, answer);
  const match = /^bytes (\d+)-(\d+)\/(\d+)$/.exec(answer.ContentRange ?? "");
  const [start, end, total] = [match?.[1], match?.[2], match?.[3]].map(Number);
  if (start !== span.start || end !== span.end || answer.ContentLength !== span.end - span.start + 1) {
    throw new BadAnswer(`requested bytes ${span.start}-${span.end} of ${name}, received ${answer.ContentRange}`);
  }
  return makeStat(name, answer, total);
}

function bodyOf({ Body: body }: GetObjectCommandOutput): Readable {
  if (!body) throw new BadAnswer("no body in the response to a GET");
  const readable = body as Readable;
  // the reader gets the error; without a reader it must not end the process
  readable.on("error", () => undefined);
  return readable;
}

/** A truncated response may still be valid XML, so its fields are checked against each other. */
function pageOf(prefix: string, after: string | undefined, answer: ListObjectsV2CommandOutput): ListedPage {
  const { Contents: contents = [], IsTruncated: more, KeyCount: count, NextContinuationToken: token } = answer;
  // Following the token of a page that has lost its objects would skip them, so the page must say that it has none.
  if (more && contents.length === 0 && count === 0 && token) return { objects: [], more, token };
  const objects = contents.map(({ Key: name = "", Size: sizeBytes = 0, StorageClass: storageClass }) => ({
    name,
    sizeBytes,
    isArchived: ARCHIVE_CLASSES.includes(storageClass),
  }));
  const names = [after ?? "", ...objects.map(({ name }) => name)];
  const inOrder = names.every((name, i) => i === 0 || sortsAfter(name, names[i - 1] as string));
  if (more === undefined || (count !== undefined && count !== objects.length) || (more && objects.length === 0)) {
    throw new BadAnswer(`a page of the listing of ${prefix} is incomplete`);
  }
  if (!inOrder || objects.some(({ name }) => !name.startsWith(prefix))) {
    throw new BadAnswer(`the listing of ${prefix} is unordered or contains other names`);
  }
  return { objects, more };
}

/** S3 sorts by UTF-8 bytes. That matters for the files of other programs in a backup's bucket. */
function sortsAfter(name: string, other: string): boolean {
  return Buffer.compare(Buffer.from(name), Buffer.from(other)) > 0;
}

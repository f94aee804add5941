import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { tagsInXml } from "../../../api/s3/attributes/tags.ts";
import { parseXml } from "../../../api/s3/xml.ts";
import {
  type Attributes,
  descriptionDigestOf,
  type StoredVersion,
  type VersionIdentity,
} from "../../../api/schemas/import.ts";
import { inOrder } from "../../../core/async/concurrently.ts";
import type { Acl, Lock, Retention } from "../../../model/metadata/object-version.ts";
import { descriptionIn, lockIn, type ObjectHeaders } from "../../../server/takeover/headers.ts";
import { grantsIn, PUBLIC_READ } from "./acl.ts";
import { answerToDownload, dependsOnSender, isUnderPolicy } from "./anonymous.ts";
import { hasStatus, isAbsent, type SourceRequest } from "./connection.ts";
import { type ListedVersion, unquoted } from "./listing.ts";
import type { Source } from "./server.ts";
import type { SourceBucket } from "./settings.ts";

const PART_REQUESTS_COUNT = 4;

/** The version was replaced or deleted after it was listed. */
export class ChangedMeanwhile extends Error {
  constructor() {
    super(
      "the source serves it otherwise than it lists it. Unless an application is changing it, copy it with rclone after the last run",
    );
  }
}

/** Hears of the attributes that can't be imported. */
export interface AttributeReport {
  readonly onLostGrants: (grants: string) => void;
  readonly onUnknownLock: () => void;
}

export interface OpenedVersion {
  readonly headers: ObjectHeaders;
  /** The caller must read or destroy it. */
  readonly content: IncomingMessage;
}

/** Reads one listed version from the source. */
export class SourceVersion {
  readonly bucket: SourceBucket;
  readonly listed: ListedVersion;
  private readonly source: Source;
  private request: SourceRequest;
  private head: Promise<ObjectHeaders> | undefined;

  constructor(source: Source, bucket: SourceBucket, listed: ListedVersion) {
    this.source = source;
    this.bucket = bucket;
    this.listed = listed;
    this.request = requestFor(bucket, listed);
    // This saves a request for each such version, which `ask` would spend to find out the same.
    if (source.isGateway && isCurrentNull(listed)) this.request = { path: this.request.path };
  }

  async open(method: "GET" | "HEAD"): Promise<OpenedVersion> {
    const asked = { "x-amz-checksum-mode": "ENABLED", "accept-encoding": "identity" };
    const open = (request: SourceRequest) => this.source.connection.open({ ...request, method, headers: asked });
    let content: IncomingMessage;
    try {
      content = await this.ask(open);
    } catch (error) {
      if (method !== "HEAD" || !hasStatus(error, 404)) return explain(error);
      // If a version was overwritten while versioning was suspended, versitygw finds it only for GET.
      const download = await this.open("GET");
      download.content.destroy();
      return download;
    }
    const { etag, "content-length": sizeBytes = this.listed.sizeBytes } = content.headers;
    // Servers make up the ETags of folders, and those that their listings lack.
    const hasSameEtag = unquoted(etag) === this.listed.etag || this.listed.etag === "" || sizeBytes === "0";
    if (Number(sizeBytes) !== this.listed.sizeBytes || !hasSameEtag) {
      content.destroy();
      throw new ChangedMeanwhile();
    }
    if (method === "HEAD") content.resume();
    return { content, headers: headersIn(content.headers) };
  }

  /** `stored`: what cask has for this version. It stays where the source does not tell its own value. */
  async attributes(report: AttributeReport, stored: Attributes = {}): Promise<Attributes> {
    const others = this.listed.attributes ?? { ...(await this.lock(report, stored)), tags: await this.tags() };
    const acl = this.listed.etag === null ? undefined : await this.acl(report);
    return acl ? { ...others, acl } : others;
  }

  /**
   * Whether the type, headers or metadata differ from the stored ones. A copy onto itself changes them and keeps the
   * ETag, so only the date can show it in a listing. A date in whole seconds can't be relied on for that: it misses a
   * copy within the same second, and versitygw does not renew it at all. So a version costs a request unless its
   * date is exact and unchanged.
   */
  async hasOtherDescription({ description: digest, modifiedMs }: StoredVersion): Promise<boolean> {
    const hasExactDate = this.source.isMinio || this.listed.modifiedMs % 1_000 !== 0;
    const isUnchanged = hasExactDate && modifiedMs === this.listed.modifiedMs;
    if (isUnchanged || digest === undefined) return false;
    const differs = (headers: ObjectHeaders) => descriptionDigestOf(descriptionIn(headers, undefined)) !== digest;
    if (!differs(await this.headers())) return false;
    // The stored description is that of a download, to which a server may add other headers than to HEAD.
    const { headers, content } = await this.open("GET");
    content.destroy();
    return differs(headers);
  }

  async tags(): Promise<Attributes["tags"]> {
    return tagsIn(await this.subresource("tagging"));
  }

  /** Returns the sizes of a multipart object's parts, or undefined if the server does not tell them. */
  async partBytes(partCount: number): Promise<number[] | undefined> {
    // MinIO refuses part numbers that the upload has skipped. Not asking for the last part saves some such objects.
    const numbers = Array.from({ length: partCount - 1 }, (_, i) => i + 1);
    const sizeOf = async (number: number) => {
      const { connection } = this.source;
      const ofPart = ({ path, query }: SourceRequest) => ({ path, query: { ...query, partNumber: String(number) } });
      const { headers } = await this.ask((request) => connection.read({ ...ofPart(request), method: "HEAD" }));
      const sizeBytes = Number(headers["content-length"]);
      if (sizeBytes < this.listed.sizeBytes) return sizeBytes;
      // SeaweedFS tells the size of a part only in a download.
      const download = await connection.open(ofPart(this.request));
      download.destroy();
      return Number(download.headers["content-length"]);
    };
    const sizes: number[] = [];
    try {
      for await (const bytes of inOrder(numbers, PART_REQUESTS_COUNT, sizeOf)) sizes.push(bytes);
    } catch (error) {
      return hasStatus(error, 400, 404, 416, 501) ? undefined : explain(error);
    }
    const lastBytes = sizes.reduce((rest, bytes) => rest - bytes, this.listed.sizeBytes);
    // A server that ignores the part number answers with the size of the whole object.
    return partCount === 1 || lastBytes > 0 ? [...sizes, lastBytes] : undefined;
  }

  /**
   * versitygw lists a folder, or an object from before versioning, with the id "null", but does not find it by that id.
   * The id comes first all the same, because without it SeaweedFS takes 25 seconds for such an object.
   */
  private async ask<T>(send: (request: SourceRequest) => Promise<T>): Promise<T> {
    const { request } = this;
    try {
      return await send(request);
    } catch (error) {
      const hasId = request.query?.["versionId"] !== undefined;
      if (!hasStatus(error, 404) || !hasId || !isCurrentNull(this.listed)) throw error;
      this.request = { path: request.path };
      return send(this.request);
    }
  }

  private headers(): Promise<ObjectHeaders> {
    this.head ??= this.open("HEAD").then(({ headers }) => headers);
    return this.head;
  }

  /**
   * Amazon leaves out the headers of a lock that the access key may not read, just as if there were none. Only the
   * subresources tell the two apart.
   */
  private async lock(report: AttributeReport, stored: Lock): Promise<Lock> {
    const { settings, unknown } = this.bucket;
    const mayBeLocked = settings.objectLock !== undefined || (unknown.has("object lock") && settings.versioning);
    if (!mayBeLocked) return {};
    const shown = lockIn(await this.headers());
    const read = async <Name extends keyof Lock>(name: Name, subresource: string): Promise<Lock[Name]> => {
      if (shown[name] !== undefined) return shown[name];
      try {
        return lockInXml(await this.ask((request) => this.source.connection.subresource(request, subresource)))[name];
      } catch (error) {
        // Some servers answer 400 for a version without a lock.
        if (hasStatus(error, 400)) return undefined;
        if (!hasStatus(error, 403)) return explain(error);
        report.onUnknownLock();
        return stored[name];
      }
    };
    return { retention: await read("retention", "retention"), legalHold: await read("legalHold", "legal-hold") };
  }

  /**
   * A server may show a grant that it does not apply, and a proxy in front of it may guard a single folder. So an
   * object stays public only if anybody can really read it. MinIO has no ACLs.
   */
  private async acl(report: AttributeReport): Promise<Acl | undefined> {
    const text = this.source.isMinio ? undefined : await this.subresource("acl");
    const grants = text === undefined ? [] : grantsIn(text);
    const lost = grants.filter((grant) => grant !== PUBLIC_READ);
    if (lost.length > 0) report.onLostGrants(lost.join(", "));
    const isGranted = grants.includes(PUBLIC_READ);
    const isCovered = isUnderPolicy(this.bucket, this.listed.name);
    // If the policy refuses this command for its address, that says nothing about the object.
    const isTestable = isGranted || (isCovered && !dependsOnSender(this.bucket));
    if (!this.listed.isLatest || !isTestable) return undefined;
    const answer = await answerToDownload(this.source, { path: this.request.path }, this.listed.etag);
    if (answer === "absent") throw new ChangedMeanwhile();
    if (answer === "refused") return "private";
    return isCovered && !(isGranted && dependsOnSender(this.bucket)) ? undefined : "public-read";
  }

  private subresource(name: string): Promise<string | undefined> {
    return this.ask((request) => this.source.connection.subresource(request, name)).catch(explain);
  }
}

/** Asks the source about a version that its listing lacks. Rejects if the answer is unknown. */
export async function isVersionAbsent(
  source: Source,
  bucket: SourceBucket,
  version: Pick<VersionIdentity, "name" | "versionId">,
): Promise<boolean> {
  const request = requestFor(bucket, version);
  try {
    // A response to HEAD would not show whether a 404 comes from a proxy.
    const download = await source.connection.open(request);
    download.destroy();
    return download.headers.etag === '""' && (await isOnlyFolder(source, request));
  } catch (error) {
    if (isAbsent(error)) return true;
    const isDeleteMarker = hasStatus(error, 405);
    if (isDeleteMarker) return false;
    throw error;
  }
}

/**
 * If a folder has taken the name of a deleted object, SeaweedFS answers GET with no bytes and no ETag, but HEAD with
 * 404.
 */
async function isOnlyFolder({ connection }: Source, request: SourceRequest): Promise<boolean> {
  try {
    await connection.read({ ...request, method: "HEAD" });
    return false;
  } catch (error) {
    if (hasStatus(error, 404)) return true;
    throw error;
  }
}

/** Reads the tags of an object's current version. */
export async function readTags(source: Source, bucket: SourceBucket, name: string): Promise<Attributes["tags"]> {
  return tagsIn(await source.connection.subresource({ path: `${bucket.name}/${name}` }, "tagging"));
}

function tagsIn(text: string | undefined): Attributes["tags"] {
  return text?.includes("<Tag>") ? tagsInXml(parseXml(text, "Tagging")) : undefined;
}

function isCurrentNull({ versionId, isLatest }: ListedVersion): boolean {
  return versionId === "null" && isLatest;
}

function requestFor(
  bucket: SourceBucket,
  { name, versionId }: Pick<VersionIdentity, "name" | "versionId">,
): SourceRequest {
  const hasId = bucket.settings.versioning !== undefined || versionId !== "null";
  return { path: `${bucket.name}/${name}`, query: hasId ? { versionId } : {} };
}

/** Reads the answer to `?retention` or `?legal-hold`. */
function lockInXml(text = ""): Lock {
  const field = (name: string) => new RegExp(`<${name}>([^<]+)<`).exec(text)?.[1];
  const mode = field("Mode") as Retention["mode"] | undefined;
  return {
    retention: mode && { mode, untilMs: Date.parse(field("RetainUntilDate") ?? "") },
    legalHold: field("Status") === "ON" || undefined,
  };
}

function headersIn(headers: IncomingHttpHeaders): ObjectHeaders {
  return new Map(Object.entries(headers).map(([name, value]) => [name, String(value)]));
}

function explain(error: unknown): never {
  if (hasStatus(error, 404, 405)) throw new ChangedMeanwhile();
  if (hasStatus(error, 400))
    throw new Error(
      `${error.message}. If it has a customer-provided key (SSE-C), copy it with rclone after the last run`,
    );
  throw error;
}

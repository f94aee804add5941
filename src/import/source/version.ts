import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { inOrder } from "../../core/async/concurrently.ts";
import type { Acl } from "../../metadata/object-version.ts";
import type { Attributes, VersionIdentity } from "../../protocol/import.ts";
import { tagsInXml } from "../../s3/attributes/tags.ts";
import { parseXml } from "../../s3/xml.ts";
import { lockIn, type ObjectHeaders } from "../../takeover/headers.ts";
import { grantsIn, PUBLIC_READ } from "./acl.ts";
import { hasStatus, isAbsent, type SourceRequest } from "./connection.ts";
import { type ListedVersion, unquoted } from "./listing.ts";
import type { Source } from "./server.ts";
import type { SourceBucket } from "./settings.ts";

const PART_REQUESTS_COUNT = 4;

/** The version was replaced or deleted after it was listed. */
export class ChangedMeanwhile extends Error {
  constructor() {
    super("it keeps changing in the source, or differs from its listing: repeat the import");
  }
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
  private readonly request: SourceRequest;

  constructor(source: Source, bucket: SourceBucket, listed: ListedVersion) {
    this.source = source;
    this.bucket = bucket;
    this.listed = listed;
    this.request = requestFor(bucket, listed);
  }

  async open(method: "GET" | "HEAD"): Promise<OpenedVersion> {
    const asked = { "x-amz-checksum-mode": "ENABLED", "accept-encoding": "identity" };
    const content = await this.source.connection.open({ ...this.request, method, headers: asked }).catch(explain);
    const { etag, "content-length": sizeBytes = this.listed.sizeBytes } = content.headers;
    // Servers make up the ETags of folders.
    const isSame =
      Number(sizeBytes) === this.listed.sizeBytes && (unquoted(etag) === this.listed.etag || sizeBytes === "0");
    if (!isSame) {
      content.destroy();
      throw new ChangedMeanwhile();
    }
    if (method === "HEAD") content.resume();
    return { content, headers: headersIn(content.headers) };
  }

  /** `onLoss` gets the grants of the ACL that cask can't keep. */
  async attributes(onLoss: (grants: string) => void): Promise<Attributes> {
    if (this.listed.attributes) return this.listed.attributes;
    const { settings, unknown } = this.bucket;
    const mayBeLocked = settings.objectLock !== undefined || unknown.has("object lock");
    const lock = mayBeLocked ? lockIn((await this.open("HEAD")).headers) : {};
    return { ...lock, tags: await this.tags(), acl: this.source.isMinio ? undefined : await this.acl(onLoss) };
  }

  async tags(): Promise<Attributes["tags"]> {
    const text = await this.subresource("tagging");
    return text?.includes("<Tag>") ? tagsInXml(parseXml(text, "Tagging")) : undefined;
  }

  /** Returns the sizes of a multipart object's parts, or undefined if the server does not tell them. */
  async partBytes(partCount: number): Promise<number[] | undefined> {
    // MinIO refuses part numbers that the upload has skipped. Not asking for the last part saves some such objects.
    const numbers = Array.from({ length: partCount - 1 }, (_, i) => i + 1);
    const sizeOf = async (number: number) => {
      const query = { ...this.request.query, partNumber: String(number) };
      const { headers } = await this.source.connection.read({ ...this.request, method: "HEAD", query });
      const sizeBytes = Number(headers["content-length"]);
      if (sizeBytes < this.listed.sizeBytes) return sizeBytes;
      // SeaweedFS tells the size of a part only in a download.
      const download = await this.source.connection.open({ ...this.request, query });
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

  /** A server may show a grant that it does not apply, so an object stays public only if anybody can really read it. */
  private async acl(onLoss: (grants: string) => void): Promise<Acl | undefined> {
    const text = await this.subresource("acl");
    const grants = text === undefined ? [] : grantsIn(text);
    const lost = grants.filter((grant) => grant !== PUBLIC_READ);
    if (lost.length > 0) onLoss(lost.join(", "));
    const isGranted = grants.includes(PUBLIC_READ);
    const isUnderPolicy = this.bucket.settings.publicPrefixes.some((prefix) => this.listed.name.startsWith(prefix));
    if (!this.listed.isLatest || !(isGranted || isUnderPolicy)) return undefined;
    try {
      await this.source.connection.read({ path: this.request.path, method: "HEAD", isAnonymous: true });
      return isUnderPolicy ? undefined : "public-read";
    } catch (error) {
      return hasStatus(error, 401, 403) ? "private" : explain(error);
    }
  }

  private subresource(name: string): Promise<string | undefined> {
    return this.source.connection.subresource(this.request, name).catch(explain);
  }
}

/** Asks the source about a version that its listing lacks. Rejects if the answer is unknown. */
export async function isVersionAbsent(
  source: Source,
  bucket: SourceBucket,
  version: Pick<VersionIdentity, "name" | "versionId">,
): Promise<boolean> {
  try {
    // A response to HEAD would not show whether a 404 comes from a proxy.
    (await source.connection.open(requestFor(bucket, version))).destroy();
    return false;
  } catch (error) {
    if (isAbsent(error)) return true;
    const isDeleteMarker = hasStatus(error, 405);
    if (isDeleteMarker) return false;
    throw error;
  }
}

function requestFor(
  bucket: SourceBucket,
  { name, versionId }: Pick<VersionIdentity, "name" | "versionId">,
): SourceRequest {
  const hasId = bucket.settings.versioning !== undefined || versionId !== "null";
  return { path: `${bucket.name}/${name}`, query: hasId ? { versionId } : {} };
}

function headersIn(headers: IncomingHttpHeaders): ObjectHeaders {
  return new Map(Object.entries(headers).map(([name, value]) => [name, String(value)]));
}

function explain(error: unknown): never {
  if (hasStatus(error, 404, 405)) throw new ChangedMeanwhile();
  if (hasStatus(error, 400))
    throw new Error(`${error.message}. If it has a customer-provided key (SSE-C), it can't be imported`);
  throw error;
}

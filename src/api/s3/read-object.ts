import { defaultContentType } from "../../core/content-type.ts";
import { messageOf } from "../../core/errors.ts";
import type { ByteRange } from "../../dht/peer/peer.ts";
import { EXPIRY_MAX_MS } from "../../model/buckets/settings.ts";
import { etagOf, type ObjectVersion } from "../../model/metadata/object-version.ts";
import { parseRange } from "../http/transfer/byte-range.ts";
import { httpDate, parseDate } from "../http/transfer/dates.ts";
import { needsContent } from "../http/transfer/preconditions.ts";
import { type Headers, rangeApplies, STALE, serveContent } from "../http/transfer/serve-content.ts";
import { validatorsOf } from "../serving/write-conditions.ts";
import { confirmEncryption, customerKeyIn, ENCRYPTION, unlocked } from "./attributes/encryption.ts";
import { checksumsOfRange } from "./content/checksums.ts";
import type { Answer, S3Exchange } from "./context.ts";
import { invalidArgument, S3Error } from "./errors.ts";
import { latin1Of } from "./headers.ts";
import { partNumberIn } from "./request.ts";
import { shareIfPublic } from "./shared-caches.ts";
import { expirationOf } from "./versions/lifecycle.ts";
import { headersOfLock } from "./versions/object-lock.ts";
import { findVersion, setReadVersionHeader } from "./versions/versioning.ts";

export const METADATA_PREFIX = "x-amz-meta-";

/** Query parameters that override response headers. */
const OVERRIDES =
  /^response-(content-type|content-language|expires|cache-control|content-disposition|content-encoding)$/;

/** GetObject and HeadObject. Both support ranges and part numbers. */
export const getObject: Answer = async (exchange) => {
  const { context, request, response } = exchange;
  const part = partNumberIn(request.query);
  const version = unlocked(exchange, await findObject(exchange));
  confirmEncryption(exchange, version);
  shareIfPublic(exchange, version);
  const headers = headersOf(exchange, version);
  if (version.expiresMs !== null) {
    const lifecycle = await context.objects.bucketRequests.historySetting(version.bucket, "lifecycle");
    Object.assign(headers, expirationOf(version, lifecycle));
  }
  if (request.method === "GET") context.accessTimes.note([version]);
  if (version.isStale) Object.assign(headers, STALE);
  if (!needsContent(request.headers, validatorsOf(version), context.clock.wallMs()))
    return void response.writeHead(304, headers).end();
  const isSame = rangeApplies(request, headers); // If `If-Range` does not match, the client needs the whole object.
  const range = rangeOf(isSame ? request.headers.range : undefined, part, version);
  if (wantsChecksums(exchange)) Object.assign(headers, checksumsOfRange(version, range));
  if (part !== null && etagOf(version).includes("-")) headers["x-amz-mp-parts-count"] = version.details.parts.length;
  if (request.method === "HEAD") return sendHead(exchange, headers, range, version.sizeBytes);
  const rangeHeader = range ? { range: `bytes=${range.start}-${range.end}` } : {};
  const content = context.objects.content(version, customerKeyIn(exchange));
  const stallMs = context.writeTimeoutMs;
  await serveContent({ method: "GET", headers: rangeHeader }, response, { content, headers, stallMs });
};

/** Returns the version that the URL names. Rejects with NoSuchBucket or NoSuchKey, for example. */
export async function findObject(exchange: S3Exchange): Promise<ObjectVersion> {
  const { bucket, key: name, query } = exchange.request;
  const version = exchange.publicObject ?? (await findVersion(exchange, { bucket, name }, query.get("versionId")));
  await setReadVersionHeader(exchange, version);
  return version;
}

/** Returns null for the whole object, also if the header is malformed. Throws InvalidRange, for example. */
function rangeOf(header: string | undefined, part: number | null, { sizeBytes, details }: ObjectVersion) {
  if (part === null) {
    const isAll = sizeBytes === 0 && /^bytes=-0*[1-9]\d*$/.test(header ?? ""); // a suffix range of an empty object
    try {
      return isAll ? null : parseRange(header, sizeBytes);
    } catch (error) {
      throw new S3Error(416, "InvalidRange", messageOf(error), {
        RangeRequested: header,
        ActualObjectSize: `${sizeBytes}`,
      });
    }
  }
  if (header !== undefined) throw new S3Error(400, "InvalidRequest", "send Range or partNumber, not both");
  const found = details.parts[part - 1];
  if (!found)
    throw new S3Error(416, "InvalidPartNumber", `the object has ${details.parts.length} parts`, {
      PartNumberRequested: `${part}`,
      ActualPartCount: `${details.parts.length}`,
    });
  const start = details.parts.slice(0, part - 1).reduce((sum, { sizeBytes: size }) => sum + size, 0);
  return found.sizeBytes === 0 ? null : { start, end: start + found.sizeBytes - 1 };
}

function sendHead({ response }: S3Exchange, headers: Headers, range: ByteRange | null, sizeBytes: number): void {
  if (!range) return void response.writeHead(200, { ...headers, "content-length": sizeBytes }).end();
  const { start, end } = range;
  const ranged = { "content-length": end - start + 1, "content-range": `bytes ${start}-${end}/${sizeBytes}` };
  response.writeHead(206, { ...headers, ...ranged }).end();
}

/** If the S3 API shares the console's origin, a script in an object must not run with the console's privileges. */
const SANDBOXED = { "x-content-type-options": "nosniff", "content-security-policy": "sandbox" };

function headersOf(exchange: S3Exchange, version: ObjectVersion) {
  const { context, request, publicObject } = exchange;
  const { name, details } = version;
  const headers: Record<string, string | number> = {
    "content-type": details.type ?? defaultContentType(name),
    "accept-ranges": "bytes",
    "last-modified": httpDate(details.modifiedMs),
    etag: `"${etagOf({ details })}"`,
  };
  if (context.s3ApiPath !== "") Object.assign(headers, SANDBOXED);
  if (details.tags) headers["x-amz-tagging-count"] = Object.keys(details.tags).length;
  if (details.retention || details.legalHold !== undefined) Object.assign(headers, headersOfLock(details));
  for (const header in details.headers) {
    const value = details.headers[header] as string;
    if (!header.startsWith(ENCRYPTION)) headers[header] = header === "expires" ? asHttpDate(value) : value;
  }
  for (const key in details.metadata) headers[METADATA_PREFIX + key] = details.metadata[key] as string;
  for (const [key, value] of request.query) {
    const header = OVERRIDES.exec(key)?.[1];
    if (header === undefined) continue;
    // Anybody can write such a link, so it must not turn an upload into a page with scripts. A sandbox would block
    // PDFs.
    if (publicObject && header === "content-type" && value !== "application/pdf") Object.assign(headers, SANDBOXED);
    headers[header] = overrideOf(key, value);
  }
  return headers;
}

function overrideOf(parameter: string, value: string): string {
  const header = latin1Of(value);
  // biome-ignore lint/suspicious/noControlCharactersInRegex: these would end the header
  if (!/[\u0000-\u0008\u000a-\u001f\u007f]/.test(header)) return header;
  throw invalidArgument(`${parameter} has control characters`);
}

/** MinIO's SDK for Go can't read an object with any other format. In HTTP, an invalid date means "already expired". */
function asHttpDate(expires: string): string {
  const ms = /\d[-:]\d/.test(expires) ? parseDate(expires) : 0;
  return httpDate(ms > 0 ? Math.min(ms, EXPIRY_MAX_MS) : 0);
}

function wantsChecksums({ request }: S3Exchange): boolean {
  return request.headers["x-amz-checksum-mode"]?.toString().toUpperCase() === "ENABLED";
}

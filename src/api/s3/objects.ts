import { CaskError } from "../../core/errors.ts";
import { etagOf, type ObjectVersion } from "../../model/metadata/object-version.ts";
import type { Expected } from "../../model/objects/conditional-writes.ts";
import type { NewObject } from "../../model/objects/new-object.ts";
import { putAs, type Uploader } from "../access/add-only.ts";
import { closeSignal } from "../http/transfer/responses.ts";
import { expectedBy } from "../serving/write-conditions.ts";
import { aclIn } from "./attributes/acl.ts";
import { confirmEncryption, encryptionIn, kmsHeadersIn, unlocked } from "./attributes/encryption.ts";
import { storageClassIn } from "./attributes/storage-class.ts";
import { tagsIn } from "./attributes/tags.ts";
import { mustExist, mustStillExist } from "./buckets/buckets.ts";
import { bodyOf } from "./content/body.ts";
import { type ChecksumMode, FULL_OBJECT } from "./content/checksums.ts";
import { type Answer, type S3Exchange, sendEmpty } from "./context.ts";
import { notImplemented, S3Error } from "./errors.ts";
import { findObject, METADATA_PREFIX } from "./read-object.ts";
import type { S3Request } from "./request.ts";
import { expirationOf } from "./versions/lifecycle.ts";
import { lockIn } from "./versions/object-lock.ts";
import { setVersionHeader } from "./versions/versioning.ts";

export const REDIRECT = "x-amz-website-redirect-location";
export const KEPT_HEADERS = [
  "cache-control",
  "content-disposition",
  "content-encoding",
  "content-language",
  "expires",
  REDIRECT,
];
const METADATA_MAX_BYTES = 2_048;

export const putObject: Answer = async (exchange) => {
  const version = await storeObject(exchange);
  exchange.response.setHeader("x-amz-object-size", version.sizeBytes);
  exchange.request.http.resume();
  sendEmpty(exchange, 200);
};

export async function storeObject(exchange: S3Exchange): Promise<ObjectVersion> {
  const object = newObject(exchange);
  const upload = bodyOfExchange(exchange, null);
  await mustExist(exchange);
  const expected = await expectedOf(exchange);
  const complete = async () => {
    const digests = await upload.complete();
    return digests?.checksums ? { ...digests, checksums: { ...digests.checksums, ...FULL_OBJECT } } : digests;
  };
  const uploader = uploaderOf(exchange);
  const stored = putAs(
    uploader,
    { ...object, ...(await lockIn(exchange)), expected, afterBarrier: () => mustStillExist(exchange) },
    { ...upload, complete, requested: uploader.requested },
  );
  const { version } = await stored.catch((error: unknown) => noSuchKey(exchange, error));
  setUploadHeaders(exchange, version);
  return version;
}

export function uploaderOf(exchange: S3Exchange): Uploader {
  const { context, key, session, conditionValues, response } = exchange;
  return { context, key, session, conditionValues, signal: closeSignal(response), requested: encryptionIn(exchange) };
}

/** The precondition of a conditional write. As in MinIO, If-None-Match may also name an ETag. */
export async function expectedOf({ context, request }: S3Exchange): Promise<Expected | undefined> {
  const { "if-match": match, "if-none-match": noneMatch } = request.headers;
  if (noneMatch !== undefined && match !== undefined) {
    throw notImplemented("If-None-Match together with If-Match");
  }
  return expectedBy(context.objects, { bucket: request.bucket, name: request.key }, request.headers);
}

/** As in S3, a failed `If-Match` becomes NoSuchKey if the object has no current version. */
export async function noSuchKey(exchange: S3Exchange, error: unknown): Promise<never> {
  const isFailed = error instanceof CaskError && error.code === "PRECONDITION_FAILED";
  if (isFailed && exchange.request.headers["if-match"] !== undefined) await findObject(exchange);
  throw error;
}

/** For a part, `mode` is the checksum mode of its multipart upload. */
export function bodyOfExchange({ context, request, signature, body }: S3Exchange, mode: ChecksumMode | null) {
  const { readTimeoutMs, clock } = context;
  return bodyOf(request, { signer: signature?.chunks ?? null, mode, readTimeoutMs, clock, raw: body });
}

/** Adds the response headers that describe how a new object is stored. */
export function confirmStored(exchange: S3Exchange, version: ObjectVersion): void {
  exchange.response.setHeader("etag", `"${etagOf(version)}"`); // MinIO's clients read it here even after a copy
  confirmEncryption(exchange, version);
  confirmVersion(exchange, version);
}

export function confirmVersion(exchange: S3Exchange, version: ObjectVersion): void {
  if (version.details.isVersioned) setVersionHeader(exchange, version);
  const { lifecycle } = exchange.context.objects.buckets.history(version.bucket);
  for (const [name, value] of Object.entries(expirationOf(version, lifecycle)))
    exchange.response.setHeader(name, value);
}

/** Adds the ETag and checksums to an upload's response. */
export function setUploadHeaders(exchange: S3Exchange, version: ObjectVersion): void {
  const { response } = exchange;
  confirmStored(exchange, version);
  const { checksums = {} } = unlocked(exchange, version).details;
  for (const [name, value] of Object.entries(checksums)) response.setHeader(name, value);
}

/** Reads the metadata of a new object from the request headers. */
export function newObject({ request, key, body }: S3Exchange): NewObject & { readonly name: string } {
  const { headers } = request;
  const kept = KEPT_HEADERS.flatMap((name) => {
    const value = String(headers[name] ?? "");
    const text = name === "content-encoding" ? encodingOf(value) : value;
    return text === "" ? [] : [[name, text]];
  });
  if (!/^(\/|https?:\/\/|$)/.test(String(headers[REDIRECT] ?? ""))) {
    throw new S3Error(400, "InvalidRedirectLocation", `${REDIRECT} must begin with /, http:// or https://`);
  }
  return {
    bucket: request.bucket,
    name: request.key,
    type: headers["content-type"] || null,
    headers: { ...Object.fromEntries(kept), ...storageClassIn(request), ...kmsHeadersIn(request) },
    metadata: metadataIn(request.headers),
    acl: aclIn(request) === "public-read" ? "public-read" : undefined, // many clients always send "private"
    tags: tagsIn(request),
    expiresMs: null,
    uploader: key?.name,
    via: body && "Post",
  };
}

/** `aws-chunked` describes the request only. */
function encodingOf(header: string): string {
  const encodings = header.split(",").map((encoding) => encoding.trim());
  return encodings.filter((encoding) => encoding !== "" && encoding.toLowerCase() !== "aws-chunked").join(", ");
}

function metadataIn(headers: S3Request["headers"]): Record<string, string> {
  const entries = Object.entries(headers).flatMap(([name, value]) =>
    name.startsWith(METADATA_PREFIX) ? [[name.slice(METADATA_PREFIX.length), String(value)] as const] : [],
  );
  const size = entries.reduce((sum, [name, value]) => sum + name.length + value.length, 0);
  if (size <= METADATA_MAX_BYTES) return Object.fromEntries(entries);
  throw new S3Error(400, "MetadataTooLarge", `the metadata has more than ${METADATA_MAX_BYTES} bytes`, {
    Size: `${size}`,
    MaxSizeAllowed: `${METADATA_MAX_BYTES}`,
  });
}

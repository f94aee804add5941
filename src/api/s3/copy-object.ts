import { checkBucket } from "../../core/bucket-name.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import { hasherOf } from "../../core/hashing/hashers.ts";
import { asTransfer } from "../../core/memory/transfers.ts";
import { withVersion } from "../../model/iam/policy/actions.ts";
import { checkObjectKey } from "../../model/metadata/object-key.ts";
import { attributeSinceMs, type ObjectVersion } from "../../model/metadata/object-version.ts";
import { isVersioned } from "../../model/metadata/store/versions/versioning.ts";
import type { ContentObserver } from "../../model/objects/new-object.ts";
import { copyAs, onlyAdds } from "../access/add-only.ts";
import { mayCopyTags, tagsForCopy } from "../access/copies.ts";
import { needsContent } from "../http/transfer/preconditions.ts";
import { checkNow, validatorsOf } from "../serving/write-conditions.ts";
import {
  CUSTOMER_KEY_HEADERS,
  confirmEncryption,
  customerKeyIn,
  ENCRYPTION,
  KMS_KEY_ID,
  SOURCE_KEY_HEADERS,
  unlocked,
} from "./attributes/encryption.ts";
import { STORAGE_CLASS } from "./attributes/storage-class.ts";
import { admitRead } from "./auth/admit-read.ts";
import { mustExist, mustStillExist } from "./buckets/buckets.ts";
import {
  CHECKSUM_PREFIX,
  type Checksums,
  checkAlgorithm,
  checksumElements,
  checksumOf,
  FULL_OBJECT,
  modeOfObject,
} from "./content/checksums.ts";
import { type Answer, formatDate, type S3Exchange } from "./context.ts";
import { asS3Error, invalidArgument, S3Error, subjectOf } from "./errors.ts";
import { COPY_SOURCE as SOURCE, textOf } from "./headers.ts";
import { objectKeyOf } from "./minio/compat.ts";
import { confirmStored, confirmVersion, expectedOf, newObject, noSuchKey, REDIRECT, uploaderOf } from "./objects.ts";
import { keepAlive, sendSlowResult } from "./slow-answer.ts";
import { lockIn } from "./versions/object-lock.ts";
import { findVersion, setVersionHeader } from "./versions/versioning.ts";

const COPY_TO_ITSELF =
  "This copy request is illegal because it is trying to copy an object to itself without changing the object's metadata, storage class, website redirect location or encryption attributes.";
/** As in S3, a copy takes these headers from the request, never from its source. */
const NOT_COPIED = [STORAGE_CLASS, ENCRYPTION, KMS_KEY_ID, REDIRECT];
/** Headers that count as a change to the object, even where they have no effect in cask. */
const CHANGES = [...NOT_COPIED, ...CUSTOMER_KEY_HEADERS, ...SOURCE_KEY_HEADERS];

/** S3's size limit for a single copy request. */
const COPY_MAX_BYTES = 5 * 2 ** 30;

/** A copy uploads nothing, so a low CASK_MAX_UPLOAD_SIZE does not limit it. */
export function checkCopySize({ context }: S3Exchange, sizeBytes: number): void {
  const maxBytes = Math.max(COPY_MAX_BYTES, context.maxUploadBytes);
  if (sizeBytes <= maxBytes) return;
  throw new S3Error(400, "EntityTooLarge", `one request copies at most ${maxBytes} bytes: use a multipart upload`);
}

export async function copySource(exchange: S3Exchange): Promise<ObjectVersion> {
  const { context, request } = exchange;
  const { headers } = request;
  const { bucket, name: given, versionId } = sourceIn(String(headers[SOURCE]));
  const name = objectKeyOf(context, given);
  const action = withVersion("s3:GetObject", versionId);
  // The headers describe the copy, not its source.
  const { isSecure, client } = exchange.conditionValues;
  const reading = { ...exchange, action, conditionValues: { isSecure, client } };
  await context.access.prepare(bucket);
  const find = async (key: string) =>
    (await admitRead(reading, { action: "s3:GetObject", bucket, name: key, versionId }, "GET")) ??
    findVersion(reading, { bucket, name: key }, versionId);
  const version = await find(name)
    .catch(async (error: unknown) => {
      if (!hasCode(error, "NOT_FOUND") && !(error instanceof S3Error && error.code === "NoSuchVersion")) throw error;
      // S3 reads "+" as a space, so some clients send one for it, and others never encode it.
      const spaced = sourceIn(String(headers[SOURCE]).replaceAll("+", " ")).name;
      if (spaced === given) throw error;
      return find(objectKeyOf(context, spaced));
    })
    .catch((error: unknown) => {
      const { status, code, advice, more } = asS3Error(error);
      throw status === 404 ? new S3Error(status, code, advice, { ...more, ...subjectOf(bucket, name) }) : error;
    });
  setVersionHeader(exchange, version, `${SOURCE}-version-id`);
  const conditions = ["if-match", "if-none-match", "if-modified-since", "if-unmodified-since"].map((condition) => [
    condition,
    headers[`${SOURCE}-${condition}`],
  ]);
  const source = unlocked(exchange, version, SOURCE_KEY_HEADERS);
  if (needsContent(Object.fromEntries(conditions), validatorsOf(version), context.clock.wallMs())) return source;
  throw new S3Error(412, "PreconditionFailed", "the source does not meet the request's preconditions");
}

/** Parses `x-amz-copy-source`. SDKs percent-encode all of it, all but the slashes, or nothing. */
function sourceIn(header: string) {
  try {
    const [, path = "", versionId] = /^(.*?)(?:\?versionId=([^?]*))?$/s.exec(textOf(header)) ?? [];
    const [bucket = "", ...rest] = decodeURIComponent(path).replace(/^\//, "").split("/");
    const name = rest.join("/");
    checkBucket(bucket);
    checkObjectKey(name);
    return { bucket, name, versionId: versionId || undefined };
  } catch (_malformed) {
    throw invalidArgument(`${SOURCE} must be BUCKET/KEY, with percent-encoding`);
  }
}

/** Computes the checksum of the copied bytes. `type` is stored with it. */
export function checksumObserver(algorithm: string, type: Checksums = {}): ContentObserver {
  const hasher = hasherOf(algorithm);
  const end = async () => ({ checksums: { [CHECKSUM_PREFIX + algorithm]: await checksumOf(hasher), ...type } });
  return { update: (bytes) => hasher.update(bytes), end };
}

/** Computes the checksum of one part, with the object's checksum algorithm. */
export function partObserver({
  checksums,
}: {
  readonly checksums?: Checksums | undefined;
}): ContentObserver | undefined {
  const mode = checksums && modeOfObject({ details: { checksums } });
  return mode ? checksumObserver(mode.algorithm) : undefined;
}

/**
 * A copy onto itself is how clients edit an object, so it replaces only the version that it has read. If another
 * request overtakes it, it begins again. Once the response has begun, it leaves that to the client.
 */
export const copyObject: Answer = async (exchange) => {
  const { context, request, response } = exchange;
  if ((await tryCopy(exchange)) === "answered") return;
  const assertRepeatable = () => {
    if (!response.headersSent) return;
    throw new CaskError("DONT_KNOW", "nothing was changed, because the object changed during the copy: try again");
  };
  assertRepeatable();
  await context.objects.uploads.repeatEdit({ bucket: request.bucket, name: request.key }, async () => {
    assertRepeatable();
    return (await tryCopy(exchange)) === "answered";
  });
};

/** Reads the source, and returns it with the object that the request makes of it. */
async function planCopy(exchange: S3Exchange) {
  const { context, request } = exchange;
  const replaces = isReplaced(exchange, "x-amz-metadata-directive");
  const replacesTags = isReplaced(exchange, "x-amz-tagging-directive");
  const wanted = request.headers["x-amz-checksum-algorithm"];
  const algorithm = wanted === undefined ? null : checkAlgorithm(String(wanted), "x-amz-checksum-algorithm");
  const described = newObject(exchange);
  await mustExist(exchange);
  const source = await copySource(exchange);
  checkCopySize(exchange, source.sizeBytes);
  const lock = await lockIn(exchange);
  // Copying a version onto its own object key restores it.
  const isBack =
    context.objects.buckets.hasVersioning(source.bucket) && sourceIn(String(request.headers[SOURCE])).versionId;
  const isOwnKey = source.bucket === request.bucket && source.name === request.key;
  const isSame = isOwnKey && !isBack;
  const isChange = replaces || algorithm !== null || CHANGES.some((name) => request.headers[name] !== undefined);
  if (isSame && !isChange) throw new S3Error(400, "InvalidRequest", COPY_TO_ITSELF);
  const copied = { ...source.details, headers: copiedHeaders(source, described) };
  const { type, headers, metadata } = replaces ? described : copied;
  const tags = replacesTags
    ? described.tags
    : (described.tags ?? tagsForCopy(context.access, exchange, source, described));
  const expected = await expectedOf(exchange);
  const isOfCurrent =
    isSame || (isOwnKey && context.objects.findUnguarded(source.bucket, source.name)?.id === source.id);
  const edits = isOfCurrent && !onlyAdds(exchange, described) ? source : undefined;
  if (edits && expected !== undefined) await checkNow(context.objects, source, request.headers);
  const keepsTags = !replacesTags && !described.tags && mayCopyTags(context.access, exchange, source, described);
  const inherits = isOfCurrent && keepsTags ? { tags: attributeSinceMs(source, "tags") } : undefined;
  // A noncurrent version that is deleted during the copy must not come back either.
  const isSourceGone = () => isOwnKey && !isOfCurrent && !context.objects.history.isOldUnguarded(source.id);
  const afterBarrier = async () => {
    await mustStillExist(exchange);
    if (isSourceGone()) throw new CaskError("DONT_KNOW", "the version was deleted during the copy: try again");
  };
  const object = { ...described, ...lock, type, headers, metadata, tags, expected, edits, inherits, afterBarrier };
  return { source, object, algorithm };
}

async function tryCopy(exchange: S3Exchange): Promise<"answered" | "overtaken"> {
  const { context } = exchange;
  const { source, object, algorithm } = await planCopy(exchange);
  const { tags, edits } = object;
  const sourceKey = customerKeyIn(exchange, SOURCE_KEY_HEADERS);
  const uploader = { ...uploaderOf(exchange), sourceKey };
  // An add-only access key may get an existing object with identical content instead.
  const confirm = (id: string) => {
    confirmEncryption(exchange);
    if (!onlyAdds(exchange, object)) confirmAhead(exchange, { ...source, ...object, id }, tags);
  };
  let stopKeepAlive: (() => void) | undefined;
  const onBegin = (id: string) => {
    stopKeepAlive = keepAlive(exchange, () => confirm(id));
  };
  const copy = async (expected: typeof object.expected) => {
    const { signal, requested } = uploader;
    const opened = await context.objects.content(source, sourceKey).open(signal);
    return context.objects.writeOpened({ ...object, expected, onBegin }, opened, {
      signal,
      requested,
      observer: { ...observerOf(algorithm, source), md5: md5Of(source) },
    });
  };
  const stored = copyAs(uploader, source, object, (expected) => asTransfer(source.sizeBytes, () => copy(expected)));
  const result = await stored.catch((error: unknown) =>
    edits && hasCode(error, "PRECONDITION_FAILED") ? null : noSuchKey(exchange, error),
  );
  if (result === null) {
    stopKeepAlive?.();
    if (!exchange.response.headersSent) exchange.response.removeHeader(`${SOURCE}-version-id`);
    return "overtaken";
  }
  const { version } = result;
  sendSlowResult(exchange, "CopyObjectResult", copyResult(unlocked(exchange, version)), () =>
    confirmStored(exchange, version),
  );
  return "answered";
}

/** Sets the headers for a copy that is not stored yet. `copy` has the details of its source. */
function confirmAhead(exchange: S3Exchange, copy: ObjectVersion, tags: ObjectVersion["details"]["tags"]): void {
  const { objects, clock } = exchange.context;
  const nowMs = clock.wallMs();
  const own = {
    tags,
    modifiedMs: nowMs,
    isVersioned: isVersioned(objects.buckets.history(copy.bucket)),
  };
  const publication = { ...copy.publication, atMs: nowMs, isRecorded: true };
  confirmVersion(exchange, objects.lookup.withExpiry({ ...copy, publication, details: { ...copy.details, ...own } }));
}

function copiedHeaders(source: ObjectVersion, { headers }: Pick<ObjectVersion["details"], "headers">) {
  const inherited = Object.entries(source.details.headers).filter(([name]) => !NOT_COPIED.includes(name));
  return Object.fromEntries([...inherited, ...Object.entries(headers).filter(([name]) => NOT_COPIED.includes(name))]);
}

/** A copy has one part, and so a full-object checksum. `algorithm` is null if the client specifies none. */
function observerOf(algorithm: string | null, source: ObjectVersion): ContentObserver {
  const { checksums } = source.details;
  const mode = modeOfObject(source);
  const wanted = algorithm ?? (mode?.type === "COMPOSITE" ? mode.algorithm : null);
  if (wanted !== null) return checksumObserver(wanted, FULL_OBJECT);
  return { update: () => undefined, end: async () => (checksums ? { checksums } : {}) };
}

/** The ETag of a multipart or an encrypted object need not be its MD5. */
function md5Of({ details: { etag = "", encryption } }: ObjectVersion): string | undefined {
  return !encryption && /^[0-9a-f]{32}$/.test(etag) ? etag : undefined;
}

function isReplaced({ request }: S3Exchange, header: string): boolean {
  const value = request.headers[header] ?? "COPY";
  if (value === "COPY" || value === "REPLACE") return value === "REPLACE";
  throw invalidArgument(`${header} must be COPY or REPLACE`);
}

export function copyResult(version: ObjectVersion) {
  const { etag, sha1, checksums } = version.details;
  return {
    LastModified: formatDate(version),
    ETag: `"${etag ?? sha1}"`,
    ...checksumElements(checksums),
  };
}

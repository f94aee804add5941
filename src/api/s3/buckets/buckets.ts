import { createHash } from "node:crypto";
import { Pacer } from "../../../core/async/steps.ts";
import { CaskError, hasCode, messageOf } from "../../../core/errors.ts";
import { decodeDocument } from "../../../core/text.ts";
import { OWNERSHIPS } from "../../../model/buckets/setting-values.ts";
import type { BucketSettings } from "../../../model/buckets/settings.ts";
import { md5Of } from "../../http/transfer/content-md5.ts";
import { isoDate } from "../../http/transfer/dates.ts";
import { readDocument } from "../../http/transfer/read-body.ts";
import { closeSignal } from "../../http/transfer/responses.ts";
import { checkOwnership } from "../../serving/rules/bucket-access.ts";
import { aclIn } from "../attributes/acl.ts";
import { tagsInXml } from "../attributes/tags.ts";
import { md5In } from "../content/body.ts";
import { checkChecksum } from "../content/checksums.ts";
import { type Answer, type S3Exchange, sendEmpty, sendXml } from "../context.ts";
import { invalidArgument, S3Error } from "../errors.ts";
import { countIn } from "../request.ts";
import { acceptedRoot, checkElements, parseLongXml } from "../xml.ts";

const XML_MAX_BYTES = 2 * 2 ** 20;
const PAGE_MAX_COUNT = 10_000;

/** Objects have no owners of their own: each client sees itself as the owner. */
export function ownerOf({ key }: S3Exchange) {
  const name = key?.name ?? "cask";
  return { ID: name, DisplayName: name };
}

export const listBuckets: Answer = async (exchange) => {
  const { context, request } = exchange;
  const { query } = request;
  const limit = countIn(query, "max-buckets") ?? PAGE_MAX_COUNT;
  if (limit < 1 || limit > PAGE_MAX_COUNT) throw invalidArgument(`max-buckets must be from 1 to ${PAGE_MAX_COUNT}`);
  const prefix = query.get("prefix") ?? "";
  const after = query.get("continuation-token") ?? "";
  const { objects } = context;
  const isVisible = (name: string) =>
    name.startsWith(prefix) && name > after && context.access.isBucketVisible(exchange, name);
  const names = await objects.bucketRequests.list(isVisible);
  const page = names.slice(0, limit);
  const buckets = [];
  for await (const Name of new Pacer(context.clock).each(page)) {
    buckets.push({ Name, CreationDate: isoDate(objects.buckets.createdMs(Name)), BucketRegion: context.s3Region });
  }
  sendXml(exchange, "ListAllMyBucketsResult", {
    Owner: ownerOf(exchange),
    Buckets: { Bucket: buckets },
    Prefix: prefix === "" ? undefined : prefix,
    ContinuationToken: names.length > limit ? page.at(-1) : undefined,
  });
};

export const createBucket: Answer = async (exchange) => {
  const { context, request, response } = exchange;
  const { bucket, http, headers } = request;
  const may = (action: S3Exchange["action"]) => context.access.may(exchange, { action, bucket, isWhole: true });
  if (!may("s3:CreateBucket")) {
    // Clients such as rclone create the bucket before each upload, and tolerate this error.
    if (await exists(exchange)) throw new S3Error(409, "BucketAlreadyOwnedByYou");
    throw new CaskError("FORBIDDEN", `creating ${bucket} needs the right to write in all of it`);
  }
  const hasLock = String(headers["x-amz-bucket-object-lock-enabled"]).toLowerCase() === "true";
  const acl = aclIn(request) ?? "private";
  const named = headers["x-amz-object-ownership"];
  const ownership = OWNERSHIPS.find((each) => each === named);
  if (named !== undefined && !ownership) {
    throw invalidArgument(`x-amz-object-ownership: expected one of ${OWNERSHIPS.join(", ")}`);
  }
  checkOwnership(ownership, acl);
  const hasBody = Number(http.headers["content-length"] ?? 0) > 0; // The body only names a region, and any region is accepted.
  const body = hasBody ? await bodyXml(exchange, "CreateBucketConfiguration") : {};
  checkElements(body, ["LocationConstraint", "Tags"]);
  const tags = body["Tags"] === undefined ? null : tagsInXml({ TagSet: body["Tags"] });
  const maySet =
    (!hasLock || (may("s3:PutBucketObjectLockConfiguration") && may("s3:PutBucketVersioning"))) &&
    (acl === "private" || may("s3:PutBucketAcl")) &&
    (!ownership || may("s3:PutBucketOwnershipControls")) &&
    (!tags || may("s3:PutBucketTagging"));
  if (!maySet && !(await exists(exchange))) {
    throw new CaskError("FORBIDDEN", `this key can't change the settings of ${bucket}: create it without any`);
  }
  try {
    const more = {
      ...(acl === "public-read" && ({ hasReadGrant: true } as const)),
      ...(ownership && { ownership }),
      ...(hasLock && ({ versioning: "Enabled", objectLock: {} } as const)),
    };
    const isNew = await context.objects.bucketRequests.create(bucket, { acl: "private", tags, ...more });
    if (!isNew) throw new S3Error(409, "BucketAlreadyOwnedByYou");
  } catch (error) {
    if (!(error instanceof CaskError) || error.code !== "BAD_REQUEST") throw error;
    throw new S3Error(400, "InvalidBucketName", error.message);
  }
  response.setHeader("location", `${request.basePath}/${bucket}`);
  response.setHeader("x-amz-bucket-arn", `arn:aws:s3:::${bucket}`);
  sendEmpty(exchange, 200);
};

export const headBucket: Answer = async (exchange) => {
  await mustExistNow(exchange);
  sendEmpty(exchange, 200);
};

/** The caller has checked that the bucket exists. */
export const deleteBucket: Answer = async (exchange) => {
  const { objects, multipart } = exchange.context;
  const { bucket } = exchange.request;
  const { files: some } = await objects.history.list(bucket, { limit: 1, signal: closeSignal(exchange.response) });
  if (some.length > 0) throw new S3Error(409, "BucketNotEmpty");
  const readers = exchange.context.access.history.readersOf(bucket);
  await objects.bucketRequests
    .remove(bucket, readers, () => multipart.abortAll(bucket))
    .catch((error: unknown) => {
      if (hasCode(error, "PRECONDITION_FAILED")) throw new S3Error(409, "BucketNotEmpty");
      throw hasCode(error, "NOT_FOUND") ? noSuchBucket() : error;
    });
  sendEmpty(exchange, 204);
};

export function exists({ context, request }: S3Exchange, bucket = request.bucket): Promise<boolean> {
  return context.objects.bucketRequests.exists(bucket);
}

export async function mustExist(exchange: S3Exchange, bucket = exchange.request.bucket): Promise<void> {
  if (!(await exists(exchange, bucket))) throw noSuchBucket();
}

/** Like `mustExist`, for a request that reads nothing else, and so would not notice that this node is cut off. */
export async function mustExistNow({ context, request }: S3Exchange): Promise<void> {
  if (!(await context.objects.bucketRequests.existsNow(request.bucket))) throw noSuchBucket();
}

/** Repeats `mustExist` after a read barrier, which may have brought the bucket's deletion. It usually asks no peer. */
export async function mustStillExist(exchange: S3Exchange): Promise<void> {
  if (!exchange.context.objects.buckets.exists(exchange.request.bucket)) await mustExist(exchange);
}

/** Changes settings of the request's bucket, unless that has been deleted meanwhile. */
export async function changeSettings(
  { context, request }: Pick<S3Exchange, "context" | "request">,
  changes: Partial<BucketSettings>,
): Promise<void> {
  await context.objects.bucketRequests.set(request.bucket, changes, { mustExist: true }).catch((error: unknown) => {
    throw hasCode(error, "NOT_FOUND") ? noSuchBucket() : error;
  });
}

/** Returns the bucket settings. Rejects with DONT_KNOW if this node's copy may be stale. */
export async function currentSettings(exchange: S3Exchange): Promise<BucketSettings> {
  await mustExist(exchange);
  const { context, request } = exchange;
  // A PUT or DELETE goes on, because it is how an operator replaces a corrupt setting.
  if (request.method === "GET") context.objects.buckets.assertIntact(request.bucket);
  return context.objects.bucketRequests.settings(request.bucket);
}

export function noSuchBucket(): S3Error {
  return new S3Error(404, "NoSuchBucket");
}

/** Parses the XML request body. Rejects as `bodyText` does. */
export async function bodyXml(
  exchange: S3Exchange,
  usualRoot: string,
  { isOfObject = false }: { readonly isOfObject?: boolean } = {},
) {
  const text = await bodyText(exchange, XML_MAX_BYTES, "MalformedXML", isOfObject);
  return parseLongXml(text, acceptedRoot(text, usualRoot));
}

/**
 * Rejects if the body does not match its checksums or signed payload hash. With `isOfObject`, the checksum headers
 * describe the object rather than this body.
 */
export async function bodyText(
  { context, request }: S3Exchange,
  maxBytes: number,
  malformedCode: "MalformedXML" | "MalformedPolicy",
  isOfObject = false,
): Promise<string> {
  const bytes = await readDocument(request.http, maxBytes, context);
  const sha256 = String(request.headers["x-amz-content-sha256"]);
  if (sha256.startsWith("STREAMING-")) {
    throw new S3Error(400, "InvalidRequest", "this request must not be encoded in chunks");
  }
  const md5 = md5In(request);
  if (md5 !== undefined && md5Of(bytes) !== md5) {
    throw new S3Error(400, "BadDigest", "the body does not match Content-MD5");
  }
  if (/^[0-9a-f]{64}$/.test(sha256) && createHash("sha256").update(bytes).digest("hex") !== sha256) {
    throw new S3Error(400, "XAmzContentSHA256Mismatch");
  }
  if (!isOfObject) await checkChecksum(request.headers, bytes);
  try {
    return decodeDocument(bytes, "the document");
  } catch (error) {
    // Clients show only the message, and S3's standard one would send the user looking for a syntax error.
    throw new S3Error(400, malformedCode, "", { Message: messageOf(error) });
  }
}

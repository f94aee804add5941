import { hasCode } from "../../../core/errors.ts";
import type { MultipartUpload, ObjectVersion } from "../../../model/metadata/object-version.ts";
import { PARTS_MAX_COUNT } from "../../../model/objects/multipart/multipart-uploads.ts";
import { checkUploader } from "../../access/add-only.ts";
import { parseRange } from "../../http/transfer/byte-range.ts";
import { parseDate } from "../../http/transfer/dates.ts";
import { closeSignal } from "../../http/transfer/responses.ts";
import { checkNow } from "../../serving/write-conditions.ts";
import {
  confirmEncryption,
  customerKeyIn,
  encryptionIn,
  SOURCE_KEY_HEADERS,
  unlocked,
} from "../attributes/encryption.ts";
import { mustExist } from "../buckets/buckets.ts";
import { keptMode, modeIn, modeOf } from "../content/checksums.ts";
import { type Answer, type S3Exchange, sendEmpty, sendXml } from "../context.ts";
import { checkCopySize, checksumObserver, copyResult, copySource } from "../copy-object.ts";
import { invalidArgument, S3Error } from "../errors.ts";
import { bodyOfExchange, newObject, setUploadHeaders } from "../objects.ts";
import { partNumberIn } from "../request.ts";
import { keepAlive, sendSlowResult } from "../slow-answer.ts";
import { announceAbort } from "../versions/lifecycle.ts";
import { lockIn } from "../versions/object-lock.ts";

export const createUpload: Answer = async (exchange) => {
  const { bucket, name, type, headers, metadata, acl, tags } = newObject(exchange);
  const mode = keptMode(modeIn(exchange.request.headers));
  await mustExist(exchange);
  await checkNow(exchange.context.objects, { bucket, name }, exchange.request.headers);
  const upload = { bucket, name, type, headers, metadata, acl, tags, checksums: mode, ...(await lockIn(exchange)) };
  const how = { requested: encryptionIn(exchange) };
  const UploadId = await exchange.context.multipart.begin({ ...upload, uploader: exchange.key?.name }, undefined, how);
  for (const [header, value] of Object.entries(mode)) exchange.response.setHeader(header, value);
  confirmEncryption(exchange);
  const { objects, multipart } = exchange.context;
  if (objects.buckets.history(bucket).lifecycle) announceAbort(exchange, await multipart.find(UploadId));
  sendXml(exchange, "InitiateMultipartUploadResult", { Bucket: bucket, Key: name, UploadId });
};

/** Rejects with NoSuchUpload unless the multipart upload belongs to the object key in the path. */
export async function findUpload(
  exchange: S3Exchange,
  how: "find" | "findAbortable" = "find",
): Promise<MultipartUpload> {
  const { context, request } = exchange;
  try {
    const upload = await context.multipart[how](uploadIdIn(exchange)).catch(asNoSuchUpload);
    if (upload.bucket === request.bucket && upload.name === request.key) return upload;
    throw noSuchUpload();
  } catch (error) {
    // Check that the bucket exists only after the upload was not found. A bucket without settings disappears with its
    // last object, and the uploads that are in progress there must still work.
    if (error instanceof S3Error) await mustExist(exchange);
    throw error;
  }
}

export function uploadIdIn({ request }: S3Exchange): string {
  const id = request.query.get("uploadId") ?? "";
  if (/^[0-9a-f]{32}$/.test(id)) return id;
  throw noSuchUpload();
}

function noSuchUpload(): S3Error {
  return new S3Error(404, "NoSuchUpload");
}

/**
 * Handles the error of an upload that was completed or aborted after `findUpload` had found it. NOT_FOUND becomes
 * NoSuchUpload, or NoSuchBucket if the bucket is gone too. All other errors are rethrown.
 */
export async function rejectIfEnded(exchange: S3Exchange, error: unknown): Promise<never> {
  if (!hasCode(error, "NOT_FOUND")) throw error;
  await mustExist(exchange);
  throw noSuchUpload();
}

function asNoSuchUpload(error: { code?: string }): never {
  throw error.code === "NOT_FOUND" ? noSuchUpload() : error;
}

export const uploadPart: Answer = async (exchange) => {
  const { context, response } = exchange;
  const number = numberIn(exchange);
  const found = await findUpload(exchange);
  checkUploader(exchange, found);
  const upload = bodyOfExchange(exchange, modeOf(found));
  const customerKey = customerKeyIn(exchange);
  const part = await context.multipart
    .putPart({ id: found.id, number, customerKey }, upload, closeSignal(response))
    .catch((error: unknown) => rejectIfEnded(exchange, error));
  setUploadHeaders(exchange, part);
  confirmEncryption(exchange, found);
  sendEmpty(exchange, 200);
};

export const copyPart: Answer = async (exchange) => {
  const { context, request, response } = exchange;
  const number = numberIn(exchange);
  const source = await copySource(exchange);
  const upload = await findUpload(exchange);
  checkUploader(exchange, upload);
  const range = copyRange(request.headers["x-amz-copy-source-range"]?.toString(), source);
  checkCopySize(exchange, range ? range.end - range.start + 1 : source.sizeBytes);
  const mode = modeOf(upload);
  const keys = { customerKey: customerKeyIn(exchange), sourceKey: customerKeyIn(exchange, SOURCE_KEY_HEADERS) };
  const copy = { id: upload.id, number, source, range, ...keys };
  const observer = mode ? { observer: checksumObserver(mode.algorithm) } : {};
  const setHeaders = () => confirmEncryption(exchange, upload);
  keepAlive(exchange, setHeaders);
  const part = await context.multipart
    .copyPart({ ...copy, ...observer }, closeSignal(response))
    .catch(async (error: unknown) => {
      if (hasCode(error, "NOT_FOUND")) await findUpload(exchange); // either the upload or the source is gone
      throw error;
    });
  sendSlowResult(exchange, "CopyPartResult", copyResult(unlocked(exchange, part)), setHeaders);
};

function copyRange(header: string | undefined, { sizeBytes }: ObjectVersion) {
  if (header === undefined) return null;
  const [, first, last] = /^bytes=(\d+)-(\d+)$/.exec(header) ?? [];
  if (first !== undefined && Number(first) <= Number(last) && Number(last) < sizeBytes) {
    return parseRange(header, sizeBytes);
  }
  throw invalidArgument(`x-amz-copy-source-range must be bytes=FIRST-LAST, within ${sizeBytes} bytes`);
}

function numberIn({ request }: S3Exchange): number {
  const number = partNumberIn(request.query);
  if (number !== null) return number;
  throw invalidArgument(`the part number must be from 1 to ${PARTS_MAX_COUNT}`);
}

/** Aborting a completed upload succeeds and leaves the object alone, because the clean-up code of clients does that. */
export const abortUpload: Answer = async (exchange) => {
  const { context, request } = exchange;
  await abort(exchange).catch(async (error: unknown) => {
    const isNoSuchUpload = error instanceof S3Error && error.code === "NoSuchUpload";
    if (!isNoSuchUpload) throw error;
    const object = await context.multipart.finished(uploadIdIn(exchange));
    const wasCompletedHere = object?.bucket === request.bucket && object.name === request.key;
    if (!wasCompletedHere) throw error;
  });
  sendEmpty(exchange, 204);
};

async function abort(exchange: S3Exchange): Promise<void> {
  const { id, details } = await findUpload(exchange, "findAbortable");
  // Without the header, this is NaN and the comparison is false. HTTP dates have whole seconds, so round down.
  const expectedMs = parseDate(exchange.request.headers["x-amz-if-match-initiated-time"]?.toString() ?? "");
  const initiatedMs = Math.floor(details.modifiedMs / 1_000) * 1_000;
  if (expectedMs < initiatedMs) {
    throw new S3Error(412, "PreconditionFailed", "the upload began at another time");
  }
  await exchange.context.multipart.abort(id).catch(asNoSuchUpload);
}

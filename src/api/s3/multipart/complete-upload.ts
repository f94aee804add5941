import { setImmediate as turn } from "node:timers/promises";
import { etagOf, type ObjectVersion } from "../../../model/metadata/object-version.ts";
import type { ChosenPart } from "../../../model/objects/multipart/multipart-uploads.ts";
import { completeAs, onlyAdds } from "../../access/add-only.ts";
import { customerKeyIn } from "../attributes/encryption.ts";
import { bodyXml } from "../buckets/buckets.ts";
import {
  CHECKSUM_PREFIX,
  type ChecksumMode,
  type Checksums,
  checksumElements,
  checksumIn,
  checksumsInXml,
  checkType,
  combined,
  isChecksum,
  modeOf,
} from "../content/checksums.ts";
import { type Answer, type S3Exchange, sendXml } from "../context.ts";
import { invalidArgument, S3Error } from "../errors.ts";
import { confirmStored, expectedOf, noSuchKey, uploaderOf } from "../objects.ts";
import { locationOf } from "../request.ts";
import { listOf, malformed } from "../xml.ts";
import { findUpload, rejectIfEnded, uploadIdIn } from "./multipart.ts";

/** As in S3, only the last part may be smaller. */
const PART_MIN_BYTES = 5 * 2 ** 20;

/** Yield to the event loop after checking this many parts. */
const STEP_COUNT = 1_000;

interface ListedPart extends ChosenPart {
  readonly checksum: { readonly algorithm: string; readonly value: string } | null;
}

/** Idempotent, because clients retry this request when the response is slow. */
export const completeUpload: Answer = (exchange) =>
  exchange.context.multipart.inTurn(uploadIdIn(exchange), () => complete(exchange));

async function complete(exchange: S3Exchange): Promise<void> {
  const finished = await finishedBefore(exchange);
  if (finished) return sendResult(exchange, finished);
  const version = await completeNow(exchange).catch(async (error: unknown) => {
    const meanwhile = await finishedBefore(exchange); // a request to another node may have completed it
    if (meanwhile) return meanwhile;
    throw error;
  });
  sendResult(exchange, version);
}

async function finishedBefore(exchange: S3Exchange): Promise<ObjectVersion | null> {
  const { context, request } = exchange;
  const isConditional =
    ["if-match", "if-none-match"].some((name) => request.headers[name] !== undefined) ||
    onlyAdds(exchange, { bucket: request.bucket, name: request.key });
  const version = await context.multipart.finished(uploadIdIn(exchange), isConditional);
  return version?.bucket === request.bucket && version.name === request.key ? version : null;
}

async function completeNow(exchange: S3Exchange): Promise<ObjectVersion> {
  const parts = await partsIn(await bodyXml(exchange, "CompleteMultipartUpload", { isOfObject: true }));
  const upload = await findUpload(exchange);
  const mode = modeOf(upload);
  checkMode(exchange, mode);
  const customerKey = customerKeyIn(exchange);
  if (mode || customerKey) exchange.context.objects.keyring.keyOf(upload, customerKey); // the checksums are encrypted
  const check = async (stored: readonly ObjectVersion[]) => {
    checkSizes(exchange, stored);
    if (!mode) return undefined;
    checkParts(mode, parts, stored);
    const checksums = await combined(mode, stored);
    checkFinal(exchange, mode, checksums);
    return checksums;
  };
  return completeAs(uploaderOf(exchange), upload, {
    id: upload.id,
    parts,
    expected: await expectedOf(exchange),
    check,
    customerKey,
  }).catch((error: Error & { code?: string }) => {
    if (error.code === "BAD_REQUEST") throw new S3Error(400, "InvalidPart", error.message);
    if (error.code === "NOT_FOUND") return rejectIfEnded(exchange, error);
    return noSuchKey(exchange, error);
  });
}

async function partsIn(body: Readonly<Record<string, unknown>>): Promise<ListedPart[]> {
  const parts: ListedPart[] = [];
  for (const part of listOf(body["Part"])) if (parts.push(partIn(part)) % STEP_COUNT === 0) await turn();
  if (parts.length === 0) throw malformed();
  if (parts.some(({ number }) => !(number >= 1))) throw invalidArgument("PartNumber must be >= 1");
  if (parts.some(({ number }, i) => i > 0 && number <= (parts[i - 1] as ListedPart).number)) {
    throw new S3Error(400, "InvalidPartOrder");
  }
  return parts;
}

function partIn(part: Readonly<Record<string, unknown>>): ListedPart {
  const { PartNumber, ETag } = part;
  if (typeof PartNumber !== "string" || typeof ETag !== "string") throw malformed();
  const sums = checksumsInXml(part);
  const given = Object.values(sums).filter((value) => value !== undefined);
  const checksum = given.length > 1 ? null : checksumIn(sums);
  if (given.length > 1 || (checksum && !isChecksum(checksum.algorithm, checksum.value))) {
    throw invalidArgument(`part ${PartNumber}: send one checksum in base64`);
  }
  return { number: Number(PartNumber), etag: ETag.replaceAll('"', ""), checksum };
}

function checkMode({ request }: S3Exchange, mode: ChecksumMode | null): void {
  const { headers } = request;
  const given = checksumIn(headers);
  const type = checkType(headers["x-amz-checksum-type"]);
  if (!mode) return;
  if (type !== undefined && type !== mode.type) {
    throw new S3Error(400, "InvalidRequest", `the upload has checksums of the type ${mode.type}, not ${type}`);
  }
  if (!given) return;
  const value = mode.type === "COMPOSITE" ? given.value.replace(/-\d+$/, "") : given.value;
  if (isChecksum(given.algorithm, value)) return;
  throw new S3Error(400, "InvalidRequest", `the value of ${CHECKSUM_PREFIX}${given.algorithm} is invalid`);
}

function checkSizes({ request }: S3Exchange, stored: readonly ObjectVersion[]): void {
  const small = stored.slice(0, -1).findIndex(({ sizeBytes }) => sizeBytes < PART_MIN_BYTES);
  if (small >= 0) {
    throw new S3Error(400, "EntityTooSmall", `only the last part may have less than ${PART_MIN_BYTES} bytes`);
  }
  const wanted = request.headers["x-amz-mp-object-size"];
  const size = stored.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  if (wanted === undefined || String(size) === wanted) return;
  throw new S3Error(400, "InvalidRequest", `the parts have ${size} bytes, not those in x-amz-mp-object-size`);
}

function checkParts({ algorithm, type }: ChecksumMode, parts: readonly ListedPart[], stored: readonly ObjectVersion[]) {
  for (const [i, { number, checksum }] of parts.entries()) {
    if (!checksum && type === "COMPOSITE") {
      throw new S3Error(400, "InvalidRequest", `the ${algorithm} checksum of part ${number} is missing`);
    }
    const known = checksum && stored[i]?.details.checksums?.[CHECKSUM_PREFIX + checksum.algorithm];
    if (!checksum || known === checksum.value) continue;
    const code = checksum.algorithm === algorithm ? "InvalidPart" : "BadDigest";
    throw new S3Error(400, code, `part ${number} has another ${checksum.algorithm} checksum`);
  }
}

/** Composite checksums end with the number of parts, which clients may leave out. */
function checkFinal({ request }: S3Exchange, { algorithm }: ChecksumMode, checksums: Checksums): void {
  const given = checksumIn(request.headers);
  const own = checksums[CHECKSUM_PREFIX + algorithm] ?? "";
  if (!given || given.algorithm !== algorithm) return;
  if (given.value === own || given.value === own.replace(/-\d+$/, "")) return;
  throw new S3Error(400, "BadDigest", `the object does not match ${CHECKSUM_PREFIX}${algorithm}`);
}

function sendResult(exchange: S3Exchange, version: ObjectVersion): void {
  const { request, context } = exchange;
  const { bucket: Bucket, key: Key } = request;
  const result = { Location: locationOf(request, context), Bucket, Key, ETag: `"${etagOf(version)}"` };
  confirmStored(exchange, context.objects.lookup.withExpiry(version));
  const { checksums } = context.objects.keyring.reveal(version, customerKeyIn(exchange)).details;
  sendXml(exchange, "CompleteMultipartUploadResult", { ...result, ...checksumElements(checksums) });
}

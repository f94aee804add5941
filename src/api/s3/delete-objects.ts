import { setImmediate as turn } from "node:timers/promises";
import { hasCode } from "../../core/errors.ts";
import { ANY_PREFIX } from "../../core/grants.ts";
import { withVersion } from "../../model/iam/policy/actions.ts";
import { isDeleteMarker, type ObjectVersion, versionIdOf } from "../../model/metadata/object-version.ts";
import { storedFormOf } from "../../model/metadata/store/format/codec.ts";
import { verdictOf } from "../access/caller.ts";
import { NEVER_PUBLIC } from "../access/route-questions.ts";
import { parseDate } from "../http/transfer/dates.ts";
import { type Conditions, meetsPreconditions } from "../http/transfer/preconditions.ts";
import { auditItem, isAudited, noteForAudit } from "../serving/audit/audit.ts";
import { expectedBy, validatorsOf } from "../serving/write-conditions.ts";
import { checkAccess } from "./auth/check-access.ts";
import { bodyXml, mustExist } from "./buckets/buckets.ts";
import { type Answer, type S3Exchange, sendEmpty, sendXml } from "./context.ts";
import { asS3Error, S3Error } from "./errors.ts";
import { objectKeyOf } from "./minio/compat.ts";
import { checkLength } from "./request.ts";
import { mayBypass } from "./versions/object-lock.ts";
import { DELETE_MARKER, hasVersioning, lookUp, VERSION_ID } from "./versions/versioning.ts";
import { checkCount, checkElements, listOf, malformed, textIn } from "./xml.ts";

const DELETIONS_MAX_COUNT = 1_000;
/** Objects deleted in one batch, before yielding to other requests. */
const STEP_COUNT = 200;
const ELEMENTS = ["Key", "VersionId", "ETag", "Size", "LastModifiedTime"];

/** An object to delete, with the client's preconditions. */
interface Deletion {
  readonly key: string;
  readonly versionId?: string | undefined;
  readonly conditions: Conditions;
  readonly size?: string | undefined;
  readonly time?: string | undefined;
}

export const deleteObject: Answer = async (exchange) => {
  await mustExist(exchange);
  const { headers, key, query } = exchange.request;
  const size = headers["x-amz-if-match-size"]?.toString();
  const time = headers["x-amz-if-match-last-modified-time"]?.toString();
  const versionId = query.get("versionId");
  const markerId = await remove(exchange, { key, versionId, conditions: headers, size, time });
  const id = exchange.context.objects.buckets.hasVersioning(exchange.request.bucket) && (markerId ?? versionId);
  if (markerId) exchange.response.setHeader(DELETE_MARKER, "true");
  if (id) exchange.response.setHeader(VERSION_ID, id);
  sendEmpty(exchange, 204); // S3 answers 204 even if the object did not exist
};

/** Returns the id of the delete marker that was added or deleted, if that is a version. */
async function remove(exchange: S3Exchange, deletion: Deletion): Promise<string | undefined> {
  const { key: name, versionId, conditions, size, time } = deletion;
  const { objects } = exchange.context;
  const { bucket } = exchange.request;
  checkLength(name);
  const seconds = (ms: number) => Math.floor(ms / 1_000);
  const isDescribed = ({ sizeBytes, details }: Pick<ObjectVersion, "sizeBytes" | "details">) =>
    (size === undefined || size === String(sizeBytes)) &&
    (time === undefined || seconds(parseDate(time)) === seconds(details.modifiedMs));
  if (versionId !== undefined && (versionId !== "null" || (await hasNullVersion(exchange, name)))) {
    // Deleting a version or a delete marker can make an older version current.
    if (await hasVersioning(exchange, bucket))
      checkAccess(exchange, { action: "s3:DeleteObjectVersion", bucket, scope: name, ...NEVER_PUBLIC });
    const version = await lookUp(exchange, { bucket, name }, versionId);
    if (!version) return undefined;
    if (
      !meetsPreconditions(conditions, isDeleteMarker(version) ? null : validatorsOf(version)) ||
      !isDescribed(storedFormOf(version))
    ) {
      throw new S3Error(412, "PreconditionFailed", "the version does not meet the preconditions");
    }
    await objects.history.change(
      version,
      { kind: "destroy", mayBypass: mayBypass(exchange, name) },
      exchange.key?.name,
    );
    return isDeleteMarker(version) ? versionId : undefined;
  }
  const more = size === undefined && time === undefined ? undefined : isDescribed;
  const marker = await expectedBy(objects, { bucket, name }, conditions, more)
    .then((expected) => objects.putDeleteMarker({ bucket, name, expected, marksAbsent: true, by: exchange.key?.name }))
    .catch(async (error: unknown) => {
      // As for uploads, If-Match without a current version is NoSuchKey.
      if (hasCode(error, "PRECONDITION_FAILED") && conditions["if-match"] !== undefined)
        await objects.findLatest(bucket, name);
      throw error;
    });
  return marker?.details.isVersioned === undefined ? undefined : versionIdOf(marker);
}

/**
 * Without versioning, the id `null` just means the object. But a late upload to a former bucket of this name may have
 * given the key a history, and a delete marker there could otherwise never be removed.
 */
async function hasNullVersion(exchange: S3Exchange, name: string): Promise<boolean> {
  const { bucket } = exchange.request;
  if (await hasVersioning(exchange, bucket)) return true;
  const version = await lookUp(exchange, { bucket, name }, "null");
  return version !== null && (isDeleteMarker(version) || version.details.isVersioned !== undefined);
}

/** Throws unless the caller may delete at least something. Each object key is authorized later. */
export function admitDeletions(exchange: S3Exchange): void {
  const may = (action: S3Exchange["action"]) => exchange.context.access.may(exchange, { ...some, action });
  const some = { bucket: exchange.request.bucket, scope: ANY_PREFIX } as const;
  const isForVersions = !may("s3:DeleteObject") && may("s3:DeleteObjectVersion");
  checkAccess(exchange, { ...some, action: isForVersions ? "s3:DeleteObjectVersion" : "s3:DeleteObject" });
}

export const deleteObjects: Answer = async (exchange) => {
  await mustExist(exchange);
  const body = await bodyXml(exchange, "Delete");
  checkElements(body, ["Object", "Quiet"]);
  const deletions = listOf(body["Object"]).map(deletionIn);
  checkCount(deletions, DELETIONS_MAX_COUNT, "objects");
  const { http } = exchange.request;
  noteForAudit(http, { verdict: verdictOf(http) }); // not the verdict on a single object
  const isQuiet = body["Quiet"] === "true";
  const results: Awaited<ReturnType<typeof resultOf>>[] = [];
  for (let at = 0; at < deletions.length; at += STEP_COUNT) {
    results.push(...(await Promise.all(deletions.slice(at, at + STEP_COUNT).map((each) => resultOf(exchange, each)))));
    await turn();
  }
  sendXml(exchange, "DeleteResult", {
    Deleted: isQuiet ? undefined : results.flatMap(({ Deleted }) => (Deleted ? [Deleted] : [])),
    Error: results.flatMap(({ Error: failed }) => (failed ? [failed] : [])),
  });
};

async function resultOf(exchange: S3Exchange, deletion: Deletion) {
  const named = { Key: deletion.key, VersionId: deletion.versionId };
  try {
    named.Key = objectKeyOf(exchange.context, deletion.key);
    const markerId = await deleteItem(exchange, { ...deletion, key: named.Key });
    return { Deleted: { ...named, ...(markerId && { DeleteMarker: true, DeleteMarkerVersionId: markerId }) } };
  } catch (error) {
    const { Code, Message, Advice } = asS3Error(error).elements;
    return { Error: { ...named, Code, Message, Advice } };
  }
}

/** Authorizes, deletes and audits one of a request's objects. Returns what `remove` does. */
export async function deleteItem(exchange: S3Exchange, deletion: Deletion): Promise<string | undefined> {
  const { bucket, http } = exchange.request;
  const asked = { action: withVersion("s3:DeleteObject", deletion.versionId), bucket, scope: deletion.key };
  const verdict = isAudited(http)
    ? { ...asked, ...exchange.context.access.decide(exchange, asked), caller: exchange }
    : undefined;
  try {
    checkAccess(exchange, asked);
    const markerId = await remove(exchange, deletion);
    auditItem(http, { verdict, version: markerId ?? deletion.versionId, status: 204 });
    return markerId;
  } catch (error) {
    const { code, status } = asS3Error(error);
    auditItem(http, { verdict, version: deletion.versionId, status, error: code });
    throw error;
  }
}

function deletionIn(element: Readonly<Record<string, unknown>>): Deletion {
  checkElements(element, ELEMENTS);
  const [key, versionId, match, size, time] = ELEMENTS.map((name) => textIn(element[name]));
  if (key === undefined) throw malformed();
  return { key, versionId: versionId || undefined, conditions: { "if-match": match }, size, time };
}

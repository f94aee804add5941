import { CaskError } from "../../core/errors.ts";
import { asStored, hasCustomerKey } from "../../model/encryption/hashes.ts";
import { etagOf, type ObjectVersion } from "../../model/metadata/object-version.ts";
import type { EncryptionOptions } from "../../model/objects/encrypted-upload.ts";
import type { ChosenPart } from "../../model/objects/multipart/multipart-uploads.ts";
import type { NewObject } from "../../model/objects/new-object.ts";
import type { StoredObject } from "../../model/objects/uploads.ts";
import { restorable } from "../access/copies.ts";
import { isAdministrator } from "../access/history-access.ts";
import { NEVER_PUBLIC } from "../access/route-questions.ts";
import { parseDate } from "../http/transfer/dates.ts";
import { closeSignal } from "../http/transfer/responses.ts";
import { AS_OF } from "../schemas/files.ts";
import type { ObjectApiContext, ObjectExchange } from "./context.ts";
import { expectedBy } from "./write-conditions.ts";

/** Throws unless the request may read the object's earlier versions and overwrite it. */
export function checkRestoring(
  { context: { access }, req }: Omit<ObjectExchange, "res">,
  { bucket, name: scope }: Pick<ObjectVersion, "bucket" | "name">,
): void {
  access.check(req, { action: "s3:PutObject", bucket, scope });
  // For an administrator, that depends on the version: see `admitRestoring`.
  if (!isAdministrator(access.callerOf(req)))
    access.check(req, { action: "s3:GetObjectVersion", bucket, scope, ...NEVER_PUBLIC });
}

export function ofDeletedBucket(): CaskError {
  return new CaskError("FORBIDDEN", "this version belongs to a deleted bucket: an admin key can restore it");
}

/** Returns what may be restored of a version. If its bucket was deleted, that bucket's restrictions return first. */
export async function admitRestoring(
  exchange: Omit<ObjectExchange, "res">,
  version: ObjectVersion,
): Promise<ObjectVersion> {
  const { req } = exchange;
  const { access, objects } = exchange.context;
  const { bucket } = version;
  const caller = access.callerOf(req);
  const deleted = objects.buckets.deleted.ownerOf(version);
  if (!access.history.mayRestore(caller, version)) throw ofDeletedBucket();
  if (deleted) {
    await objects.bucketRequests.inherit(bucket, deleted, () =>
      access.check(req, { action: "s3:PutBucketPolicy", bucket }),
    );
    checkRestoring(exchange, version);
  } else access.check(req, { action: "s3:GetObjectVersion", bucket, scope: version.name, ...NEVER_PUBLIC });
  return restorable(access, caller, version);
}

/** Stores an earlier version again. Without `expected`, the headers of the request give the condition. */
export async function restoreEarlier(
  { context, req, res }: ObjectExchange,
  place: Pick<ObjectVersion, "bucket" | "name">,
  id: string,
  expected?: NewObject["expected"],
): Promise<Pick<StoredObject, "version" | "isNew">> {
  const { objects } = context;
  checkRestoring({ context, req }, place);
  const kept = await objects.history.findKept({ ...place, id });
  const source = { ...(await admitRestoring({ context, req }, kept)), expiresMs: null };
  const to = {
    ...place,
    expected: expected ?? (await expectedBy(objects, place, req.headers)),
    copyOf: source.details.copyOf ?? id,
    uploader: context.access.keyFor(req)?.name,
  };
  if (isCopiedWhole(context, source)) return objects.copy(source, to, closeSignal(res));
  const isNew = objects.findUnguarded(place.bucket, place.name) === null;
  return { version: await restoreInParts(context, source, closeSignal(res), to), isNew };
}

export function timeIn(query: URLSearchParams): number {
  const text = query.get(AS_OF) ?? "";
  const ms = /^\d{4}-\d\d-\d\d/.test(text) ? parseDate(text) : Number.NaN;
  if (Number.isFinite(ms)) return ms;
  throw new CaskError(
    "BAD_REQUEST",
    `${AS_OF}: expected a time such as 2026-12-24T09:00:00Z, with %2B for a plus sign`,
  );
}

/** Whether an object can be copied in one piece. An SSE-C object is copied as ciphertext, and must keep its parts. */
export function isCopiedWhole({ maxUploadBytes }: ObjectApiContext, source: ObjectVersion): boolean {
  return hasCustomerKey(source) ? !etagOf(source).includes("-") : source.sizeBytes <= maxUploadBytes;
}

/**
 * Restores or copies an object part by part, where `isCopiedWhole` is false. `source` has the destination's bucket and
 * key.
 */
export async function restoreInParts(
  { objects, multipart, maxUploadBytes }: ObjectApiContext,
  source: ObjectVersion,
  signal: AbortSignal,
  { expected, copyOf, uploader }: Pick<NewObject, "expected" | "copyOf" | "uploader"> = { expected: "absent" },
): Promise<ObjectVersion> {
  const isEncrypted = hasCustomerKey(source);
  const { bucket, name, sizeBytes, details } = isEncrypted ? asStored(source) : source;
  const how: EncryptionOptions = isEncrypted ? { encrypted: details.encryption } : {};
  const { type, headers, metadata, tags } = source.details;
  const acl = objects.buckets.allowedAcl(bucket, source.details.acl);
  const file = { bucket, name, type, headers, metadata, acl, tags, copyOf, uploader, via: "Copy" } as const;
  const id = await multipart.begin(file, undefined, how);
  const parts: ChosenPart[] = [];
  try {
    for (let start = 0; start < sizeBytes;) {
      const partBytes = (isEncrypted && details.parts[parts.length]?.sizeBytes) || maxUploadBytes;
      const number = parts.length + 1;
      const range = { start, end: Math.min(sizeBytes, start + partBytes) - 1 };
      parts.push({
        number,
        etag: etagOf(await multipart.copyPart({ id, number, source, range, isEncrypted }, signal)),
      });
      start += partBytes;
    }
  } catch (error) {
    await multipart.abort(id).catch(() => undefined); // the upload expires after a day anyway
    throw error;
  }
  return multipart.complete({ id, parts, expected, isEncrypted, check: async () => undefined });
}

import { createHash } from "node:crypto";
import { CaskError, hasCode } from "../../core/errors.ts";
import { chunksOf, closing, copiesOf } from "../../dht/replica/opened.ts";
import type { BodyDigests } from "../../dht/replica/staged-upload.ts";
import type { Cipher } from "../../model/encryption/cipher.ts";
import { hasCustomerKey } from "../../model/encryption/hashes.ts";
import {
  etagOf,
  isDeleteMarker,
  type Lock,
  type MultipartUpload,
  type ObjectVersion,
} from "../../model/metadata/object-version.ts";
import type { ObjectLocation } from "../../model/metadata/protocol/metadata-protocol.ts";
import { type Expected, expectsAbsent } from "../../model/objects/conditional-writes.ts";
import type { ObjectBody } from "../../model/objects/encrypted-upload.ts";
import type { Completion, MultipartUploads } from "../../model/objects/multipart/multipart-uploads.ts";
import type { NewObject } from "../../model/objects/new-object.ts";
import type { Objects } from "../../model/objects/objects.ts";
import type { StoredObject } from "../../model/objects/uploads.ts";
import { observed } from "../http/transfer/upload.ts";
import type { Access } from "./access.ts";
import type { Caller } from "./caller.ts";

type Asked = ObjectLocation & Lock & Partial<Pick<NewObject, "expected" | "expiresMs" | "tags">>;
type Stored = Pick<StoredObject, "version" | "isNew">;

/** Clients retry an upload within this time. */
const RETRY_MAX_MS = 3_600_000;

/** The caller of an upload, who has at least the `add` permission for the object key. */
export interface Uploader extends Caller {
  readonly context: { readonly access: Access; readonly objects: Objects; readonly multipart: MultipartUploads };
  readonly signal: AbortSignal;
  /** The server-side encryption that the request asks for. */
  readonly requested?: ObjectBody["requested"];
  /** The customer-provided key of the source of a copy. */
  readonly sourceKey?: Cipher | undefined;
}

export function onlyAdds(uploader: Omit<Uploader, "signal">, { bucket, name }: ObjectLocation): boolean {
  return !uploader.context.access.may(uploader, { action: "s3:PutObject", bucket, scope: name });
}

/** Like `Objects.put`, but an add-only access key cannot overwrite an object. */
export async function putAs(uploader: Uploader, object: NewObject & ObjectLocation, body: ObjectBody): Promise<Stored> {
  const { context, signal } = uploader;
  if (!onlyAdds(uploader, object)) return context.objects.put(object, body, signal);
  const hash = createHash("sha256");
  let sizeBytes = 0;
  const observe = (bytes: Uint8Array) => {
    hash.update(bytes);
    sizeBytes += bytes.length;
  };
  let digests: BodyDigests | undefined;
  const complete = async () => {
    digests = await body.complete();
    await checkHarmless(context.objects, object); // the settings may have changed during a slow upload
    return digests;
  };
  const hashed = { ...body, ...observed(body, observe), complete };
  const { version, isNew } = await add(uploader, object, {
    store: (expected) => context.objects.put({ ...object, expected }, hashed, signal),
    isEqual: async (existing) =>
      existing.sizeBytes === sizeBytes && hash.digest("hex") === (await sha256Of(uploader, [existing])),
  });
  // Clients compare the ETag and checksums with their own, but the existing object may use other algorithms.
  const etag = hasCustomerKey(version) && { etag: etagOf(version) }; // not the MD5 with SSE-C
  return { version: isNew ? version : { ...version, details: { ...version.details, ...digests, ...etag } }, isNew };
}

/** Copies `source` by calling `store`, with a precondition if the access key is add-only. */
export async function copyAs(
  uploader: Uploader,
  source: ObjectVersion,
  to: Asked,
  store: (expected: Expected | undefined) => Promise<Stored>,
): Promise<Stored> {
  if (!onlyAdds(uploader, to)) return store(to.expected);
  return add(uploader, to, {
    store,
    isEqual: (existing) => hasContent(uploader, existing, [source], uploader.sourceKey),
  });
}

/** Like `MultipartUploads.complete`, but an add-only access key cannot overwrite an object. */
export async function completeAs(
  uploader: Uploader,
  place: MultipartUpload | ObjectVersion,
  completion: Completion,
): Promise<ObjectVersion> {
  const { multipart } = uploader.context;
  if (!onlyAdds(uploader, place)) return multipart.complete(completion);
  checkUploader(uploader, place);
  let parts: readonly ObjectVersion[] = [];
  const check: Completion["check"] = (stored) => {
    parts = stored;
    return completion.check(stored);
  };
  const { version, isNew } = await add(
    uploader,
    { ...place.details, ...place, expected: completion.expected },
    {
      store: async (expected) => ({
        version: await multipart.complete({ ...completion, check, expected }),
        isNew: true,
      }),
      isEqual: async (existing) => parts.length > 0 && hasContent(uploader, existing, parts),
    },
  );
  const isOwn = place.details.uploader !== undefined;
  if (!isNew && isOwn) await multipart.abort(completion.id).catch(() => undefined); // the upload expires anyway
  return version;
}

/** Throws FORBIDDEN if an add-only access key did not initiate this upload. Older releases recorded no initiator. */
export function checkUploader(uploader: Omit<Uploader, "signal">, upload: MultipartUpload | ObjectVersion): void {
  const { uploader: name } = upload.details;
  if (name !== undefined && name !== uploader.key?.name && onlyAdds(uploader, upload))
    throw refusal("another key began this upload");
}

function refusal(why: string): CaskError {
  return new CaskError("FORBIDDEN", `this request may only add objects, and ${why}`);
}

/** Rejects with FORBIDDEN if adding this object would make the bucket delete other objects or versions. */
async function checkHarmless(objects: Objects, { bucket, name }: ObjectLocation): Promise<void> {
  const { maxBytes, versioning } = await objects.bucketRequests.settings(bucket);
  if (maxBytes !== null) throw refusal(`${bucket} deletes old objects to make room for new ones (max_bytes)`);
  const replaced = versioning === "Suspended" && (await objects.history.find({ bucket, name, id: "null" }));
  if (!replaced || isDeleteMarker(replaced) || objects.findUnguarded(bucket, name)) return;
  throw refusal("while versioning is suspended, it would replace the old version with the id null");
}

/** Whether `existing` lives as long as the requested object would. A retry asks for a slightly later expiry. */
function lasts(objects: Objects, existing: ObjectVersion, { expiresMs = null, tags }: Asked): boolean {
  if (existing.expiresMs === null) return true;
  const slackMs = expiresMs === null ? 0 : Math.min(RETRY_MAX_MS, (expiresMs - existing.details.modifiedMs) / 10);
  const asked = objects.lookup.withExpiry({
    ...existing,
    expiresMs: expiresMs && expiresMs - slackMs,
    details: { ...existing.details, tags },
  });
  return asked.expiresMs !== null && asked.expiresMs <= existing.expiresMs;
}

interface Addition {
  readonly store: (expected: "absent") => Promise<Stored>;
  /** Compares the content, if the object already exists. */
  readonly isEqual: (existing: ObjectVersion) => Promise<boolean>;
}

/** Stores an object only if it does not exist. Identical content succeeds as a no-op, because clients retry. */
async function add(
  { context: { objects }, requested }: Uploader,
  asked: Asked,
  { store, isEqual }: Addition,
): Promise<Stored> {
  const { bucket, name, expected } = asked;
  if (expected !== undefined && !expectsAbsent(expected)) throw refusal("its condition asks to replace one");
  await checkHarmless(objects, asked);
  try {
    return await store("absent");
  } catch (error) {
    if (!hasCode(error, "PRECONDITION_FAILED") || expected !== undefined) throw error;
  }
  const existing = await objects.findLatest(bucket, name).catch((error: unknown) => {
    throw hasCode(error, "NOT_FOUND") ? new CaskError("DONT_KNOW", "the object changed meanwhile: try again") : error;
  });
  if (
    hasCustomerKey(existing)
      ? typeof requested !== "object"
      : typeof requested === "object" || (requested && !existing.details.encryption)
  )
    throw refusal("an object with different encryption already exists at this key");
  if (!(await isEqual(existing))) throw refusal("this object already exists with different content");
  if (!hasLock(existing.details, asked)) throw refusal("an object without that lock already exists at this key");
  if (!lasts(objects, existing, asked)) throw refusal("an object that expires earlier already exists at this key");
  return { version: existing, isNew: false };
}

function hasLock(own: Lock, { retention, legalHold }: Lock): boolean {
  const isRetained =
    !retention || (own.retention?.mode === retention.mode && own.retention.untilMs >= retention.untilMs);
  return isRetained && (!legalHold || own.legalHold === true);
}

async function hasContent(
  uploader: Uploader,
  object: ObjectVersion,
  pieces: readonly ObjectVersion[],
  keyOfPieces?: Cipher,
): Promise<boolean> {
  if (object.sizeBytes !== pieces.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)) return false;
  return (await sha256Of(uploader, [object])) === (await sha256Of(uploader, pieces, keyOfPieces));
}

/** Reads the concatenated pieces, because their stored SHA-1 and MD5 may be those of other bytes too. */
async function sha256Of(
  { context, signal, requested }: Uploader,
  pieces: readonly ObjectVersion[],
  customerKey = requested as Cipher,
): Promise<string> {
  const hash = createHash("sha256");
  for (const piece of pieces) {
    using opened = closing(
      await context.objects.content(piece, hasCustomerKey(piece) ? customerKey : undefined).open(signal),
    );
    for await (const chunk of copiesOf(chunksOf(opened))) hash.update(chunk);
  }
  return hash.digest("hex");
}

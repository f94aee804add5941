import { CaskError } from "../../core/errors.ts";
import type { Upload } from "../../dht/blobs/put.ts";
import { discardChunks } from "../../dht/replica/opened.ts";
import type { EncryptionRequest } from "../encryption/key-selector.ts";
import { etagOf, type Lock, type ObjectDetails, type ObjectVersion } from "../metadata/object-version.ts";
import { encodeDetails, markerOf } from "../metadata/store/format/codec.ts";
import { importedFieldsOf } from "../metadata/store/format/recovery-codec.ts";
import type { Placement } from "../metadata/store/versions/placing.ts";
import type { MultipartUploads } from "./multipart/multipart-uploads.ts";
import { type ContentObserver, observed } from "./new-object.ts";
import type { Objects } from "./objects.ts";
import type { PublishRequest } from "./uploads.ts";
import type { Reservation, VersionPlacer } from "./versions/restored-versions.ts";

/** An object of a backup, as it was. With `encryption`, its bytes, sizes and hashes are those of the ciphertext. */
export interface RestoredObject
  extends Pick<ObjectDetails, "sha1" | "type" | "modifiedMs" | "headers" | "metadata" | "acl" | "tags" | "encryption">,
    Lock {
  readonly etag?: string | undefined;
  readonly checksums?: ObjectDetails["checksums"] | undefined;
  readonly bucket: string;
  readonly name: string;
  readonly expiresMs: number | null;
  /** The sizes of its parts. */
  readonly partBytes: readonly number[];
}

/** `sha1` is empty for a multipart object, and undefined for another one whose hash is unknown. */
export type Restorable = Omit<RestoredObject, "sha1"> & { readonly sha1: string | undefined };

/** The former id and position of a version in a versioned bucket. */
export interface RestoredVersion extends Placement {
  readonly id: string;
}

export type RestoredMarker = Pick<ObjectVersion, "bucket" | "name">;

export interface RestoreOptions {
  readonly objects: Objects;
  readonly multipart: MultipartUploads;
  /** Makes the write conditional on the current version. */
  readonly expected: string | undefined;
  readonly signal: AbortSignal;
  readonly requested?: EncryptionRequest;
  readonly copyOf?: string;
  /** The default is that of a backup, `History.restored`. */
  readonly placer?: VersionPlacer;
  /** The delete marker that keeps the version noncurrent. A lifecycle rule may have removed it during the upload. */
  readonly cover?: RestoredVersion | undefined;
  /** Called after the last byte. If it returns false, the object is stored without its checksum. */
  readonly hasValidChecksum?: () => boolean;
  /** Computes the checksum of a part again, if the object has one. A backup does not keep those. */
  readonly observerOf?: (object: Restorable) => ContentObserver | undefined;
}

/** Reads a request body piece by piece. */
export interface BodyReader {
  /** Throws BAD_REQUEST if the body has fewer. */
  take(bytes: number): AsyncIterable<Uint8Array>;
  /** Rejects with BAD_REQUEST if the body has more. */
  end(): Promise<void>;
}

/** Stores a new version with the times, the ETag and the parts of the object. Rejects as `Objects.put` does. */
export async function restoreObject(object: Restorable, body: BodyReader, options: RestoreOptions): Promise<void> {
  const { objects, expected, signal, requested, copyOf } = options;
  if (object.sha1 === "") return restoreParts(object, body, options);
  const { whole, upload } = wholeOf(object, body, options);
  await objects.put({ ...whole, ...originOf(object, objects), expected, copyOf }, { ...upload, requested }, signal);
}

/** Stores a version with its former id and position. Does nothing if the version exists. */
export async function restoreVersion(
  object: Restorable,
  { id, ...saved }: RestoredVersion,
  body: BodyReader,
  options: RestoreOptions,
): Promise<void> {
  const { objects, signal, placer = objects.history.restored } = options;
  const reserved = await placer.reserve({ bucket: object.bucket, name: object.name, id, ...saved });
  if (!reserved) {
    for (const sizeBytes of object.partBytes) await discardChunks(body.take(sizeBytes));
    return body.end();
  }
  const placement = reserved.placement ?? saved;
  if (object.sha1 === "") return restoreParts(object, body, options, { ...reserved, placement });
  const { whole, upload: bytes } = wholeOf(object, body, options);
  const isVersioned = reserved.isUnversioned ? undefined : (placement.isVersioned ?? false);
  const history = { isVersioned, ...importedFieldsOf(placement) };
  const follows = objects.uploads.followed(object.bucket);
  const upload = { id: reserved.id, object: { ...whole, nonce: reserved.nonce }, history, follows };
  const { row } = await objects.uploads.store(upload, { ...bytes, requested: options.requested }, signal);
  await covered(object, options, () => placer.publish(placement, async () => row));
}

/** Restores the delete marker first, so the version is never current, and again in case a lifecycle rule removed it. */
async function covered(
  { bucket, name }: Restorable,
  { cover, objects, placer }: RestoreOptions,
  publish: () => Promise<unknown>,
) {
  if (cover) await restoreMarker({ bucket, name }, cover, objects, placer);
  await publish();
  if (cover) await restoreMarker({ bucket, name }, cover, objects, placer);
}

/** Stores a delete marker with its former id and position. Does nothing if the marker exists. */
export async function restoreMarker(
  marker: RestoredMarker,
  { id, ...placement }: RestoredVersion,
  objects: Objects,
  placer: VersionPlacer = objects.history.restored,
) {
  const reserved = await placer.reserve({ ...marker, id, ...placement });
  if (reserved)
    await placer.publish(reserved.placement ?? placement, async () => markerOf({ ...marker, id: reserved.id }));
}

function originOf({ bucket }: Restorable, { buckets }: Objects): Pick<ObjectDetails, "isFromBackup"> {
  return buckets.hasVersioning(bucket) ? { isFromBackup: true } : {};
}

function wholeOf(
  { partBytes, etag, checksums, encryption, ...attributes }: Restorable,
  body: BodyReader,
  options: RestoreOptions,
) {
  const [sizeBytes, ...others] = partBytes;
  if (sizeBytes === undefined || others.length > 0)
    throw new CaskError("BAD_REQUEST", "an object with a hash has one part");
  const complete = async () => {
    await body.end();
    const hasChecksum = checksums !== undefined && options.hasValidChecksum?.() !== false;
    return { ...(etag !== undefined && { etag }), ...(hasChecksum && { checksums }) };
  };
  const upload = uploadOf(body.take(sizeBytes), sizeBytes, complete);
  return { whole: attributes, upload: { ...upload, encrypted: encryption } };
}

function uploadOf(chunks: AsyncIterable<Uint8Array>, sizeBytes: number, complete: Upload["complete"]): Upload {
  return { sizeBytes, expected: undefined, complete, chunks, isOfAnySize: true };
}

async function restoreParts(
  object: Restorable,
  body: BodyReader,
  options: RestoreOptions,
  reserved?: Reservation & { readonly placement: Placement },
): Promise<void> {
  const { bucket, name, type, headers, metadata, acl, tags, etag, checksums, modifiedMs, partBytes } = object;
  const { objects, multipart, expected, signal } = options;
  const more = {
    retention: object.retention,
    legalHold: object.legalHold,
    copyOf: options.copyOf,
    ...(reserved ? { nonce: reserved.nonce } : originOf(object, objects)),
  };
  const how = { requested: options.requested, encrypted: object.encryption };
  const isEncrypted = object.encryption !== undefined;
  const id = await multipart.begin({ bucket, name, type, headers, metadata, acl, tags, ...more }, reserved?.id, how);
  try {
    const parts: ObjectVersion[] = [];
    for (const [i, sizeBytes] of partBytes.entries()) {
      const observer = options.observerOf?.(object);
      const complete = async () => {
        if (i === partBytes.length - 1) await body.end();
        return observer?.end();
      };
      const chunks = observed(body.take(sizeBytes), observer ? [observer] : []);
      const part = { id, number: i + 1, isRestored: true, isEncrypted };
      parts.push(await multipart.putPart(part, uploadOf(chunks, sizeBytes, complete), signal));
    }
    const chosen = parts.map((part, i) => ({ number: i + 1, etag: etagOf(part) }));
    const restored = { modifiedMs, ...(etag === undefined ? {} : { etag }) };
    const place = reserved && publisherAt(reserved.placement, object, options);
    const publish = place && ((publication: PublishRequest) => covered(object, options, () => place(publication)));
    const check = async () => (options.hasValidChecksum?.() === false ? undefined : checksums);
    await multipart.complete({ id, parts: chosen, expected, check, restored, publish, isEncrypted });
  } catch (error) {
    // With a reserved id, the upload stays for the next attempt. It expires after a day anyway.
    if (reserved?.nonce === undefined) await multipart.abort(id).catch(() => undefined);
    throw error;
  }
}

/** A noncurrent version does not inherit the ACL of the current one. */
function publisherAt(placement: Placement, { acl }: Restorable, { objects, placer }: RestoreOptions) {
  const { restored } = objects.history;
  return ({ upload }: PublishRequest) =>
    (placer ?? restored).publish(placement, async (known) => {
      const { id, bucket, name, expiresMs, sizeBytes, details } = restored.finished((await upload(known)).id);
      return {
        id,
        bucket,
        name,
        expiresMs,
        sizeBytes,
        details: encodeDetails({ ...details, acl, inherits: undefined }),
      };
    });
}

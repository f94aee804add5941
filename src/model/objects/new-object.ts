import { createHash } from "node:crypto";
import { encodeFooter } from "../../dht/replica/footer.ts";
import { chunksOf, type Opened } from "../../dht/replica/opened.ts";
import type { ReceivedBody } from "../../dht/replica/staged-upload.ts";
import { partsOf } from "../metadata/internal-objects.ts";
import type {
  Inheritance,
  Lock,
  ObjectAttributes,
  ObjectDetails,
  ObjectPart,
  ObjectVersion,
} from "../metadata/object-version.ts";
import { encodeDetails, storedFormOf } from "../metadata/store/format/codec.ts";
import { type ImportedFields, importedFieldsOf } from "../metadata/store/format/recovery-codec.ts";
import type { NewVersion } from "../metadata/store/format/stored-row.ts";
import type { Expected } from "./conditional-writes.ts";

/** The details that an upload brings along, whether it is multipart or not. */
export type UploadAttributes = ObjectAttributes &
  Lock &
  Pick<ObjectDetails, "type" | "headers" | "metadata" | "copyOf" | "isFromBackup" | "nonce" | "uploader" | "via">;

/** An object to store. `sha1`: the hash that the client expects, 40 hexadecimal digits. */
export interface NewObject extends UploadAttributes {
  readonly bucket: string;
  /**
   * The object key, or a function that derives it from the content hash. A derived key must be unique to the content,
   * because peers are not asked for its versions. If the function throws, nothing is stored.
   */
  readonly name: string | ((sha1: string) => string);
  readonly expiresMs: number | null;
  /** The original modification time of an object from a backup. No quota refuses such an object. */
  readonly modifiedMs?: number | undefined;
  readonly sha1?: string | undefined;
  /** Makes the write conditional on the current version. */
  readonly expected?: Expected | undefined;
  /** See `ObjectDetails.inherits`. `Uploads` adds the ACL by itself. */
  readonly inherits?: Inheritance | undefined;
  /**
   * The current version that this upload is derived from. The upload is published only on top of that, and otherwise
   * fails with PRECONDITION_FAILED. The caller must have checked any `expected` against that version.
   */
  readonly edits?: ObjectVersion | undefined;
  /** Called with the id of the version before the body is read. */
  readonly onBegin?: (id: string) => void;
  /** Repeats a check that the caller has made on the local metadata. If it rejects, the object is not published. */
  readonly afterBarrier?: () => Promise<unknown>;
}

/** What is known about an upload when its body is complete. */
export interface Description
  extends Pick<ReceivedBody, "sha1" | "sizeBytes" | "digests">,
    Pick<ObjectDetails, "modifiedMs" | "deletion" | "encryption" | "follows"> {
  readonly id: string;
  readonly name: string;
  /** The bucket's versioning and default retention, for the footer. The row gets them when it is published. */
  readonly history: Pick<ObjectDetails, "isVersioned" | "retention"> & ImportedFields;
}

export function footerOf(object: NewObject, description: Description): Uint8Array {
  const { id, name, sha1, sizeBytes, modifiedMs, history, encryption } = description;
  const {
    sha1: _sha1,
    name: _name,
    modifiedMs: _given,
    expected,
    acl,
    tags,
    copyOf,
    uploader,
    via,
    inherits,
    edits,
    ...attributes
  } = object;
  const { isFromBackup, retention } = object;
  const past = { ...(isFromBackup ? { isVersioned: true } : history), ...(retention && { retention }) };
  return encodeFooter({ id, part: 1, name, ...attributes, ...past, sha1, sizeBytes, modifiedMs, encryption });
}

/** What the footer of a new blob says about a version that exists already. */
export function footerFieldsOf(version: ObjectVersion) {
  const { id, bucket, name, expiresMs, details } = storedFormOf(version);
  const { sha1, type, headers, metadata, modifiedMs, isVersioned, retention, legalHold, rewrite } = details;
  const location = sha1 === "" ? partsOf(id).at("") : { bucket, name };
  const attributes = { type, headers, metadata, modifiedMs, isVersioned, retention, legalHold, rewrite };
  return { id, part: 1, ...location, expiresMs, ...attributes, ...importedFieldsOf(details) };
}

export function rowOf(
  object: NewObject,
  description: Description,
  { key, blobBytes, fingerprint }: Pick<ObjectPart, "key" | "blobBytes" | "fingerprint">,
): NewVersion {
  const { id, name, sha1, sizeBytes, digests, modifiedMs, deletion } = description;
  const { type, headers, metadata, acl, tags, retention, legalHold, copyOf, isFromBackup, nonce } = object;
  const given = { type, headers, metadata, acl, tags, retention, legalHold, copyOf, isFromBackup, nonce };
  const details = {
    parts: [{ key, sizeBytes, blobBytes, fingerprint }],
    sha1,
    ...digests,
    encryption: description.encryption,
    ...given,
    modifiedMs,
    deletion,
    uploader: object.uploader,
    via: object.via,
    inherits: object.inherits,
    follows: description.follows,
  };
  return { id, bucket: object.bucket, name, expiresMs: object.expiresMs, sizeBytes, details: encodeDetails(details) };
}

/** Sees the content of a copy while it is stored. */
export interface ContentObserver {
  /** The MD5 of the content, if it need not be computed. */
  readonly md5?: string | undefined;
  update(bytes: Uint8Array): void;
  /** Called after the last byte. */
  end(): Promise<Pick<ObjectDetails, "checksums">>;
}

/** Returns the content of another object as an upload. */
export function copyOf(opened: Opened, observer: ContentObserver | undefined) {
  const md5 = createHash("md5");
  const observers = [...(observer?.md5 ? [] : [md5]), ...(observer ? [observer] : [])];
  const chunks = observed(chunksOf(opened), observers);
  const complete = async () => ({ etag: observer?.md5 ?? md5.digest("hex"), ...(await observer?.end()) });
  return { sizeBytes: opened.sizeBytes, expected: undefined, complete, chunks, isOfAnySize: true, isCopy: true };
}

export async function* observed(
  chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  observers: readonly { update(bytes: Uint8Array): unknown }[],
) {
  for await (const chunk of chunks) {
    for (const observer of observers) observer.update(chunk);
    yield chunk;
  }
}

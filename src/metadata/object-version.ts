import type { Key } from "../core/key.ts";
import type { VersionRecord } from "../peer/replication-protocol.ts";
import type { Encrypted } from "../replica/footer.ts";
import { importedId } from "./foreign-ids.ts";

/** One blob of an object. Only multipart objects have several. */
export interface ObjectPart {
  readonly key: Key;
  /** Bytes of object data in this blob. */
  readonly sizeBytes: number;
  /** Size of the blob, which ends with a footer. */
  readonly blobBytes: number;
  /** The base64 checksum of a multipart upload's part, by the same algorithm as the object's checksum. */
  readonly checksum?: string | undefined;
  /** Only in the first part of an encrypted object: the `checksum` of each part, encrypted. */
  readonly allChecksums?: string | undefined;
  /** A checksum of the whole blob, if it is small. A replica that matches it need not be hashed. */
  readonly fingerprint?: string | undefined;
}

/** Who may read an object: holders of an access key, or everybody. */
export type Acl = "private" | "public-read";

/** What can be changed without a new upload. */
export interface ObjectAttributes {
  /** Undefined: the bucket's ACL applies. */
  readonly acl?: Acl | undefined;
  readonly tags?: Readonly<Record<string, string>> | undefined;
}

export const RETENTION_MODES = ["GOVERNANCE", "COMPLIANCE"] as const;

export interface Retention {
  readonly mode: (typeof RETENTION_MODES)[number];
  readonly untilMs: number;
}

/** S3 Object Lock: prevents permanent deletion of a version. After the upload, only a conditional write changes it. */
export interface Lock {
  readonly retention?: Retention | undefined;
  readonly legalHold?: boolean | undefined;
}

/** Stored as JSON, because few queries filter by it. */
export interface ObjectDetails extends ObjectAttributes, Lock {
  readonly parts: readonly ObjectPart[];
  /** Hash of the content, 40 hexadecimal digits. */
  readonly sha1: string;
  /** Set if the ETag is not the SHA-1: S3 clients expect the MD5. */
  readonly etag?: string;
  /** Checksums that the client sent, by the names of their headers. */
  readonly checksums?: Readonly<Record<string, string>>;
  /** With it, the row has the hashes of the ciphertext, and `Keyring.reveal` returns those of the content. */
  readonly encryption?: Encrypted | undefined;
  /** Set if the version was re-encrypted. A later rewrite has a greater value. */
  readonly rewrite?: string | undefined;
  /** The content type. Null: derived from the object key. */
  readonly type: string | null;
  readonly modifiedMs: number;
  /** Response headers that the client sent, such as content-disposition. Names in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  /** User-defined metadata. */
  readonly metadata: Readonly<Record<string, string>>;
  /** The publication time, raised above that of the object's earlier versions. Older releases set none. */
  readonly shownMs?: number;
  /** The clock readings at publication, ascending, unless equal to `shownMs`. Under clock skew, one of them is right. */
  readonly timesMs?: readonly number[] | undefined;
  /** Like `timesMs`, for when the version was restored from a backup. */
  readonly restoredMs?: readonly number[] | undefined;
  /** Set by a conditional write: time and id of the last unconditional write before it, and the steps since. */
  readonly order?: readonly [ms: number, id: string, step: number];
  /** The approximate time of the last download, if one was recorded. Eviction goes by it. */
  readonly usedMs?: number;
  /** When each attribute was last changed after the upload. */
  readonly setMs?: Readonly<Partial<Record<keyof ObjectAttributes | keyof Lock, number>>>;
  /** True: versioning was enabled. Otherwise it is a *null version*. False: versioning was suspended. */
  readonly isVersioned?: boolean | undefined;
  /** Its version id on the MinIO volume that was taken over: a UUID, or `null`. */
  readonly foreignId?: string | undefined;
  /** When it expired, was evicted, or was deleted by its id. `endTimesMs` is like `timesMs`. */
  readonly endedMs?: number | undefined;
  readonly endTimesMs?: readonly number[] | undefined;
  /** The id of the earlier version that this one is a copy of. */
  readonly copyOf?: string | undefined;
  /** Restored into a versioned bucket. Such a version supersedes nothing, and takes no default retention. */
  readonly isFromBackup?: true | undefined;
  /** Set if a restore reused the version's id. It makes the blob differ from the former, deleted one. */
  readonly nonce?: string | undefined;
  /** The name of the access key that began the upload, or made the delete marker. */
  readonly uploader?: string | undefined;
  /** The kind of request, unless it was a PUT or a multipart upload. */
  readonly via?: "Copy" | "Post" | undefined;
  /** The stamps of its events: see `store/events/stamps.ts`. Older releases set none. */
  readonly born?: string | undefined;
  readonly ended?: string | undefined;
  /** The name of the access key that deleted it by its id. */
  readonly endedBy?: string | undefined;
  /** Whether a later version or delete marker existed when it was deleted by its id. */
  readonly wasNoncurrent?: boolean | undefined;
  /** In the Cockatiel bucket, whose keys are used once: the id of the delete marker that the upload replaces. */
  readonly deletion?: string | undefined;
}

/** A parsed metadata row: a version of an object, a delete marker, or a pending upload. */
export interface ObjectVersion extends Omit<VersionRecord, "details" | "series" | "number" | "goneMs"> {
  /** When this node learned of the state. All nodes have the same time for `gone`. */
  readonly changedMs: number;
  readonly details: ObjectDetails;
  /** The node could not confirm that this is still the current version. */
  readonly isStale?: true;
}

/** Rows have no column for their kind, so those without data encode it as a negative size. Use `kindOf` to decode it. */
export const MARKER_SIZE = -1;
export const UNFINISHED = -2;
export const ABORTED = -3;

type RowKind = "object" | "marker" | "unfinished" | "aborted";

/** `unfinished`: a multipart upload that is not completed. `aborted`: an upload that ended without being published. */
export function kindOf({ sizeBytes }: Pick<ObjectVersion, "sizeBytes">): RowKind {
  if (sizeBytes === MARKER_SIZE) return "marker";
  return sizeBytes === UNFINISHED ? "unfinished" : sizeBytes === ABORTED ? "aborted" : "object";
}

export function isDeleteMarker(version: Pick<ObjectVersion, "sizeBytes">): boolean {
  return kindOf(version) === "marker";
}

export function asUnfinished<Version extends object>(version: Version) {
  return { ...version, sizeBytes: UNFINISHED };
}

/** CASK_STALE_READS. */
export type StaleReads = "auto" | "always" | "never";

/** The S3 API promises strong consistency. The other APIs prefer a stale answer to none. */
export type Api = "s3" | "other";

/** A bucket's TTL. */
export interface Rule {
  readonly ttlSeconds: number | null;
  /** The TTL also applies to objects that older releases stored. */
  readonly isForAll: boolean;
}

type Expiring = Pick<ObjectVersion, "expiresMs" | "details">;

/** Returns an object's own expiry time, or else the one that follows from the bucket's TTL. Null: never. */
export function expiryOf({ expiresMs, details }: Expiring, { ttlSeconds, isForAll }: Rule): number | null {
  if (expiresMs !== null) return expiresMs;
  // Older releases wrote the expiry into the row, and their rules applied to new objects only.
  const applies = ttlSeconds !== null && (isForAll || details.shownMs !== undefined);
  return applies ? details.modifiedMs + 1_000 * ttlSeconds : null;
}

export function isExpired(object: Expiring, rule: Rule, nowMs: number): boolean {
  return (expiryOf(object, rule) ?? Number.POSITIVE_INFINITY) <= nowMs;
}

/** The bucket of Cockatiel's clients. */
export const COCKATIEL_BUCKET = "cockatiel";

/** Identifies the content, without quotes. */
export function etagOf({ details }: { readonly details: Pick<ObjectDetails, "etag" | "sha1"> }): string {
  return details.etag ?? details.sha1;
}

/** Holds records and internal objects. No client can address it, because its name is invalid. */
export const SYSTEM_BUCKET = "";

/** Whether a row is cask's own, such as a record or a part of a multipart upload. Clients never see these. */
export function isInternal({ bucket }: Pick<ObjectVersion, "bucket">): boolean {
  return bucket === SYSTEM_BUCKET;
}

/** The version id that clients see. An object has at most one version with the id `null`. */
export function versionIdOf(version: Pick<ObjectVersion, "id" | "bucket" | "name" | "details">): string {
  const { isVersioned, foreignId } = version.details;
  if (!isVersioned) return "null";
  // A version that was deleted and then restored has another row, which the foreign id would not find.
  return foreignId && importedId(version, foreignId) === version.id ? foreignId : version.id;
}

export type ImportedFields = Pick<ObjectDetails, "foreignId" | "shownMs" | "order">;

/** What footers and sidecars must say about an imported version, whose row id has no time to sort by. */
export function importedFieldsOf({
  foreignId,
  shownMs,
  order,
}: { readonly [Field in keyof ImportedFields]?: ImportedFields[Field] | undefined }): ImportedFields {
  return foreignId && order ? { foreignId, shownMs: shownMs ?? order[0], order } : {};
}

/**
 * A value of `NewObject.expected` that matches only this version, with its present tags, ACL and lock. Releases without
 * encryption don't understand it.
 */
export function exactly({ id, details }: Pick<ObjectVersion, "id" | "details">): string {
  return `${id},${Object.values(details.setMs ?? {})}`; // no ETag in a header has a comma
}

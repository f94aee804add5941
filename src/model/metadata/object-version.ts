import type { Key } from "../../core/key.ts";
import type { Encrypted } from "../../dht/replica/footer.ts";
import { importedId } from "./foreign-ids.ts";
import type { ObjectLocation } from "./protocol/metadata-protocol.ts";
import type { VersionState } from "./protocol/replication-protocol.ts";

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

/** The details that objects and delete markers have in common. */
export interface VersionDetails {
  /** True if versioning was enabled, and false if it was suspended. Unless it is true, this is a *null version*. */
  readonly isVersioned?: boolean | undefined;
  /** The version id on the server that was taken over or imported. It may be `null`. */
  readonly foreignId?: string | undefined;
  /** Set if a restore reused the version's id. It makes the blob differ from the former, deleted one. */
  readonly nonce?: string | undefined;
  /** The name of the access key that began the upload, or made the delete marker. */
  readonly uploader?: string | undefined;
}

/**
 * The attributes that a version has taken from the one before it, each with the time of the last change that its upload
 * knew of. Later changes are passed on to it: see `store/versions/inheritance.ts`.
 */
export type Inheritance = Readonly<Partial<Record<keyof ObjectAttributes, number>>>;

/** The content of an object, and what its client has said about it. */
export interface ObjectDetails extends VersionDetails, ObjectAttributes, Lock {
  readonly parts: readonly ObjectPart[];
  /** The hash of the content, 40 hexadecimal digits. It is empty for a multipart object. */
  readonly sha1: string;
  /** Set if the ETag is not the SHA-1: S3 clients expect the MD5. */
  readonly etag?: string;
  /** Checksums that the client sent, by the names of their headers. */
  readonly checksums?: Readonly<Record<string, string>>;
  /**
   * If the object is encrypted, the row has the hashes of the ciphertext, and `Keyring.reveal` returns those of the
   * content.
   */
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
  /** The id of the earlier version that this one is a copy of. */
  readonly copyOf?: string | undefined;
  /** Restored into a versioned bucket. Such a version supersedes nothing, and takes no default retention. */
  readonly isFromBackup?: true | undefined;
  readonly inherits?: Inheritance | undefined;
  /**
   * When the ACL or the tags were last changed while the version was the current one. Only such changes are inherited.
   */
  readonly changedAsCurrentMs?: number | undefined;
  /**
   * When the version was last made private as the current one, if a later change of its ACL hides that. See
   * `madePrivateMs`.
   */
  readonly privateMs?: number | undefined;
  /**
   * The id of the last deletion of its bucket that the upload knew, or "" for none. See `store/bucket-deletions.ts`.
   */
  readonly follows?: string | undefined;
  /** The kind of request, unless it was a PUT or a multipart upload. */
  readonly via?: "Copy" | "Post" | undefined;
  /** In the Cockatiel bucket, whose keys are used once: the id of the delete marker that the upload replaces. */
  readonly deletion?: string | undefined;
}

/**
 * The sort key among the versions of one object. Its fields are compared in turn, and the greatest order is current.
 */
export interface Order {
  /** The publication time of the last unconditional write, which may be this version itself. */
  readonly baseMs: number;
  /** The id of that write. */
  readonly baseId: string;
  /** How many conditional writes have followed it. */
  readonly step: number;
}

/** When a version became visible, and where that has placed it among the versions of its object. */
export interface Publication {
  /**
   * The publication time. It is raised above that of the object's earlier versions, so it may be ahead of all clocks.
   */
  readonly atMs: number;
  /** False if `atMs` is only the time in the id: the row is pending, was rebuilt, or comes from an older release. */
  readonly isRecorded: boolean;
  /** What the clocks showed, ascending. There are several readings only under clock skew, and one of them is right. */
  readonly clockReadingsMs: readonly number[];
  /** What the clocks showed when the version was restored from a backup, if it was. */
  readonly restoreReadingsMs: readonly number[] | undefined;
  readonly order: Order;
  /** Identifies the event of the publication: see `store/events/stamps.ts`. Older releases set none. */
  readonly eventStamp: string | undefined;
}

/** How a version expired, was evicted, or was deleted by its id. */
export interface Ending {
  /** The earliest clock reading. Only a corrupt row lacks it. */
  readonly atMs: number | undefined;
  /** All clock readings, ascending, if the clocks disagreed. */
  readonly clockReadingsMs: readonly number[] | undefined;
  /** Identifies the event of the deletion. Older releases set none. */
  readonly eventStamp: string | undefined;
  /** The name of the access key that deleted the version by its id. */
  readonly deletedBy?: string | undefined;
  /** Whether a later version or delete marker existed when the version was deleted by its id. */
  readonly wasNoncurrent?: boolean | undefined;
}

/** When each attribute was last changed after the upload. */
export type AttributeTimes = Readonly<Partial<Record<keyof ObjectAttributes | keyof Lock, number>>>;

interface RowBase extends ObjectLocation {
  readonly id: string;
  readonly state: VersionState;
  /** When this node learned of the state. All nodes have the same time for `gone`. */
  readonly changedMs: number;
}

interface VersionBase extends RowBase {
  readonly publication: Publication;
  /** A version that was merely replaced has no ending, because its successor implies the time. */
  readonly ending: Ending | undefined;
}

/** A version with content. While its state is `open`, the content is complete, but not visible yet. */
export interface ObjectVersion extends VersionBase {
  readonly kind: "object";
  readonly sizeBytes: number;
  readonly expiresMs: number | null;
  readonly details: ObjectDetails;
  /** The approximate time of the last recorded download, or else the modification time. Eviction goes by it. */
  readonly lastAccessMs: number;
  readonly attributeTimesMs: AttributeTimes | undefined;
  /** The node could not confirm that this is still the current version. */
  readonly isStale?: true;
}

export interface DeleteMarker extends VersionBase {
  readonly kind: "deleteMarker";
  readonly details: VersionDetails;
}

/** A multipart upload that is not completed. Its parts are rows of their own: see `internal-objects.ts`. */
export interface UnfinishedUpload extends RowBase {
  readonly kind: "unfinishedUpload";
  readonly state: "open";
  readonly details: Omit<ObjectDetails, "parts" | "sha1" | "etag">;
}

/** An upload of any kind that has ended without being published. Its details name the blobs to remove. */
export interface AbortedUpload extends RowBase {
  readonly kind: "abortedUpload";
  readonly state: "gone";
  readonly details: ObjectDetails;
}

/** An entry of an object's history. */
export type Version = ObjectVersion | DeleteMarker;

/** A multipart upload as clients list and abort it. */
export type MultipartUpload = UnfinishedUpload | AbortedUpload;

/** A row of the metadata, as `store/format/codec.ts` decodes it. */
export type MetadataRow = Version | UnfinishedUpload | AbortedUpload;

export function isDeleteMarker<Row extends Pick<MetadataRow, "kind">>(
  row: Row,
): row is Extract<Row, { readonly kind: "deleteMarker" }> {
  return row.kind === "deleteMarker";
}

/** Whether a row is a current or noncurrent version with content. */
export function isLiveObject(row: MetadataRow | null): row is ObjectVersion & { readonly state: "live" } {
  return row?.state === "live" && row.kind === "object";
}

/** Whether a pending row is that of a multipart upload. After a failed completion, it has content already. */
export function isMultipartUpload(row: MetadataRow): row is UnfinishedUpload | ObjectVersion {
  return row.kind === "unfinishedUpload" || (row.kind === "object" && isMultipartObject(row));
}

/** Returns the object lock of a version. A delete marker can't be locked. */
export function lockOf(version: Version): Lock {
  return version.kind === "object" ? version.details : {};
}

/** Whether only a conditional write may end a version: clients know its id, or it has a lock. */
export function isProtected({ isVersioned, legalHold, retention }: VersionDetails & Lock): boolean {
  return isVersioned === true || legalHold === true || Boolean(retention);
}

/** Returns the latest clock reading of a publication that does not lie in the future, or else the earliest one. */
export function sinceMsOf({ publication }: Version, nowMs: number): number {
  const readings = publication.clockReadingsMs;
  return readings.findLast((ms) => ms <= nowMs) ?? Math.min(...readings);
}

type AttributeHistory = Pick<ObjectVersion, "publication" | "attributeTimesMs"> & {
  readonly details: Pick<ObjectDetails, "inherits">;
};

/**
 * Returns the time of the write from which a version has its ACL or its tags. An inherited value is as old as it was in
 * the earlier version, so that a change which several uploads in a row have missed is still news to the last of them.
 */
export function attributeSinceMs(version: AttributeHistory, attribute: keyof ObjectAttributes): number {
  const initialMs = version.details.inherits?.[attribute] ?? version.publication.atMs;
  return Math.max(initialMs, version.attributeTimesMs?.[attribute] ?? 0);
}

/**
 * Returns when a client last made a version private while it was the current one, or 0. Later changes of the ACL don't
 * take that back. Mostly the ACL's own time is the answer, so a row has `privateMs` only where that says less.
 */
export function madePrivateMs(details: PrivacyHistory, attributeTimesMs: AttributeTimes | undefined): number {
  const aclMs = attributeTimesMs?.acl ?? 0;
  const isOfCurrent = aclMs <= (details.changedAsCurrentMs ?? 0);
  return Math.max(details.privateMs ?? 0, details.acl === "private" && isOfCurrent ? aclMs : 0);
}

type PrivacyHistory = Pick<ObjectDetails, "acl" | "changedAsCurrentMs" | "privateMs">;

/** CASK_STALE_READS. */
export type StaleReads = "auto" | "always" | "never";

/** All APIs promise strong consistency, but Cockatiel's serves its immutable objects wherever it takes new ones. */
export type Api = "cockatiel" | "other";

/** A bucket's TTL. */
export interface Rule {
  readonly ttlSeconds: number | null;
  /** The TTL also applies to objects that older releases stored. */
  readonly coversLegacyObjects: boolean;
}

export type Expiring = Pick<ObjectVersion, "expiresMs" | "details"> & {
  readonly publication: Pick<Publication, "isRecorded">;
};

/** Returns an object's own expiry time, or else the one that follows from the bucket's TTL. Null: never. */
export function expiryOf(
  { expiresMs, details, publication }: Expiring,
  { ttlSeconds, coversLegacyObjects }: Rule,
): number | null {
  if (expiresMs !== null) return expiresMs;
  // Older releases wrote the expiry into the row, and their rules applied to new objects only.
  const applies = ttlSeconds !== null && (coversLegacyObjects || publication.isRecorded);
  return applies ? details.modifiedMs + 1_000 * ttlSeconds : null;
}

export function isExpired(object: Expiring, rule: Rule, nowMs: number): boolean {
  return (expiryOf(object, rule) ?? Number.POSITIVE_INFINITY) <= nowMs;
}

/** The bucket of Cockatiel's clients. */
export const COCKATIEL_BUCKET = "cockatiel";

/** A multipart object has no hash of its whole content, because no node has seen all of its bytes in order. */
export function isMultipartObject({ details }: { readonly details: Pick<ObjectDetails, "sha1"> }): boolean {
  return details.sha1 === "";
}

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
export function versionIdOf(version: Pick<Version, "id" | "bucket" | "name" | "details">): string {
  const { isVersioned, foreignId } = version.details;
  if (!isVersioned) return "null";
  // A version that was deleted and then restored has another row, which the foreign id would not find.
  return foreignId && importedId(version, foreignId) === version.id ? foreignId : version.id;
}

/** A value of `NewObject.expected` that matches only this version, with its present tags, ACL and lock. */
export function exactVersionCondition({ id, attributeTimesMs }: ObjectVersion): string {
  return `${id},${Object.values(attributeTimesMs ?? {})}`; // no ETag in a header has a comma
}

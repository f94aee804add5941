import type { Key } from "../core/key.ts";
import type { VersionRecord } from "../peer/replication-protocol.ts";
import type { Encrypted } from "../replica/footer.ts";

/** One blob of a file. Small files have one, files of multipart uploads have several. */
export interface ObjectPart {
  readonly key: Key;
  /** Bytes of the file in this blob. */
  readonly sizeBytes: number;
  /** Size of the blob, which ends with a footer. */
  readonly blobBytes: number;
  /** Of a part of an upload in parts, in base64. The checksum of the file has the same algorithm. */
  readonly checksum?: string | undefined;
  /** Only in the first part of an encrypted file: the `checksum` of each part, encrypted. */
  readonly allChecksums?: string | undefined;
  /** Of the whole blob, if it is small. A replica that matches it need not be hashed. */
  readonly fingerprint?: string | undefined;
}

/** Who may read a file by its name: those with an access key, or everybody. */
export type Acl = "private" | "public-read";

/** What can be changed without a new upload. */
export interface ObjectAttributes {
  /** Undefined: as the bucket. */
  readonly acl?: Acl | undefined;
  /** Tags of S3. */
  readonly tags?: Readonly<Record<string, string>> | undefined;
}

export const RETENTION_MODES = ["GOVERNANCE", "COMPLIANCE"] as const;

export interface Retention {
  readonly mode: (typeof RETENTION_MODES)[number];
  readonly untilMs: number;
}

/** Keeps a version from being destroyed. After the upload, only a decision changes it. */
export interface Lock {
  readonly retention?: Retention | undefined;
  readonly legalHold?: boolean | undefined;
}

/** Stored as JSON, because few queries filter by it. */
export interface ObjectDetails extends ObjectAttributes, Lock {
  readonly parts: readonly ObjectPart[];
  /** Hash of the content, 40 hexadecimal digits. */
  readonly sha1: string;
  /** If it is not the SHA-1: clients of S3 expect the MD5. */
  readonly etag?: string;
  /** Checksums that the client sent, by the names of their headers. */
  readonly checksums?: Readonly<Record<string, string>>;
  /** With it, the row has the hashes of the ciphertext, and `Keyring.reveal` returns those of the content. */
  readonly encryption?: Encrypted | undefined;
  /** Null: derived from the name. */
  readonly type: string | null;
  readonly modifiedMs: number;
  /** Response headers that the client sent, such as content-disposition. Names in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  /** What only the client understands. */
  readonly metadata: Readonly<Record<string, string>>;
  /** When the name began to show the version, but later than in all its earlier rows. Older versions of cask set none. */
  readonly shownMs?: number;
  /** What the clocks showed then, ascending, unless that is just `shownMs`. Several: they disagreed, and one was right. */
  readonly timesMs?: readonly number[] | undefined;
  /** Like `timesMs`, for when a restore put the version at its former place. */
  readonly restoredMs?: readonly number[] | undefined;
  /** Only of a change with a condition: time and id of the last plain change before it, and the steps since. */
  readonly order?: readonly [ms: number, id: string, step: number];
  /** When the entry of a build cache was last used, about. Missing if that was never noted. */
  readonly usedMs?: number;
  /** When each fact was last changed after the upload. */
  readonly setMs?: Readonly<Partial<Record<keyof ObjectAttributes | keyof Lock, number>>>;
  /** True: versioning was enabled. Otherwise it is a *null version*. False: versioning was suspended. */
  readonly isVersioned?: boolean | undefined;
  /** When it expired, was evicted, or was deleted by its id. `endTimesMs` is like `timesMs`. */
  readonly endedMs?: number | undefined;
  readonly endTimesMs?: readonly number[] | undefined;
  /** The earlier version of the name that it brought back. */
  readonly copyOf?: string | undefined;
  /** A restore added it to a bucket with versioning. It supersedes nothing, and takes no default retention. */
  readonly isFromBackup?: true | undefined;
  /** Of a version that got its id back from a backup. It makes the blob differ from the former, deleted one. */
  readonly nonce?: string | undefined;
  /** The name of the access key that began the upload, or made the delete marker. */
  readonly uploader?: string | undefined;
  /** The kind of request, unless it was a plain upload or one in parts. */
  readonly via?: "Copy" | "Post" | undefined;
  /** The stamps of its events: see `directory/events/stamps.ts`. Older versions of cask set none. */
  readonly born?: string | undefined;
  readonly ended?: string | undefined;
  /** The name of the access key that deleted it by its id. */
  readonly endedBy?: string | undefined;
  /** Where names are used once: the deletion that the upload knew and replaces. */
  readonly deletion?: string | undefined;
}

/** One upload of a file. */
export interface ObjectVersion extends Omit<VersionRecord, "details" | "series" | "number" | "goneMs"> {
  /** When this node learned of the state. All nodes have the same time for `gone`. */
  readonly changedMs: number;
  readonly details: ObjectDetails;
  /** The node could not make sure that the name still shows it. */
  readonly isStale?: true;
}

/** Rows have no column for their kind, so those without data encode it as a negative size. Use `kindOf` to decode it. */
export const [MARKER_SIZE, UNFINISHED, ABORTED] = [-1, -2, -3];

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

/** S3 promises current answers. The other APIs prefer any answer to none. */
export type Api = "s3" | "other";

/** When the files of a bucket expire. */
export interface Rule {
  readonly ttlSeconds: number | null;
  /** It applies to all files, not only to those that were stored after it was set. */
  readonly isForAll: boolean;
}

type Expiring = Pick<ObjectVersion, "expiresMs" | "details">;

/** Returns when a file expires, as its upload said or by the rule. Null: never. */
export function expiryOf({ expiresMs, details }: Expiring, { ttlSeconds, isForAll }: Rule): number | null {
  if (expiresMs !== null) return expiresMs;
  // Older versions of cask wrote the expiry into the row, and their rules applied to new files only.
  const applies = ttlSeconds !== null && (isForAll || details.shownMs !== undefined);
  return applies ? details.modifiedMs + 1_000 * ttlSeconds : null;
}

export function isExpired(object: Expiring, rule: Rule, nowMs: number): boolean {
  return (expiryOf(object, rule) ?? Number.POSITIVE_INFINITY) <= nowMs;
}

/** The bucket of Cockatiel's clients. */
export const COCKATIEL_BUCKET = "cockatiel";

/** Identifies the content, without quotes. */
export function etagOf({ details }: Pick<ObjectVersion, "details">): string {
  return details.etag ?? details.sha1;
}

/** A bucket with this name holds settings of the cluster, such as those of the other buckets. */
export const SYSTEM_BUCKET = "";

/** Whether a row is cask's own, such as a record or a part of a multipart upload. Clients never see these. */
export function isInternal({ bucket }: Pick<ObjectVersion, "bucket">): boolean {
  return bucket === SYSTEM_BUCKET;
}

/** The id that clients see. A name has at most one version with the id `null`. */
export function versionIdOf({ id, details }: Pick<ObjectVersion, "id" | "details">): string {
  return details.isVersioned ? id : "null";
}

/**
 * A value of `NewObject.expected` that only this version fulfils, with these tags, this ACL and this lock.
 * Nodes that can't encrypt don't know it.
 */
export function exactly({ id, details }: Pick<ObjectVersion, "id" | "details">): string {
  return `${id},${Object.values(details.setMs ?? {})}`; // no ETag in a header has a comma
}

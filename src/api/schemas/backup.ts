import type { Key } from "../../core/key.ts";
import type { PublicFolder } from "../../core/public-folders.ts";
import type { JournalSummary } from "../../dht/blobs/upload-journal.ts";
import type { Lack } from "../../dht/repair/loss-search.ts";
import type { BucketSettings } from "../../model/buckets/settings.ts";
import type { Removals, SealedKey, SealedPolicy } from "../../model/iam/iam-records.ts";
import type { Acl } from "../../model/metadata/object-version.ts";
import type { ObjectLocation } from "../../model/metadata/protocol/metadata-protocol.ts";
import type { Vector } from "../../model/metadata/protocol/replication-protocol.ts";
import type { ParsedRow } from "../../model/metadata/store/format/stored-row.ts";
import type { RestoredMarker, RestoredObject, RestoredVersion } from "../../model/objects/restore.ts";
import type { LostBlob } from "../../model/objects/standalone/lost-blobs.ts";

/** Identifies the state that a listing shows. */
export interface ListingPosition {
  /** The node's version vector. `GET /backup/?since=` lists the object keys that change after it. */
  readonly position: Vector;
  /** Changes whenever a bucket setting, an access key or a policy does. */
  readonly digest: string;
}

/** One line of `GET /backup/`. The last one has `done` or `error`. */
export type BackupLine =
  /** Only with `?position` or `?since`, as the first line. */
  | ListingPosition
  /** Only with `?since`: an object key that has changed. All its present versions follow. */
  | { readonly key: ObjectLocation }
  | { readonly accessKey: SealedKey }
  | { readonly accessPolicy: SealedPolicy }
  | {
      readonly bucket: string;
      readonly settings: BucketSettings;
      readonly hasSettings: boolean;
      readonly isFromMinio?: true;
      /** Only with a policy: the entries of CASK_PUBLIC_FOLDERS that it has. */
      readonly declaredFolders?: readonly PublicFolder[];
    }
  | { readonly file: ParsedRow }
  /** Only with `?versions`: a noncurrent version or a delete marker. */
  | { readonly old: ParsedRow }
  /** Only with `?bans`, after the versions: a banned blob. With `?since`, a ban that was added or lifted. */
  | { readonly ban: Key; readonly isLifted?: true }
  | { readonly keys: readonly string[] }
  /** Only with `?uploads`, after the hashes. */
  | JournalSummary
  /** Blob hashes from earlier lines that belong to overwritten or deleted objects. */
  | { readonly ended: readonly string[] }
  /** All reachable blobs were listed, but others may exist. `error` follows, for clients that need them all. */
  | { readonly unverified: string }
  | { readonly done: true }
  | { readonly error: string };

/** What a restore needs to limit access or roll it back. */
export type AccessRequest =
  /** Fails with PRECONDITION_FAILED unless both have the same text. */
  | { readonly kind: "comparePolicies"; readonly policies: readonly [SealedPolicy, SealedPolicy] }
  /** Fails with BAD_REQUEST unless the node can decrypt the key. */
  | { readonly kind: "checkKey"; readonly key: SealedKey }
  /** These two replace what the cluster has under the name. */
  | { readonly kind: "putPolicy"; readonly policy: SealedPolicy }
  | { readonly kind: "putKey"; readonly key: SealedKey }
  | { readonly kind: "removePolicy" | "removeKey"; readonly name: string }
  | ({ readonly kind: "setAcl"; readonly id: string; readonly acl?: Acl | undefined } & ObjectLocation)
  /** Removes the ACL of the current version. Fails with PRECONDITION_FAILED unless that has the ETag `expected`. */
  | ({ readonly kind: "dropAcl"; readonly expected: string } & ObjectLocation);

/** The first line of `POST /backup/`. The contents of an object follow. */
export type RestoreLine =
  | { readonly access: AccessRequest }
  | { readonly accessKey: SealedKey }
  | { readonly accessPolicy: SealedPolicy }
  | { readonly bucket: string; readonly settings: BucketSettings }
  /** Bans these blobs. */
  | { readonly bans: { readonly keys: readonly Key[] } }
  /** The state is another cluster's. See `BackupHold`. */
  | { readonly isCopy: true }
  /** See `MinioOrigin`. */
  | { readonly isFromMinio: true }
  | { readonly file: RestoredObject; readonly expected?: string | undefined }
  /** A version with its original id. `Restoring` explains `cover`. */
  | { readonly file: RestoredObject; readonly version: RestoredVersion; readonly cover?: RestoredVersion }
  /** Restores the lost content of the existing version with the id `lost`. The content follows this line. */
  | { readonly lost: string; readonly saved?: RestoredObject }
  | { readonly marker: RestoredMarker; readonly version: RestoredVersion };

/** The target of CASK_BACKUP, if the cluster has a password for it. */
export interface EncryptedBackup {
  /** As the status names it. */
  readonly target: string;
  /** Whether the last round has succeeded with the target's key file. */
  readonly hasSeenKey: boolean;
}

/** The response of `GET /backup-state/`. */
export interface ClusterState {
  readonly time_ms: number;
  /** The ids of the volumes of all members. */
  readonly volumes: readonly string[];
  /** When the last snapshot ended. It is missing while a backup runs. */
  readonly backups_ended?: string | undefined;
  /** The target of CASK_BACKUP, as the status names it, if the cluster has a password for it. */
  readonly encrypted_target?: string | undefined;
  /** Only with `encrypted_target`. See `EncryptedBackup`. */
  readonly has_seen_key?: boolean | undefined;
  /** Whether identities of an OIDC provider can get the stored policies. */
  readonly has_web_identities: boolean;
  /** Only with `?position=`: whether the cluster has all changes up to that position. */
  readonly has_position?: boolean;
  /** Only with `?removals`, and never from 0.11. */
  readonly removals?: Removals;
  /** Whether the node wants to be told `isCopy`. Never from 0.11. */
  readonly can_hold?: boolean;
}

export interface LostFile {
  readonly bucket: string;
  readonly name: string;
  readonly size: number;
  readonly id: string;
  readonly state: Lack;
}

/** One line of `GET /files-lost/`. `checked` shows the progress. The last one has `done` or `error`. */
export type LostLine =
  | LostFile
  /** Nested, because a line with a `state` stands for an object. */
  | { readonly blob: LostBlob }
  | { readonly checked: number }
  | { readonly done: true }
  | { readonly error: string };

/** The response of `POST /backup/missing/`. */
export interface MissingBlobsAnswer {
  /** The hashes that an operator has deleted, or whose loss is accepted. A backup keeps all others. */
  readonly given_up: readonly Key[];
}

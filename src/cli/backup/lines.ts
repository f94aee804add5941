/**
 * The lines of snapshots, change files and blob lists. A stored line has no tag: its fields tell what it is, as
 * docs/internals/formats.md describes. Only this file knows that. All other code gets lines with a `kind`.
 */

import type { PublicFolder } from "../../core/public-folders.ts";
import type { BucketSettings } from "../../model/buckets/settings.ts";
import type { SealedKey, SealedPolicy } from "../../model/iam/iam-records.ts";
import type { Lock } from "../../model/metadata/object-version.ts";
import type { ObjectLocation } from "../../model/metadata/protocol/metadata-protocol.ts";
import type { Placement } from "../../model/metadata/store/versions/placing.ts";
import type { RestoredMarker, RestoredObject } from "../../model/objects/restore.ts";

export interface SavedPolicy {
  readonly kind: "policy";
  readonly accessPolicy: SealedPolicy;
}

export interface SavedKey {
  readonly kind: "accessKey";
  readonly accessKey: SealedKey;
}

export interface SavedBucket {
  readonly kind: "bucket";
  readonly bucket: string;
  readonly settings: BucketSettings;
  /** See `MinioOrigin`. */
  readonly isFromMinio?: true;
  /** The entries of CASK_PUBLIC_FOLDERS that its policy has. Version 0.11 and older did not save them. */
  readonly declaredFolders?: readonly PublicFolder[];
}

/** A version's position in the history of its object, and its lock. */
export type VersionState = Placement & Lock;

/** What a current and a noncurrent version have in common. */
export interface SavedData {
  readonly file: Omit<RestoredObject, "partBytes" | keyof Lock>;
  /** The id that the version had in the cluster. */
  readonly id: string;
  /** The hash under which the target has each part, and its size. See `algorithmOf`. */
  readonly contents: readonly (readonly [hash: string, sizeBytes: number])[];
  /** Only objects in versioned buckets have this. */
  readonly version?: VersionState;
}

/** The current version of an object. */
export interface SavedObject extends SavedData {
  readonly kind: "current";
  /** What `version` would be. It takes that place if a change file enables versioning for the object's bucket. */
  readonly placement?: VersionState;
}

export interface SavedNoncurrent extends Required<SavedData> {
  readonly kind: "noncurrent";
}

export interface SavedMarker {
  readonly kind: "deleteMarker";
  readonly file: RestoredMarker;
  readonly id: string;
  readonly version: VersionState;
}

/** A standalone blob, which was stored by its hash and has no object key. */
export interface SavedBlob {
  readonly kind: "blob";
  readonly blob: string;
}

/** An operator has deleted the blob with this SHA-1. Only change files have lifted bans. */
export interface SavedBan {
  readonly kind: "ban";
  readonly ban: string;
  readonly isLifted?: true | undefined;
}

/** Only in a change file: an object key that has changed. All its versions follow. */
export interface ChangedKey {
  readonly kind: "changedKey";
  readonly key: ObjectLocation;
}

export type SavedVersion = SavedObject | SavedNoncurrent | SavedMarker;

/** A line of a snapshot. */
export type Saved = SavedPolicy | SavedKey | SavedBucket | SavedVersion | SavedBan | SavedBlob;

export type Line = Saved | ChangedKey;

/** The field by which each other stored line is recognized. */
const KINDS_BY_FIELD = [
  ["file", "current"],
  ["blob", "blob"],
  ["ban", "ban"],
  ["key", "changedKey"],
  ["settings", "bucket"],
  ["accessKey", "accessKey"],
  ["accessPolicy", "policy"],
] as const;

/** Throws if the line is of no known kind. Its fields are not validated, because the file's checksum covers them. */
export function decodeLine(stored: Readonly<Record<string, unknown>>): Line {
  if ("old" in stored) {
    const { old: file, id, contents, version } = stored;
    const isMarker = !("sha1" in (file as object));
    if (isMarker) return { kind: "deleteMarker", file, id, version } as SavedMarker;
    return { kind: "noncurrent", file, id, contents, version } as SavedNoncurrent;
  }
  for (const [field, kind] of KINDS_BY_FIELD) {
    if (field in stored) return { kind, ...stored } as Line;
  }
  throw new Error("a line has an unknown type");
}

export function encodeLine(line: Line): object {
  if (line.kind === "deleteMarker" || line.kind === "noncurrent") {
    const contents = line.kind === "noncurrent" ? line.contents : [];
    return { old: line.file, id: line.id, contents, version: line.version };
  }
  const { kind: _kind, ...stored } = line;
  return stored;
}

export function isVersion(line: Line): line is SavedVersion {
  return hasData(line) || line.kind === "deleteMarker";
}

/** Whether the line is a version other than a delete marker. */
export function hasData(line: Line): line is SavedObject | SavedNoncurrent {
  return line.kind === "current" || line.kind === "noncurrent";
}

/** Returns the hashes of the contents that a line names. */
export function hashesIn(line: Line): string[] {
  if (line.kind === "blob") return [line.blob];
  return hasData(line) ? line.contents.map(([hash]) => hash) : [];
}

export function sizeOf({ contents }: Pick<SavedData, "contents">): number {
  return contents.reduce((sum, [, bytes]) => sum + bytes, 0);
}

/** A multipart object has a hash for each part, but none for its whole content. */
export function isMultipart({ sha1 }: { readonly sha1: string }): boolean {
  return sha1 === "";
}

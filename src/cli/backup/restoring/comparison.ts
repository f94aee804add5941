/** Compares saved objects and access keys with those of the cluster. */
import { isDeepStrictEqual } from "node:util";
import type { Cask } from "../../../client/cask-on-node.ts";
import type { SealedKey } from "../../../model/iam/iam-records.ts";
import { stemOf } from "../../../model/metadata/store/order.ts";
import { algorithmOf, hashOfChunks, isUnreadable } from "../contents.ts";
import { isMultipart, type SavedObject, sizeOf } from "../lines.ts";
import type { ListedObject } from "../listing.ts";
import { readPart } from "../part-download.ts";

/** Re-encryption keeps the version and its plaintext, but changes the stored size and hashes. */
export function isReencrypted(saved: SavedObject, { id, details }: ListedObject): boolean {
  return saved.id === id && details.rewrite !== undefined;
}

/** A multipart object has no SHA-1, so its ETag is compared instead. Neither resists collisions: see `compareBytes`. */
export function hasSameHash(saved: SavedObject, { sizeBytes, details }: ListedObject): boolean {
  const { sha1, etag } = saved.file;
  return sizeOf(saved) === sizeBytes && sha1 === details.sha1 && (!isMultipart(saved.file) || etag === details.etag);
}

export type ByteComparison = "same" | "different" | "unreadable";

/** Reads the cluster's version, unless it is the saved one itself. A restore without versioning gives it a new id. */
export async function compareBytes(cask: Cask, saved: SavedObject, version: ListedObject): Promise<ByteComparison> {
  if (stemOf(saved.id) === stemOf(version.id)) return "same";
  const { parts } = version.details;
  if (parts.length !== saved.contents.length) return "different";
  try {
    for (const [index, part] of parts.entries()) {
      const [hash = ""] = saved.contents[index] ?? [];
      if ((await hashOfChunks(await readPart(cask, part), algorithmOf(hash))) !== hash) return "different";
    }
    return "same";
  } catch (error) {
    if (isUnreadable(error)) return "unreadable";
    throw error;
  }
}

/** Whether the metadata says that both stem from one upload. Their attributes may differ. */
export function hasSameContent(saved: SavedObject, current: ListedObject): boolean {
  const { file } = saved;
  const { details } = current;
  const hasData = isReencrypted(saved, current) || (hasSameHash(saved, current) && file.etag === details.etag);
  return hasData && file.modifiedMs === details.modifiedMs;
}

export function isSame(saved: SavedObject, current: ListedObject): boolean {
  const { file } = saved;
  const { details, expiresMs } = current;
  const attributesOf = ({ type, headers, metadata, acl, tags }: typeof file | typeof details) =>
    JSON.stringify([type, headers, metadata, acl, tags]);
  return hasSameContent(saved, current) && file.expiresMs === expiresMs && attributesOf(file) === attributesOf(details);
}

/** The creation time stands for the secret in this comparison, because a restore preserves both. */
export function isSameKey(saved: SealedKey, other: SealedKey | undefined): boolean {
  const compared = (key: SealedKey) => ({
    right: key.right,
    buckets: key.buckets,
    grants: key.grants,
    only: key.only,
    createdMs: key.createdMs,
    endsMs: key.endsMs,
    parent: key.account?.parent,
    policies: key.policies,
    isDisabled: key.isDisabled,
    accountPolicy: key.account?.policy,
  });
  return other !== undefined && isDeepStrictEqual(compared(saved), compared(other));
}

/** Compares saved objects and access keys with those of the cluster. */
import { isDeepStrictEqual } from "node:util";
import type { SealedKey } from "../../iam/iam-records.ts";
import { isMultipart, type SavedObject, sizeOf } from "../lines.ts";
import type { ListedObject } from "../listing.ts";

/** Re-encryption keeps the version and its plaintext, but changes the stored size and hashes. */
export function isReencrypted(saved: SavedObject, { id, details }: ListedObject): boolean {
  return saved.id === id && details.rewrite !== undefined;
}

/** A multipart object has no SHA-1, so its ETag is compared instead. */
export function hasSameBytes(saved: SavedObject, { sizeBytes, details }: ListedObject): boolean {
  const { sha1, etag } = saved.file;
  return sizeOf(saved) === sizeBytes && sha1 === details.sha1 && (!isMultipart(saved.file) || etag === details.etag);
}

/** Whether both stem from one upload. Their attributes may differ. */
export function hasSameContent(saved: SavedObject, current: ListedObject): boolean {
  const { file } = saved;
  const { details } = current;
  const hasData = isReencrypted(saved, current) || (hasSameBytes(saved, current) && file.etag === details.etag);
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
    createdMs: key.createdMs,
    endsMs: key.endsMs,
    parent: key.account?.parent,
    policies: key.policies,
    isDisabled: key.isDisabled,
    accountPolicy: key.account?.policy,
  });
  return other !== undefined && isDeepStrictEqual(compared(saved), compared(other));
}

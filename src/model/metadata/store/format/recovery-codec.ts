/** Converts between rows and the footers and sidecars from which lost metadata is rebuilt. */

import type { Key } from "../../../../core/key.ts";
import type { Footer } from "../../../../dht/replica/footer.ts";
import type { ObjectDetails, Version } from "../../object-version.ts";
import { encodeDetails, storedFormOf } from "./codec.ts";
import type { NewVersion } from "./stored-row.ts";

export interface RecoveredRow extends NewVersion {
  readonly modifiedMs: number;
}

export type ImportedFields = Pick<Footer, "foreignId" | "shownMs" | "order">;

/** What footers and sidecars must say about an imported version, whose row id has no time to sort by. */
export function importedFieldsOf({
  foreignId,
  shownMs,
  order,
}: { readonly [Field in keyof ImportedFields]?: ImportedFields[Field] | undefined }): ImportedFields {
  return foreignId && order ? { foreignId, shownMs: shownMs ?? order[0], order } : {};
}

export function rowFromFooter(footer: Footer, key: Key, blobBytes: number): RecoveredRow {
  const { id, bucket, name, expiresMs, sizeBytes, sha1, type, headers, metadata, modifiedMs } = footer;
  const parts = [{ key, sizeBytes, blobBytes }];
  // The footer does not say whether the object was made private in a public bucket.
  const { isVersioned, retention, legalHold, encryption, rewrite } = footer;
  const more = { isVersioned, retention, legalHold, encryption, rewrite, ...importedFieldsOf(footer) };
  const details: ObjectDetails = { parts, sha1, type, headers, metadata, acl: "private", modifiedMs, ...more };
  return { id, bucket, name, expiresMs, sizeBytes, details: JSON.stringify(details), modifiedMs };
}

/**
 * A sidecar leaves out tags and the ACL, as footers do, because they may change. Only imported versions keep
 * their `order`: all others are sorted by time after a rebuild.
 */
export function encodeSidecar(version: Version): string {
  const { id, bucket, name, expiresMs, sizeBytes, details } = storedFormOf(version);
  const { parts, sha1, etag, checksums, type, headers, metadata, modifiedMs } = details;
  const { shownMs, timesMs, isVersioned, retention, legalHold } = details;
  const content = { parts, sha1, etag, checksums, type, headers, metadata, modifiedMs };
  const history = { shownMs, timesMs, isVersioned, retention, legalHold, ...importedFieldsOf(details) };
  const { encryption, rewrite } = details;
  // An older release can't read `sealed`. It would serve the ciphertext.
  const field = encryption ? "sealed" : "details";
  return JSON.stringify({
    id,
    bucket,
    name,
    expiresMs,
    sizeBytes,
    [field]: { ...content, ...history, encryption, rewrite },
  });
}

/** Returns the user metadata of a version's sidecar. It changes whenever the version gets other parts. */
export function sidecarRevisionOf(version: Version): Record<string, string> {
  const { shownMs, rewrite } = storedFormOf(version).details;
  return { shownMs: String(shownMs), ...(rewrite && { rewrite }) };
}

export function rowFromSidecar(text: string): RecoveredRow {
  const { sealed, ...row } = JSON.parse(text);
  const saved = sealed ?? row.details;
  const modifiedMs = saved.modifiedMs ?? saved.shownMs; // a delete marker has only the second
  // Like a footer, a sidecar does not say whether the object was made private in a public bucket.
  return { ...row, details: encodeDetails({ ...saved, acl: "private" }), modifiedMs };
}

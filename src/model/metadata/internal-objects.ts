/** Where the parts of multipart uploads and sidecars are stored. They have data, so they are objects, not records. */

import { isInternal, SYSTEM_BUCKET } from "./object-version.ts";
import type { ObjectLocation } from "./protocol/metadata-protocol.ts";

/** Maps keys to the locations of one kind of internal object, and back. */
function below(prefix: string) {
  return {
    bucket: SYSTEM_BUCKET,
    prefix,
    at: (key: string): ObjectLocation => ({ bucket: SYSTEM_BUCKET, name: prefix + key }),
    keyOf: (location: ObjectLocation) =>
      isInternal(location) && location.name.startsWith(prefix) ? location.name.slice(prefix.length) : null,
  };
}

/** A key is the upload id, a slash, and the part number or a claim. */
export const ALL_PARTS = below("parts/");

export const partsOf = (uploadId: string) => below(`${ALL_PARTS.prefix}${uploadId}/`);

/** Returns the multipart upload that a part belongs to, or null for any other object. */
export const uploadOf = (location: ObjectLocation) => ALL_PARTS.keyOf(location)?.split("/")[0] ?? null;

/** A key is the id of the version that the sidecar describes. */
export const ALL_SIDECARS = below("sidecars/");

/**
 * The blobs that re-encryption is about to give a version, and those that it has replaced. A key is the version's id.
 */
export const NEW_CONTENTS = below("new-contents/");
export const FORMER_CONTENTS = below("former-contents/");

import type { MultipartUpload, ObjectVersion } from "../../../model/metadata/object-version.ts";
import type { S3Request } from "../request.ts";

export const STORAGE_CLASS = "x-amz-storage-class";

const REDUCED = "REDUCED_REDUNDANCY";

/** The header to store with a new object. It is only a label: all objects get the same replicas. */
export function storageClassIn({ headers }: S3Request): Record<string, string> {
  return headers[STORAGE_CLASS] === REDUCED ? { [STORAGE_CLASS]: REDUCED } : {};
}

export function storageClassOf({ details }: ObjectVersion | MultipartUpload): string {
  return details.headers?.[STORAGE_CLASS] === REDUCED ? REDUCED : "STANDARD";
}

/** Translates an object's headers, as MinIO stores them and as S3 servers send them. */

import { ENCRYPTION, KMS_KEY_ID } from "../../api/s3/attributes/encryption.ts";
import { STORAGE_CLASS } from "../../api/s3/attributes/storage-class.ts";
import { KEPT_HEADERS } from "../../api/s3/objects.ts";
import { METADATA_PREFIX } from "../../api/s3/read-object.ts";
import { LOCK_HEADERS } from "../../api/s3/versions/object-lock.ts";
import { KMS } from "../../api/serving/rules/encryption.ts";
import type { Lock, ObjectDetails, Retention } from "../../model/metadata/object-version.ts";

/** An object's headers must fit into a footer, and into a response that clients accept. */
const HEADERS_MAX_BYTES = 32_768;

/** Names are in lower case, and values in Latin-1. */
export type ObjectHeaders = ReadonlyMap<string, string>;

/** `kmsKeyArn` is set if the object has SSE-KMS. */
export function descriptionIn(
  headers: ObjectHeaders,
  kmsKeyArn: string | undefined,
): Pick<ObjectDetails, "type" | "headers" | "metadata"> {
  const all = [...headers];
  if (all.reduce((sum, [name, value]) => sum + name.length + value.length, 0) > HEADERS_MAX_BYTES)
    throw new Error(`its metadata has more than ${HEADERS_MAX_BYTES} bytes`);
  if (all.some(([, value]) => /[^\t -~\x80-\xff]/.test(value))) throw new Error("its metadata has control characters");
  const isKept = (name: string) =>
    KEPT_HEADERS.includes(name) || name === STORAGE_CLASS || name.startsWith("x-minio-meta-");
  const own = all.filter(([name]) => name.startsWith(METADATA_PREFIX));
  return {
    type: headers.get("content-type") || null,
    headers: {
      ...Object.fromEntries(all.filter(([name, value]) => isKept(name) && value !== "")),
      ...(kmsKeyArn !== undefined && { [ENCRYPTION]: KMS, [KMS_KEY_ID]: kmsKeyArn }),
    },
    metadata: Object.fromEntries(own.map(([name, value]) => [name.slice(METADATA_PREFIX.length), value])),
  };
}

/** The result is not validated: `fileIn` refuses an unknown mode or date. */
export function lockIn(headers: ObjectHeaders): Lock {
  const [mode, until = "", hold] = LOCK_HEADERS.map((name) => headers.get(name)?.toUpperCase());
  return {
    retention: mode ? { mode: mode as Retention["mode"], untilMs: Date.parse(until) } : undefined,
    legalHold: hold ? hold === "ON" : undefined,
  };
}

/** Parses tags in the form of `x-amz-tagging`. */
export function tagsIn(query: string | undefined): ObjectDetails["tags"] {
  const tags = [...new URLSearchParams(query)];
  return tags.length > 0 ? Object.fromEntries(tags) : undefined;
}

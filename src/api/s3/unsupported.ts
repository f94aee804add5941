/**
 * What S3 defines, and no operation of cask carries out. A request with one of these names is refused,
 * because ignoring it would do something else. Names that S3 does not define are ignored, as in S3.
 *
 * The schemas of `@aws-sdk/client-s3` decide what S3 defines: a test fails if they have a name that is
 * neither here, nor in `operations.ts`, nor a hint.
 */

/** The headers that are refused. A `*` at the end stands for any text. */
export const UNSUPPORTED_HEADERS: readonly string[] = [
  "x-amz-bucket-namespace",
  "x-amz-bucket-object-lock-token",
  "x-amz-client-token",
  "x-amz-create-session-mode",
  "x-amz-fwd-*",
  "x-amz-object-if-match",
  "x-amz-object-lock-event-hold*",
  "x-amz-rename-source*",
  "x-amz-request-route",
  "x-amz-request-token",
  "x-amz-server-side-encryption-context",
  "x-amz-write-offset-bytes",
];

/** With these values, an unsupported header asks for nothing. */
export const DEFAULT_VALUES: Readonly<Record<string, string>> = {
  "x-amz-bucket-namespace": "global",
  "x-amz-server-side-encryption-context": btoa("{}"),
};

/** The query parameters that are refused. Most are subresources. */
export const UNSUPPORTED_PARAMETERS: readonly string[] = [
  "abac",
  "analytics",
  "annotation",
  "annotation-prefix",
  "annotationName",
  "default-storage-class",
  "id",
  "intelligent-tiering",
  "inventory",
  "max-annotation-results",
  "max-directory-buckets",
  "metadataAnnotationTable",
  "metadataConfiguration",
  "metadataInventoryTable",
  "metadataJournalTable",
  "metadataTable",
  "metrics",
  "part",
  "renameObject",
  "restore",
  "select",
  "select-type",
  "session",
  "torrent",
];

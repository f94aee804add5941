import { CUSTOMER_KEY_HEADERS, ENCRYPTION, KMS_KEY_ID, SOURCE_KEY_HEADERS } from "./attributes/encryption.ts";
import {
  deleteObjectTagging,
  getAttributes,
  getObjectAcl,
  getObjectTagging,
  putObjectAcl,
  putObjectTagging,
} from "./attributes/operations.ts";
import { STORAGE_CLASS } from "./attributes/storage-class.ts";
import { BUCKET_OPERATIONS } from "./buckets/operations.ts";
import { type Operation, row } from "./context.ts";
import { copyObject } from "./copy-object.ts";
import { deleteObjects } from "./delete-objects.ts";
import { ACL, CHECKSUMS, COPY_SOURCE } from "./headers.ts";
import { listObjects, listObjectsV2, listVersions } from "./lists/list-objects.ts";
import { listParts, listUploads } from "./lists/list-uploads.ts";
import { deleteObjectOrPrefix } from "./minio/force-delete.ts";
import { putObjectOrArchive } from "./minio/snowball.ts";
import { completeUpload } from "./multipart/complete-upload.ts";
import { abortUpload, copyPart, createUpload, uploadPart } from "./multipart/multipart.ts";
import { EVENT_OPERATIONS } from "./notifications/operations.ts";
import { getObject } from "./read-object.ts";
import { BYPASS, LOCK_HEADERS } from "./versions/object-lock.ts";
import { HISTORY_OPERATIONS } from "./versions/operations.ts";

const PAGE = ["prefix", "delimiter", "encoding-type"];
const OVERRIDES = ["type", "language", "disposition", "encoding"].map((name) => `response-content-${name}`);
const READ = {
  parameters: ["versionId", "partNumber", "response-expires", "response-cache-control", ...OVERRIDES],
  headers: ["x-amz-checksum-mode", "if-*", ...CUSTOMER_KEY_HEADERS],
};
const NEW = [
  "x-amz-meta-*",
  "x-amz-website-redirect-location",
  "x-amz-tagging",
  ENCRYPTION,
  KMS_KEY_ID,
  STORAGE_CLASS,
  ...ACL,
  ...LOCK_HEADERS,
  ...CUSTOMER_KEY_HEADERS,
];
const SOURCE = [COPY_SOURCE, `${COPY_SOURCE}-if-*`, "x-amz-source-expected-bucket-owner", ...SOURCE_KEY_HEADERS];
const DIRECTIVES = ["x-amz-metadata-directive", "x-amz-tagging-directive"];

export const OPERATIONS: readonly Operation[] = [
  ...BUCKET_OPERATIONS,
  ...HISTORY_OPERATIONS,
  row("ListObjects", "GET /bucket", "s3:ListBucket", listObjects, { parameters: [...PAGE, "max-keys", "marker"] }),
  row("ListObjectsV2", "GET /bucket?list-type", "s3:ListBucket", listObjectsV2, {
    parameters: [...PAGE, "max-keys", "continuation-token", "start-after", "fetch-owner"],
  }),
  row("ListObjectVersions", "GET /bucket?versions", "s3:ListBucketVersions", listVersions, {
    parameters: [...PAGE, "max-keys", "key-marker", "version-id-marker"],
  }),
  row("ListMultipartUploads", "GET /bucket?uploads", "s3:ListBucketMultipartUploads", listUploads, {
    parameters: [...PAGE, "max-uploads", "key-marker", "upload-id-marker"],
  }),
  row("DeleteObjects", "POST /bucket?delete", "s3:DeleteObject", deleteObjects, { headers: [BYPASS, ...CHECKSUMS] }),
  row("GetObject", "GET /bucket/key", "s3:GetObject", getObject, READ),
  row("HeadObject", "HEAD /bucket/key", "s3:GetObject", getObject, READ),
  row("PutObject", "PUT /bucket/key", "s3:PutObject", putObjectOrArchive, {
    upload: "bytes",
    headers: [...NEW, ...CHECKSUMS, "if-*"],
  }),
  row("CopyObject", "PUT /bucket/key", "s3:PutObject", copyObject, {
    upload: "bytes",
    headers: [...NEW, ...SOURCE, ...DIRECTIVES, "x-amz-checksum-algorithm", "if-*"],
  }),
  row("DeleteObject", "DELETE /bucket/key", "s3:DeleteObject", deleteObjectOrPrefix, {
    parameters: ["versionId"],
    headers: ["if-*", "x-amz-if-match-size", "x-amz-if-match-last-modified-time", BYPASS],
  }),
  row("GetObjectAcl", "GET /bucket/key?acl", "s3:GetObjectAcl", getObjectAcl, { parameters: ["versionId"] }),
  row("PutObjectAcl", "PUT /bucket/key?acl", "s3:PutObjectAcl", putObjectAcl, {
    parameters: ["versionId"],
    headers: [...ACL, ...CHECKSUMS],
  }),
  row("GetObjectAttributes", "GET /bucket/key?attributes", "s3:GetObjectAttributes", getAttributes, {
    parameters: ["versionId"],
    headers: ["x-amz-object-attributes", "x-amz-max-parts", "x-amz-part-number-marker", ...CUSTOMER_KEY_HEADERS],
  }),
  row("GetObjectTagging", "GET /bucket/key?tagging", "s3:GetObjectTagging", getObjectTagging, {
    parameters: ["versionId"],
  }),
  row("PutObjectTagging", "PUT /bucket/key?tagging", "s3:PutObjectTagging", putObjectTagging, {
    parameters: ["versionId"],
    headers: CHECKSUMS,
  }),
  row("DeleteObjectTagging", "DELETE /bucket/key?tagging", "s3:DeleteObjectTagging", deleteObjectTagging, {
    parameters: ["versionId"],
  }),
  row("CreateMultipartUpload", "POST /bucket/key?uploads", "s3:PutObject", createUpload, {
    upload: "step",
    headers: [...NEW, "x-amz-checksum-algorithm", "x-amz-checksum-type", "if-*"],
  }),
  row("UploadPart", "PUT /bucket/key?uploadId", "s3:PutObject", uploadPart, {
    upload: "bytes",
    parameters: ["partNumber"],
    headers: [...CHECKSUMS, ...CUSTOMER_KEY_HEADERS],
  }),
  row("UploadPartCopy", "PUT /bucket/key?uploadId", "s3:PutObject", copyPart, {
    upload: "bytes",
    parameters: ["partNumber"],
    headers: [...SOURCE, `${COPY_SOURCE}-range`, ...CUSTOMER_KEY_HEADERS],
  }),
  row("CompleteMultipartUpload", "POST /bucket/key?uploadId", "s3:PutObject", completeUpload, {
    upload: "step",
    headers: [...CHECKSUMS, "x-amz-mp-object-size", ...CUSTOMER_KEY_HEADERS, "if-*"],
  }),
  row("AbortMultipartUpload", "DELETE /bucket/key?uploadId", "s3:AbortMultipartUpload", abortUpload, {
    headers: ["x-amz-if-match-initiated-time"],
  }),
  row("ListParts", "GET /bucket/key?uploadId", "s3:ListMultipartUploadParts", listParts, {
    parameters: ["max-parts", "part-number-marker", "encoding-type"],
    headers: CUSTOMER_KEY_HEADERS,
  }),
  ...EVENT_OPERATIONS, // last, because `events` beside another operation is ignored
];

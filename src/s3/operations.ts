import { CUSTOMER_KEY_HEADERS, ENCRYPTION, SOURCE_KEY_HEADERS } from "./attributes/encryption.ts";
import {
  deleteObjectTagging,
  getAttributes,
  getObjectAcl,
  getObjectTagging,
  putObjectAcl,
  putObjectTagging,
} from "./attributes/operations.ts";
import { BUCKET_OPERATIONS } from "./buckets/operations.ts";
import type { Operation } from "./context.ts";
import { copyObject } from "./copy-object.ts";
import { deleteObject, deleteObjects } from "./delete-objects.ts";
import { ACL, CHECKSUMS, COPY_SOURCE } from "./headers.ts";
import { listObjects, listObjectsV2, listVersions } from "./lists/list-objects.ts";
import { listParts, listUploads } from "./lists/list-uploads.ts";
import { completeUpload } from "./multipart/complete-upload.ts";
import { abortUpload, copyPart, createUpload, uploadPart } from "./multipart/multipart.ts";
import { EVENT_OPERATIONS } from "./notifications/operations.ts";
import { putObject } from "./objects.ts";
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
  ...ACL,
  ...LOCK_HEADERS,
  ...CUSTOMER_KEY_HEADERS,
];
const SOURCE = [COPY_SOURCE, `${COPY_SOURCE}-if-*`, "x-amz-source-expected-bucket-owner", ...SOURCE_KEY_HEADERS];
const DIRECTIVES = ["x-amz-metadata-directive", "x-amz-tagging-directive"];

export const OPERATIONS: readonly Operation[] = [
  ...BUCKET_OPERATIONS,
  ...HISTORY_OPERATIONS,
  {
    name: "ListObjects",
    request: "GET /bucket",
    action: "s3:ListBucket",
    answer: listObjects,
    parameters: [...PAGE, "max-keys", "marker"],
  },
  {
    name: "ListObjectsV2",
    request: "GET /bucket?list-type",
    action: "s3:ListBucket",
    answer: listObjectsV2,
    parameters: [...PAGE, "max-keys", "continuation-token", "start-after", "fetch-owner"],
  },
  {
    name: "ListObjectVersions",
    request: "GET /bucket?versions",
    action: "s3:ListBucketVersions",
    answer: listVersions,
    parameters: [...PAGE, "max-keys", "key-marker", "version-id-marker"],
  },
  {
    name: "ListMultipartUploads",
    request: "GET /bucket?uploads",
    action: "s3:ListBucketMultipartUploads",
    answer: listUploads,
    parameters: [...PAGE, "max-uploads", "key-marker", "upload-id-marker"],
  },
  {
    name: "DeleteObjects",
    request: "POST /bucket?delete",
    action: "s3:DeleteObject",
    answer: deleteObjects,
    headers: [BYPASS, ...CHECKSUMS],
  },
  { name: "GetObject", request: "GET /bucket/key", action: "s3:GetObject", answer: getObject, ...READ },
  { name: "HeadObject", request: "HEAD /bucket/key", action: "s3:GetObject", answer: getObject, ...READ },
  {
    name: "PutObject",
    request: "PUT /bucket/key",
    action: "s3:PutObject",
    answer: putObject,
    upload: "bytes",
    headers: [...NEW, ...CHECKSUMS, "if-*"],
  },
  {
    name: "CopyObject",
    request: "PUT /bucket/key",
    action: "s3:PutObject",
    answer: copyObject,
    upload: "bytes",
    headers: [...NEW, ...SOURCE, ...DIRECTIVES, "x-amz-checksum-algorithm", "if-*"],
  },
  {
    name: "DeleteObject",
    request: "DELETE /bucket/key",
    action: "s3:DeleteObject",
    answer: deleteObject,
    parameters: ["versionId"],
    headers: ["if-*", "x-amz-if-match-size", "x-amz-if-match-last-modified-time", BYPASS],
  },
  {
    name: "GetObjectAcl",
    request: "GET /bucket/key?acl",
    action: "s3:GetObjectAcl",
    answer: getObjectAcl,
    parameters: ["versionId"],
  },
  {
    name: "PutObjectAcl",
    request: "PUT /bucket/key?acl",
    action: "s3:PutObjectAcl",
    answer: putObjectAcl,
    parameters: ["versionId"],
    headers: [...ACL, ...CHECKSUMS],
  },
  {
    name: "GetObjectAttributes",
    request: "GET /bucket/key?attributes",
    action: "s3:GetObjectAttributes",
    answer: getAttributes,
    parameters: ["versionId"],
    headers: ["x-amz-object-attributes", "x-amz-max-parts", "x-amz-part-number-marker", ...CUSTOMER_KEY_HEADERS],
  },
  {
    name: "GetObjectTagging",
    request: "GET /bucket/key?tagging",
    action: "s3:GetObjectTagging",
    answer: getObjectTagging,
    parameters: ["versionId"],
  },
  {
    name: "PutObjectTagging",
    request: "PUT /bucket/key?tagging",
    action: "s3:PutObjectTagging",
    answer: putObjectTagging,
    parameters: ["versionId"],
    headers: CHECKSUMS,
  },
  {
    name: "DeleteObjectTagging",
    request: "DELETE /bucket/key?tagging",
    action: "s3:DeleteObjectTagging",
    answer: deleteObjectTagging,
    parameters: ["versionId"],
  },
  {
    name: "CreateMultipartUpload",
    request: "POST /bucket/key?uploads",
    action: "s3:PutObject",
    answer: createUpload,
    upload: "step",
    headers: [...NEW, "x-amz-checksum-algorithm", "x-amz-checksum-type", "if-*"],
  },
  {
    name: "UploadPart",
    request: "PUT /bucket/key?uploadId",
    action: "s3:PutObject",
    answer: uploadPart,
    upload: "bytes",
    parameters: ["partNumber"],
    headers: [...CHECKSUMS, ...CUSTOMER_KEY_HEADERS],
  },
  {
    name: "UploadPartCopy",
    request: "PUT /bucket/key?uploadId",
    action: "s3:PutObject",
    answer: copyPart,
    upload: "bytes",
    parameters: ["partNumber"],
    headers: [...SOURCE, `${COPY_SOURCE}-range`, ...CUSTOMER_KEY_HEADERS],
  },
  {
    name: "CompleteMultipartUpload",
    request: "POST /bucket/key?uploadId",
    action: "s3:PutObject",
    answer: completeUpload,
    upload: "step",
    headers: [...CHECKSUMS, "x-amz-mp-object-size", ...CUSTOMER_KEY_HEADERS, "if-*"],
  },
  {
    name: "AbortMultipartUpload",
    request: "DELETE /bucket/key?uploadId",
    action: "s3:AbortMultipartUpload",
    answer: abortUpload,
    headers: ["x-amz-if-match-initiated-time"],
  },
  {
    name: "ListParts",
    request: "GET /bucket/key?uploadId",
    action: "s3:ListMultipartUploadParts",
    answer: listParts,
    parameters: ["max-parts", "part-number-marker", "encoding-type"],
    headers: CUSTOMER_KEY_HEADERS,
  },
  ...EVENT_OPERATIONS, // last, because `events` beside another operation is ignored
];

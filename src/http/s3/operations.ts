import { ENCRYPTION } from "./attributes/encryption.ts";
import {
  deleteBucketTagging,
  deleteEncryption,
  deleteObjectTagging,
  getAttributes,
  getBucketAcl,
  getBucketTagging,
  getEncryption,
  getObjectAcl,
  getObjectTagging,
  putBucketAcl,
  putBucketTagging,
  putEncryption,
  putObjectAcl,
  putObjectTagging,
} from "./attributes/operations.ts";
import { createBucket, deleteBucket, headBucket, listBuckets, mustExist } from "./buckets/buckets.ts";
import { deleteCors, getCors, putCors } from "./buckets/cors.ts";
import { deleteLifecycle, getLifecycle, putLifecycle } from "./buckets/lifecycle.ts";
import { deletePolicy, getPolicy, putPolicy } from "./buckets/policy.ts";
import { type Answer, type S3Exchange, type S3Need, sendXml } from "./context.ts";
import { copyObject } from "./copy-object.ts";
import { deleteObject, deleteObjects } from "./delete-objects.ts";
import { S3Error } from "./errors.ts";
import { COPY_SOURCE } from "./headers.ts";
import { listObjects, listObjectsV2, listVersions } from "./lists/list-objects.ts";
import { listParts, listUploads } from "./lists/list-uploads.ts";
import { putObject } from "./objects.ts";
import { completeUpload } from "./parts/complete-upload.ts";
import { abortUpload, copyPart, createUpload, uploadPart } from "./parts/multipart.ts";
import { getObject } from "./read-object.ts";
import type { XmlElements } from "./xml.ts";

/** An operation of S3, and all that it reads in a request. Other operations are refused by name. */
export interface Operation {
  /** As in Amazon's documentation and SDKs. */
  readonly name: string;
  /** The method, the kind of path, and the parameter that names the operation, if there is one. */
  readonly request: `${string} /${"" | "bucket" | "bucket/key"}${string}`;
  readonly need: S3Need;
  /** Of an operation on a bucket: the right for any prefix is enough, because `answer` keeps to it. */
  readonly isForPrefixes?: boolean;
  /** Everybody may do it with a public file. */
  readonly isPublic?: boolean;
  readonly answer: Answer;
  /** It stores `bytes`, or is another `step` of an upload in parts. Metrics count the failures of both. */
  readonly upload?: "bytes" | "step";
  /** More parameters of the URL. */
  readonly parameters?: readonly string[];
  /** Headers with a meaning of their own, see `dispatch.ts`. A `*` at the end stands for any text. */
  readonly headers?: readonly string[];
}

const PAGE = ["prefix", "delimiter", "encoding-type"];
const OVERRIDES = ["type", "language", "disposition", "encoding"].map((name) => `response-content-${name}`);
const READ = {
  parameters: ["versionId", "partNumber", "response-expires", "response-cache-control", ...OVERRIDES],
  headers: ["x-amz-checksum-mode", "if-*"],
};
const ACL = ["x-amz-acl", "x-amz-grant-*"];
const NEW = ["x-amz-meta-*", "x-amz-website-redirect-location", "x-amz-tagging", ENCRYPTION, ...ACL];
const CHECKSUMS = ["x-amz-checksum-*", "x-amz-trailer", "x-amz-decoded-content-length"];
const SOURCE = [COPY_SOURCE, `${COPY_SOURCE}-if-*`, "x-amz-source-expected-bucket-owner"];
const DIRECTIVES = ["x-amz-metadata-directive", "x-amz-tagging-directive"];

export const OPERATIONS: readonly Operation[] = [
  {
    name: "ListBuckets",
    request: "GET /",
    need: "list",
    answer: listBuckets,
    parameters: ["prefix", "continuation-token", "max-buckets", "bucket-region"],
  },
  {
    name: "CreateBucket",
    request: "PUT /bucket",
    need: "add",
    isForPrefixes: true,
    answer: createBucket,
    headers: ["x-amz-bucket-object-lock-enabled", ...ACL, ...CHECKSUMS],
  },
  { name: "HeadBucket", request: "HEAD /bucket", need: "read", isForPrefixes: true, answer: headBucket },
  { name: "DeleteBucket", request: "DELETE /bucket", need: "configure", answer: deleteBucket },
  {
    name: "GetBucketLocation",
    request: "GET /bucket?location",
    need: "read",
    isForPrefixes: true,
    answer: always(mustExist, "LocationConstraint", () => ({})),
  },
  {
    name: "GetBucketVersioning",
    request: "GET /bucket?versioning",
    need: "read",
    isForPrefixes: true,
    answer: always(mustExist, "VersioningConfiguration", () => ({})),
  },
  { name: "GetBucketAcl", request: "GET /bucket?acl", need: "read", answer: getBucketAcl },
  {
    name: "PutBucketAcl",
    request: "PUT /bucket?acl",
    need: "configure",
    answer: putBucketAcl,
    headers: [...ACL, ...CHECKSUMS],
  },
  { name: "GetBucketLifecycleConfiguration", request: "GET /bucket?lifecycle", need: "read", answer: getLifecycle },
  {
    name: "PutBucketLifecycleConfiguration",
    request: "PUT /bucket?lifecycle",
    need: "configure",
    answer: putLifecycle,
    headers: CHECKSUMS,
  },
  { name: "DeleteBucketLifecycle", request: "DELETE /bucket?lifecycle", need: "configure", answer: deleteLifecycle },
  { name: "GetBucketCors", request: "GET /bucket?cors", need: "read", answer: getCors },
  { name: "PutBucketCors", request: "PUT /bucket?cors", need: "configure", answer: putCors, headers: CHECKSUMS },
  { name: "DeleteBucketCors", request: "DELETE /bucket?cors", need: "configure", answer: deleteCors },
  { name: "GetBucketPolicy", request: "GET /bucket?policy", need: "read", answer: getPolicy },
  {
    name: "PutBucketPolicy",
    request: "PUT /bucket?policy",
    need: "configure",
    answer: putPolicy,
    headers: ["x-amz-confirm-remove-self-bucket-access", ...CHECKSUMS],
  },
  { name: "DeleteBucketPolicy", request: "DELETE /bucket?policy", need: "configure", answer: deletePolicy },
  { name: "GetBucketEncryption", request: "GET /bucket?encryption", need: "read", answer: getEncryption },
  {
    name: "PutBucketEncryption",
    request: "PUT /bucket?encryption",
    need: "configure",
    answer: putEncryption,
    headers: CHECKSUMS,
  },
  { name: "DeleteBucketEncryption", request: "DELETE /bucket?encryption", need: "configure", answer: deleteEncryption },
  {
    name: "GetObjectLockConfiguration",
    request: "GET /bucket?object-lock",
    need: "read",
    isForPrefixes: true,
    answer: absent("ObjectLockConfigurationNotFoundError"),
  },
  { name: "GetBucketTagging", request: "GET /bucket?tagging", need: "read", answer: getBucketTagging },
  {
    name: "PutBucketTagging",
    request: "PUT /bucket?tagging",
    need: "configure",
    answer: putBucketTagging,
    headers: CHECKSUMS,
  },
  { name: "DeleteBucketTagging", request: "DELETE /bucket?tagging", need: "configure", answer: deleteBucketTagging },
  {
    name: "ListObjects",
    request: "GET /bucket",
    need: "read",
    isForPrefixes: true,
    answer: listObjects,
    parameters: [...PAGE, "max-keys", "marker"],
  },
  {
    name: "ListObjectsV2",
    request: "GET /bucket?list-type",
    need: "read",
    isForPrefixes: true,
    answer: listObjectsV2,
    parameters: [...PAGE, "max-keys", "continuation-token", "start-after", "fetch-owner"],
  },
  {
    name: "ListObjectVersions",
    request: "GET /bucket?versions",
    need: "read",
    isForPrefixes: true,
    answer: listVersions,
    parameters: [...PAGE, "max-keys", "key-marker", "version-id-marker"],
  },
  {
    name: "ListMultipartUploads",
    request: "GET /bucket?uploads",
    need: "read",
    isForPrefixes: true,
    answer: listUploads,
    parameters: [...PAGE, "max-uploads", "key-marker", "upload-id-marker"],
  },
  {
    name: "DeleteObjects",
    request: "POST /bucket?delete",
    need: "write",
    isForPrefixes: true,
    answer: deleteObjects,
    headers: CHECKSUMS,
  },
  { name: "GetObject", request: "GET /bucket/key", need: "read", isPublic: true, answer: getObject, ...READ },
  { name: "HeadObject", request: "HEAD /bucket/key", need: "read", isPublic: true, answer: getObject, ...READ },
  {
    name: "PutObject",
    request: "PUT /bucket/key",
    need: "add",
    answer: putObject,
    upload: "bytes",
    headers: [...NEW, ...CHECKSUMS, "if-*"],
  },
  {
    name: "CopyObject",
    request: "PUT /bucket/key",
    need: "add",
    answer: copyObject,
    upload: "bytes",
    headers: [...NEW, ...SOURCE, ...DIRECTIVES, "x-amz-checksum-algorithm", "if-*"],
  },
  {
    name: "DeleteObject",
    request: "DELETE /bucket/key",
    need: "write",
    answer: deleteObject,
    parameters: ["versionId"],
    headers: ["if-*", "x-amz-if-match-size", "x-amz-if-match-last-modified-time"],
  },
  {
    name: "GetObjectAcl",
    request: "GET /bucket/key?acl",
    need: "read",
    answer: getObjectAcl,
    parameters: ["versionId"],
  },
  {
    name: "PutObjectAcl",
    request: "PUT /bucket/key?acl",
    need: "write",
    answer: putObjectAcl,
    parameters: ["versionId"],
    headers: [...ACL, ...CHECKSUMS],
  },
  {
    name: "GetObjectAttributes",
    request: "GET /bucket/key?attributes",
    need: "read",
    answer: getAttributes,
    parameters: ["versionId"],
    headers: ["x-amz-object-attributes", "x-amz-max-parts", "x-amz-part-number-marker"],
  },
  {
    name: "GetObjectTagging",
    request: "GET /bucket/key?tagging",
    need: "read",
    answer: getObjectTagging,
    parameters: ["versionId"],
  },
  {
    name: "PutObjectTagging",
    request: "PUT /bucket/key?tagging",
    need: "write",
    answer: putObjectTagging,
    parameters: ["versionId"],
    headers: CHECKSUMS,
  },
  {
    name: "DeleteObjectTagging",
    request: "DELETE /bucket/key?tagging",
    need: "write",
    answer: deleteObjectTagging,
    parameters: ["versionId"],
  },
  {
    name: "CreateMultipartUpload",
    request: "POST /bucket/key?uploads",
    need: "add",
    answer: createUpload,
    upload: "step",
    headers: [...NEW, "x-amz-checksum-algorithm", "x-amz-checksum-type", "if-*"],
  },
  {
    name: "UploadPart",
    request: "PUT /bucket/key?uploadId",
    need: "add",
    answer: uploadPart,
    upload: "bytes",
    parameters: ["partNumber"],
    headers: CHECKSUMS,
  },
  {
    name: "UploadPartCopy",
    request: "PUT /bucket/key?uploadId",
    need: "add",
    answer: copyPart,
    upload: "bytes",
    parameters: ["partNumber"],
    headers: [...SOURCE, `${COPY_SOURCE}-range`],
  },
  {
    name: "CompleteMultipartUpload",
    request: "POST /bucket/key?uploadId",
    need: "add",
    answer: completeUpload,
    upload: "step",
    headers: [...CHECKSUMS, "x-amz-mp-object-size", "if-*"],
  },
  {
    name: "AbortMultipartUpload",
    request: "DELETE /bucket/key?uploadId",
    need: "write",
    answer: abortUpload,
    headers: ["x-amz-if-match-initiated-time"],
  },
  {
    name: "ListParts",
    request: "GET /bucket/key?uploadId",
    need: "read",
    answer: listParts,
    parameters: ["max-parts", "part-number-marker", "encoding-type"],
  },
];

/** The same answer for each bucket or object that exists. `check`: rejects if it does not. */
function always(
  check: (exchange: S3Exchange) => Promise<unknown>,
  root: string,
  elements: (exchange: S3Exchange) => XmlElements,
): Answer {
  return async (exchange) => {
    await check(exchange);
    sendXml(exchange, root, elements(exchange));
  };
}

function absent(code: string): Answer {
  return async (exchange) => {
    await mustExist(exchange);
    throw new S3Error(404, code);
  };
}

import type { Operation } from "../context.ts";
import { CHECKSUMS } from "../headers.ts";
import { deleteLifecycle, getLifecycle, putLifecycle } from "./lifecycle.ts";
import {
  BYPASS,
  getLegalHold,
  getLockConfiguration,
  getRetention,
  putLegalHold,
  putLockConfiguration,
  putRetention,
} from "./object-lock.ts";
import { getVersioning, putVersioning } from "./versioning.ts";

const READ_LOCK = { parameters: ["versionId"] } as const;
const CHANGE_LOCK = { parameters: ["versionId"], headers: CHECKSUMS } as const;

/** The rows of `../operations.ts` for versioning, lifecycle rules and object lock. */
export const HISTORY_OPERATIONS: readonly Operation[] = [
  {
    name: "GetBucketVersioning",
    request: "GET /bucket?versioning",
    action: "s3:GetBucketVersioning",
    answer: getVersioning,
  },
  {
    name: "PutBucketVersioning",
    request: "PUT /bucket?versioning",
    action: "s3:PutBucketVersioning",
    answer: putVersioning,
    headers: CHECKSUMS,
  },
  {
    name: "GetBucketLifecycleConfiguration",
    request: "GET /bucket?lifecycle",
    action: "s3:GetLifecycleConfiguration",
    answer: getLifecycle,
  },
  {
    name: "PutBucketLifecycleConfiguration",
    request: "PUT /bucket?lifecycle",
    action: "s3:PutLifecycleConfiguration",
    answer: putLifecycle,
    headers: ["x-amz-transition-default-minimum-object-size", ...CHECKSUMS],
  },
  {
    name: "DeleteBucketLifecycle",
    request: "DELETE /bucket?lifecycle",
    action: "s3:PutLifecycleConfiguration",
    answer: deleteLifecycle,
  },
  {
    name: "GetObjectLockConfiguration",
    request: "GET /bucket?object-lock",
    action: "s3:GetBucketObjectLockConfiguration",
    answer: getLockConfiguration,
  },
  {
    name: "PutObjectLockConfiguration",
    request: "PUT /bucket?object-lock",
    action: "s3:PutBucketObjectLockConfiguration",
    answer: putLockConfiguration,
    headers: CHECKSUMS,
  },
  {
    name: "GetObjectRetention",
    request: "GET /bucket/key?retention",
    action: "s3:GetObjectRetention",
    answer: getRetention,
    ...READ_LOCK,
  },
  {
    name: "PutObjectRetention",
    request: "PUT /bucket/key?retention",
    action: "s3:PutObjectRetention",
    answer: putRetention,
    ...CHANGE_LOCK,
    headers: [BYPASS, ...CHECKSUMS],
  },
  {
    name: "GetObjectLegalHold",
    request: "GET /bucket/key?legal-hold",
    action: "s3:GetObjectLegalHold",
    answer: getLegalHold,
    ...READ_LOCK,
  },
  {
    name: "PutObjectLegalHold",
    request: "PUT /bucket/key?legal-hold",
    action: "s3:PutObjectLegalHold",
    answer: putLegalHold,
    ...CHANGE_LOCK,
  },
];

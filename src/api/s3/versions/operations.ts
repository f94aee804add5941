import { type Operation, row } from "../context.ts";
import { CHECKSUMS, WITH_BODY } from "../headers.ts";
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
  row("GetBucketVersioning", "GET /bucket?versioning", "s3:GetBucketVersioning", getVersioning),
  row("PutBucketVersioning", "PUT /bucket?versioning", "s3:PutBucketVersioning", putVersioning, WITH_BODY),
  row("GetBucketLifecycleConfiguration", "GET /bucket?lifecycle", "s3:GetLifecycleConfiguration", getLifecycle),
  row("PutBucketLifecycleConfiguration", "PUT /bucket?lifecycle", "s3:PutLifecycleConfiguration", putLifecycle, {
    headers: ["x-amz-transition-default-minimum-object-size", ...CHECKSUMS],
  }),
  row("DeleteBucketLifecycle", "DELETE /bucket?lifecycle", "s3:PutLifecycleConfiguration", deleteLifecycle),
  row(
    "GetObjectLockConfiguration",
    "GET /bucket?object-lock",
    "s3:GetBucketObjectLockConfiguration",
    getLockConfiguration,
  ),
  row(
    "PutObjectLockConfiguration",
    "PUT /bucket?object-lock",
    "s3:PutBucketObjectLockConfiguration",
    putLockConfiguration,
    WITH_BODY,
  ),
  row("GetObjectRetention", "GET /bucket/key?retention", "s3:GetObjectRetention", getRetention, READ_LOCK),
  row("PutObjectRetention", "PUT /bucket/key?retention", "s3:PutObjectRetention", putRetention, {
    ...CHANGE_LOCK,
    headers: [BYPASS, ...CHECKSUMS],
  }),
  row("GetObjectLegalHold", "GET /bucket/key?legal-hold", "s3:GetObjectLegalHold", getLegalHold, READ_LOCK),
  row("PutObjectLegalHold", "PUT /bucket/key?legal-hold", "s3:PutObjectLegalHold", putLegalHold, CHANGE_LOCK),
];

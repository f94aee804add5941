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

const READ = { need: "read", isForPrefixes: true } as const;
const CONFIGURE = { need: "configure", headers: CHECKSUMS } as const;
const READ_LOCK = { need: "read", parameters: ["versionId"] } as const;
const CHANGE_LOCK = { need: "write", parameters: ["versionId"], headers: CHECKSUMS } as const;

/** The rows of `../operations.ts` for versioning, lifecycle rules and object lock. */
export const HISTORY_OPERATIONS: readonly Operation[] = [
  { name: "GetBucketVersioning", request: "GET /bucket?versioning", answer: getVersioning, ...READ },
  { name: "PutBucketVersioning", request: "PUT /bucket?versioning", answer: putVersioning, ...CONFIGURE },
  { name: "GetBucketLifecycleConfiguration", request: "GET /bucket?lifecycle", answer: getLifecycle, need: "read" },
  {
    name: "PutBucketLifecycleConfiguration",
    request: "PUT /bucket?lifecycle",
    need: "configure",
    answer: putLifecycle,
    headers: ["x-amz-transition-default-minimum-object-size", ...CHECKSUMS],
  },
  { name: "DeleteBucketLifecycle", request: "DELETE /bucket?lifecycle", answer: deleteLifecycle, need: "configure" },
  { name: "GetObjectLockConfiguration", request: "GET /bucket?object-lock", answer: getLockConfiguration, ...READ },
  {
    name: "PutObjectLockConfiguration",
    request: "PUT /bucket?object-lock",
    answer: putLockConfiguration,
    ...CONFIGURE,
  },
  { name: "GetObjectRetention", request: "GET /bucket/key?retention", answer: getRetention, ...READ_LOCK },
  {
    name: "PutObjectRetention",
    request: "PUT /bucket/key?retention",
    answer: putRetention,
    ...CHANGE_LOCK,
    headers: [BYPASS, ...CHECKSUMS],
  },
  { name: "GetObjectLegalHold", request: "GET /bucket/key?legal-hold", answer: getLegalHold, ...READ_LOCK },
  { name: "PutObjectLegalHold", request: "PUT /bucket/key?legal-hold", answer: putLegalHold, ...CHANGE_LOCK },
];

import { http, json, s3 } from "../client.ts";
import { lockConfiguration, versioning } from "../documents.ts";
import type { Operation } from "../subject.ts";
import { SETTINGS } from "./settings.ts";

const FORM = { "content-type": "application/x-www-form-urlencoded" };

export const BUCKET_CREATIONS: readonly Operation[] = [
  { name: "CreateBucket", needs: ["no bucket"], request: ({ bucket }) => s3(`PUT /${bucket}`) },
  {
    name: "CreateBucket:locked",
    needs: ["no bucket"],
    request: ({ bucket }) => s3(`PUT /${bucket}`, { headers: { "x-amz-bucket-object-lock-enabled": "true" } }),
  },
  {
    name: "http:create-bucket",
    needs: ["no bucket"],
    request: ({ bucket }) => http("POST /files/", { headers: FORM, body: `bucket=${bucket}` }),
  },
];

export const BUCKET_DELETIONS: readonly Operation[] = [
  { name: "DeleteBucket", needs: ["empty"], request: ({ bucket }) => s3(`DELETE /${bucket}`) },
  { name: "http:delete-bucket", needs: ["empty"], request: ({ bucket }) => http(`POST /files/${bucket}/?delete`) },
];

const DOCUMENT_CHANGES = SETTINGS.flatMap(
  ({ putName, deleteName, subresource, document, needsMasterKey = false }): Operation[] => [
    {
      name: putName,
      needs: ["bucket"],
      needsMasterKey,
      request: ({ bucket }, side) => s3(`PUT /${bucket}?${subresource}`, { body: document(side, bucket) }),
    },
    {
      name: deleteName,
      needs: ["configured"],
      needsMasterKey,
      request: ({ bucket }) => s3(`DELETE /${bucket}?${subresource}`),
    },
  ],
);

export const SETTING_CHANGES: readonly Operation[] = [
  ...DOCUMENT_CHANGES,
  {
    name: "PutBucketAcl",
    needs: ["bucket"],
    request: ({ bucket }, side) =>
      s3(`PUT /${bucket}?acl`, { headers: { "x-amz-acl": side === "a" ? "public-read" : "private" } }),
  },
  {
    name: "PutBucketVersioning:enabled",
    needs: ["bucket"],
    request: ({ bucket }) => s3(`PUT /${bucket}?versioning`, { body: versioning("Enabled") }),
  },
  {
    name: "PutBucketVersioning:suspended",
    needs: ["bucket"],
    request: ({ bucket }) => s3(`PUT /${bucket}?versioning`, { body: versioning("Suspended") }),
  },
  {
    name: "PutObjectLockConfiguration",
    needs: ["versioned"],
    request: ({ bucket }, side) => s3(`PUT /${bucket}?object-lock`, { body: lockConfiguration(side === "a" ? 2 : 4) }),
  },
  {
    // The simulated nodes have no webhook, so the only valid configuration is the empty one.
    name: "PutBucketNotificationConfiguration",
    needs: ["bucket"],
    request: ({ bucket }) => s3(`PUT /${bucket}?notification`, { body: "<NotificationConfiguration/>" }),
  },
  {
    name: "http:set-limits",
    needs: ["bucket"],
    request: ({ bucket }, side) =>
      json(
        `PUT /files/${bucket}/`,
        side === "a" ? { ttl: 86_400, max_bytes: 2_000_000 } : { ttl: 172_800, max_bytes: 1_000_000 },
      ),
  },
  {
    name: "admin:set-bucket-quota",
    needs: ["bucket"],
    request: ({ bucket }, side) =>
      s3(`PUT /minio/admin/v3/set-bucket-quota?bucket=${bucket}`, {
        body: JSON.stringify({ size: side === "a" ? 1_000_000 : 2_000_000 }),
      }),
  },
];

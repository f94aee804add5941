/** Every operation of the S3 API and of MinIO's admin API. A round can be repeated, because it cleans up. */

import { hash } from "node:crypto";
import { sealed } from "../access/envelope.ts";
import { ROOT } from "../machines/machine.ts";
import { BUCKETS, HOT_KEY, objectKeyAt } from "./generator.ts";
import { type Probe, s3 } from "./probe.ts";

const LARGE = `/${BUCKETS.large}`;
const OLD_OBJECT = `${LARGE}/${objectKeyAt(7)}`;
const NEW_OBJECT = `${LARGE}/new`;
const PRIVATE = { "x-amz-acl": "private" };
const COPY = { "x-amz-copy-source": OLD_OBJECT };
const TAGS = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>";
const READ_STATEMENT = { Effect: "Allow", Action: "s3:GetObject", Resource: `arn:aws:s3:::${BUCKETS.large}/*` };

export const KEY_POLICY = JSON.stringify({ Version: "2012-10-17", Statement: [READ_STATEMENT] });

export function lifecycleOf(action: string): string {
  return nested("LifecycleConfiguration/Rule", `<Status>Enabled</Status><Filter></Filter>${action}`);
}

/** Wraps content in the XML elements of a path. */
export function nested(path: string, content: string): string {
  return path.split("/").reduceRight((inner, name) => `<${name}>${inner}</${name}>`, content);
}

const DELETABLE_SETTINGS = {
  publicAccessBlock: nested("PublicAccessBlockConfiguration/BlockPublicAcls", "true"),
  ownershipControls: nested("OwnershipControls/Rule/ObjectOwnership", "BucketOwnerPreferred"),
  cors: nested("CORSConfiguration/CORSRule", nested("AllowedOrigin", "*") + nested("AllowedMethod", "GET")),
  policy: JSON.stringify({ Version: "2012-10-17", Statement: [{ ...READ_STATEMENT, Principal: "*" }] }),
  encryption: nested(
    "ServerSideEncryptionConfiguration/Rule/ApplyServerSideEncryptionByDefault/SSEAlgorithm",
    "AES256",
  ),
  tagging: TAGS,
  lifecycle: lifecycleOf(nested("Expiration/Days", "1000")),
};

const READABLE_SETTINGS = "location policyStatus acl requestPayment logging accelerate versioning notification";

const BUCKET_PROBES = [
  s3("PUT /brief"),
  s3("PUT /brief?versioning", { body: nested("VersioningConfiguration/Status", "Enabled") }),
  s3("DELETE /brief"),
  s3("GET /"),
  ...Object.entries(DELETABLE_SETTINGS).flatMap(([setting, body]) => [
    s3(`PUT ${LARGE}?${setting}`, { body }),
    s3(`GET ${LARGE}?${setting}`),
    s3(`DELETE ${LARGE}?${setting}`),
  ]),
  s3(`PUT ${LARGE}?acl`, { headers: PRIVATE }),
  s3(`PUT ${LARGE}?notification`, { body: nested("NotificationConfiguration", "") }),
  ...READABLE_SETTINGS.split(" ").map((setting) => s3(`GET ${LARGE}?${setting}`)),
  s3(`GET ${LARGE}?website`, { status: 404 }),
  s3(`GET ${LARGE}?replication`, { status: 404 }),
  ...Object.values(BUCKETS).flatMap((bucket) => [
    s3(`HEAD /${bucket}`),
    s3(`DELETE /${bucket}`, { status: 409 }),
    s3(`GET /${bucket}?max-keys=100`),
    s3(`GET /${bucket}?list-type=2`),
    s3(`GET /${bucket}?list-type=2&delimiter=%2F&max-keys=2`),
    s3(`GET /${bucket}?versions&max-keys=100`),
    s3(`GET /${bucket}?uploads`),
  ]),
];

const OBJECT_PROBES = [
  s3(`GET ${OLD_OBJECT}`),
  s3(`GET ${OLD_OBJECT}?attributes`, { headers: { "x-amz-object-attributes": "ETag" } }),
  s3(`PUT ${OLD_OBJECT}?acl`, { headers: PRIVATE }),
  s3(`GET ${OLD_OBJECT}?acl`),
  s3(`PUT ${LARGE}/copy`, { headers: COPY }),
  s3(`POST ${LARGE}?delete`, { body: nested("Delete/Object/Key", "copy") }),
  ...[NEW_OBJECT, `/${BUCKETS.hot}/${HOT_KEY}`, `/${BUCKETS.versioned}/${HOT_KEY}`].flatMap((object) => [
    s3(`DELETE ${object}`),
    s3(`HEAD ${object}`, { status: 404 }),
    s3(`PUT ${object}`, { body: "first", headers: { "if-none-match": "*" } }),
    s3(`PUT ${object}`, { body: "second" }),
    s3(`GET ${object}`),
    s3(`PUT ${object}?tagging`, { body: TAGS }),
    s3(`GET ${object}?tagging`),
    s3(`DELETE ${object}?tagging`),
  ]),
  s3(`GET /${BUCKETS.versioned}?versions&max-keys=1`, { captures: /<VersionId>(?<version>[^<]+)/ }),
  s3(`GET /${BUCKETS.versioned}/${HOT_KEY}?versionId={version}`),
  s3(`DELETE /${BUCKETS.versioned}/${HOT_KEY}?versionId={version}`),
];

const CREATE_UPLOAD = s3(`POST ${NEW_OBJECT}?uploads`, { captures: /<UploadId>(?<upload>[^<]+)/ });
const FIRST_PART = nested("PartNumber", "1") + nested("ETag", hash("md5", "part"));

const MULTIPART_PROBES = [
  CREATE_UPLOAD,
  s3(`PUT ${NEW_OBJECT}?uploadId={upload}&partNumber=1`, { body: "part" }),
  s3(`PUT ${NEW_OBJECT}?uploadId={upload}&partNumber=2`, { headers: COPY }),
  s3(`GET ${NEW_OBJECT}?uploadId={upload}`),
  s3(`POST ${NEW_OBJECT}?uploadId={upload}`, { body: nested("CompleteMultipartUpload/Part", FIRST_PART) }),
  CREATE_UPLOAD,
  s3(`DELETE ${NEW_OBJECT}?uploadId={upload}`),
];

const RETENTION = nested("Mode", "GOVERNANCE") + nested("RetainUntilDate", "2099-01-01T00:00:00Z");

const LOCK_PROBES = [
  s3("PUT /vault{round}", { headers: { "x-amz-bucket-object-lock-enabled": "true" } }),
  s3("PUT /vault{round}?object-lock", { body: nested("ObjectLockConfiguration/ObjectLockEnabled", "Enabled") }),
  s3("GET /vault{round}?object-lock"),
  s3("PUT /vault{round}/deed", { body: "deed" }),
  s3("PUT /vault{round}/deed?retention", { body: nested("Retention", RETENTION) }),
  s3("GET /vault{round}/deed?retention"),
  s3("PUT /vault{round}/deed?legal-hold", { body: nested("LegalHold/Status", "ON") }),
  s3("GET /vault{round}/deed?legal-hold"),
];

export const ADMIN_PATH = "/minio/admin/v3/";

function admin(command: string, body?: string | Uint8Array): Probe {
  return s3(command.replace(" ", ` ${ADMIN_PATH}`), { body });
}

const ATTACHMENT = sealed({ user: "user", policies: ["reading"] }, ROOT.secret);
const ACCOUNT = { targetUser: "user", accessKey: "account", secretKey: "secret-of-the-account" };

const ADMIN_PROBES = [
  admin("GET info"),
  admin("GET datausageinfo"),
  admin(`PUT set-bucket-quota?bucket=${BUCKETS.large}`, JSON.stringify({ quota: 2 ** 40, quotatype: "hard" })),
  admin(`GET get-bucket-quota?bucket=${BUCKETS.large}`),
  s3(`PUT ${LARGE}/within-quota`, { body: "data" }),
  admin(`PUT set-bucket-quota?bucket=${BUCKETS.large}`, JSON.stringify({ quota: 0 })),
  admin("PUT add-user?accessKey=user", sealed({ secretKey: "secret-of-the-user" }, ROOT.secret)),
  admin("PUT set-user-status?accessKey=user&status=enabled"),
  admin("GET user-info?accessKey=user"),
  admin("GET list-users"),
  admin("PUT add-canned-policy?name=reading", KEY_POLICY),
  admin("GET info-canned-policy?name=reading"),
  admin("GET list-canned-policies"),
  admin("POST idp/builtin/policy/attach", ATTACHMENT),
  admin("POST idp/builtin/policy/detach", ATTACHMENT),
  admin("PUT set-user-or-group-policy?userOrGroup=user&policyName=readonly"),
  admin("PUT add-service-account", sealed(ACCOUNT, ROOT.secret)),
  admin("POST update-service-account?accessKey=account", sealed({ newStatus: "off" }, ROOT.secret)),
  admin("GET info-service-account?accessKey=account"),
  admin("GET info-access-key?accessKey=account"),
  admin("GET list-service-accounts?user=user"),
  admin("GET list-access-keys-bulk?all=true&listType=all"),
  admin("DELETE delete-service-account?accessKey=account"),
  admin("DELETE remove-user?accessKey=user"),
  admin("DELETE remove-canned-policy?name=reading"),
];

export const S3_PROBES = [...BUCKET_PROBES, ...OBJECT_PROBES, ...MULTIPART_PROBES, ...LOCK_PROBES, ...ADMIN_PROBES];

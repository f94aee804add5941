import { allow, deny, forEverybody, policy } from "../../access/policies.ts";
import type { Action, Bucket } from "./bucket.ts";
import { deleteBatch, tagging } from "./object-actions.ts";

export const PUBLIC_ACCESS_FLAGS = [
  "BlockPublicAcls",
  "IgnorePublicAcls",
  "BlockPublicPolicy",
  "RestrictPublicBuckets",
];
const OBJECT_PERMISSIONS = ["GetObject", "PutObject", "GetObject PutObject DeleteObject"];

export const createBucket: Action = (bucket) => bucket.s3(`PUT /${bucket.name}`);

export const deleteBucket: Action = (bucket) => bucket.s3(`DELETE /${bucket.name}`);

export const emptyAndDeleteBucket: Action = async (bucket) => {
  await deleteBatch(bucket);
  return deleteBucket(bucket);
};

export const allowDownloads: Action = (bucket) =>
  putSetting(bucket, "policy", forEverybody(allow("GetObject", `${bucket.name}/*`)));

export const setBucketPolicy: Action = (bucket) => {
  const { site, name } = bucket;
  const statements = [allow(site.pick(OBJECT_PERMISSIONS), `${name}/*`)];
  if (site.chance(0.5)) statements.push(allow("ListBucket", name));
  if (site.chance(0.3)) statements.push(deny(site.pick(OBJECT_PERMISSIONS), `${name}/*`));
  return putOrDeleteSetting(bucket, "policy", forEverybody(...statements));
};

export const setBucketAcl: Action = (bucket) =>
  bucket.s3(`PUT /${bucket.name}?acl`, { headers: { "x-amz-acl": bucket.site.pick(["private", "public-read"]) } });

export const setPublicAccessBlock: Action = (bucket) => {
  const flags = PUBLIC_ACCESS_FLAGS.map((flag) => element(flag, String(bucket.site.chance(0.5))));
  return putOrDeleteSetting(bucket, "publicAccessBlock", element("PublicAccessBlockConfiguration", flags.join("")));
};

export const setOwnership: Action = (bucket) =>
  putOrDeleteSetting(
    bucket,
    "ownershipControls",
    element("OwnershipControls/Rule/ObjectOwnership", "BucketOwnerEnforced"),
  );

export const setBucketTags: Action = (bucket) => putOrDeleteSetting(bucket, "tagging", tagging(bucket));

export const enableVersioning: Action = (bucket) =>
  putSetting(bucket, "versioning", element("VersioningConfiguration/Status", "Enabled"));

export const suspendVersioning: Action = (bucket) =>
  putSetting(bucket, "versioning", element("VersioningConfiguration/Status", "Suspended"));

export const setObjectLock: Action = (bucket) => {
  const { site } = bucket;
  const retention = element("Mode", site.pick(["GOVERNANCE", "COMPLIANCE"])) + element("Days", site.pick(["1", "3"]));
  const rule = site.chance(0.6) ? element("Rule/DefaultRetention", retention) : "";
  const body = element("ObjectLockConfiguration", element("ObjectLockEnabled", "Enabled") + rule);
  return putSetting(bucket, "object-lock", body);
};

export const setEncryption: Action = (bucket) => {
  const path = "ServerSideEncryptionConfiguration/Rule/ApplyServerSideEncryptionByDefault/SSEAlgorithm";
  return putOrDeleteSetting(bucket, "encryption", element(path, bucket.site.pick(["AES256", "aws:kms"])));
};

export const setLifecycle: Action = (bucket) => {
  const expiration = element("Expiration/Days", bucket.site.pick(["10", "20"]));
  const rule = element("ID", "old") + element("Status", "Enabled") + element("Filter/Prefix", "") + expiration;
  return putOrDeleteSetting(bucket, "lifecycle", element("LifecycleConfiguration/Rule", rule));
};

export const setQuota: Action = (bucket) =>
  sendJson(bucket, `PUT /files/${bucket.name}/`, { quota_bytes: bucket.site.pick([60, 100, 130, null]) });

export const setUserPolicy: Action = (bucket) => {
  const { site, name, user } = bucket;
  const statement = allow(site.pick(["*", "*", ...OBJECT_PERMISSIONS]), `${name} ${name}/*`);
  return sendJson(bucket, "POST /policies/", { name: user.name, policy: policy(statement) });
};

export const addUser: Action = (bucket) => {
  const { name, secret } = bucket.user;
  return sendJson(bucket, "POST /keys/", { name, right: "read", buckets: "", policies: name, key_secret: secret });
};

export const removeUser: Action = (bucket) => sendJson(bucket, "POST /keys/remove/", { name: bucket.user.name });

function putSetting(bucket: Bucket, setting: string, body: string) {
  return bucket.s3(`PUT /${bucket.name}?${setting}`, { body });
}

function putOrDeleteSetting(bucket: Bucket, setting: string, body: string) {
  return bucket.site.chance(0.35) ? bucket.s3(`DELETE /${bucket.name}?${setting}`) : putSetting(bucket, setting, body);
}

function sendJson(bucket: Bucket, line: string, fields: object) {
  return bucket.http(line, { headers: { "content-type": "application/json" }, body: JSON.stringify(fields) });
}

/** Wraps the content in nested XML elements, such as "Outer/Inner". */
export function element(path: string, content: string): string {
  return path.split("/").reduceRight((inner, name) => `<${name}>${inner}</${name}>`, content);
}

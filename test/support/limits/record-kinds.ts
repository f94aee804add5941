/** The kinds of things of which users can make many, and how to make one more. cask has no groups. */
import { createCipheriv, createHash, pbkdf2Sync } from "node:crypto";
import { globSync, readFileSync } from "node:fs";
import { ALL_SETTINGS } from "../../../src/model/buckets/settings-table.ts";
import { librarySigner } from "../s3/library-signer.ts";
import { type MeasuredServer, ROOT } from "./record-server.ts";

export interface RecordKind {
  readonly name: string;
  /** Ten times this number must be within cask's limits. */
  readonly usualCount: number;
  /** The collections in the source, and the bucket settings, that `add` writes. */
  readonly covers: readonly string[];
  /** Returns the function that makes the one with a given number. */
  readonly prepare: (server: MeasuredServer) => Promise<(number: number) => Promise<unknown>>;
}

const FORM = { "content-type": "application/x-www-form-urlencoded" };
const HUGE_QUOTA = { quota_bytes: 10 ** 12 };

const element = (name: string, ...content: string[]) => `<${name}>${content.join("")}</${name}>`;
const VERSIONING = element("VersioningConfiguration", element("Status", "Enabled"));

function policyFor(bucket: string, more: object = {}): string {
  const statement = { Effect: "Allow", Action: ["s3:GetObject"], Resource: [`arn:aws:s3:::${bucket}/*`], ...more };
  return JSON.stringify({ Version: "2012-10-17", Statement: [statement] });
}

function kind(
  name: string,
  usualCount: number,
  covers: readonly string[],
  add: (server: MeasuredServer, number: number) => Promise<unknown>,
  setUp?: (server: MeasuredServer) => Promise<unknown>,
): RecordKind {
  const prepare = async (server: MeasuredServer) => {
    await server.s3("PUT /docs");
    await setUp?.(server);
    return (number: number) => add(server, number);
  };
  return { name, usualCount, covers, prepare };
}

/** Each record is a new bucket with a setting. */
function setting(
  name: string,
  covers: readonly string[],
  set: (server: MeasuredServer, bucket: string) => Promise<unknown>,
) {
  return kind(`buckets with ${name}`, 100, covers, async (server, number) => {
    await server.s3(`PUT /bucket${number}`);
    await set(server, `bucket${number}`);
  });
}

function xmlSetting(name: string, covers: readonly string[], resource: string, body: string): RecordKind {
  return setting(name, covers, (server, bucket) => server.s3(`PUT /${bucket}?${resource}`, body));
}

function addKey(server: MeasuredServer, name: string, more: object = {}) {
  return server.api("POST /keys/", { name, right: "write", buckets: "docs", ...more });
}

/** Encrypts a body for MinIO's admin API with PBKDF2. The usual Argon2 would cost far more than the record. */
function sealedForAdmin(fields: object): Buffer {
  const salt = Buffer.alloc(32);
  const nonce = Buffer.alloc(8);
  const algorithm = Buffer.of(2);
  const key = pbkdf2Sync(ROOT.secret, salt, 8_192, 32, "sha256");
  const cipherFor = (fragment: number) => createCipheriv("aes-256-gcm", key, Buffer.of(...nonce, fragment, 0, 0, 0));
  const empty = cipherFor(0);
  empty.final();
  const isLastFragment = 0x80;
  const cipher = cipherFor(1).setAAD(Buffer.of(isLastFragment, ...empty.getAuthTag()));
  const encrypted = [cipher.update(JSON.stringify(fields)), cipher.final(), cipher.getAuthTag()];
  return Buffer.concat([salt, algorithm, nonce, ...encrypted]);
}

async function beginUpload(server: MeasuredServer, name: string): Promise<string> {
  const { body } = await server.s3(`POST /docs/${name}?uploads`);
  return /<UploadId>(.*?)</.exec(body)?.[1] ?? "";
}

function parts(name: string, settings: object): RecordKind {
  const prepare = async (server: MeasuredServer) => {
    await server.s3("PUT /docs");
    await server.api("PUT /files/docs/", settings);
    const uploadId = await beginUpload(server, "film");
    return (number: number) => server.s3(`PUT /docs/film?partNumber=${number + 1}&uploadId=${uploadId}`, "x");
  };
  return { name, usualCount: 1_000, covers: [], prepare };
}

async function uploadWithPart(server: MeasuredServer, number: number): Promise<void> {
  const uploadId = await beginUpload(server, `film${number}`);
  await server.s3(`PUT /docs/film${number}?partNumber=1&uploadId=${uploadId}`, "x");
}

async function assumeRole(server: MeasuredServer): Promise<void> {
  const { host, hostname } = new URL(server.s3Url);
  const request = { method: "POST", path: "/", body: "Action=AssumeRole&Version=2011-06-15" };
  const signed = await librarySigner(ROOT, "sts").sign({
    ...request,
    protocol: "http:",
    hostname,
    headers: { host, ...FORM },
  });
  await server.send(server.s3Url, { ...request, headers: signed.headers });
}

async function logInAndOut(server: MeasuredServer, number: number): Promise<void> {
  const { name, secret } = JSON.parse((await addKey(server, `app${number}`)).body);
  const body = new URLSearchParams({ name, secret }).toString();
  const login = await server.send(server.url, { method: "POST", path: "/login/", headers: FORM, body });
  const [cookie = ""] = String(login.headers["set-cookie"]).split(";");
  await server.send(server.url, { method: "POST", path: "/logout/", headers: { cookie, origin: server.url } });
}

async function deleteBlob(server: MeasuredServer, number: number): Promise<void> {
  const content = { number };
  const path = `/file/sha1:${createHash("sha1").update(JSON.stringify(content)).digest("hex")}/`;
  await server.api(`PUT ${path}`, content);
  await server.api(`DELETE ${path}`);
}

const ACCESS_KINDS = [
  kind("access keys", 100, ["KEYS", "SECRETS"], (server, number) => addKey(server, `app${number}`)),
  kind("disabled access keys", 100, ["DISABLED"], async (server, number) => {
    await addKey(server, `app${number}`);
    await server.api("POST /keys/change/", { name: `app${number}`, change: "disable" });
  }),
  kind("removed access keys", 100, ["KEY_REVOCATIONS"], async (server, number) => {
    await addKey(server, `app${number}`);
    await server.api("POST /keys/remove/", { name: `app${number}` });
  }),
  kind("users with a policy each", 100, ["ATTACHED"], async (server, number) => {
    const name = `user${number}`;
    await server.api("POST /policies/", { name, policy: policyFor("docs") });
    await server.s3(
      `PUT /minio/admin/v3/add-user?accessKey=${name}`,
      sealedForAdmin({ secretKey: `secret-of-${name}` }),
    );
    await server.s3(
      `PUT /minio/admin/v3/set-user-or-group-policy?isGroup=false&policyName=${name}&userOrGroup=${name}`,
    );
  }),
  kind(
    "service accounts",
    99,
    [],
    (server, number) => server.api("POST /keys/", { name: `account${number}`, parent: "parent" }),
    (server) => addKey(server, "parent"),
  ),
  kind("policies", 100, ["POLICIES"], (server, number) =>
    server.api("POST /policies/", { name: `policy${number}`, policy: policyFor("docs") }),
  ),
  kind("removed policies", 100, ["POLICY_GENERATIONS"], async (server, number) => {
    await server.api("POST /policies/", { name: `policy${number}`, policy: policyFor("docs") });
    await server.api("POST /policies/remove/", { name: `policy${number}` });
  }),
  kind("STS sessions", 300, [], assumeRole),
  kind("access keys with a logout", 100, ["LOGOUTS"], logInAndOut),
];

const LIFECYCLE_RULE = element(
  "Rule",
  element("Status", "Enabled"),
  element("Filter"),
  element("Expiration", element("Days", "9")),
);
const CORS_RULE = element("CORSRule", element("AllowedOrigin", "*"), element("AllowedMethod", "GET"));
const QUEUE = element(
  "QueueConfiguration",
  element("Queue", "arn:minio:sqs::hook:webhook"),
  element("Event", "s3:ObjectCreated:*"),
);
const TAGS = element("TagSet", element("Tag", element("Key", "team"), element("Value", "web")));

const BUCKET_KINDS = [
  kind("buckets", 200, ["createdMs"], (server, number) => server.s3(`PUT /bucket${number}`)),
  kind("implicit buckets", 200, ["IMPLICIT"], (server, number) => server.api(`PUT /files/bucket${number}/a`, {})),
  kind("deleted buckets", 100, ["DELETED", "DELETIONS", "FENCES", "SETTINGS_CHANGES"], async (server, number) => {
    await server.s3(`PUT /bucket${number}`);
    await server.s3(`DELETE /bucket${number}`);
  }),
  xmlSetting("a webhook", ["EVENT_RULES", "eventRules"], "notification", element("NotificationConfiguration", QUEUE)),
  xmlSetting("a lifecycle rule", ["lifecycle"], "lifecycle", element("LifecycleConfiguration", LIFECYCLE_RULE)),
  xmlSetting("a CORS rule", ["cors"], "cors", element("CORSConfiguration", CORS_RULE)),
  xmlSetting("tags", ["tags"], "tagging", element("Tagging", TAGS)),
  setting("a bucket policy", ["policy", "publicPrefixes", "publicLists"], (server, bucket) =>
    server.s3(`PUT /${bucket}?policy`, policyFor(bucket, { Principal: "*" })),
  ),
  setting("limits", ["ttlSeconds", "maxBytes", "quotaBytes", "keep"], (server, bucket) =>
    server.api(`PUT /files/${bucket}/`, { ttl: 86_400, max_bytes: 10 ** 9, keep: 86_400, ...HUGE_QUOTA }),
  ),
  setting("access settings", ["acl", "hasReadGrant", "ownership", "publicAccessBlock"], async (server, bucket) => {
    const ownership = element("Rule", element("ObjectOwnership", "BucketOwnerPreferred"));
    const block = element("BlockPublicPolicy", "true");
    await server.s3(`PUT /${bucket}?acl`, "", { "x-amz-acl": "public-read" });
    await server.s3(`PUT /${bucket}?ownershipControls`, element("OwnershipControls", ownership));
    await server.s3(`PUT /${bucket}?publicAccessBlock`, element("PublicAccessBlockConfiguration", block));
  }),
  kind("buckets with Object Lock", 200, ["versioning", "objectLock"], (server, number) =>
    server.s3(`PUT /bucket${number}`, "", { "x-amz-bucket-object-lock-enabled": "true" }),
  ),
];

const OBJECT_KINDS = [
  kind("objects", 500, [], (server, number) => server.s3(`PUT /docs/${number}`, "x")),
  kind(
    "versions of one key",
    500,
    [],
    (server) => server.s3("PUT /docs/a", "x"),
    (server) => server.s3("PUT /docs?versioning", VERSIONING),
  ),
  kind("open multipart uploads", 200, [], uploadWithPart),
  kind("open uploads with a quota", 200, [], uploadWithPart, (server) => server.api("PUT /files/docs/", HUGE_QUOTA)),
  parts("parts", { quota_bytes: null }),
  parts("parts with a quota", HUGE_QUOTA),
  kind("deleted blobs", 200, ["BANS"], deleteBlob),
  kind("purged places", 100, ["PURGED_PLACES"], (server, number) =>
    server.api(`DELETE /files/?deleted&place=docs/${number}`),
  ),
];

export const RECORD_KINDS: readonly RecordKind[] = [...ACCESS_KINDS, ...BUCKET_KINDS, ...OBJECT_KINDS];

const NOT_MEASURED: readonly { readonly why: string; readonly names: readonly string[] }[] = [
  {
    why: "A cluster has one, or one for each master key.",
    names: ["LAST_PURGE", "LAST_PLACE_PURGE", "LAST", "FIRST_RESTORE", "ORIGIN", "FLAGS", "HOLD", "BACKUP_SECRET"],
  },
  {
    why: "There is one for each backup target, or each queue that has sent events.",
    names: ["PROGRESS", "SCHEDULES", "HOLDS"],
  },
  {
    why: "Only a deletion that races with a write, or a restore, makes them.",
    names: ["MARKS", "SUCCESSORS", "INHERITED"],
  },
  { why: "Only lost data makes them.", names: ["MISSING", "ACCEPTED_LOSSES"] },
  { why: "They need a second server to import from.", names: ["CLAIMS", "ENTRIES"] },
  { why: "They come from the server's settings.", names: ["DECLARED_FOLDERS"] },
  { why: "They need a master key, and are stored like the other settings.", names: ["isEncrypted", "kmsKeyId"] },
];

/** Returns the collections and bucket settings in the source that are neither measured nor excused. */
export function forgottenRecords(): string[] {
  const sources = globSync("src/**/*.ts").map((path) => readFileSync(path, "utf8"));
  const declarations = sources.flatMap((text) => [...text.matchAll(/const (\w+) = collection\(/g)]);
  const inSource = [...declarations.map(([, name]) => name as string), ...ALL_SETTINGS.map(({ name }) => name)];
  const known = [...RECORD_KINDS.flatMap(({ covers }) => covers), ...NOT_MEASURED.flatMap(({ names }) => names)];
  return inSource.filter((name) => !known.includes(name));
}

/**
 * The calls that applications make, each with a key for its bucket only. The comments name the file
 * in the source of the application. docs/s3.md has their settings.
 */
import { hash, randomBytes } from "node:crypto";
import { Readable } from "node:stream";
import { type PutObjectCommandInput, S3 } from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { createPresignedPost, type PresignedPostOptions } from "@aws-sdk/s3-presigned-post";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { librarySigner } from "../../support/s3/library-signer.ts";
import { codeOf } from "../../support/s3/s3-client.ts";

const SMALL = randomBytes(1_000);
const LARGE = randomBytes(5 * 2 ** 20 + 1);
const origin = "https://app.example.org";
const digest = (bytes: Uint8Array | undefined) => hash("md5", bytes ?? "", "base64");
type Texts = Record<string, string>;

let node: StartedNode;
beforeAll(async () => {
  const secrets = { CASK_ACCESS_KEYS: "boss:secret-of-boss:admin", CASK_CLUSTER_SECRET: "a-cluster-secret" };
  node = await startNode({ ...secrets, CASK_S3_API_PORT: "0", CASK_ENCRYPTED_DISKS: "true" });
});
afterAll(() => node.stop());

async function application(Bucket: string, region = "us-east-1") {
  const body = new URLSearchParams({ name: Bucket, buckets: Bucket, right: "write", secret: "secret-of-boss" });
  const { secret } = (await (await fetch(`${node.url}/keys/`, { method: "POST", body })).json()) as { secret: string };
  const credentials = { accessKeyId: Bucket, secretAccessKey: secret };
  const s3 = new S3({ endpoint: node.s3Url, region, forcePathStyle: true, credentials });
  await s3.createBucket({ Bucket });
  const url = (key: string) => `${node.s3Url}/${Bucket}/${key}`;
  return {
    s3,
    Bucket,
    url,
    read: async (Key: string, Range?: string) =>
      digest(await (await s3.getObject({ Bucket, Key, Range })).Body?.transformToByteArray()),
    names: async (Prefix = "") => (await s3.listObjectsV2({ Bucket, Prefix })).Contents?.map(({ Key }) => Key) ?? [],
    uploadLarge: (Key: string, more: Partial<PutObjectCommandInput> = {}) =>
      new Upload({ client: s3, params: { Bucket, Key, Body: Readable.from([LARGE]), ...more } }).done(),
    allowPages(AllowedMethods = ["GET", "HEAD", "PUT", "POST"], AllowedOrigins = [origin], AllowedHeaders = ["*"]) {
      return s3.putBucketCors({
        Bucket,
        CORSConfiguration: { CORSRules: [{ AllowedMethods, AllowedOrigins, AllowedHeaders }] },
      });
    },
    async signed(method: string, key: string, query: Texts = {}, more: Texts = {}) {
      const { protocol, hostname, host, pathname: path } = new URL(url(key));
      const headers = { host, "X-Amz-Content-Sha256": "UNSIGNED-PAYLOAD", ...more };
      const request = await librarySigner({ name: Bucket, secret }).presign({
        method,
        protocol,
        hostname,
        path,
        query,
        headers,
      });
      return `${url(key)}?${String(new URLSearchParams(request.query as Texts)).replaceAll("+", "%20")}`;
    },
    async post(options: Omit<PresignedPostOptions, "Bucket">, more: Texts = {}) {
      const form = new FormData();
      const made = await createPresignedPost(s3, { Bucket, ...options });
      for (const [name, value] of Object.entries({ ...more, ...made.fields })) form.set(name, value);
      form.set("file", new Blob([SMALL]));
      return browse(made.url, { method: "POST", body: form, headers: { origin } });
    },
  };
}

/** A request without credentials. */
async function browse(url: string, init: RequestInit = {}) {
  const response = await fetch(url, init);
  return { ...Object.fromEntries(response.headers), status: response.status, bytes: digest(await response.bytes()) };
}

const ALLOWED = { "access-control-allow-origin": origin };

// config/initializers/paperclip.rb, app/services/suspend_account_service.rb
test("Mastodon publishes media, and hides those of a suspended account", async () => {
  const { s3, Bucket, url } = await application("mastodon");
  const Key = "accounts/avatars/000/001/original/a.png";
  const CacheControl = "public, max-age=315576000, immutable";
  await s3.putObject({ Bucket, Key, Body: SMALL, ACL: "public-read", ContentType: "image/png", CacheControl });
  expect(await browse(url(Key))).toMatchObject({ bytes: digest(SMALL), "cache-control": CacheControl });
  await s3.putObjectAcl({ Bucket, Key, ACL: "private" });
  expect(await browse(url(Key))).toMatchObject({ status: 403 });
  await s3.putObjectAcl({ Bucket, Key, ACL: "public-read" });
  expect(await browse(url(Key))).toMatchObject({ status: 200 });
  await s3.deleteObject({ Bucket, Key });
  expect(await codeOf(s3.putObjectAcl({ Bucket, Key, ACL: "private" }))).toBe("NoSuchKey");
});

// server/core/lib/object-storage/shared/object-storage-helpers.ts
test("PeerTube streams public videos to pages, and private ones through itself", async () => {
  const { s3, Bucket, url, uploadLarge, allowPages, names, read } = await application("peertube");
  const video = "hls/1/720.mp4";
  const range = "bytes=5242870-";
  const bytes = digest(LARGE.subarray(5_242_870));
  await allowPages();
  expect(await uploadLarge(video, { ACL: "public-read" })).toMatchObject({ Bucket });
  expect(await browse(url(video), { headers: { origin, range } })).toMatchObject({ status: 206, bytes, ...ALLOWED });
  for (const Key of await names("hls/1")) await s3.putObjectAcl({ Bucket, Key, ACL: "private" });
  expect((await browse(url(video))).status).toBe(403);
  expect(await read(video, range)).toEqual(bytes);
  expect(await s3.headObject({ Bucket, Key: video })).toMatchObject({ ContentLength: LARGE.length });
});

// lib/s3_helper.rb
test("Discourse installs CORS, tags objects and makes tombstones, which a rule expires", async () => {
  const { s3, Bucket, url, allowPages, names, read } = await application("discourse");
  const Key = "original/1X/a.png";
  await s3.headBucket({ Bucket });
  expect(await codeOf(s3.getBucketCors({ Bucket }))).toBe("NoSuchCORSConfiguration");
  await allowPages(["GET", "HEAD"], ["*"], ["Authorization"]);
  const { ETag } = await s3.putObject({ Bucket, Key, Body: SMALL, ACL: "public-read" });
  await s3.putObjectTagging({ Bucket, Key, Tagging: { TagSet: [{ Key: "old", Value: "true" }] } });
  expect(await browse(url(Key), { headers: { origin } })).toMatchObject({ bytes: digest(SMALL) });
  const copy = await s3.copyObject({ Bucket, Key: `tombstone/${Key}`, CopySource: `${Bucket}/${Key}` });
  await s3.deleteObject({ Bucket, Key });
  expect([copy.CopyObjectResult?.ETag, await names("original"), await read(`tombstone/${Key}`)]).toEqual([
    ETag,
    [],
    digest(SMALL),
  ]);
  const rule = { Status: "Enabled", Expiration: { Days: 30 }, Filter: { Prefix: "tombstone/" } } as const;
  await s3.putBucketLifecycleConfiguration({ Bucket, LifecycleConfiguration: { Rules: [rule] } });
  expect((await s3.headObject({ Bucket, Key: `tombstone/${Key}` })).Expiration).toContain("expiry-date");
});

// server/storage/files/S3Storage.ts
test("Outline lets pages post attachments, and shows them by presigned URLs", async () => {
  const { url, allowPages, post, signed, uploadLarge, read } = await application("outline");
  await allowPages();
  const Conditions: PresignedPostOptions["Conditions"] = [
    ["content-length-range", 0, 1e6],
    ["starts-with", "$Content-Type", "image"],
    ["starts-with", "$Cache-Control", ""],
  ];
  const Key = "uploads/1/a.png";
  const headers = { "content-type": "image/png", "cache-control": "max-age=31557600" };
  const Fields = { "Content-Disposition": "inline", key: Key, ACL: "private" };
  expect(await post({ Key, Conditions, Fields }, headers)).toMatchObject({ status: 204, ...ALLOWED });
  expect(await browse(await signed("GET", Key))).toMatchObject({ bytes: digest(SMALL), ...headers });
  expect(await browse(url(Key))).toMatchObject({ status: 403 });
  await uploadLarge("export.zip", { ACL: "private", ContentDisposition: "attachment" });
  expect(await read("export.zip")).toBe(digest(LARGE));
});

// apps/api/plane/settings/storage.py
test("Plane lets pages post objects of a known size, copies them, and names downloads", async () => {
  const { s3, Bucket, allowPages, post, signed, names } = await application("plane");
  await allowPages();
  const Key = "workspace/a.pdf";
  const Fields = { "Content-Type": "application/pdf" };
  const posted = await post({
    Key,
    Fields,
    Conditions: [{ bucket: Bucket }, ["content-length-range", 1, SMALL.length], Fields, { key: Key }],
  });
  expect(posted).toMatchObject({ status: 204, ...ALLOWED });
  expect(await s3.headObject({ Bucket, Key })).toMatchObject({ ContentType: "application/pdf", Metadata: {} });
  await s3.copyObject({ Bucket, Key: "copy", CopySource: `${Bucket}/${Key}` });
  const disposition = "attachment; filename*=UTF-8''Gr%C3%BC%C3%9Fe.pdf";
  const link = await signed("GET", "copy", { "response-content-disposition": disposition });
  expect(await browse(link)).toMatchObject({ bytes: digest(SMALL), "content-disposition": disposition });
  await s3.deleteObjects({ Bucket, Delete: { Objects: [{ Key }, { Key: "copy" }] } });
  expect(await names()).toEqual([]);
});

// posthog/storage/object_storage.py
test("PostHog checks its bucket, and deletes the prefixes of old days", async () => {
  const { s3, Bucket, names, read } = await application("posthog");
  await s3.headBucket({ Bucket });
  for (const day of ["01", "02"]) await s3.putObject({ Bucket, Key: `recordings/2026-01-${day}/a`, Body: SMALL });
  const { CommonPrefixes = [] } = await s3.listObjects({ Bucket, Prefix: "recordings/", Delimiter: "/" });
  const Objects = (await names(CommonPrefixes[0]?.Prefix)).map((Key) => ({ Key }));
  await s3.deleteObjects({ Bucket, Delete: { Objects } });
  expect((await names()).length).toBe(1);
  expect(await read("recordings/2026-01-02/a")).toEqual(digest(SMALL));
});

// velero-plugin-for-aws/object_store.go
test("Velero stores encrypted backups, finds them, and downloads them by signed URLs", async () => {
  const { s3, Bucket, uploadLarge, signed } = await application("velero");
  const Key = "backups/nightly/nightly.tar.gz";
  await uploadLarge(Key, { ServerSideEncryption: "AES256" });
  const { CommonPrefixes } = await s3.listObjectsV2({ Bucket, Prefix: "backups/", Delimiter: "/" });
  expect(CommonPrefixes).toEqual([{ Prefix: "backups/nightly/" }]);
  expect(await browse(await signed("GET", Key))).toMatchObject({ bytes: digest(LARGE) });
  await s3.deleteObject({ Bucket, Key });
  expect(await codeOf(s3.headObject({ Bucket, Key }))).toBe("NotFound");
});

// pkg/storage/chunk/client/aws/s3_storage_client.go
test("Loki stores, lists and deletes chunks, in its region dummy", async () => {
  const { s3, Bucket, read } = await application("loki", "dummy");
  const Key = "fake/5b1c/18c2:18c3:9f";
  await s3.putObject({ Bucket, Key, Body: SMALL });
  const { Contents } = await s3.listObjectsV2({ Bucket, Prefix: "fake/", Delimiter: "" });
  expect([Contents, await read(Key)]).toMatchObject([[{ Key, LastModified: expect.anything() }], digest(SMALL)]);
  await s3.deleteObject({ Bucket, Key });
  expect(await codeOf(read(Key))).toBe("NoSuchKey");
});

// activestorage/lib/active_storage/service/s3_service.rb
test("Active Storage lets pages upload public objects with their MD5", async () => {
  const { s3, Bucket, url, allowPages, signed, read } = await application("rails");
  await allowPages();
  const headers = { "content-type": "image/png", "content-md5": digest(SMALL) };
  const link = await signed("PUT", "blob", { "x-amz-acl": "public-read" }, { ...headers, "content-length": "1000" });
  const upload = { method: "PUT", body: SMALL, headers: { ...headers, origin, "content-disposition": "inline" } };
  expect(await browse(link, upload)).toMatchObject({ status: 200, ...ALLOWED });
  expect(await browse(url("blob"))).toMatchObject({ bytes: digest(SMALL), "content-disposition": "inline" });
  expect(await read("blob", "bytes=0-5242879")).toBe(digest(SMALL));
  expect(await codeOf(s3.putObject({ Bucket, Key: "b", Body: "other", ContentMD5: digest(SMALL) }))).toBe("BadDigest");
});

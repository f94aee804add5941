/** Fills MinIO with one of everything, and records what clients see of it. */

import assert from "node:assert/strict";
import { createHash, hash } from "node:crypto";
import type { ListObjectVersionsOutput } from "@aws-sdk/client-s3";
import { sealed } from "../access/envelope.ts";
import { allow, deny, forEverybody, policy } from "../access/policies.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { MINIO, ROOT, Server } from "./server.ts";

const MIB = 2 ** 20;
const SSE = "x-amz-server-side-encryption";
const USERS = ["shop", "member", "former", "idle", "operator"];
const ACCOUNTS = { OFROOT: ROOT.name, OFSHOP: "shop", NARROW: "shop" };

export const keyOf = (name: string) => ({ name, secret: `secret-of-${name}` });
export const noise = (outputLength: number, seed = "") =>
  createHash("shake256", { outputLength }).update(seed).digest();

/** Compresses with near, far, long and repeated matches. */
function prose(sizeBytes: number): Buffer {
  const random = new SeededRandom(sizeBytes);
  const words = Array.from({ length: 2_000 }, (_, i) =>
    i % 500 ? random.hex(1 + (i % 7) ** 3) : "-".repeat(300 + 50 * i),
  );
  let text = "";
  while (text.length < sizeBytes) text += `${text.length},${words[Math.floor(random.next() * words.length)]},end\n`;
  return Buffer.from(text.slice(0, sizeBytes));
}

/** Returns the uploaded bytes of the current objects by `BUCKET/KEY`, and what clients saw. */
export async function writeSample(folder: string, env: object = {}) {
  const compression = {
    MINIO_COMPRESSION_ENABLE: "on",
    MINIO_COMPRESSION_ALLOW_ENCRYPTION: "on",
    MINIO_COMPRESSION_MIME_TYPES: "text/*",
    MINIO_COMPRESSION_EXTENSIONS: ".txt",
  };
  const minio = await Server.start(MINIO, folder, { ...compression, ...env });
  const writer = new Writer(minio);
  await writer.objects();
  await writer.versions();
  await writer.settings();
  await writer.people();
  const seen = await record(minio);
  await minio.stop();
  return { uploaded: writer.uploaded, seen };
}

export class Writer {
  readonly uploaded = new Map<string, Buffer>();
  private readonly server: Server;

  constructor(server: Server) {
    this.server = server;
  }

  async send(line: string, body: string | Buffer = "", headers = {}) {
    const answer = await this.server.send(line, body, { "content-md5": hash("md5", body, "base64"), ...headers });
    assert(answer.status < 300, `${line}: ${answer.body}`);
  }

  async put(path: string, body: Buffer | string, headers = {}) {
    await this.send(`PUT /${escaped(path)}`, body, headers);
    this.uploaded.set(path, Buffer.from(body));
  }

  async putParts(Bucket: string, Key: string, bodies: Buffer[], more = {}) {
    const { s3 } = this.server;
    const { UploadId } = await s3.createMultipartUpload({ Bucket, Key, ChecksumAlgorithm: "CRC32", ...more });
    const Parts = [];
    for (const [i, Body] of bodies.entries()) {
      const PartNumber = 2 * i + 1;
      const { ETag, ChecksumCRC32 } = await s3.uploadPart({ Bucket, Key, UploadId, PartNumber, Body });
      Parts.push({ PartNumber, ETag, ChecksumCRC32 });
    }
    await s3.completeMultipartUpload({ Bucket, Key, UploadId, MultipartUpload: { Parts } });
    this.uploaded.set(`${Bucket}/${Key}`, Buffer.concat(bodies));
  }

  admin(command: string, body: string | object = "") {
    return this.send(`PUT /minio/admin/v3/${command}`, typeof body === "string" ? body : sealed(body, ROOT.secret));
  }

  attach(name: string, policies: string, isGroup = false) {
    return this.admin(
      `set-user-or-group-policy?isGroup=${isGroup}&policyName=${encodeURIComponent(policies)}&userOrGroup=${name}`,
    );
  }

  async objects() {
    for (const bucket of ["docs", "site", "empty"]) await this.send(`PUT /${bucket}`);
    const context = { [`${SSE}-context`]: btoa('{"z":"1","a":"<2"}'), [`${SSE}-aws-kms-key-id`]: "main" };
    const ways = { plain: {}, s3: { [SSE]: "AES256" }, kms: { [SSE]: "aws:kms", ...context } };
    for (const [way, headers] of Object.entries(ways)) {
      for (const size of [0, 100, MIB + 70_000]) await this.put(`docs/${way}/R&D <ü> ${size}`, noise(size), headers);
      for (const size of [9_000, 2 * MIB]) await this.put(`docs/${way}/${size}.txt`, prose(size), headers);
      await this.put(`docs/${way}/`, "", headers);
    }
    await this.putParts("docs", "parts.txt", [prose(5 * MIB + 1), prose(5_000)], { ServerSideEncryption: "AES256" });
    await this.putParts("docs", "one-part", [noise(10)], { Tagging: "in=parts" });
    for (const ChecksumAlgorithm of ["SHA1", "SHA256", "CRC32C"] as const)
      await this.server.s3.putObject({ Bucket: "docs", Key: ChecksumAlgorithm, Body: "summed", ChecksumAlgorithm });
    await this.send("PUT /docs/SHA256", "", {
      "x-amz-copy-source": "/docs/SHA256",
      "x-amz-metadata-directive": "REPLACE",
    });
    await this.put("docs/cask.json", "{}", {
      "x-minio-source-mtime": "2021-03-04T05:06:07.089Z",
      "content-type": "application/pdf",
      "cache-control": "max-age=60",
      "x-amz-meta-owner": "Ann",
      "x-amz-storage-class": "REDUCED_REDUNDANCY",
      "x-amz-tagging": "kind=a%20b&sum=1%2B1",
    });
    for (const name of ["public", "private"]) await this.put(`site/${name}/a`, name, { "x-amz-acl": "public-read" });
  }

  async versions() {
    await this.send("PUT /history");
    await this.put("history/doc", "before versioning");
    await this.send(
      "PUT /history?versioning",
      "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
    );
    await this.put("history/doc", "encrypted", { [SSE]: "AES256" });
    await this.putParts("history", "doc", [noise(5 * MIB), noise(3)], { ServerSideEncryption: "AES256" });
    await this.send("DELETE /history/doc");
    await this.put("history/doc", noise(200_000));
    await this.send("PUT /history/deleted", "under a delete marker");
    await this.send("DELETE /history/deleted");
    for (let i = 0; i < 6; i++)
      await this.put("history/quick", `${i}`, { "x-minio-source-mtime": `2024-05-06T07:08:09.0100${i}Z` });
    await this.send("PUT /vault", "", { "x-amz-bucket-object-lock-enabled": "true" });
    await this.put("vault/held", "1", { "x-amz-object-lock-legal-hold": "ON" });
    const Rule = { DefaultRetention: { Mode: "COMPLIANCE", Days: 3 } } as const;
    await this.server.s3.putObjectLockConfiguration({
      Bucket: "vault",
      ObjectLockConfiguration: { ObjectLockEnabled: "Enabled", Rule },
    });
    await this.put("vault/locked", "2");
  }

  async settings() {
    const rule =
      "<ID>a</ID><Status>Enabled</Status><Filter><Prefix>tmp/</Prefix></Filter><Expiration><Days>3</Days></Expiration>";
    const encryption =
      "<ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault>";
    await this.send("PUT /docs?lifecycle", `<LifecycleConfiguration><Rule>${rule}</Rule></LifecycleConfiguration>`);
    await this.send(
      "PUT /docs?tagging",
      "<Tagging><TagSet><Tag><Key>team</Key><Value>web</Value></Tag></TagSet></Tagging>",
    );
    await this.send(
      "PUT /empty?encryption",
      `<ServerSideEncryptionConfiguration><Rule>${encryption}</Rule></ServerSideEncryptionConfiguration>`,
    );
    await this.send(
      "PUT /site?policy",
      forEverybody(allow("GetObject", "site/*"), deny("GetObject", "site/private/*")),
    );
    await this.send(
      "PUT /docs?policy",
      forEverybody(allow("ListBucket", "docs", { StringEquals: { "s3:prefix": ["s3/"] } })),
    );
    await this.admin("set-bucket-quota?bucket=empty", '{"quota":1000,"quotatype":"hard"}');
  }

  async people() {
    await this.admin("add-canned-policy?name=web", policy(allow("*", "site/* docs/*"), deny("GetObject", "docs/*")));
    for (const name of USERS)
      await this.admin(`add-user?accessKey=${name}`, { secretKey: keyOf(name).secret, status: "enabled" });
    for (const [group, user] of [
      ["readers", "member"],
      ["retired", "idle"],
    ] as const) {
      await this.admin("update-group-members", JSON.stringify({ group, members: [user] }));
      await this.attach(group, "readonly", true);
    }
    await this.attach("shop", "web");
    await this.attach("idle", "readwrite");
    await this.attach("former", "readwrite");
    await this.attach("operator", "consoleAdmin");
    await this.admin("set-group-status?group=retired&status=disabled");
    await this.admin("set-user-status?accessKey=former&status=disabled");
    for (const [accessKey, targetUser] of Object.entries(ACCOUNTS)) {
      const limit = accessKey === "NARROW" && { policy: JSON.parse(policy(allow("GetObject", "*"))) };
      await this.admin("add-service-account", { targetUser, accessKey, secretKey: keyOf(accessKey).secret, ...limit });
    }
  }
}

function escaped(path: string): string {
  return path.split("/").map(encodeURIComponent).join("/");
}

const COMPARED =
  /^(etag|last-modified|content-type|cache-control|x-amz-(meta-|checksum-(crc|sha)|object-lock|server-side|storage-class))/;

/** Lists in pages of three, so that version ids serve as markers. */
export async function versionsOf({ s3 }: Pick<Server, "s3">, Bucket: string) {
  const all = [];
  for (let marker: object | undefined = {}; marker;) {
    const page: ListObjectVersionsOutput = await s3.listObjectVersions({ Bucket, MaxKeys: 3, ...(marker as object) });
    all.push(...(page.Versions ?? []), ...(page.DeleteMarkers ?? []));
    marker = page.IsTruncated
      ? { KeyMarker: page.NextKeyMarker, VersionIdMarker: page.NextVersionIdMarker }
      : undefined;
  }
  return all.map(({ Key = "", VersionId = "", IsLatest, ...more }) => ({
    Key,
    VersionId,
    IsLatest,
    isMarker: !("Size" in more),
  }));
}

export async function record(server: Pick<Server, "s3" | "send">): Promise<Record<string, unknown>> {
  const { s3 } = server;
  const seen = {} as Record<string, unknown>;
  const none = () => undefined;
  for (const { Name: Bucket = "", CreationDate } of (await s3.listBuckets()).Buckets ?? []) {
    const versions = await versionsOf(server, Bucket);
    seen[Bucket] = {
      versions,
      created: CreationDate?.toUTCString(),
      versioning: (await s3.getBucketVersioning({ Bucket })).Status,
      lock: (await s3.getObjectLockConfiguration({ Bucket }).catch(none))?.ObjectLockConfiguration,
      rules: (await s3.getBucketLifecycleConfiguration({ Bucket }).catch(none))?.Rules,
      tags: (await s3.getBucketTagging({ Bucket }).catch(none))?.TagSet,
      encryption: (await s3.getBucketEncryption({ Bucket }).catch(none))?.ServerSideEncryptionConfiguration,
      policy: JSON.parse((await s3.getBucketPolicy({ Bucket }).catch(none))?.Policy ?? "null"),
      uploads: (await s3.listMultipartUploads({ Bucket })).Uploads,
    };
    for (const { Key, VersionId } of versions.filter(({ isMarker }) => !isMarker)) {
      const path = `/${Bucket}/${escaped(Key)}?versionId=${VersionId}`;
      const { status, bytes, headers } = await server.send(`GET ${path}`, "", { "x-amz-checksum-mode": "ENABLED" });
      const tags = headers["x-amz-tagging-count"] && (await s3.getObjectTagging({ Bucket, Key, VersionId })).TagSet;
      const kept = Object.entries(headers).filter(([name]) => COMPARED.test(name) && !name.endsWith("-context"));
      seen[path] = { status, sha1: hash("sha1", bytes), tags, ...Object.fromEntries(kept) };
    }
  }
  for (const name of [null, ...USERS, ...Object.keys(ACCOUNTS)]) {
    for (const line of [
      "GET /site/private/a",
      "GET /site",
      "GET /docs/SHA1",
      "DELETE /site/absent",
      ...(name ? [] : ["GET /site/public/a", "GET /docs", "GET /docs?prefix=s3%2F", "GET /docs?prefix=s3%2FR"]),
    ])
      seen[`${name} ${line}`] = (await server.send(line, "", {}, name === null ? null : keyOf(name))).status;
  }
  return seen;
}

/** What `record` shows after a copy to a server with a master key, which also encrypts the versions that were plaintext. */
export function allEncrypted(seen: Record<string, unknown>): Record<string, unknown> {
  const entries = Object.entries(seen).map(([path, value]) => {
    const isVersion = typeof value === "object" && value !== null && "etag" in value;
    return [path, isVersion ? { "x-amz-server-side-encryption": "AES256", ...value } : value];
  });
  return Object.fromEntries(entries);
}

import { execFileSync } from "node:child_process";
import { mkdir, writeFile } from "node:fs/promises";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { gzipSync } from "node:zlib";
import { pack } from "tar-stream";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";
import { nodeWithKeys, textsIn } from "../../../support/s3/node-with-keys.ts";
import { type Signed, sendSigned, sha256 } from "../../../support/s3/signed-request.ts";

const { boss, clientOf, newBucket, setVersioning, started } = nodeWithKeys();
const BOSS = { name: "boss", secret: "secret-of-boss" };
const FORCE = { "x-minio-force-delete": "true" };
const SNOWBALL = { "x-amz-meta-snowball-auto-extract": "true" };
const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

const keysIn = async (bucket: string) => textsIn(await boss.s3(`GET /${bucket}?versions`), "Key");

async function bucketWith(keys: readonly string[], isVersioned = true) {
  const bucket = await newBucket();
  if (isVersioned) await setVersioning(bucket, "Enabled");
  for (const key of keys)
    await boss.s3(`PUT /${bucket}/${key}`, "x", { "x-amz-meta-of": key, "x-amz-tagging": `of=${key}` });
  return bucket;
}

async function setPolicy(bucket: string, ...rules: [effect: string, action: string, path: string][]) {
  const Statement = rules.map(([Effect, Action, path]) => ({
    Effect,
    Action,
    Principal: "*",
    Resource: `arn:aws:s3:::${bucket}${path}`,
  }));
  expect((await boss.s3(`PUT /${bucket}?policy`, JSON.stringify({ Statement }))).code).toBe("");
}

describe("a forced deletion", () => {
  test.each([true, false])("removes an object and its prefix, or a bucket (versioning: %s)", async (isVersioned) => {
    const many = Array.from({ length: 210 }, (_, i) => (isVersioned ? "a" : `a/${i}`));
    const bucket = await bucketWith([...many, "a", "a-b", "a/b", "ab"], isVersioned);
    await boss.s3(`DELETE /${bucket}/a/b`);
    expect((await boss.s3(`DELETE /${bucket}/a`, "", FORCE)).status).toBe(204);
    expect(await keysIn(bucket)).toEqual(["a-b", "ab"]);
    expect((await boss.s3(`DELETE /${bucket}`, "", { "x-minio-force-delete": "false" })).status).toBe(409);
    expect((await boss.s3(`DELETE /${bucket}`, "", FORCE)).status).toBe(204);
    expect((await boss.s3(`HEAD /${bucket}`)).status).toBe(404);
  });

  test.each([
    ["s3:DeleteObject", "/a/2", "/a/"],
    ["s3:DeleteObjectVersion", "/a/2", ""],
    ["s3:ForceDeleteBucket", "", ""],
    ["s3:DeleteBucket", "", ""],
  ])("deletes nothing under a Deny of %s", async (action, denied, path) => {
    const bucket = await bucketWith(["a/1", "a/2"]);
    await setPolicy(bucket, ["Deny", action, denied]);
    expect((await boss.s3(`DELETE /${bucket}${path}`, "", FORCE)).status).toBe(403);
    expect(await keysIn(bucket)).toEqual(["a/1", "a/2"]);
  });

  test("is refused in a bucket with object lock", async () => {
    const bucket = await newBucket({ "x-amz-bucket-object-lock-enabled": "true" });
    await boss.s3(`PUT /${bucket}/a`, "x");
    expect((await boss.s3(`DELETE /${bucket}/a`, "", FORCE)).status).toBe(400);
    expect((await boss.s3(`DELETE /${bucket}`, "", FORCE)).status).toBe(405);
    expect(await keysIn(bucket)).toEqual(["a"]);
  });

  test("with a version id removes only that version", async () => {
    const bucket = await bucketWith(["a", "a", "a/1"]);
    const ids = async () => textsIn(await boss.s3(`GET /${bucket}?versions`), "VersionId");
    const [first, ...others] = await ids();
    expect((await boss.s3(`DELETE /${bucket}/a?versionId=${first}`, "", FORCE)).status).toBe(204);
    expect(await ids()).toEqual(others);
  });

  test("must be signed", async () => {
    const request = { method: "DELETE", path: `/${await bucketWith(["a/1"])}/a` };
    const change = ({ path, headers }: Signed) => ({ path, headers: { ...headers, ...FORCE } });
    expect((await sendSigned(started().s3Url, request, BOSS, { change })).status).toBe(403);
  });
});

describe("a snowball upload", () => {
  // Unicode normalization, which tar applies on macOS, leaves this letter alone.
  const LONG = `in/${"ß".repeat(60)}`;
  async function archive(...flags: string[]) {
    const cwd = await folders.make();
    await mkdir(`${cwd}/in`);
    await Promise.all([writeFile(`${cwd}/empty`, ""), writeFile(`${cwd}/${LONG}`, "content")]);
    // On macOS, tar would add headers and "._" files for extended attributes.
    const env = { ...process.env, COPYFILE_DISABLE: "1" };
    return execFileSync("tar", [...flags, "--no-xattrs", "-cf", "-", "./empty", "in"], { cwd, env });
  }
  const upload = (bucket: string, body: Buffer, more = {}) =>
    sendSigned(
      started().s3Url,
      { method: "PUT", path: `/${bucket}/a.tar`, body, headers: { ...SNOWBALL, ...more } },
      BOSS,
    );

  test.each(["--format=pax", "-z"])("stores the files of `tar %s`", async (flag) => {
    const bucket = await newBucket();
    expect((await upload(bucket, await archive(flag), { "x-amz-meta-minio-snowball-prefix": "p" })).status).toBe(200);
    expect(await keysIn(bucket)).toEqual(["p/empty", "p/in/", `p/${LONG}`]);
    expect((await boss.s3(`GET /${bucket}/p/${encodeURI(LONG)}`)).body).toBe("content");
  });

  test("stores large files with their metadata, also without the archive's final zeros", async () => {
    const bucket = await newBucket();
    const content = "x".repeat(300_000);
    const packed = pack();
    for (const name of ["a", "b"]) packed.entry({ name, pax: { "minio.metadata.X-Amz-Meta-Of": name } }, content);
    packed.finalize();
    expect((await upload(bucket, (await buffer(Readable.from(packed))).subarray(0, -1_024))).status).toBe(200);
    expect(await boss.s3(`GET /${bucket}/b`)).toMatchObject({ body: content, headers: { "x-amz-meta-of": "b" } });
  });

  test("accepts a global header, but not countless ones", async () => {
    const bucket = await newBucket();
    const header = Buffer.alloc(512);
    header.write("000547\0 g", 148); // the checksum and the type
    const bytes = await archive();
    expect((await upload(bucket, Buffer.concat([header, bytes]))).status).toBe(200);
    expect((await upload(bucket, Buffer.concat([...Array(1_000).fill(header), bytes]))).body).toContain("too long");
  });

  test("stores nothing if it is damaged, too large, or has a denied key", async () => {
    const bucket = await newBucket();
    const bytes = await archive();
    expect((await upload(bucket, bytes, { "x-amz-content-sha256": sha256("other") })).status).toBe(400);
    expect((await upload(bucket, bytes.subarray(0, 700))).status).toBe(400);
    expect((await upload(bucket, Buffer.from(bytes).fill(0, 512, 1024))).status).toBe(400);
    const notUtf8 = bytes.toString("latin1").replaceAll("\xc3\x9f", "\x9f\xc3"); // keeps the checksums
    expect((await upload(bucket, Buffer.from(notUtf8, "latin1"))).status).toBe(400);
    expect((await upload(bucket, Buffer.concat(Array(65).fill(gzipSync(Buffer.alloc(2 ** 20)))))).status).toBe(501);
    await setPolicy(bucket, ["Deny", "s3:PutObject", "/in/*"]);
    expect((await upload(bucket, bytes)).status).toBe(403);
    expect(await keysIn(bucket)).toEqual([]);
  });
});

test("a listing with metadata has only what the caller may read", async () => {
  const bucket = await bucketWith(["a", "b", "c", "c"]);
  await setPolicy(
    bucket,
    ["Allow", "s3:ListBucket", ""],
    ["Allow", "s3:GetObject", "/b"],
    ["Deny", "s3:GetObject", "/a"],
    ["Deny", "s3:GetObjectTagging", "/b"],
    ["Deny", "s3:GetObjectVersion", "/c"],
  );
  const listed = async (name: string | null, query: string) => {
    const answer = await clientOf(name).s3(`GET /${bucket}?${query}`);
    return [...textsIn(answer, "X-Amz-Meta-Of"), ...textsIn(answer, "UserTags")];
  };
  expect(await listed("boss", "list-type=2")).toEqual([]);
  expect(await listed("boss", "metadata=true&versions")).toEqual(["b", "c", "of=a", "of=c", "of=c"]);
  expect(await listed(null, "list-type=2&metadata=true")).toEqual(["b"]);
});

test("x-minio-extract asks for nothing outside a ZIP file", async () => {
  const bucket = await bucketWith(["a.zip"]);
  expect((await boss.s3(`GET /${bucket}/a.zip`, "", { "x-minio-extract": "true" })).body).toBe("x");
});

test.each([
  ["GET", "?list-type=2&prefix=a.zip%2F", "x-minio-extract"],
  ["GET", "/a.zip/b", "x-minio-extract"],
  ["PUT", "/a", "x-minio-source-mtime"],
  ["POST", "?delete", "x-minio-force-delete"],
  ["POST", "/a?uploads", "x-amz-meta-snowball-auto-extract"],
  ["GET", "/a?lambdaArn=b", "lambdaArn"],
  ["GET", "?replication-metrics=2", "replication-metrics"],
])("%s %s is refused with the name %s", async (method, path, name) => {
  const answer = await boss.s3(
    `${method} /${await newBucket()}${path}`,
    "",
    name.startsWith("x-") ? { [name]: "true" } : {},
  );
  expect([answer.status, ...textsIn(answer, "Message")]).toEqual([501, expect.stringContaining(name)]);
});

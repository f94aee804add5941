import { beginUpload, nodeWithKeys, textsIn } from "../../../support/s3/node-with-keys.ts";
import {
  dateOf,
  type Signed,
  scopeOf,
  sendRaw,
  sendSigned,
  sha256,
  signerOf,
} from "../../../support/s3/signed-request.ts";

const { boss, newBucket, started } = nodeWithKeys({
  CASK_ENCRYPTION_KEYS: `new:${"n".repeat(43)},old:${"o".repeat(43)}`,
  CASK_ADMIN_KEY: '"the ops: a,b":pässwör',
});
const ROOT = { name: "the ops: a,b", secret: "pässwör" };
const SSE = "x-amz-server-side-encryption";
const CLASS = "x-amz-storage-class";
const KEY_ID = `${SSE}-aws-kms-key-id`;

async function labelsOf(path: string) {
  const { headers } = await boss.s3(`HEAD ${path}`);
  return [headers[SSE], headers[KEY_ID], headers[CLASS]];
}

test("an error has Amazon's message, and names the missing object", async () => {
  const bucket = await newBucket();
  const other = await newBucket();
  const copy = await boss.s3(`PUT /${other}/b`, "", { "x-amz-copy-source": `${bucket}/a` });
  for (const answer of [await boss.s3(`GET /${bucket}/a`), copy]) {
    const texts = ["Message", "BucketName", "Key"].flatMap((name) => textsIn(answer, name));
    expect(texts).toEqual(["The specified key does not exist.", bucket, "a"]);
  }
  expect(textsIn(await boss.s3(`GET /${bucket}/%01`), "Key")).toEqual([]);
  expect((await boss.s3(`GET //${bucket}/a`)).status).toBe(400);
});

test("listings have no numeric reference for an apostrophe", async () => {
  const bucket = await newBucket();
  await boss.s3(`PUT /${bucket}/a%27s`);
  expect(textsIn(await boss.s3(`GET /${bucket}`), "Key")).toEqual(["a&apos;s"]);
  expect(textsIn(await boss.s3(`GET /${bucket}?encoding-type=url`), "Key")).toEqual(["a%27s"]);
});

test.each([
  ["expect", "100-continue", 200],
  ["expect", "", 200],
  ["x-amz-acl", "private", 403],
])("a request that loses its signed header %s: %s gets %s", async (name, value, status) => {
  const request = { method: "PUT", path: `/${await newBucket()}/a`, headers: { [name]: value } };
  const change = ({ path, headers: { [name]: _dropped, ...headers } }: Signed) => ({ path, headers });
  expect((await sendSigned(started().s3Url, request, ROOT, { change })).status).toBe(status);
});

test("the signed headers of a presigned URL may arrive as parameters, and take effect", async () => {
  const path = `/${await newBucket()}/a`;
  const date = dateOf(Date.now());
  const { s3Url } = started();
  const names = "cache-control;host;x-amz-meta-a";
  const query = `Cache-Control=private&Content-Type=a%2Fb&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=${encodeURIComponent(`boss/${scopeOf(date)}`)}&X-Amz-Date=${date}&X-Amz-Expires=900&X-Amz-SignedHeaders=${encodeURIComponent(names)}&x-amz-meta-a=b`;
  const canonical = `PUT\n${path}\n${query}\ncache-control:private\nhost:${new URL(s3Url).host}\nx-amz-meta-a:b\n\n${names}\nUNSIGNED-PAYLOAD`;
  const signature = signerOf(
    "secret-of-boss",
    date,
  )(`AWS4-HMAC-SHA256\n${date}\n${scopeOf(date)}\n${sha256(canonical)}`);
  const request = { method: "PUT", path: `${path}?${query}&X-Amz-Signature=${signature}` };
  expect((await sendRaw(s3Url, { ...request, headers: { "cache-control": "public" } })).status).toBe(403);
  expect((await sendRaw(s3Url, request)).status).toBe(200);
  expect((await boss.s3(`HEAD ${path}`)).headers).toMatchObject({
    "cache-control": "private",
    "content-type": "a/b",
    "x-amz-meta-a": "b",
  });
});

test.each([
  ["0", "Thu, 01 Jan 1970 00:00:00 GMT"],
  ["2031-02-03T04:05:06Z", "Mon, 03 Feb 2031 04:05:06 GMT"],
])("Expires: %s is served as an HTTP date", async (expires, served) => {
  const path = `/${await newBucket()}/a`;
  await boss.s3(`PUT ${path}`, "x", { expires, [`${SSE}-bucket-key-enabled`]: "false" });
  expect((await boss.s3(`HEAD ${path}`)).headers["expires"]).toBe(served);
});

test("aws:kms and REDUCED_REDUNDANCY are reported back, and a copy takes them from its own request", async () => {
  const bucket = await newBucket();
  const asked = { [SSE]: "aws:kms", [KEY_ID]: "old", [CLASS]: "REDUCED_REDUNDANCY" };
  await boss.s3(`PUT /${bucket}/a`, "x", asked);
  await boss.s3(`PUT /${bucket}/b`, "", { "x-amz-copy-source": `${bucket}/a` });
  await boss.s3(`PUT /${bucket}/c`, "", { "x-amz-copy-source": `${bucket}/b`, ...asked });
  const upload = await beginUpload(boss, `/${bucket}/d`, asked);
  await upload.complete(await upload.putPart("x"));
  for (const key of "acd") expect(await labelsOf(`/${bucket}/${key}`)).toEqual(Object.values(asked));
  expect(await labelsOf(`/${bucket}/b`)).toEqual(["AES256", undefined, undefined]);
  expect(textsIn(await boss.s3(`GET /${bucket}?max-keys=2`), "StorageClass")).toEqual([asked[CLASS], "STANDARD"]);
});

test("aws:kms can be a bucket's default, and an unknown key id is refused", async () => {
  const bucket = await newBucket();
  const setDefault = (id: string) =>
    boss.s3(
      `PUT /${bucket}?encryption`,
      `<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>${id}</KMSMasterKeyID></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>`,
    );
  expect((await setDefault("arn:aws:kms:old")).status).toBe(200);
  expect((await setDefault("other")).status).toBe(400);
  expect(textsIn(await boss.s3(`GET /${bucket}?encryption`), "KMSMasterKeyID")).toEqual(["arn:aws:kms:old"]);
  await boss.s3(`PUT /${bucket}/a`, "x");
  await boss.s3(`PUT /${bucket}/b`, "x", { [SSE]: "aws:kms" });
  expect(await labelsOf(`/${bucket}/a`)).toEqual(["aws:kms", "arn:aws:kms:old", undefined]);
  expect(await labelsOf(`/${bucket}/b`)).toEqual(["aws:kms", "new", undefined]);
  expect((await boss.s3(`PUT /${bucket}/c`, "x", { [SSE]: "aws:kms", [KEY_ID]: "other" })).status).toBe(400);
});

test("an upload with an ETag in If-None-Match replaces only other content", async () => {
  const path = `/${await newBucket()}/a`;
  const condition = { "if-none-match": String((await boss.s3(`PUT ${path}`, "x")).headers["etag"]) };
  expect((await boss.s3(`PUT ${path}`, "y", condition)).status).toBe(412);
  await boss.s3(`PUT ${path}`, "z");
  expect((await boss.s3(`PUT ${path}`, "y", condition)).status).toBe(200);
});

test("the abort of a completed upload succeeds, and the object stays", async () => {
  const path = `/${await newBucket()}/a`;
  const upload = await beginUpload(boss, path);
  await upload.complete(await upload.putPart("x"));
  expect((await boss.s3(`DELETE ${path}b?uploadId=${upload.id}`)).status).toBe(404);
  expect((await boss.s3(`DELETE ${path}?uploadId=${upload.id}`)).status).toBe(204);
  expect((await boss.s3(`GET ${path}`)).body).toBe("x");
});

test("an empty version id means the current version in a read, and is refused in a deletion", async () => {
  const path = `/${await newBucket()}/a`;
  await boss.s3(`PUT ${path}`, "x");
  expect((await boss.s3(`DELETE ${path}?versionId=`)).status).toBe(400);
  await boss.s3(`PUT ${path}2`, "", { "x-amz-copy-source": `${path}?versionId=` });
  expect((await boss.s3(`GET ${path}2?partNumber=&versionId=`)).body).toBe("x");
});

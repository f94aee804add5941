import { objectKeyOf, withEffectiveAcl } from "../../../../src/api/s3/minio/compat.ts";
import type { S3Request } from "../../../../src/api/s3/request.ts";
import type { S3Context } from "../../../../src/api/serving/context.ts";
import { spyLog, stub } from "../../../support/fakes/stub.ts";
import { beginUpload, nodeWithKeys, textsIn } from "../../../support/s3/node-with-keys.ts";

const { boss, clientOf, newBucket, started } = nodeWithKeys({ CASK_MINIO_COMPAT: "true" });
const PUBLIC = { "x-amz-acl": "public-read" };

async function setPolicy(bucket: string, ...rules: [effect: string, action: string, keys: string][]) {
  const Statement = rules.map(([Effect, Action, keys]) => ({
    Effect,
    Action,
    Principal: "*",
    Resource: `arn:aws:s3:::${bucket}/${keys}`,
  }));
  expect((await boss.s3(`PUT /${bucket}?policy`, JSON.stringify({ Statement }))).code).toBe("");
}

async function postForm(bucket: string, key: string) {
  const body = new FormData();
  for (const [name, value] of Object.entries({ key, acl: "public-read", file: new Blob(["x"]) })) body.set(name, value);
  return (await fetch(`${started().s3Url}/${bucket}`, { method: "POST", body })).status;
}

const deleteMany = (bucket: string, key: string) =>
  boss.s3(`POST /${bucket}?delete`, `<Delete><Object><Key>${key}</Key></Object></Delete>`);

test("object keys lose their leading slashes, and the prefix of a listing keeps them", async () => {
  const bucket = await newBucket();
  await boss.s3(`PUT /${bucket}///a`, "x");
  await boss.s3(`PUT /${bucket}//b`, "", { "x-amz-copy-source": `${bucket}//a` });
  expect(textsIn(await deleteMany(bucket, "/a"), "Key")).toEqual(["a"]);
  expect(textsIn(await boss.s3(`GET /${bucket}`), "Key")).toEqual(["b"]);
  expect(textsIn(await boss.s3(`GET /${bucket}?prefix=%2Fb`), "Key")).toEqual([]);
});

test("a key of only slashes does not address the bucket", async () => {
  const bucket = await newBucket();
  expect((await boss.s3(`DELETE /${bucket}//`)).status).toBe(400);
  expect((await boss.s3(`HEAD /${bucket}`)).status).toBe(200);
});

test("a leading slash evades no Deny", async () => {
  const bucket = await newBucket();
  await boss.s3(`PUT /${bucket}/secret`, "x");
  await setPolicy(bucket, ["Allow", "s3:PutObject", "*"], ["Deny", "s3:*", "secret"]);
  expect((await boss.s3(`GET /${bucket}//secret`)).status).toBe(403);
  expect((await boss.s3(`PUT /${bucket}/b`, "", { "x-amz-copy-source": `${bucket}/%2Fsecret` })).status).toBe(403);
  expect((await deleteMany(bucket, "/secret")).code).toBe("AccessDenied");
  expect(await postForm(bucket, "/secret")).toBe(403);
});

test("ACLs of uploads and new buckets need no permission and publish nothing, but PutObjectAcl does", async () => {
  const bucket = await newBucket(PUBLIC);
  const { s3 } = clientOf(null);
  await setPolicy(bucket, ["Allow", "s3:PutObject", "*"]);
  await s3(`PUT /${bucket}/put`, "x", PUBLIC);
  await boss.s3(`PUT /${bucket}/copy`, "", { ...PUBLIC, "x-amz-copy-source": `${bucket}/put` });
  await postForm(bucket, "/form");
  const upload = await beginUpload(boss, `/${bucket}/parts`, { "x-amz-acl": "public-read-write" });
  await upload.complete(await upload.putPart("x"));
  const keys = textsIn(await boss.s3(`GET /${bucket}`), "Key");
  expect(keys).toEqual(["copy", "form", "parts", "put"]);
  for (const key of keys) expect((await s3(`GET /${bucket}/${key}`)).status).toBe(403);
  await boss.s3(`PUT /${bucket}/put?acl`, "", PUBLIC);
  expect((await s3(`GET /${bucket}/put`)).status).toBe(200);
});

test("the hint changes no request, and is logged once for each difference", () => {
  const context = stub<S3Context>({ minioCompat: "hint", log: spyLog() });
  const request = stub<S3Request>({ headers: PUBLIC });
  for (const key of ["/a", "/b"]) {
    expect(objectKeyOf(context, key)).toBe(key);
    expect(withEffectiveAcl(context, request).headers).toEqual(PUBLIC);
  }
  expect(context.log.warn).toHaveBeenCalledTimes(2);
});

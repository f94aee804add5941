import { beginUpload, nodeWithKeys, ruleOf, textsIn } from "../../../support/s3/node-with-keys.ts";

const { boss, clientOf, newName, setRules, setVersioning } = nodeWithKeys();
const { s3, http } = boss;

async function madeByUpload(): Promise<string> {
  const bucket = newName();
  await http(`PUT /files/${bucket}/first`, "x");
  return bucket;
}

const isListed = async (bucket: string) => textsIn(await s3("GET /"), "Name").includes(bucket);

test("a bucket that an upload made keeps its old versions reachable", async () => {
  const bucket = await madeByUpload();
  await setVersioning(bucket, "Enabled");
  const marker = (await s3(`DELETE /${bucket}/first`)).headers["x-amz-version-id"];
  expect(textsIn(await s3(`GET /${bucket}?versions`), "Key")).toEqual(["first", "first"]);
  expect((await s3(`PUT /${bucket}`)).code).toBe("BucketAlreadyOwnedByYou");
  expect((await s3(`DELETE /${bucket}`)).code).toBe("BucketNotEmpty");
  await s3(`DELETE /${bucket}/first?versionId=${marker}`);
  expect((await s3(`GET /${bucket}/first`)).body).toBe("x");
});

const policyOf = (bucket: string) => {
  const Resource = `arn:aws:s3:::${bucket}/*`;
  return JSON.stringify({ Statement: [{ Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource }] });
};

test.each<[string, (bucket: string) => Promise<unknown>]>([
  ["policy", (bucket) => s3(`PUT /${bucket}?policy`, policyOf(bucket))],
  ["acl", (bucket) => s3(`PUT /${bucket}?acl`, "", { "x-amz-acl": "public-read" })],
  ["lifecycle", (bucket) => setRules(bucket, ruleOf(""))],
  ["versioning", (bucket) => setVersioning(bucket, "Suspended")],
])("it lasts with its %s, which the next bucket of its name does not get", async (setting, configure) => {
  const bucket = await madeByUpload();
  await configure(bucket);
  await s3(`DELETE /${bucket}/first?versionId=null`);
  expect(await isListed(bucket)).toBe(true);
  expect((await s3(`PUT /${bucket}`)).status).toBe(409);
  expect((await s3(`DELETE /${bucket}`)).status).toBe(204);
  expect(await isListed(bucket)).toBe(false);
  expect((await s3(`PUT /${bucket}`)).status).toBe(200);
  await s3(`PUT /${bucket}/salaries`, "x");
  expect((await clientOf(null).s3(`GET /${bucket}/salaries`)).status).toBe(403);
  expect((await s3(`GET /${bucket}?${setting}`)).body).not.toMatch(/Statement|AllUsers|<Status>/);
});

test("without settings it outlasts its last object, and its uploads go on", async () => {
  const bucket = await madeByUpload();
  const upload = await beginUpload(boss, `/${bucket}/second`);
  await s3(`DELETE /${bucket}/first`);
  expect((await s3(`GET /${bucket}/second?uploadId=${"0".repeat(32)}`)).code).toBe("NoSuchUpload");
  expect((await upload.complete(await upload.putPart("x"))).status).toBe(200);
});

test("it ends only when it is deleted, also by force", async () => {
  const bucket = await madeByUpload();
  await s3(`DELETE /${bucket}/first`);
  expect(await isListed(bucket)).toBe(true);
  expect((await s3(`DELETE /${bucket}`)).status).toBe(204);
  expect(await isListed(bucket)).toBe(false);
  await http(`PUT /files/${bucket}/again`, "x");
  expect((await s3(`DELETE /${bucket}`, "", { "x-minio-force-delete": "true" })).status).toBe(204);
  expect(await isListed(bucket)).toBe(false);
});

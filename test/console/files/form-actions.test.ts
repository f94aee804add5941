import { allow, BOSS, deny, FORM, type PolicyNode, startPolicyNode, type Who } from "../../support/access/policies.ts";

let node: PolicyNode;
beforeAll(async () => {
  node = await startPolicyNode();
  await node.s3(BOSS, "PUT /vault", "", { "x-amz-bucket-object-lock-enabled": "true" });
  await node.s3(BOSS, "PUT /vault/a", "text");
});
afterAll(() => node.stop());

const post = (who: Who, query: string, fields: string) => node.http(who, `POST /files/vault/?${query}`, fields, FORM);

test.each([
  ["PutBucketPolicy", "settings=policy", "policy={", "PUT /vault?policy"],
  ["DeleteBucketPolicy", "settings=delete-policy", "", "DELETE /vault?policy"],
  ["PutBucketPublicAccessBlock", "settings=block", "", "DELETE /vault?publicAccessBlock"],
  ["PutBucketOwnershipControls", "settings=ownership", "ownership=", "DELETE /vault?ownershipControls"],
  ["PutBucketObjectLockConfiguration", "settings=lock", "", "PUT /vault?object-lock"],
  ["PutEncryptionConfiguration", "settings=encryption", "algorithm=", "DELETE /vault?encryption"],
  ["PutBucketNotification", "settings=notifications", "remove=", "PUT /vault?notification"],
  ["PutBucketTagging", "settings=tags", "", "DELETE /vault?tagging"],
  ["PutObjectLegalHold", "details=a", "action=hold", "PUT /vault/a?legal-hold"],
  ["PutObjectLegalHold", "details=a", "action=release", "PUT /vault/a?legal-hold"],
  ["PutObjectRetention", "details=a", "action=retention", "PUT /vault/a?retention"],
  ["DeleteObjectVersion", "details=a", "action=delete-version", "DELETE /vault/a?versionId=null"],
])("%s decides the form %s %s, as it does in S3", async (action, query, fields, request) => {
  const areRefused = async (who: Who) =>
    [await post(who, query, fields), await node.s3(who, request)].map(({ status }) => status === 403);
  expect(await areRefused(await node.keyWith("with", allow(`Get* ${action}`, "*")))).toEqual([false, false]);
  expect(await areRefused(await node.keyWith("without", allow("*", "*"), deny(action, "*")))).toEqual([true, true]);
});

test.each([
  ["GOVERNANCE", 303],
  ["COMPLIANCE", 403],
])("a version in %s mode needs the bypass and its permission, and then gets %i", async (mode, status) => {
  const version = `version=${(await node.s3(BOSS, "PUT /vault/b", "text")).headers["x-amz-version-id"]}&confirmed=yes`;
  await post(BOSS, "details=b", `action=retention&mode=${mode}&until=2999-01-01T00:00&${version}`);
  const writer = await node.keyWith("writer", allow("Get* Delete*", "*"));
  const remove = async (who: Who, more = "") =>
    (await post(who, "details=b", `action=delete-version&${version}${more}`)).status;
  expect([await remove(BOSS), await remove(writer, "&bypass=yes"), await remove(BOSS, "&bypass=yes")]).toEqual([
    403,
    403,
    status,
  ]);
});

test.each([
  ["POST /files/", "bucket=Typed"],
  ["POST /files/vault/?settings=lock", "mode=GOVERNANCE&period=Typed&period_unit=days"],
  ["POST /keys/", "name=boss&right=read&buckets=docs/Typed/"],
  ["POST /policies/", "name=a&policy=Typed"],
  ["GET /keys/can/?name=Typed&action=GetObject", ""],
])("%s keeps what was typed when it fails", async (request, fields) => {
  const { status, body } = await node.http(BOSS, request, fields, { ...FORM, accept: "text/html" });
  expect(status).toBeGreaterThanOrEqual(400);
  expect(body).toMatch(/id="problem".*(value="[^"]*Typed|Typed<\/textarea)/s);
});

test("the status of a single server leaves out replication and draining", async () => {
  const { body } = await node.http(BOSS, "GET /", "", { accept: "text/html" });
  expect(body).toContain("one copy of each object");
  expect(body).not.toMatch(/Drain|Replicas|Repair and scrub/);
});

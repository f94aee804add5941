import {
  allow,
  BOSS,
  deny,
  FORM,
  forEverybody,
  type PolicyNode,
  startPolicyNode,
  type Who,
} from "../../../support/access/policies.ts";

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
  expect(await remove(BOSS)).toBe(403);
  expect(await remove(writer, "&bypass=yes")).toBe(403);
  expect(await remove(BOSS, "&bypass=yes")).toEqual(status);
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

const PAGE = { ...FORM, accept: "text/html" };

test("the question before an expiry tells nothing about objects that the access key may not list", async () => {
  await node.s3(BOSS, "PUT /docs/salaries", "1234567");
  const blind = await node.keyWith("blind", allow("PutLifecycleConfiguration", "docs"));
  const limit = (who: Who, bytes: number) =>
    node.http(who, "POST /files/docs/?settings=cache", `max=${bytes}&max_unit=bytes`, PAGE);
  expect((await limit(BOSS, 1)).body).toContain("1 object");
  for (const bytes of [1, 1_000]) {
    const { status, body } = await limit(blind, bytes);
    expect(status).toBe(409);
    expect(body.includes("1 object")).toBe(false);
  }
});

test("badges show only the settings that the access key may read", async () => {
  for (const path of ["/files/", "/files/vault/"]) {
    const who = await node.keyWith("viewer", allow("List* GetBucketPolicy GetBucketVersioning", "*"));
    const { body } = await node.http(who, `GET ${path}`, "", PAGE);
    expect(body.includes(">versioned<")).toBe(true);
    expect(body.includes(">object lock<")).toBe(false);
  }
});

test("deleting the policy of a missing bucket does not create the bucket", async () => {
  const who = await node.keyWith("tenant", allow("*", "*"), deny("CreateBucket", "*"));
  const { status } = await node.http(who, "POST /files/missing/?settings=delete-policy", "confirmed=yes", PAGE);
  expect(status).toBe(404);
  expect((await node.s3(BOSS, "HEAD /missing")).status).toBe(404);
});

test.each([
  ["GetObject", 303],
  ["GetObject PutObject", 409],
])("a public access preset that replaces a policy with %s gets %i", async (actions, status) => {
  await node.s3(BOSS, "PUT /docs?policy", forEverybody(allow(actions, "docs/in/*")));
  const save = (fields: string) => node.http(BOSS, "POST /files/docs/?settings=access", fields, PAGE);
  expect((await save("public=none&confirmed=no")).status).toBe(status);
  expect((await save("public=none&confirmed=yes")).status).toBe(303);
});

test.each([
  ["access", "public=some&prefixes=*", "prefixes"],
  ["lock", "mode=GOVERNANCE&period=101&period_unit=years", "period"],
  ["expiry", "ttl=0&ttl_unit=days", "ttl"],
  ["quota", "quota=0&quota_unit=GiB", "quota"],
  ["cache", "max=0&max_unit=GiB", "max"],
  ["cors", "origins=https://a.example&methods0=GET&origins=a.example&methods1=GET", "origins"],
])("the rejected %s form marks the faulty field", async (topic, fields, name) => {
  const bucket = topic === "cache" ? "docs" : "vault"; // one with versioning has no form for a cache
  const { body } = await node.http(BOSS, `POST /files/${bucket}/?settings=${topic}`, fields, FORM);
  expect([...body.matchAll(/name="(\w+)"[^>]*aria-invalid/g)].map(([, each]) => each)).toEqual([name]);
});

test("of two forms that show the same state of an access key and overlap, only one changes it", async () => {
  await node.http(BOSS, "POST /keys/", "name=contested&right=read&buckets=docs", FORM);
  const page = await node.http(BOSS, "GET /keys/?name=contested", "", { accept: "text/html" });
  const [, shown] = /action="\/keys\/change\/".*?name="shown" value="([^"]+)"/s.exec(page.body) ?? [];
  const attach = (policy: string) =>
    node.http(BOSS, "POST /keys/change/", `name=contested&change=attach&policies=${policy}&shown=${shown}`, FORM);
  const answers = await Promise.all([attach("readonly"), attach("writeonly")]);
  expect(answers.map(({ status }) => status).sort()).toEqual([200, 412]);
});

test("a page that carries a secret key is not cached", async () => {
  const fields = "name=app&right=read&buckets=docs&key_secret=a-secret-of-my-own&step=review";
  expect((await node.http(BOSS, "POST /keys/", fields, PAGE)).headers["cache-control"]).toContain("no-store");
});

import {
  CopyObjectCommand,
  CreateBucketCommand,
  DeleteBucketPolicyCommand,
  GetBucketAclCommand,
  GetBucketPolicyCommand,
  GetObjectAclCommand,
  PutBucketAclCommand,
  PutBucketPolicyCommand,
  PutObjectAclCommand,
  PutObjectCommand,
  type PutObjectCommandInput,
  type S3Client,
} from "@aws-sdk/client-s3";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { codeOf, s3ClientFor } from "../../../support/s3/s3-client.ts";

const KEY = { accessKeyId: "app", secretAccessKey: "secret-of-app" };
let node: StartedNode;
let client: S3Client;
beforeAll(async () => {
  const keys = `app:${KEY.secretAccessKey}:write,other:secret-of-other:read:other`;
  node = await startNode({ CASK_S3_API_PORT: "0", CASK_ACCESS_KEYS: keys });
  client = s3ClientFor(node.s3Url, { credentials: KEY });
});
afterAll(async () => {
  client.destroy();
  await node.stop();
});

let count = 0;
async function bucketWith(...names: string[]) {
  const Bucket = `bucket-${count++}`;
  await client.send(new CreateBucketCommand({ Bucket }));
  for (const Key of names) await put(Bucket, Key);
  return Bucket;
}
const put = (Bucket: string, Key: string, more: Partial<PutObjectCommandInput> = {}) =>
  client.send(new PutObjectCommand({ Bucket, Key, Body: "content", ...more }));

/** As the console does. The same setting was stored by PutBucketAcl up to 0.10. */
async function publish(bucket: string): Promise<void> {
  const headers = { authorization: `Bearer ${KEY.secretAccessKey}` };
  const body = new URLSearchParams({ public: "all", confirmed: "yes" });
  const url = `${node.url}/files/${bucket}/?settings=access`;
  expect((await fetch(url, { method: "POST", headers, body, redirect: "manual" })).status).toBe(303);
}

/** Without credentials, from both APIs: their answers must agree. */
async function readable(bucket: string, path: string, init: RequestInit = {}): Promise<boolean> {
  const answers = await Promise.all([
    fetch(`${node.s3Url}/${bucket}/${path}`, init),
    fetch(`${node.url}/files/${bucket}/${path}`, init),
  ]);
  const isOk = answers.map(({ ok }) => ok);
  expect(isOk[0]).toBe(isOk[1]);
  return isOk[0] as boolean;
}

it("lets everybody read a public object, until it is made private", async () => {
  const Bucket = await bucketWith("private.txt");
  await put(Bucket, "a.txt", { ACL: "public-read" });
  expect(await readable(Bucket, "a.txt")).toBe(true);
  expect(await readable(Bucket, "a.txt", { method: "HEAD" })).toBe(true);
  expect(await readable(Bucket, "a.txt", { headers: { authorization: "Bearer secret-of-other" } })).toBe(true);
  expect(await readable(Bucket, "private.txt")).toBe(false);
  const { Grants } = await client.send(new GetObjectAclCommand({ Bucket, Key: "a.txt" }));
  expect(Grants?.map(({ Permission }) => Permission)).toEqual(["FULL_CONTROL", "READ"]);
  await client.send(new PutObjectAclCommand({ Bucket, Key: "a.txt", ACL: "private" }));
  expect(await readable(Bucket, "a.txt")).toBe(false);
});

it("shows neither lists nor other operations of a public object", async () => {
  const Bucket = await bucketWith("a.txt");
  await publish(Bucket);
  expect(await readable(Bucket, "a.txt")).toBe(true);
  for (const path of ["", "?list-type=2", "a.txt?acl", "a.txt?tagging", "missing"]) {
    expect((await fetch(`${node.s3Url}/${Bucket}/${path}`)).status).toBe(403);
  }
  expect((await fetch(`${node.url}/files/${Bucket}/`)).status).toBe(401);
  for (const method of ["PUT", "DELETE"]) {
    expect((await fetch(`${node.s3Url}/${Bucket}/a.txt`, { method })).status).toBe(403);
    expect((await fetch(`${node.url}/files/${Bucket}/a.txt`, { method })).status).toBe(401);
  }
});

it("publishes nothing by a bucket's ACL, and reports the ACL back", async () => {
  const Bucket = await bucketWith("a.txt");
  await client.send(new PutBucketAclCommand({ Bucket, ACL: "public-read" }));
  await put(Bucket, "b.txt", { ACL: "private" });
  expect([await readable(Bucket, "a.txt"), await readable(Bucket, "b.txt")]).toEqual([false, false]);
  expect((await client.send(new GetBucketAclCommand({ Bucket }))).Grants).toHaveLength(2);
  expect(await codeOf(client.send(new GetBucketPolicyCommand({ Bucket })))).toBe("NoSuchBucketPolicy");
});

it("shows a bucket that is public as a whole as a policy, which a client can delete", async () => {
  const Bucket = await bucketWith("a.txt");
  await publish(Bucket);
  expect((await client.send(new GetBucketPolicyCommand({ Bucket }))).Policy).toContain(`arn:aws:s3:::${Bucket}/*`);
  await client.send(new DeleteBucketPolicyCommand({ Bucket }));
  expect(await readable(Bucket, "a.txt")).toBe(false);
});

it("keeps an object private that was made so in a public bucket", async () => {
  const Bucket = await bucketWith("a.txt", "b.txt");
  await publish(Bucket);
  await client.send(new PutObjectAclCommand({ Bucket, Key: "a.txt", ACL: "private" }));
  expect(await readable(Bucket, "a.txt")).toBe(false);
  expect(await readable(Bucket, "b.txt")).toBe(true);
});

it("keeps it private when it is replaced, unless the upload says otherwise", async () => {
  const Bucket = await bucketWith("a.txt");
  await publish(Bucket);
  await client.send(new PutObjectAclCommand({ Bucket, Key: "a.txt", ACL: "private" }));
  await put(Bucket, "a.txt", { ACL: "private" });
  expect(await readable(Bucket, "a.txt")).toBe(false);
  await put(Bucket, "a.txt", { ACL: "public-read" });
  expect(await readable(Bucket, "a.txt")).toBe(true);
});

it("runs no script of a public object whose type an unsigned link has chosen", async () => {
  const Bucket = await bucketWith();
  await put(Bucket, "a.txt", { ACL: "public-read", Body: "<script>" });
  expect(
    (await fetch(`${node.s3Url}/${Bucket}/a.txt?response-content-type=text/html`)).headers.get(
      "content-security-policy",
    ),
  ).toBe("sandbox");
});

it("makes no copy of a public object public", async () => {
  const Bucket = await bucketWith();
  await put(Bucket, "a.txt", { ACL: "public-read" });
  await client.send(new CopyObjectCommand({ Bucket, Key: "b.txt", CopySource: `${Bucket}/a.txt` }));
  expect(await readable(Bucket, "b.txt")).toBe(false);
});

const READ = { Effect: "Allow", Principal: "*", Action: "s3:GetObject" };
const policyOf = (...Statement: object[]) => JSON.stringify({ Version: "2012-10-17", Statement });

it("lets everybody read what a policy names, until the policy is deleted", async () => {
  const Bucket = await bucketWith("public/a.txt", "secret.txt");
  const Policy = policyOf({ ...READ, Principal: { AWS: ["*"] }, Resource: [`arn:aws:s3:::${Bucket}/public/*`] });
  await client.send(new PutBucketPolicyCommand({ Bucket, Policy }));
  expect((await client.send(new GetBucketPolicyCommand({ Bucket }))).Policy).toBe(Policy);
  expect(await readable(Bucket, "public/a.txt")).toBe(true);
  expect(await readable(Bucket, "secret.txt")).toBe(false);
  await client.send(new DeleteBucketPolicyCommand({ Bucket }));
  expect(await codeOf(client.send(new GetBucketPolicyCommand({ Bucket })))).toBe("NoSuchBucketPolicy");
  expect(await readable(Bucket, "public/a.txt")).toBe(false);
});

it.each([
  ["another effect", { ...READ, Effect: "Maybe" }],
  ["a single user", { ...READ, Principal: { AWS: "arn:aws:iam::1:user/a" } }],
  ["another action", { ...READ, Action: ["s3:GetObject", "s3:ListBucket"] }],
  ["a variable", { ...READ, Resource: "arn:aws:s3:::BUCKET/$" + "{aws:username}/*" }],
  ["a condition", { ...READ, Condition: { StringEquals: { "aws:SourceVpc": "vpc-1" } } }],
  ["another bucket", { ...READ, Resource: "arn:aws:s3:::other/*" }],
  ["an action that is not for everybody", { ...READ, Action: "s3:PutObjectAcl" }],
])("refuses a policy with %s by naming the statement", async (_what, statement) => {
  const Bucket = await bucketWith("a.txt");
  const all = { ...READ, Resource: `arn:aws:s3:::${Bucket}/*` };
  const Policy = policyOf(all, { Resource: all.Resource, ...statement, Sid: "second" }).replace("BUCKET", Bucket);
  const refused = client.send(new PutBucketPolicyCommand({ Bucket, Policy }));
  await expect(refused).rejects.toMatchObject({
    name: "MalformedPolicy",
    message: expect.stringContaining('"second"'),
  });
  expect(await readable(Bucket, "a.txt")).toBe(false);
});

it.each(["public-read-write", "authenticated-read"] as const)("refuses the ACL %s", async (ACL) => {
  const Bucket = await bucketWith("a.txt");
  expect(await codeOf(client.send(new PutObjectAclCommand({ Bucket, Key: "a.txt", ACL })))).toBe("NotImplemented");
  expect(await codeOf(client.send(new PutBucketAclCommand({ Bucket, ACL })))).toBe("NotImplemented");
  expect(await codeOf(put(Bucket, "b.txt", { ACL }))).toBe("NotImplemented");
});

it.each<[string, object]>([
  ["MissingSecurityHeader", {}],
  ["InvalidRequest", { ACL: "public-read", GrantRead: "somebody" }],
  ["InvalidArgument", { ACL: "public" }],
  ["UnexpectedContent", { ACL: "public-read", AccessControlPolicy: { Grants: [] } }],
  ["MalformedACLError", { AccessControlPolicy: { Grants: [{ Permission: "READ" }] } }],
])("answers an unclear ACL with %s", async (code, given) => {
  const Bucket = await bucketWith("a.txt");
  expect(await codeOf(client.send(new PutObjectAclCommand({ Bucket, Key: "a.txt", ...given })))).toBe(code);
  expect(await readable(Bucket, "a.txt")).toBe(false);
});

it("refuses a policy that makes only versions public", async () => {
  const Bucket = await bucketWith("a.txt");
  const Policy = policyOf({ ...READ, Action: "s3:GetObjectVersion", Resource: `arn:aws:s3:::${Bucket}/*` });
  expect(await codeOf(client.send(new PutBucketPolicyCommand({ Bucket, Policy })))).toBe("MalformedPolicy");
});

it.each([
  ["the bucket beside its files", [{ Resource: ["arn:aws:s3:::BUCKET", "arn:aws:s3:::BUCKET/*"] }]],
  ["a star behind the bucket", [{ Resource: "arn:aws:s3:::BUCKET*" }]],
  ["another partition", [{ Resource: "arn:aws-cn:s3:::BUCKET/**" }]],
  ["a user beside everybody", [{ Principal: { AWS: ["arn:aws:iam::1:root", "*"] } }]],
  ["no conditions", [{ Sid: "", Condition: {} }]],
  ["a statement for each action", [{ Action: "s3:GetObjectVersion" }, {}]],
])("makes objects public by a policy with %s", async (_what, statements) => {
  const Bucket = await bucketWith("a.txt");
  const whole = statements.map((each) => ({ ...READ, Resource: "arn:aws:s3:::BUCKET/*", ...each }));
  await client.send(new PutBucketPolicyCommand({ Bucket, Policy: policyOf(...whole).replaceAll("BUCKET", Bucket) }));
  expect(await readable(Bucket, "a.txt")).toBe(true);
});

import { createHmac } from "node:crypto";
import { CreateBucketCommand, GetObjectCommand, type S3Client } from "@aws-sdk/client-s3";
import { createPresignedPost, type PresignedPostOptions } from "@aws-sdk/s3-presigned-post";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { codeOf, s3ClientFor } from "../../support/s3/s3-client.ts";

const Bucket = "docs";
const credentials = { accessKeyId: "app", secretAccessKey: "secret-of-app" };
let node: StartedNode;
let client: S3Client;
beforeAll(async () => {
  node = await startNode({ CASK_S3_API_PORT: "0", CASK_ACCESS_KEYS: "app:secret-of-app:write" });
  client = s3ClientFor(node.s3Url, { credentials });
  await client.send(new CreateBucketCommand({ Bucket }));
});
afterAll(async () => {
  client.destroy();
  await node.stop();
});

interface Sent {
  readonly file?: string;
  readonly filename?: string;
  readonly type?: string;
  /** Fields that the policy does not mention. */
  readonly more?: Readonly<Record<string, string>>;
}

/** Sends the form that Amazon's library makes, as a page of another site would. */
async function post(
  options: Partial<PresignedPostOptions>,
  { file = "content", filename = "f.txt", type = "", more }: Sent = {},
) {
  const { url, fields } = await createPresignedPost(client, { Bucket, Key: "a.txt", ...options });
  return send(url, { ...fields, ...more }, new Blob([file], { type }), filename);
}

async function send(url: string, fields: Readonly<Record<string, string>>, file: Blob, filename = "f.txt") {
  const form = new FormData();
  for (const [name, value] of Object.entries(fields)) form.set(name, value);
  form.set("file", file, filename);
  const headers = { origin: "https://app.example.com" };
  const answer = await fetch(url, { method: "POST", body: form, headers, redirect: "manual" });
  const text = await answer.text();
  return { status: answer.status, headers: answer.headers, code: /<Code>(.*?)</.exec(text)?.[1], text };
}

const read = async (Key: string) => client.send(new GetObjectCommand({ Bucket, Key }));

// biome-ignore-start lint/suspicious/noTemplateCurlyInString: a placeholder of S3
it("stores an object from a form, with the headers, metadata and tags in its fields", async () => {
  const Fields = {
    "Content-Type": "text/x-test",
    "Cache-Control": "max-age=5",
    "x-amz-meta-owner": "Ann",
    acl: "public-read",
    tagging: "<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>",
  };
  const { status, headers } = await post({
    Key: "user/${filename}",
    Fields,
    Conditions: [["starts-with", "$key", "user/"]],
  });
  expect(status).toBe(204);
  expect(headers.get("location")).toBe(`${node.s3Url}/docs/user/f.txt`);
  const { Body, ...stored } = await read("user/f.txt");
  expect(await Body?.transformToString()).toBe("content");
  const expected = { ContentType: "text/x-test", CacheControl: "max-age=5", Metadata: { owner: "Ann" }, TagCount: 1 };
  expect(stored).toMatchObject(expected);
  expect((await fetch(`${node.s3Url}/docs/user/f.txt`)).status).toBe(200);
});

it("puts the filename into all fields", async () => {
  const more = { "x-amz-meta-was": "${filename}", "Content-Disposition": 'attachment; filename="${filename}"' };
  const Conditions = Object.keys(more).map(
    (name) => ["starts-with", `$${name}`, ""] as ["starts-with", string, string],
  );
  await post({ Key: "named", Conditions }, { more, filename: "$&.txt" });
  expect(await read("named")).toMatchObject({
    Metadata: { was: "$&.txt" },
    ContentDisposition: 'attachment; filename="$&.txt"',
  });
  expect((await post({ Key: "${filename}".repeat(5_000) }, { filename: "f".repeat(200) })).status).toBe(400);
});

// biome-ignore-end lint/suspicious/noTemplateCurlyInString: a placeholder of S3

it("keeps the type that the browser knows", async () => {
  await post({ Key: "typed" }, { type: "image/x-test" });
  expect((await read("typed")).ContentType).toBe("image/x-test");
});

it.each<Record<string, string>>([
  { "x-amz-meta-note": "two\r\nlines" },
  { "x-amz-meta-my note": "a" },
  { "Content-Disposition": "a\r\nb" },
])("refuses the field %j, with which the object could not be sent", async (Fields) => {
  expect(await post({ Key: "unsendable", Fields })).toMatchObject({ status: 400, code: "InvalidArgument" });
});

it("refuses such metadata in a URL, too", async () => {
  const request = { method: "PUT", body: "a", headers: { authorization: "Bearer secret-of-app" } };
  const answer = await fetch(`${node.s3Url}/docs/unsendable?x-amz-meta-note=two%0Alines`, request);
  expect(answer.status).toBe(400);
  expect(await answer.text()).toEqual(expect.stringContaining("not a valid header"));
});

it("answers as the form wishes", async () => {
  const created = await post({ Fields: { success_action_status: "201" } });
  expect(created.status).toBe(201);
  expect(/<Key>(.*)<\/Key>/.exec(created.text)?.[1]).toBe("a.txt");
  const redirected = await post({ Fields: { success_action_redirect: "https://app.example.com/done?id=1" } });
  expect(redirected.status).toBe(303);
  expect(redirected.headers.get("location")).toMatch(
    /^https:\/\/app\.example\.com\/done\?id=1&bucket=docs&key=a\.txt&etag=%22/,
  );
});

it.each<[string, string, Partial<PresignedPostOptions>, Sent]>([
  ["a larger file than the policy allows", "EntityTooLarge", { Conditions: [["content-length-range", 1, 3]] }, {}],
  ["a smaller file than the policy allows", "EntityTooSmall", { Conditions: [["content-length-range", 99, 100]] }, {}],
  ["another key than the policy allows", "AccessDenied", {}, { more: { key: "b.txt" } }],
  ["a field that the policy does not mention", "AccessDenied", {}, { more: { acl: "public-read" } }],
  [
    "a second type behind an allowed one",
    "AccessDenied",
    { Conditions: [["starts-with", "$Content-Type", "image/"]] },
    { more: { "Content-Type": "image/png, text/html" } },
  ],
  [
    "a size that only one of two ranges allows",
    "EntityTooLarge",
    {
      Conditions: [
        ["content-length-range", 1, 3],
        ["content-length-range", 1, 99],
      ],
    },
    {},
  ],
  ["an unknown checksum", "InvalidRequest", { Fields: { "x-amz-checksum-other": "AAAA" } }, {}],
  ["another algorithm", "InvalidArgument", {}, { more: { "X-Amz-Algorithm": "none" } }],
  ["an expired policy", "AccessDenied", { Expires: -10 }, {}],
  [
    "a policy that was changed",
    "SignatureDoesNotMatch",
    {},
    { more: { Policy: Buffer.from("{}").toString("base64") } },
  ],
  ["a field that cask would ignore", "NotImplemented", { Fields: { "x-amz-object-lock-event-hold": "ON" } }, {}],
])("refuses %s, and stores nothing", async (_what, code, options, sent) => {
  const Key = `refused-${code}`;
  expect((await post({ Key, ...options }, sent)).code).toBe(code);
  expect(await codeOf(read(Key))).toBe("NoSuchKey");
});

it("accepts the older signatures that boto3 makes", async () => {
  const expiration = new Date(Date.now() + 60_000).toISOString();
  const policy = Buffer.from(
    JSON.stringify({ expiration, conditions: [{ bucket: Bucket }, ["eq", "$key", "old.txt"]] }),
  ).toString("base64");
  const signature = createHmac("sha1", credentials.secretAccessKey).update(policy).digest("base64");
  const fields = { key: "old.txt", policy, AWSAccessKeyId: "app", signature };
  expect((await send(`${node.s3Url}/docs`, fields, new Blob(["old"]))).status).toBe(204);
  expect((await send(`${node.s3Url}/docs`, { ...fields, signature: "x" }, new Blob(["old"]))).code).toBe(
    "SignatureDoesNotMatch",
  );
});

it("refuses a policy that names no bucket", async () => {
  const policy = btoa(JSON.stringify({ expiration: "2999-01-01T00:00:00Z", conditions: [{ key: "a" }] }));
  const signature = createHmac("sha1", credentials.secretAccessKey).update(policy).digest("base64");
  const { text } = await send(
    `${node.s3Url}/docs`,
    { key: "a", policy, AWSAccessKeyId: "app", signature },
    new Blob([]),
  );
  expect(text).toContain("Extra input fields: bucket");
});

it("refuses a form without credentials", async () => {
  expect((await send(`${node.s3Url}/docs`, { key: "b.txt" }, new Blob(["x"]))).code).toBe("AccessDenied");
});

it("stores an object of several megabytes", async () => {
  const file = "0123456789abcdef".repeat(2 ** 18);
  expect((await post({ Key: "large" }, { file })).status).toBe(204);
  expect(await (await read("large")).Body?.transformToString()).toBe(file);
});

it.each([
  ["a", 400],
  ["ab", 200],
  ["abc", 400],
])("answers an object %j for a policy of two bytes with %i", async (file, status) => {
  const answer = await post(
    { Fields: { success_action_status: "200" }, Conditions: [["content-length-range", 2, 2]] },
    { file },
  );
  expect(answer.status).toBe(status);
});

it.each([
  ['"2099-01-01T00:00:00"', "", 204],
  ['"2099-01-01T00:00:00Z"', String.raw`,["starts-with","\$key","\\\$"]`, 403],
  ['"2099-01-01T00:00:00Z"', String.raw`,["starts-with","\$key","r"]`, 204],
  ['"Dec 2099"', "", 400],
  ['"2099-01-01T00:00:00Z"', ",{}", 400],
])("answers a policy that expires at %s, and has the condition %s, with %i", async (expiration, more, status) => {
  const text = `{"expiration":${expiration},"conditions":[{"bucket":"docs"},{"key":"raw"}${more}]}`;
  const policy = Buffer.from(text).toString("base64");
  const signature = createHmac("sha1", credentials.secretAccessKey).update(policy).digest("base64");
  const fields = { key: "raw", AWSAccessKeyId: "app", policy, signature };
  expect(await send(`${node.s3Url}/docs`, fields, new Blob(["x"]))).toMatchObject({ status });
});

test.each([
  ["scan.pdf", "", "application/pdf"],
  ["scan", "", "binary/octet-stream"],
  ["page.html", "Content-Type: text/plain\r\n", "text/plain"],
])("the file %s with the part header %j is served as %s", async (Key, header, type) => {
  const { url, fields } = await createPresignedPost(client, { Bucket, Key });
  const part = (name: string, value: string, more: string) =>
    `--cut\r\nContent-Disposition: form-data; name="${name}"\r\n${more}\r\n${value}\r\n`;
  const before = Object.entries(fields).map(([name, value]) => part(name, value, "Content-Type: text/plain\r\n"));
  const body = `${before.join("")}${part("file", "content", header)}--cut--\r\n`;
  await fetch(url, { method: "POST", body, headers: { "content-type": "multipart/form-data; boundary=cut" } });
  expect((await read(Key)).ContentType).toBe(type);
});

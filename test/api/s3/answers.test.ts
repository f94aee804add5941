import { createHash } from "node:crypto";
import {
  CompleteMultipartUploadCommand,
  CopyObjectCommand,
  CreateMultipartUploadCommand,
  DeleteBucketEncryptionCommand,
  GetObjectAttributesCommand,
  GetObjectCommand,
  ListBucketsCommand,
  PutObjectCommand,
  type S3Client,
  UploadPartCommand,
} from "@aws-sdk/client-s3";
import { Buckets } from "../../../src/model/buckets/buckets.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { s3ClientFor } from "../../support/s3/s3-client.ts";
import {
  dateOf,
  scopeOf,
  sendRaw,
  sendSigned,
  sha256,
  signerOf,
  type ToSend,
} from "../../support/s3/signed-request.ts";

const WRITER = { name: "writer", secret: "secret-of-writer" };
const PAGE = "https://app.example.org";
const Bucket = "docs";

let node: StartedNode;
let client: S3Client;
const send = (method: string, path: string, more: Partial<ToSend> = {}) =>
  sendSigned(node.s3Url, { method, path, ...more }, WRITER);

beforeAll(async () => {
  node = await startNode({
    buckets: [Bucket],
    CASK_ACCESS_KEYS: "writer:secret-of-writer:write",
    CASK_ALLOWED_HOSTS: "example.org,s3.example.org",
    CASK_S3_API_PATH: "/storage",
    CASK_ENCRYPTED_DISKS: "true",
  });
  client = s3ClientFor(node.s3Url);
  const rule = `<AllowedOrigin>${PAGE}</AllowedOrigin><AllowedMethod>GET</AllowedMethod>`;
  await send("PUT", "/docs?cors", { body: `<CORSConfiguration><CORSRule>${rule}</CORSRule></CORSConfiguration>` });
  await send("PUT", "/docs/a", { body: "a" });
});
afterAll(async () => {
  client.destroy();
  await node.stop();
});

function linkAt(ms: number): string {
  const date = dateOf(ms);
  const parameters = { Algorithm: "AWS4-HMAC-SHA256", Credential: `writer/${scopeOf(date)}`, Date: date };
  const all = Object.entries({ ...parameters, Expires: 60, SignedHeaders: "host", Signature: "0" });
  return `/docs/a?${all.map(([name, value]) => `X-Amz-${name}=${value}`).join("&")}`;
}

test.each([
  ["no credentials", () => "/docs/a", /Access Denied/],
  ["an old link", () => linkAt(Date.now() - 61_000), /<Message>Request has expired</],
  [
    "an old link of version 2",
    () => "/docs/a?AWSAccessKeyId=writer&Signature=0&Expires=9",
    /<Message>Request has expired</,
  ],
  ["a link of tomorrow", () => linkAt(Date.now() + 86_400_000), /<Message>Request is not valid yet</],
  ["a wrong signature", () => linkAt(Date.now()), /SignatureDoesNotMatch/],
  ["a long key", () => `/docs/${"k".repeat(2_000)}`, /KeyTooLongError/],
])("lets an allowed page read the refusal of %s", async (_what, path, text) => {
  const answer = await sendRaw(node.s3Url, { method: "GET", path: path(), headers: { origin: PAGE } });
  expect(answer).toMatchObject({ body: expect.stringMatching(text), headers: { "access-control-allow-origin": PAGE } });
});

test.each([
  ["s3.example.org", "/docs/a"],
  ["docs.s3.example.org", "/a"],
  ["docs.example.org", "/a"],
])("finds the bucket in %s%s", async (host, path) => {
  expect(await send("GET", path, { headers: { host } })).toMatchObject({ body: "a" });
});

test.each([
  [{ "x-forwarded-proto": "https, http" }, "/storage/docs/p", "https://s3.example.org/storage/docs/p"],
  [{ forwarded: 'for=10.0.0.1;proto="https"' }, "/docs/p", "https://s3.example.org/docs/p"],
  [{ "x-forwarded-proto": "javascript" }, "/docs/p", "http://s3.example.org/docs/p"],
])("names the address that a client behind a proxy uses: %j", async (proxy, path, location) => {
  const id = /<UploadId>(\w+)/.exec((await send("POST", `${path}?uploads`)).body)?.[1];
  const { etag } = (await send("PUT", `${path}?partNumber=1&uploadId=${id}`, { body: "p" })).headers;
  const body = `<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>${etag}</ETag></Part></CompleteMultipartUpload>`;
  const answer = await send("POST", `${path}?uploadId=${id}`, { body, headers: { host: "s3.example.org", ...proxy } });
  expect(answer.body).toContain(`<Location>${location}</Location>`);
});

describe("a signature", () => {
  /** Signs only these headers, and an empty body. */
  function signedFor(method: string, names: readonly string[], body = "") {
    const date = dateOf(Date.now());
    const all: Record<string, string> = { host: new URL(node.s3Url).host, "x-amz-date": date };
    const lines = names.map((name) => `${name}:${all[name]}`);
    const canonical = [method, "/docs/a", "", ...lines, "", names.join(";"), sha256("")].join("\n");
    const signature = signerOf(
      WRITER.secret,
      date,
    )(`AWS4-HMAC-SHA256\n${date}\n${scopeOf(date)}\n${sha256(canonical)}`);
    const authorization = `AWS4-HMAC-SHA256 Credential=writer/${scopeOf(date)}, SignedHeaders=${names.join(";")}, Signature=${signature}`;
    return sendRaw(node.s3Url, { method, path: "/docs/a", headers: { ...all, authorization }, body });
  }

  test("without the hash of a body is valid only without a body", async () => {
    expect(await signedFor("PUT", ["host", "x-amz-date"], "other")).toMatchObject({ code: "InvalidRequest" });
    expect(await signedFor("GET", ["host", "x-amz-date"])).toMatchObject({ body: "a" });
  });

  test("must include the host", async () => {
    expect(await signedFor("GET", ["x-amz-date"])).toMatchObject({ code: "AccessDenied" });
  });

  test("includes each value of a repeated parameter", async () => {
    const get = { method: "GET", path: "/docs/a?v=2&v=1" };
    expect(await sendSigned(node.s3Url, get, WRITER)).toMatchObject({ body: "a" });
    const change = ({ headers }: { headers: Readonly<Record<string, string>> }) => ({
      headers,
      path: "/docs/a?v=3&v=1",
    });
    expect(await sendSigned(node.s3Url, get, WRITER, { change })).toMatchObject({ code: "SignatureDoesNotMatch" });
  });

  test("includes the text of a policy", async () => {
    const Statement = { Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::docs/*" };
    const swapped = { body: JSON.stringify({ Statement }), headers: { "x-amz-content-sha256": sha256("{}") } };
    expect(await send("PUT", "/docs?policy", swapped)).toMatchObject({ code: "XAmzContentSHA256Mismatch" });
  });
});

test("confirms encryption in each step of an upload, and lets clients check each part", async () => {
  const target = { Bucket, Key: "parts" };
  const ServerSideEncryption = "AES256" as const;
  const begun = await client.send(new CreateMultipartUploadCommand({ ...target, ChecksumAlgorithm: "SHA256" }));
  const upload = { ...target, UploadId: begun.UploadId };
  const bodies = [Buffer.alloc(5 * 2 ** 20, 1), Buffer.from("last")];
  const sums = bodies.map((body) => createHash("sha256").update(body).digest("base64"));
  const sent = await Promise.all(
    bodies.map((Body, i) =>
      client.send(new UploadPartCommand({ ...upload, PartNumber: i + 1, Body, ChecksumSHA256: sums[i] })),
    ),
  );
  const Parts = sent.map(({ ETag }, i) => ({ PartNumber: i + 1, ETag, ChecksumSHA256: sums[i] }));
  const answers = [
    begun,
    ...sent,
    await client.send(new CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts } })),
    await client.send(new PutObjectCommand({ Bucket, Key: "b", Body: "b" })),
    await client.send(new CopyObjectCommand({ Bucket, Key: "b", CopySource: "docs/b", ServerSideEncryption })),
  ];
  expect(answers).toMatchObject(answers.map(() => ({ ServerSideEncryption })));
  await client.send(new DeleteBucketEncryptionCommand({ Bucket }));

  const checksumOf = async (which: object) => {
    const { Body, ChecksumSHA256 } = await client.send(new GetObjectCommand({ ...target, ...which }));
    await Body?.transformToByteArray(); // the SDK compares the checksum
    return ChecksumSHA256;
  };
  const wanted = [{ PartNumber: 1 }, { PartNumber: 2 }, { Range: "bytes=-4" }, { Range: "bytes=-3" }];
  expect(await Promise.all(wanted.map(checksumOf))).toEqual([...sums, sums[1], undefined]);
  const page = async (more: object) =>
    (await client.send(new GetObjectAttributesCommand({ ...target, ObjectAttributes: ["ObjectParts"], ...more })))
      .ObjectParts;
  expect(await page({ MaxParts: 1 })).toMatchObject({
    TotalPartsCount: 2,
    IsTruncated: true,
    NextPartNumberMarker: "1",
    Parts: [{ PartNumber: 1, Size: 5 * 2 ** 20, ChecksumSHA256: sums[0] }],
  });
  expect(await page({ PartNumberMarker: "1" })).toMatchObject({
    IsTruncated: false,
    Parts: [{ PartNumber: 2, Size: 4, ChecksumSHA256: sums[1] }],
  });
});

test("gives a bucket that an upload made the time of that upload, and says when an object expires", async () => {
  const headers = { authorization: `Bearer ${WRITER.secret}`, "x-cask-expires": "Thu, 01 Jan 2099 00:00:00 GMT" };
  const begunSeconds = Math.floor(Date.now() / 1_000);
  await fetch(`${node.url}/files/by-upload/a`, { method: "PUT", body: "a", headers });
  const { Buckets = [] } = await client.send(new ListBucketsCommand({ Prefix: "by-upload" }));
  const head = await send("HEAD", "/by-upload/a");
  // The bucket is made before the object, so a new second may begin between the two.
  const createdSeconds = Math.floor(Number(Buckets[0]?.CreationDate) / 1_000);
  expect(Buckets).toHaveLength(1);
  expect(createdSeconds).toBeGreaterThanOrEqual(begunSeconds);
  expect(createdSeconds).toBeLessThanOrEqual(Date.parse(String(head.headers["last-modified"])) / 1_000);
  expect(head.headers["x-amz-expiration"]).toBe(`expiry-date="${headers["x-cask-expires"]}", rule-id="expiration"`);
});

test("aborts the incomplete multipart uploads of a bucket with it", async () => {
  await send("PUT", "/again");
  const id = /<UploadId>(\w+)/.exec((await send("POST", "/again/a?uploads")).body)?.[1];
  expect((await send("DELETE", "/again")).status).toBe(204);
  await send("PUT", "/again");
  expect((await send("GET", "/again?uploads")).body).not.toContain("<Upload>");
  expect(await send("PUT", `/again/a?partNumber=1&uploadId=${id}`)).toMatchObject({ code: "NoSuchUpload" });
});

describe("health checks", () => {
  const statusOf = async (url: string, path: string) => (await sendRaw(url, { method: "GET", path })).status;

  test("need no credentials, and say whether the node serves", async () => {
    const alone = await startNode({ CASK_S3_API_PORT: "0", CASK_REPLICATION: "3" });
    const paths = ["/healthz", "/readyz", "/minio/health/live", "/minio/health/ready", "/minio/health/cluster"];
    const statuses = (url: string) => Promise.all(paths.map((path) => statusOf(url, path)));
    expect(await statuses(node.s3Url)).toEqual([200, 200, 200, 200, 200]);
    expect(await statuses(alone.s3Url)).toEqual([200, 200, 200, 200, 503]);
    expect(await statusOf(node.s3Url, "/storage/healthz")).toBe(200);
    expect(await statusOf(node.s3Url, "/minio/health/cluster?maintenance=true")).toBe(412);
    await alone.stop();
  });

  test("ignore parameters, except those of a signature", async () => {
    const paths = ["/healthz?_=123", "/readyz?verbose", "/minio/health/live?", "/minio/health/ready?a=1&b=2"];
    for (const path of paths) expect([path, await statusOf(node.s3Url, path)]).toEqual([path, 200]);
    expect(await statusOf(node.s3Url, "/minio/health/cluster?distributed=true&maintenance=true")).toBe(412);
    expect(await statusOf(node.s3Url, linkAt(Date.now()).replace("/docs/a", "/healthz"))).toBe(403);
    expect(await statusOf(node.s3Url, "/healthz?AWSAccessKeyId=writer&Signature=0&Expires=9")).toBe(403);
  });

  test("are answered while the metadata can't be read", async () => {
    const exists = jest.spyOn(Buckets.prototype, "exists").mockImplementation(() => {
      throw new Error("disk I/O error");
    });
    expect(await statusOf(node.s3Url, "/healthz").finally(() => exists.mockRestore())).toBe(200);
  });

  test("leave buckets and objects with the same names alone", async () => {
    expect((await send("HEAD", "/readyz")).status).toBe(404);
    const open = await startNode({ buckets: ["healthz", "minio"] });
    await sendRaw(open.s3Url, { method: "PUT", path: "/minio/health/live", body: "a file" });
    const textOf = async (path: string) => (await sendRaw(open.s3Url, { method: "GET", path })).body;
    expect(await Promise.all(["/healthz", "/minio/health/live", "/minio/health/ready"].map(textOf))).toEqual([
      expect.stringContaining("ListBucketResult"),
      "a file",
      "ok\n",
    ]);
    await open.stop();
  });
});

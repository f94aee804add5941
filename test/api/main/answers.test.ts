import { hash } from "node:crypto";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { hexOf, keyOfBytes } from "../../../src/core/key.ts";
import { BucketRequests } from "../../../src/model/buckets/bucket-requests.ts";
import { Replicator } from "../../../src/model/metadata/replication/replicator.ts";
import { MultipartUploads } from "../../../src/model/objects/multipart/multipart-uploads.ts";
import { Objects } from "../../../src/model/objects/objects.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { spyLog } from "../../support/fakes/stub.ts";
import { sendRaw } from "../../support/s3/signed-request.ts";

// Whole answers, as clients get them. After a change, check the result of `jest -u`.

const SECRET = "a secret for tests";
const NOW = "Fri, 02 Jan 2026 03:04:05 GMT";
const EARLIER = "Fri, 02 Jan 2026 03:04:04 GMT";
const log = spyLog();
let node: StartedNode;
let upload = "";

beforeAll(async () => {
  const clock = Object.assign(new SystemClock(), { wallMs: () => Date.parse(NOW) });
  const settings = {
    CASK_UUID: "node0",
    CASK_CLUSTER_SECRET: SECRET,
    CASK_ALLOWED_HOSTS: "app.example",
  };
  node = await startNode({ ...settings, buckets: ["docs", "list"] }, { clock, log });
  await send(node.s3Url, ["PUT /docs/source", "content", { "x-amz-tagging": "a=b" }]);
});
afterEach(() => jest.restoreAllMocks());
afterAll(() => node.stop());

type Request = string | [line: string, body: string, headers?: Record<string, string>];

/** UPLOAD stands for the upload that began last. */
async function send(url: string, request: Request) {
  const [line, body = "", headers = {}] = typeof request === "string" ? [request] : request;
  const [method, path] = line.replace("UPLOAD", upload).split(" ") as [string, string];
  const answer = await sendRaw(url, { method, path, body, headers: { host: "node", ...headers } });
  upload = /(?:<UploadId>|"upload":")(\w+)/.exec(answer.body)?.[1] ?? upload;
  return {
    ...answer,
    request: [line, ...Object.entries(headers).map((each) => each.join("="))].join(" ").slice(0, 160),
  };
}

async function conversation(url: string, requests: Request[]): Promise<string> {
  const lines: string[] = [];
  for (const each of requests) {
    const { request, status, headers, body } = await send(url, each);
    const ignored =
      status >= 400 ? /^(?!allow|retry-after|content-range)/ : /^(date|connection|x-amz-request-id|x-cask-store)$/;
    const shown = Object.entries(headers)
      .filter(([name]) => !ignored.test(name))
      .map((header) => header.join(": "));
    const text = body
      .replaceAll(/<\?xml.*\n|<Resource>.*<\/RequestId>| xmlns="[^"]*"/g, "")
      .replaceAll(upload || "UPLOAD", "UPLOAD");
    lines.push(`> ${request}\n${[status, ...shown.sort()].join(" | ")}\n${text}`.trim());
  }
  return lines.join("\n");
}

const tag = (name: string, ...content: (string | number)[]) => `<${name}>${content.join("")}</${name}>`;
const SOURCE = { "x-amz-copy-source": "docs/source" };
const CHECKSUM = { "x-amz-checksum-mode": "enabled" };
const ATTRIBUTES = { "x-amz-object-attributes": "ETag, Checksum,ObjectParts,StorageClass,ObjectSize" };
const part = (number: number, more = "") =>
  tag("Part", tag("PartNumber", number), tag("ETag", hash("md5", "part")), more);
const complete = (parts: string, headers = {}): Request => [
  "POST /docs/parts?uploadId=UPLOAD",
  tag("CompleteMultipartUpload", parts),
  headers,
];
const preflight = (origin: string, method: string, names = ""): Request => [
  "OPTIONS /list/a",
  "",
  { origin, "access-control-request-method": method, "access-control-request-headers": names },
];
const sized = (min: number, max: number) =>
  btoa(
    JSON.stringify({
      expiration: "2030-01-01",
      conditions: [{ bucket: "docs", key: "form" }, ["content-length-range", min, max]],
    }),
  );

function form(fields: Record<string, string>): Request {
  const parts = Object.entries({ key: "form", ...fields, file: "abc" }).map(
    ([name, value]) => `--b\r\nContent-Disposition: form-data; name="${name}"\r\n\r\n${value}\r\n`,
  );
  return ["POST /docs", `${parts.join("")}--b--\r\n`, { "content-type": "multipart/form-data; boundary=b" }];
}

test.each<[string, Request[]]>([
  [
    "objects",
    [
      [
        "PUT /docs/a.txt",
        "content",
        { "content-encoding": "gzip, aws-chunked,,br", "x-amz-meta-a": "b", "x-amz-sdk-checksum-algorithm": "CRC32" },
      ],
      ["GET /docs/a.txt?response-content-language=de", "", CHECKSUM],
      ["HEAD /docs/a.txt", "", { range: "bytes=2-4", ...CHECKSUM }],
      "GET /docs/a.txt?partNumber=1",
      ["GET /docs/a.txt?attributes", "", ATTRIBUTES],
      "GET /docs/a.txt?attributes",
      "GET /docs/a.txt?response-expires=%0A",
      ...[NOW, EARLIER, "Tue, 01 Jan 2030 00:00:00 GMT"].map(
        (time): Request => ["HEAD /docs/source", "", { "if-modified-since": time }],
      ),
      "PUT /docs/empty/",
      ["GET /docs/empty/", "", { range: "bytes=-1" }],
      "GET /docs/empty/?partNumber=1",
      ...[2_047, 2_048, 8_192].map((size): Request => ["PUT /docs/meta", "", { "x-amz-meta-a": "x".repeat(size) }]),
      `GET /docs/${"x".repeat(1_024)}`,
      `GET /docs/${"x".repeat(1_025)}`,
      "PUT /docs/b?x-amz-meta-a=%0A",
      ["PUT /docs/b", "b", { "content-md5": hash("md5", "", "base64") }],
      ["PUT /docs/b", "b", { "x-amz-content-sha256": hash("sha256", "") }],
      ["PUT /docs/b", "b", { "x-amz-checksum-crc32": "x" }],
      ["PUT /docs/b", "b", { "x-amz-trailer": "x" }],
      ["PUT /docs/b", "b", { "x-amz-checksum-crc32": "AAAAAA==", "x-amz-sdk-checksum-algorithm": "SHA1" }],
      ["PUT /docs/b", "b", { "if-match": "x" }],
      ["PUT /docs/b", "b", { "if-none-match": "x" }],
      ["DELETE /docs/a.txt", "", { "x-amz-if-match-last-modified-time": EARLIER }],
      ["DELETE /docs/a.txt", "", { "x-amz-if-match-size": "7" }],
    ],
  ],
  [
    "copies and their attributes",
    [
      ["PUT /docs/source", "", SOURCE],
      ["PUT /docs/copy", "", { "x-amz-copy-source": "docs/" }],
      ["PUT /docs/copy", "", { "x-amz-copy-source": "A/a" }],
      ["PUT /docs/copy", "", { "x-amz-copy-source": "docs/source?versionId=1" }],
      ["PUT /none/copy", "", SOURCE],
      [
        "PUT /docs/copy",
        "",
        { ...SOURCE, "x-amz-checksum-algorithm": "SHA1", "x-amz-website-redirect-location": "/a" },
      ],
      "HEAD /docs/copy",
      ["PUT /docs/second", "", { "x-amz-copy-source": "docs/copy", "x-amz-tagging-directive": "REPLACE" }],
      "HEAD /docs/second",
      ["PUT /docs/copy?acl", "x", { "x-amz-acl": "private" }],
      ["PUT /docs/copy?acl", "", { "x-amz-acl": "public-read" }],
      "GET /docs/copy?acl",
      "DELETE /docs/copy?tagging",
      "GET /docs/copy?tagging",
    ],
  ],
  [
    "buckets",
    [
      "PUT /",
      "POST /docs",
      "PATCH /docs/a",
      "PUT /A",
      "GET /docs?encryption",
      "GET /docs?object-lock",
      "GET /none?object-lock",
      "GET /?prefix=list",
      ["PUT /new", tag("CreateBucketConfiguration", "<Other/>")],
      "PUT /new",
      ["PUT /new?acl", "", { "x-amz-acl": "private" }],
      "GET /new?acl",
      "DELETE /new",
      ["POST /docs?delete", tag("Delete", "<Other/>")],
      ["POST /docs?delete", tag("Delete", tag("Quiet", "true"), tag("Object", tag("Key", "none")))],
      ["POST /docs?delete", "<Delete/>", { "x-amz-checksum-crc32": "AAAAAA==" }],
      ["POST /docs?delete", "<Delete><Object></Delete>"],
      ["PUT /docs?policy", '{"Statement":[{"Effect":"Deny"}]}'],
      ["PUT /docs?policy", '{"Statement":[{"Sid":"a"}]}'],
      ["PUT /docs?policy", "[]"],
    ],
  ],
  [
    "lists",
    [
      "PUT /list/a%20b",
      "PUT /list/c/d",
      ["PUT /list/e", "", { "x-amz-sdk-checksum-algorithm": "CRC32" }],
      ...[
        "max-keys=0",
        "max-keys=1&encoding-type=url",
        "marker=d&max-keys=2147483647",
        "max-keys=2147483648",
        "list-type=1",
        "list-type=2&delimiter=/&max-keys=2",
        "list-type=2&start-after=d&fetch-owner=true",
        "list-type=2&continuation-token=",
        "versions&prefix=c",
        "versions&version-id-marker=null",
      ].map((query) => `GET /list?${query}`),
      "POST /list/a/b/c?uploads",
      "GET /list?uploads",
      "GET /list?uploads&prefix=a/&delimiter=/",
      "GET /list?uploads&prefix=b",
      "GET /list?uploads&delimiter=a",
      ["DELETE /list/a/b/c?uploadId=UPLOAD", "", { "x-amz-if-match-initiated-time": NOW }],
    ],
  ],
  [
    "uploads in parts",
    [
      ["POST /docs/source?uploads", "", { "if-none-match": "*" }],
      ["POST /docs/parts?uploads", "", { "x-amz-checksum-algorithm": "CRC32", "x-amz-checksum-type": "FULL_OBJECT" }],
      ["PUT /docs/parts?uploadId=UPLOAD&partNumber=1", "part"],
      ["PUT /docs/parts?uploadId=UPLOAD&partNumber=2", "part"],
      "GET /docs/parts?uploadId=UPLOAD",
      complete(part(1) + part(2)),
      complete(part(3)),
      complete(tag("Part", tag("PartNumber", 1))),
      complete(part(1, tag("ChecksumCRC32", "AAAAAA=="))),
      complete(part(1, tag("ChecksumCRC32C", "AAAAAA=="))),
      complete(part(1, tag("ChecksumCRC32", "x"))),
      complete(part(1), { "x-amz-checksum-crc32": "AAAAAA==" }),
      complete(part(1)),
      complete(part(1)),
      "HEAD /docs/parts?partNumber=1",
      ["GET /docs/parts?attributes", "", ATTRIBUTES],
    ],
  ],
  [
    "pages of other sites",
    [
      [
        "PUT /list?cors",
        tag(
          "CORSConfiguration",
          tag(
            "CORSRule",
            tag("ID", "a"),
            tag("AllowedOrigin", "http://a*a"),
            tag("AllowedMethod", "GET"),
            tag("AllowedMethod", "PUT"),
            tag("AllowedHeader", "x-*"),
            tag("ExposeHeader", "b"),
            tag("MaxAgeSeconds", 5),
          ),
          tag("CORSRule", tag("AllowedOrigin", "*"), tag("AllowedMethod", "HEAD")),
        ),
      ],
      "GET /list?cors",
      preflight("http://aa", "PUT", "X-a, x-b"),
      preflight("http://aa", "GET", "x-a"),
      preflight("http://a", "PUT"),
      preflight("http://a", "HEAD"),
      preflight("http://aa", "PATCH"),
      preflight("", "GET"),
      "OPTIONS /none",
    ],
  ],
  [
    "forms",
    [
      form({ key: "" }),
      form({ key: "x".repeat(1_025) }),
      form({ success_action_status: "200" }),
      form({ success_action_status: "201" }),
      form({ redirect: "http://app.example/" }),
      form({ "x-amz-object-lock-event-hold": "1" }),
      form({ policy: sized(3, 3) }),
      form({ policy: sized(0, 2) }),
      form({ policy: sized(4, 5) }),
      form({ policy: sized(3, 3), a: "1", b: "2" }),
    ],
  ],
])("the S3 API answers requests about %s", async (_what, requests) => {
  expect(await conversation(node.s3Url, requests)).toMatchSnapshot();
});

const KEY = keyOfBytes(Buffer.from("blob"));
const REPLICA = keyOfBytes(Buffer.from("replica"));
const OPERATOR = { "x-cask-cluster-secret": SECRET };
const JSON_TYPE = { "content-type": "application/json" };

test.each<[string, Request[]]>([
  [
    "files",
    [
      ["PUT /files/own/a", "abc", { "x-cask-expires": "60", "x-cask-meta-a": "b", "content-language": "de" }],
      "GET /files/own/a",
      ["GET /files/own/a", "", { range: "bytes=3-" }],
      ["PUT /files/own/b", "", { "x-cask-expires": "0" }],
      ...[8_191, 8_192].map((size): Request => ["PUT /files/own/b/c", "", { "x-cask-meta-a": "x".repeat(size) }]),
      ...[
        "limit=1",
        "limit=0",
        "limit=1001",
        "limit=1000&delimiter=/&after=a",
        "share=b/c&for=365d",
        "share=a&for=366d",
        "share=a&for=0s",
        "share=a&other",
        "archive&prefix=a",
        "archive&prefix=a/",
        "archive&other",
      ].map((query) => `GET /files/own/?${query}`),
      "HEAD /files/own/?archive&prefix=b/",
      ...['selection={"files":[1]}', 'selection={"other":1}', "other=1"].map(
        (body): Request => ["POST /files/own/?archive", body],
      ),
      "GET /files//a",
      "GET /files/A/",
      "POST /files/own/",
      "POST /files/own/?other",
      "POST /files/own/?delete",
      "PUT /files/own/",
      "POST /files/own/a",
      ["PUT /files/own/", '{"ttl":600}', JSON_TYPE],
      ["PUT /files/own/", '{"quota_bytes":900}', JSON_TYPE],
      ["PUT /files/own/", '{"quota_bytes":800,"max_bytes":700}', JSON_TYPE],
      "DELETE /files/own/a",
      "DELETE /files/own/a",
      ["POST /files/own/a?undelete", "", { "if-match": "x" }],
      "POST /files/own/a?undelete",
      ["GET /files/?bucket=own", "", { accept: "text/html" }],
    ],
  ],
  [
    "uploads in parts",
    [
      ["POST /files/docs/source?uploads", "", { "if-none-match": "*" }],
      "POST /files/docs/p.bin?uploads",
      ["PUT /files/docs/p.bin?upload=UPLOAD&part=1", "blob"],
      "PUT /files/docs/q?upload=UPLOAD&part=1",
      "PATCH /files/docs/p.bin?upload=UPLOAD",
      "DELETE /files/docs/p.bin?upload=UPLOAD&part=1",
      ["DELETE /files/docs/p.bin?upload=UPLOAD", "", { "if-match": "x" }],
      ["POST /files/docs/q?upload=UPLOAD", '{"parts":["a"]}'],
      ...[{ parts: [] }, { parts: [1] }, { other: 1 }, { parts: [hexOf(KEY)] }].map(
        (body): Request => ["POST /files/docs/p.bin?upload=UPLOAD", JSON.stringify(body)],
      ),
      "GET /files/docs/p.bin",
      "POST /files/docs/p.bin?uploads",
      "DELETE /files/docs/p.bin?upload=UPLOAD",
    ],
  ],
  [
    "build caches",
    [
      "GET /cache/v8/artifacts/status",
      "POST /cache/v8/artifacts/events",
      "OPTIONS /cache/a",
      "POST /cache/a",
      ["PUT /cache/v8/artifacts/a", "a", { "x-artifact-tag": "t", "content-encoding": "br" }],
      "GET /cache/v8/artifacts/a",
      ...[["a", "b"], [1], Array(1_001).fill("a")].map(
        (hashes): Request => ["POST /cache/v8/artifacts", JSON.stringify({ hashes })],
      ),
      "PUT /cache/v1/cache/a",
      "PUT /cache/v1/cache/a",
      "PROPFIND /cache/nx/a",
      ...["nx/", "nx/a", "nx/b"].map((name): Request => [`PROPFIND /cache/${name}`, "", { depth: "0" }]),
      "DELETE /cache/nx/a",
      ...["sha1", "sha384", "sha512"].map((name): Request => [`PUT /cache/cas/${hash(name, "a")}`, "b"]),
    ],
  ],
  [
    "blobs and replicas",
    [
      [`PUT /file/${KEY}/`, "blob"],
      ["POST /", "blob", { "x-content-sha1": KEY }],
      [`GET /file/${KEY}/`, "", { range: "bytes=1-2", origin: "http://app.example" }],
      ["OPTIONS /", "", { origin: "http://app.example" }],
      [`HEAD /local/${REPLICA}/`, "", OPERATOR],
      [`PUT /local/${REPLICA}/`, "replica", OPERATOR],
      [`PUT /local/${REPLICA}/?again`, "replica", OPERATOR],
      ["POST /local/", "replica", OPERATOR],
      [`GET /local/${REPLICA}/?part`, "", { ...OPERATOR, range: "bytes=1-2" }],
    ],
  ],
  [
    "the node",
    [
      "GET /healthz",
      "GET /favicon.ico",
      `GET /${"x".repeat(120)}`,
      "GET /file/%zz/",
      "GET /drain/",
      ["DELETE /files/", "", OPERATOR],
      ["POST /drain/", ' {"cancel":true}', { ...OPERATOR, "content-type": "application/x-www-form-urlencoded" }],
      ["POST /backup-state/", '{"id":"a","state":"failed"}', OPERATOR],
      ...[
        "GET /backup/",
        "POST /backup/",
        `GET /backup/${KEY}/`,
        "GET /files-found/",
        "GET /keys/",
        "POST /placement/",
      ],
    ],
  ],
])("the HTTP API answers requests about %s", async (_what, requests) => {
  expect(await conversation(node.url, requests)).toMatchSnapshot();
});

const STEPS = {
  setAttributes: [Objects.prototype, "setAttributes"],
  remove: [Objects.prototype, "putDeleteMarker"],
  setBucket: [BucketRequests.prototype, "set"],
  removeBucket: [BucketRequests.prototype, "remove"],
  write: [Replicator.prototype, "write"],
  read: [Replicator.prototype, "read"],
} as const;

test.each<[keyof typeof STEPS, "url" | "s3Url", Request]>([
  ["setAttributes", "s3Url", ["PUT /docs/source?acl", "", { "x-amz-acl": "public-read" }]],
  ["setAttributes", "s3Url", "DELETE /docs/source?tagging"],
  ["setAttributes", "s3Url", ["PUT /docs/source?tagging", tag("Tagging", tag("TagSet"))]],
  ["setBucket", "s3Url", "PUT /other"],
  ["setBucket", "s3Url", ["PUT /docs?acl", "", { "x-amz-acl": "private" }]],
  ["setBucket", "url", ["POST /files/", "bucket=other"]],
  ["setBucket", "url", ["PUT /files/docs/", "{}", JSON_TYPE]],
  ["removeBucket", "s3Url", "DELETE /empty"],
  ["removeBucket", "url", "POST /files/empty/?delete"],
  ["remove", "s3Url", "DELETE /docs/source"],
  ["remove", "url", "DELETE /cache/a"],
  ["write", "s3Url", "PUT /docs"],
  ["write", "url", ["POST /files/", "bucket=docs"]],
  ["read", "url", ["PUT /files/docs/source", "", { "if-unmodified-since": EARLIER }]],
  ["read", "s3Url", "GET /"],
  ["read", "url", ["POST /files/", "bucket=other"]],
])("if %s fails, the client at %s and the log learn why: %j", async (step, api, request) => {
  await send(node.s3Url, "PUT /empty");
  log.warn.mockClear();
  jest
    .spyOn(STEPS[step][0] as Objects, STEPS[step][1] as "remove")
    .mockRejectedValue(new CaskError("TOO_FEW_COPIES", "too few"));
  expect(await send(node[api], request)).toMatchObject({
    status: 503,
    headers: { "retry-after": "2" },
    body: expect.stringContaining("too few"),
  });
  expect(log.warn).toHaveBeenCalledWith(expect.anything(), "clients get 503: too few");
});

test("an abort of an upload that fails is not acknowledged", async () => {
  await send(node.s3Url, "POST /docs/x?uploads");
  jest.spyOn(MultipartUploads.prototype, "abort").mockRejectedValue(new CaskError("NO_SPACE", "full"));
  expect((await send(node.s3Url, "DELETE /docs/x?uploadId=UPLOAD")).status).toBe(507);
  expect((await send(node.url, "DELETE /files/docs/x?upload=UPLOAD")).status).toBe(507);
});

import { hash } from "node:crypto";
import { CaskError } from "../../../../src/core/errors.ts";
import { BucketRequests } from "../../../../src/model/buckets/bucket-requests.ts";
import { Freshness } from "../../../../src/model/metadata/replication/freshness.ts";
import { Settling } from "../../../../src/model/metadata/replication/settling.ts";
import { MultipartUploads } from "../../../../src/model/objects/multipart/multipart-uploads.ts";
import { Objects } from "../../../../src/model/objects/objects.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { sendRaw } from "../../../support/s3/signed-request.ts";

let node: StartedNode;
function send(request: string, body = "", headers = {}) {
  const [method, path] = request.split(" ") as [string, string];
  return sendRaw(node.s3Url, { method, path, body, headers });
}
const tag = (name: string, ...content: (string | number)[]) => `<${name}>${content.join("")}</${name}>`;
const textsIn = ({ body }: { body: string }, name: string) =>
  [...body.matchAll(new RegExp(`<${name}>(.*?)</`, "g"))].map((match) => match[1]);
const begin = async (path: string, headers = {}) =>
  textsIn(await send(`POST ${path}?uploads`, "", headers), "UploadId")[0];

beforeAll(async () => {
  node = await startNode({ buckets: ["docs", "list-a", "list-b"], CASK_ENCRYPTED_DISKS: "true" });
  await send("PUT /docs/a", "content");
});
afterEach(() => jest.restoreAllMocks());
afterAll(() => node.stop());

const rule = (days: number, status = "Enabled", more = "") =>
  tag("Rule", tag("Status", status), tag("Expiration", tag("Days", days)), more);
const lifecycle = (...rules: string[]) => tag("LifecycleConfiguration", ...rules);
const cors = (...elements: string[]) => tag("CORSConfiguration", tag("CORSRule", ...elements));
const pair = (key: string | number, value = "") => tag("Tag", tag("Key", key), tag("Value", value));
const tags = (...pairs: string[]) => tag("Tagging", tag("TagSet", ...pairs));
const manyTags = (count: number) => tags(...Array.from({ length: count }, (_, i) => pair(i)));
const policy = (more = {}) =>
  JSON.stringify({
    Statement: {
      Effect: "Allow",
      Principal: { AWS: "*" },
      Action: "s3:GetObject",
      Resource: "arn:aws:s3:::docs/*",
      ...more,
    },
  });
const ORIGIN = tag("AllowedOrigin", "*");
const METHOD = tag("AllowedMethod", "GET");

describe.each([
  ["lifecycle", lifecycle(rule(1)), 200],
  ["cors", cors(ORIGIN, METHOD), 200],
  ["policy", policy(), 204],
  ["tagging", tags(pair("a")), 200],
])("?%s", (name, body, stored) => {
  test("is stored, returned and deleted", async () => {
    const statuses = [(await send(`PUT /docs?${name}`, body)).status];
    for (const method of ["GET", "DELETE", "GET"]) statuses.push((await send(`${method} /docs?${name}`)).status);
    expect(statuses).toEqual([stored, 200, 204, 404]);
  });

  test("is not acknowledged if too few nodes have the change", async () => {
    jest.spyOn(BucketRequests.prototype, "set").mockRejectedValue(new CaskError("TOO_FEW_COPIES", ""));
    expect((await send(`PUT /docs?${name}`, body)).status).toBe(503);
    expect((await send(`DELETE /docs?${name}`)).status).toBe(503);
  });
});

test.each([
  ...["lifecycle", "cors", "policy", "tagging"].flatMap((name) =>
    ["GET", "PUT", "DELETE"].map((method) => `${method} /none?${name}`),
  ),
  ...["acl", "encryption"].flatMap((name) => [`GET /none?${name}`, `PUT /none?${name}`]),
  ...[
    "GET /none",
    "GET /none?uploads",
    "GET /none?versions",
    "GET /none?location",
    "POST /none?delete",
    "DELETE /none",
  ],
  ...["PUT /none/a", "DELETE /none/a", "POST /none/a?uploads", "GET /none/a?uploadId=1"],
])("%s needs the bucket, and does not call it missing while nodes are silent", async (request) => {
  expect(await send(request)).toMatchObject({ status: 404, code: "NoSuchBucket" });
  jest.spyOn(Freshness.prototype, "isCurrent", "get").mockReturnValue(false);
  jest.spyOn(Freshness.prototype, "readBarrier").mockResolvedValue(["x", "y"]);
  expect(await send(request)).toMatchObject({ status: 503, body: expect.stringContaining("x, y") });
});

test.each([
  ["PUT /docs?lifecycle", 400, [lifecycle(), lifecycle(rule(1, "Perhaps")), lifecycle(rule(0)), lifecycle(rule(1.5))]],
  [
    "PUT /docs?lifecycle",
    501,
    [
      lifecycle(rule(1), "<Other/>"),
      ...["<Other/>", tag("Filter", "<Other/>")].map((more) => lifecycle(rule(1, "Enabled", more))),
    ],
  ],
  [
    "PUT /docs?cors",
    400,
    [
      tag("CORSConfiguration"),
      cors(ORIGIN),
      cors(METHOD),
      cors(ORIGIN, tag("AllowedMethod", "PATCH")),
      cors(METHOD, tag("AllowedOrigin", "<a/>")),
    ],
  ],
  ["PUT /docs?policy", 400, ["{", "[]", "null", "{}", '{"Statement":1}']],
  [
    "PUT /docs?policy",
    400,
    ['{"Other":1}', policy({ Other: 1 }), policy({ Principal: { AWS: ["b", "a"] } }), policy({ Principal: "a" })],
  ],
  ["PUT /docs?tagging", 200, [tags(), manyTags(50), tags(pair("k".repeat(128), "v".repeat(256)))]],
  [
    "PUT /docs?tagging",
    400,
    [
      tag("Tagging"),
      manyTags(51),
      tags(pair("")),
      tags(pair("k".repeat(129))),
      tags(pair("k", "v".repeat(257))),
      tags(tag("Tag", tag("Key", "k"))),
    ],
  ],
  ["PUT /docs/a?tagging", 200, [manyTags(10)]],
  ["PUT /docs/a?tagging", 400, [manyTags(11)]],
  ["PUT /docs?encryption", 400, [tag("ServerSideEncryptionConfiguration")]],
  ["PUT /docs?acl", 400, [""]],
  ["POST /docs?delete", 400, [tag("Size", 1), tag("Key", "<a/>")].map((each) => tag("Delete", tag("Object", each)))],
  ["PUT /docs", 409, [""]],
  ["DELETE /docs", 409, [""]],
  ["GET /?max-buckets=10000", 200, [""]],
  ["GET /?max-buckets=10001", 400, [""]],
])("%s answers %i to some bodies", async (request, status, bodies) => {
  for (const body of bodies) expect([body, (await send(request, body)).status]).toEqual([body, status]);
});

test("object lock for a bucket that is deleted during the request gets 404, not a complaint about versioning", async () => {
  await send("PUT /going", "", { "x-amz-bucket-object-lock-enabled": "true" });
  const { set } = BucketRequests.prototype;
  jest.spyOn(BucketRequests.prototype, "set").mockImplementationOnce(async function (this: BucketRequests, ...args) {
    await this.remove("going");
    return set.apply(this, args);
  });
  const configuration = tag("ObjectLockConfiguration", tag("ObjectLockEnabled", "Enabled"));
  expect(await send("PUT /going?object-lock", configuration)).toMatchObject({ status: 404, code: "NoSuchBucket" });
});

test("a new bucket may have tags", async () => {
  const { headers } = await send("PUT /new", tag("CreateBucketConfiguration", tag("Tags", pair("k"))));
  expect(headers).toMatchObject({ location: "/new", "x-amz-bucket-arn": "arn:aws:s3:::new" });
  expect(textsIn(await send("GET /new?tagging"), "Key")).toEqual(["k"]);
  expect((await send("HEAD /new")).headers["x-amz-bucket-region"]).toBe("us-east-1");
});

test("lists buckets in pages", async () => {
  const page = async (more: string) =>
    textsIn(await send(`GET /?prefix=list&max-buckets=1${more}`), "(?:Name|Prefix|ContinuationToken)");
  expect(await page("")).toEqual(["list-a", "list", "list-a"]);
  expect(await page("&continuation-token=list-a")).toEqual(["list-b", "list"]);
});

test("lists the uploads of one object key in pages", async () => {
  const ids = [await begin("/list-a/a%20b"), await begin("/list-a/a%20b")];
  const page = async (more: string) =>
    textsIn(await send(`GET /list-a?uploads&max-uploads=1&${more}`), "(?:IsTruncated|Key|UploadId)");
  expect(await page("encoding-type=url")).toEqual(["true", "a%20b", ids[0]]);
  expect(await page(`key-marker=a%20b&upload-id-marker=${ids[0]}`)).toEqual(["false", "a b", ids[1]]);
  expect(await page("key-marker=a%20b")).toEqual(["false"]);
});

test("an upload belongs to one object key, and lists its copied parts in pages", async () => {
  const id = await begin("/docs/b", { "x-amz-checksum-algorithm": "CRC32" });
  for (const path of ["/docs/c", "/list-a/b"])
    expect(await send(`GET ${path}?uploadId=${id}`)).toMatchObject({ status: 404, code: "NoSuchUpload" });
  for (const [number, range] of [
    [1, "3-3"],
    [10_000, "2-6"],
  ]) {
    const copied = await send(`PUT /docs/b?uploadId=${id}&partNumber=${number}`, "", {
      "x-amz-copy-source": "docs/a",
      "x-amz-copy-source-range": `bytes=${range}`,
    });
    expect(textsIn(copied, "ChecksumCRC32")).toHaveLength(1);
  }
  const page = async (after: number) =>
    textsIn(
      await send(`GET /docs/b?uploadId=${id}&max-parts=1&part-number-marker=${after}`),
      "(?:NextPartNumberMarker|IsTruncated|Size)",
    ).join();
  expect(await page(0)).toBe("1,true,1");
  expect(await page(1)).toBe("10000,false,5");
  expect(await page(10_000)).toBe("0,false");
  expect((await send(`DELETE /docs/b?uploadId=${id}`)).status).toBe(204);
});

test("the console creates a bucket, saves its settings, and deletes it", async () => {
  const post = async (path: string, form = "") =>
    (await fetch(node.url + path, { method: "POST", body: new URLSearchParams(form), redirect: "manual" })).headers.get(
      "location",
    );
  expect(await post("/files/", "bucket=made&other=1")).toBeNull();
  expect(await post("/files/", "bucket=made")).toBe("/files/made/");
  expect((await send("HEAD /made")).status).toBe(200);
  expect(await post("/files/made/?settings=other")).toBeNull();
  await post("/files/made/?settings=expiry", "ttl=25&ttl_unit=hours");
  expect(textsIn(await send("GET /made?lifecycle"), "Days")).toEqual(["2"]);
  expect(await post("/files/made/?delete")).toBe("/files/");
  expect((await send("HEAD /made")).status).toBe(404);
});

test.each([
  ["PUT /list-b?cors", tag("CORSConfiguration", tag("CORSRule", ORIGIN, METHOD).repeat(100)), ""],
  ["PUT /docs?cors", tag("CORSConfiguration", tag("CORSRule", ORIGIN, METHOD).repeat(101)), "MalformedXML"],
  ["PUT /docs?cors", cors(ORIGIN), "MalformedXML"],
  ["PUT /docs?cors", cors(ORIGIN, METHOD, "<Other/>"), "NotImplemented"],
  ["PUT /docs?policy", "{}".padEnd(20_480), "MalformedPolicy"],
  ["PUT /docs?policy", "{}".padEnd(20_481), "EntityTooLarge"],
  ["PUT /docs?tagging", "<!".padEnd(2 ** 21), "MalformedXML"],
  ["PUT /docs?tagging", tags(tag("Tag", "<Other/>")), "NotImplemented"],
  ["PUT /docs?acl", tag("AccessControlPolicy", "<Other/>"), "NotImplemented"],
  ["PUT /docs?acl", "", "MissingSecurityHeader"],
  ["PUT /docs?lifecycle", lifecycle(rule(1).replace("</Days>", "</Days><Other/>")), "NotImplemented"],
  ["PUT /docs?lifecycle", lifecycle(rule(1, "Enabled", tag("Expiration", tag("Days", 2)))), "MalformedXML"],
  ["PUT /other", "x", "MalformedXML"],
])("%s checks the size and the elements of its body (%#)", async (request, body, code) => {
  expect((await send(request, body)).code).toBe(code);
});

test("a page of parts has at most 1,000 entries, and uploads of a prefix are one entry", async () => {
  const id = await begin("/list-b/f/2");
  for (const name of ["g", "f/1", "e"]) await begin(`/list-b/${name}`);
  expect(textsIn(await send(`GET /list-b/f/2?uploadId=${id}&max-parts=1001`), "MaxParts")).toEqual(["1000"]);
  const page = async (query: string) =>
    textsIn(await send(`GET /list-b?uploads&${query}`), "(?:NextKeyMarker|Key|Prefix)").join();
  expect(await page("delimiter=/&max-uploads=2")).toBe("f/,,e,f/");
  expect(await page("delimiter=/&key-marker=f/")).toBe(",g");
  expect(await page("upload-id-marker=x")).toBe(",e,f/1,f/2,g");
  expect(textsIn(await send("GET /list-b?max-keys=1001"), "MaxKeys")).toEqual(["1000"]);
});

test("a repeated change of an object succeeds only when enough nodes have the first one", async () => {
  const PRIVATE = { "x-amz-acl": "private" };
  await send("PUT /docs/same", "a");
  await send("PUT /docs/same?acl", "", PRIVATE);
  jest.spyOn(Settling.prototype, "settle").mockRejectedValue(new CaskError("TOO_FEW_COPIES", "too few"));
  expect((await send("PUT /docs/same?acl", "", PRIVATE)).status).toBe(503);
  expect((await send("DELETE /docs/same?tagging")).status).toBe(503);
});

test("an upload that another node has completed meanwhile succeeds, but only under its own object key", async () => {
  const version = { bucket: "docs", name: "done", details: { etag: "e-1" } };
  const finished = jest
    .spyOn(MultipartUploads.prototype, "finished")
    .mockResolvedValueOnce(null)
    .mockResolvedValue(version as never);
  const body = tag("CompleteMultipartUpload", tag("Part", tag("PartNumber", 1), tag("ETag", "e")));
  const complete = async (path: string, headers = {}) =>
    (await send(`POST ${path}?uploadId=${"0".repeat(32)}`, body, headers)).status;
  expect(await complete("/docs/done", { "if-match": "e" })).toBe(200);
  expect(await complete("/docs/other")).toBe(404);
  expect(await complete("/list-a/done")).toBe(404);
  expect(finished.mock.calls.map(([, isConditional]) => isConditional)).toEqual([
    true,
    true,
    false,
    false,
    false,
    false,
  ]);
});

test("a composite checksum needs no number of parts, and a copy gets the checksum of its content", async () => {
  const id = await begin("/docs/summed", { "x-amz-checksum-algorithm": "SHA1" });
  const sum = hash("sha1", "part", "buffer");
  await send(`PUT /docs/summed?uploadId=${id}&partNumber=1`, "part", { "x-amz-sdk-checksum-algorithm": "SHA1" });
  const body = tag(
    "CompleteMultipartUpload",
    tag("Part", tag("PartNumber", 1), tag("ETag", hash("md5", "part")), tag("ChecksumSHA1", sum.toString("base64"))),
  );
  const complete = async (more: string) =>
    (
      await send(`POST /docs/summed?uploadId=${id}`, body, {
        "x-amz-checksum-sha1": hash("sha1", sum, "base64") + more,
      })
    ).code;
  expect(await complete("-2")).toBe("BadDigest");
  expect(await complete("")).toBe("");
  expect(textsIn(await send("PUT /docs/copy", "", { "x-amz-copy-source": "docs/summed" }), "Checksum\\w+")).toEqual([
    sum.toString("base64"),
    "FULL_OBJECT",
  ]);
});

test("a client that leaves cancels the storing of its object or part", async () => {
  const steps = [jest.spyOn(Objects.prototype, "put"), jest.spyOn(MultipartUploads.prototype, "putPart")];
  await send("PUT /docs/left", "a");
  await send(`PUT /docs/left?uploadId=${await begin("/docs/left")}&partNumber=1`, "a");
  expect(steps.map(({ mock }) => mock.calls[0]?.at(-1))).toEqual(Array(2).fill(expect.any(AbortSignal)));
});

import { createHash } from "node:crypto";
import { s3Handler } from "../../../src/api/s3/handler.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { Objects } from "../../../src/model/objects/objects.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { FakeResponse } from "../../support/fakes/fake-response.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";
import { sendRaw, type ToSend } from "../../support/s3/signed-request.ts";

let node: StartedNode;
let uploadId = "";
const send = (method: string, path: string, more: Partial<ToSend> = {}) =>
  sendRaw(node.s3Url, { method, path: path.replace("UPLOAD", uploadId), ...more });

beforeAll(async () => {
  node = await startNode({ CASK_S3_API_PORT: "0" });
  await send("PUT", "/docs");
  await send("PUT", "/docs/a", { body: "content" });
  const headers = { "x-amz-checksum-algorithm": "SHA256" };
  uploadId = /<UploadId>(\w+)/.exec((await send("POST", "/docs/x?uploads", { headers })).body)?.[1] ?? "";
});
afterAll(() => node.stop());

const MD5_OF_NOTHING = "1B2M2Y8AsgTpgAmY7PhCfg==";
const SHA256 = "x-amz-content-sha256";
const SIGNED_CHUNKS = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD";
const PARTS = (...numbers: readonly (number | string)[]) =>
  `<CompleteMultipartUpload>${numbers.map((number) => `<Part><PartNumber>${number}</PartNumber><ETag>x</ETag></Part>`).join("")}</CompleteMultipartUpload>`;

/** Clients decide by the status whether they repeat a request. */
test.each<[number, string, string, ToSend["headers"]?, string?]>([
  [400, "InvalidArgument", "GET /?max-buckets=0"],
  [400, "InvalidArgument", "GET /docs?max-keys=-1"],
  [400, "InvalidArgument", "GET /docs?encoding-type=base64"],
  [400, "InvalidURI", "GET /docs?prefix=%zz"],
  [400, "InvalidArgument", "GET /docs?uploads&key-marker=a&upload-id-marker=wrong"],
  [400, "InvalidArgument", "GET /docs/a?partNumber=0"],
  [400, "InvalidRequest", "GET /docs/a?partNumber=1", { range: "bytes=0-1" }],
  [416, "InvalidPartNumber", "GET /docs/a?partNumber=2"],
  [404, "NoSuchVersion", `GET /docs/a?versionId=${"1".repeat(32)}`],
  [400, "InvalidArgument", "GET /docs/a?versionId=1"],
  [405, "MethodNotAllowed", "POST /docs/a"],
  [400, "InvalidRequest", "GET /docs?acl&uploadId=1"],
  [404, "NoSuchBucketPolicy", "GET /docs?policy"],
  [404, "NoSuchBucket", "GET /none?policy"],
  [404, "NoSuchBucket", "GET /none?versioning"],
  [404, "NoSuchKey", "GET /docs/none?acl"],
  [404, "NoSuchKey", "PUT /docs/none?acl"],
  [404, "NoSuchBucket", "DELETE /none?lifecycle"],
  [404, "NoSuchBucket", "PUT /docs/b", { "x-amz-copy-source": "/none/a" }],
  [400, "BadRequest", "OPTIONS /docs/a"],
  [400, "BadDigest", "POST /docs?delete", { "content-md5": MD5_OF_NOTHING }, "<Delete/>"],
  [400, "InvalidDigest", "POST /docs?delete", { "content-md5": "x" }, "<Delete/>"],
  [400, "InvalidRequest", "POST /docs?delete", { [SHA256]: SIGNED_CHUNKS }, "<Delete/>"],
  [400, "XAmzContentSHA256Mismatch", "POST /docs?delete", { [SHA256]: "0".repeat(64) }, "<Delete/>"],
  [400, "InvalidDigest", "PUT /docs/b", { "content-md5": "x" }, "b"],
  [400, "InvalidArgument", "PUT /docs/b", { [SHA256]: "x" }, "b"],
  [501, "NotImplemented", "PUT /docs/b", { [SHA256]: "STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD" }, "b"],
  [411, "MissingContentLength", "PUT /docs/b", { [SHA256]: SIGNED_CHUNKS }, "b"],
  [400, "InvalidRequest", "PUT /docs/b", { "x-amz-checksum-crc32": "AAAAAA==", "x-amz-trailer": "x" }, "b"],
  [400, "InvalidRequest", "PUT /docs/b", { "x-amz-checksum-crc32": "AAAAAA==", "x-amz-checksum-sha1": "x" }, "b"],
  [400, "InvalidRequest", "PUT /docs/b", { "x-amz-sdk-checksum-algorithm": "CRC99" }, "b"],
  [400, "InvalidRedirectLocation", "PUT /docs/b", { "x-amz-website-redirect-location": "x" }, "b"],
  [400, "InvalidArgument", "PUT /docs/b?partNumber=1", {}, "b"],
  [400, "InvalidArgument", "GET /docs/a", { "x-amz-copy-source": "/docs/a" }],
  [400, "InvalidArgument", "PUT /docs/b", { "x-amz-copy-source": "/docs/a", "x-amz-metadata-directive": "x" }],
  [
    412,
    "PreconditionFailed",
    "PUT /docs/b",
    { "x-amz-copy-source": "/docs/a", "x-amz-copy-source-if-none-match": "*" },
  ],
  [400, "InvalidRequest", "POST /docs/y?uploads", { "x-amz-checksum-type": "COMPOSITE" }],
  [400, "InvalidRequest", "POST /docs/y?uploads", { "x-amz-checksum-type": "x", "x-amz-checksum-algorithm": "SHA1" }],
  [400, "InvalidArgument", "PUT /docs/x?partNumber=0&uploadId=UPLOAD", {}, "x"],
  [
    400,
    "InvalidArgument",
    "PUT /docs/x?partNumber=1&uploadId=UPLOAD",
    { "x-amz-copy-source": "/docs/a", "x-amz-copy-source-range": "bytes=0-7" },
  ],
  [405, "MethodNotAllowed", "PUT /docs/x?uploadId=UPLOAD", {}, "x"],
  [400, "InvalidRequest", "PUT /docs/x?partNumber=1&uploadId=UPLOAD", {}, "x"],
  [
    412,
    "PreconditionFailed",
    "DELETE /docs/x?uploadId=UPLOAD",
    { "x-amz-if-match-initiated-time": new Date(0).toUTCString() },
  ],
  [400, "MalformedXML", "POST /docs/x?uploadId=UPLOAD", {}, PARTS()],
  [400, "InvalidArgument", "POST /docs/x?uploadId=UPLOAD", {}, PARTS(0)],
  [400, "InvalidPartOrder", "POST /docs/x?uploadId=UPLOAD", {}, PARTS(1, 1)],
  [400, "InvalidRequest", "POST /docs/x?uploadId=UPLOAD", { "x-amz-checksum-type": "FULL_OBJECT" }, PARTS(1)],
  [400, "InvalidRequest", "POST /docs/x?uploadId=UPLOAD", { "x-amz-checksum-sha256": "x" }, PARTS(1)],
  [400, "InvalidPart", "POST /docs/x?uploadId=UPLOAD", {}, PARTS(1)],
])("answers %i %s to %s %j", async (status, code, request, headers = {}, body = "") => {
  const [method, path] = request.split(" ") as [string, string];
  expect(await send(method, path, { headers, body })).toMatchObject({ status, code });
});

test("rejects the end of an upload whose parts are not those that the client sent", async () => {
  const sha256 = createHash("sha256").update("part").digest("base64");
  const { headers } = await send("PUT", "/docs/x?partNumber=1&uploadId=UPLOAD", {
    headers: { "x-amz-checksum-sha256": sha256 },
    body: "part",
  });
  const end = (checksums: string, more = {}) => {
    const part = `<Part><PartNumber>1</PartNumber><ETag>${headers["etag"]}</ETag>${checksums}</Part>`;
    const body = `<CompleteMultipartUpload>${part}</CompleteMultipartUpload>`;
    return send("POST", "/docs/x?uploadId=UPLOAD", { headers: more, body });
  };
  const right = `<ChecksumSHA256>${sha256}</ChecksumSHA256>`;
  expect(await end("")).toMatchObject({ status: 400, code: "InvalidRequest" });
  expect(await end(`${right}<ChecksumSHA1>x</ChecksumSHA1>`)).toMatchObject({ status: 400, code: "InvalidArgument" });
  expect(await end(right, { "x-amz-mp-object-size": "5" })).toMatchObject({ status: 400, code: "InvalidRequest" });
  expect(await end(right, { "x-amz-mp-object-size": "4" })).toMatchObject({ status: 200 });
});

test("a URL may have what headers say, except the checksum of an unknown body", async () => {
  await send("PUT", "/docs/url?x-amz-meta-owner=Ann&x-amz-checksum-crc32=AAAAAA%3D%3D", { body: "b" });
  expect((await send("HEAD", "/docs/url")).headers["x-amz-meta-owner"]).toBe("Ann");
});

test("an unexpected error is logged, and its text is not sent", async () => {
  const log = silentLogger();
  const logged = jest.spyOn(log, "error");
  const broken = await startNode({ CASK_S3_API_PORT: "0" }, { log });
  const find = jest.spyOn(Objects.prototype, "find").mockRejectedValue(new Error("a bug"));
  const answer = await sendRaw(broken.s3Url, { method: "GET", path: "/docs/a?x=secret" });
  expect(answer).toMatchObject({ status: 500, code: "InternalError" });
  expect(answer.body).not.toContain("a bug");
  expect(logged).toHaveBeenCalledWith({ err: expect.any(Error) }, expect.stringContaining("GET /docs/a: unexpected"));
  find.mockRestore();
  await broken.stop();
});

test("reports the bucket region", async () => {
  const { status, headers } = await send("HEAD", "/docs");
  expect(status).toBe(200);
  expect(headers["x-amz-bucket-region"]).toBe("us-east-1");
});

test("objects no longer expire after the lifecycle of their bucket was deleted", async () => {
  const days = "<Rule><Status>Enabled</Status><Filter/><Expiration><Days>2</Days></Expiration></Rule>";
  await send("PUT", "/docs?lifecycle", { body: `<LifecycleConfiguration>${days}</LifecycleConfiguration>` });
  expect((await send("GET", "/docs?lifecycle")).body).toContain("<Days>2</Days>");
  expect((await send("DELETE", "/docs?lifecycle")).status).toBe(204);
  expect(await send("GET", "/docs?lifecycle")).toMatchObject({ status: 404, code: "NoSuchLifecycleConfiguration" });
});

test("an ACL gives the client all permissions", async () => {
  for (const path of ["/docs?acl", "/docs/a?acl"]) {
    const { status, body } = await send("GET", path);
    expect(status).toBe(200);
    expect(body).toEqual(expect.stringContaining("<Permission>FULL_CONTROL</Permission>"));
  }
  const body = (await send("GET", "/docs/a?acl")).body;
  expect((await send("PUT", "/docs/a?acl", { body })).status).toBe(200);
  expect((await send("PUT", "/docs/a?acl", { body: "<AccessControlPolicy/>" })).code).toBe("MalformedXML");
  expect((await send("GET", "/docs/a?tagging")).body).toContain("<TagSet></TagSet>");
});

test("headers have at most 8 KiB, and each request is numbered, counted and logged", async () => {
  const log = spyLog();
  const begin = jest.fn();
  const handler = s3Handler(
    stub({
      log,
      clock: new ManualClock(),
      random: { hex: (bytes: number) => "ab".repeat(bytes) },
      foreground: { begin },
      metrics: { requests: { observe: jest.fn() } },
    }),
  );
  const answer = async (size: number, headersSent = false) => {
    const res = Object.assign(new FakeResponse(), { headersSent });
    handler(stub({ url: "/?%zz", rawHeaders: ["a", "x".repeat(size - 1)], complete: true }), stub(res));
    await settle();
    return res;
  };
  expect((await answer(8_192)).body).toMatch(/InvalidURI.*<RequestId>abababab00000000</);
  expect((await answer(8_193)).body).toMatch(/RequestHeaderSectionTooLarge.*<RequestId>abababab00000001</);
  expect(await answer(1, true)).toMatchObject({ body: "", destroyed: true });
  expect(begin.mock.calls.length).toBe(3);
  expect(log.debug.mock.calls.length).toBe(3);
});

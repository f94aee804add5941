import { createHash } from "node:crypto";
import { connect } from "node:net";
import { text as textOf } from "node:stream/consumers";
import { silentLogger } from "../../../src/core/log.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { stub } from "../../support/fakes/stub.ts";
import { sendRaw, type ToSend } from "../../support/s3/signed-request.ts";

let node: StartedNode;
let etag = "";
const send = (method: string, path: string, more: Partial<ToSend> = {}) =>
  sendRaw(node.s3Url, { method, path, ...more });
const text = async (path: string) => (await send("GET", path)).body;

beforeAll(async () => {
  node = await startNode({ CASK_S3_API_PORT: "0" });
  await send("PUT", "/docs");
});
afterAll(() => node.stop());
beforeEach(async () => {
  etag = String((await send("PUT", "/docs/a", { body: "old" })).headers["etag"]);
});

describe("a list of deletions", () => {
  const deleteA = (element: string, headers = {}) =>
    send("POST", "/docs?delete", { headers, body: `<Delete><Object><Key>a</Key>${element}</Object></Delete>` });
  const modified = (ms: number) => `<LastModifiedTime>${new Date(ms).toUTCString()}</LastModifiedTime>`;

  test.each([
    ["another ETag", "<ETag>other</ETag>", "PreconditionFailed"],
    ["an empty ETag", "<ETag></ETag>", "PreconditionFailed"],
    ["another size", "<Size>4</Size>", "PreconditionFailed"],
    ["another time", modified(0), "PreconditionFailed"],
    ["an unknown version", "<VersionId>3sL4kqtJlcpXroDTDmJ</VersionId>", "InvalidArgument"],
    ["an unknown element", "<Owner>me</Owner>", "NotImplemented"],
  ])("keeps an object that has %s", async (_what, element, code) => {
    expect(await deleteA(element)).toMatchObject({ code });
    expect(await text("/docs/a")).toBe("old");
  });

  test("deletes an object that is as the client expects", async () => {
    const time = Date.parse(String((await send("HEAD", "/docs/a")).headers["last-modified"]));
    const { body } = await deleteA(`<ETag>${etag}</ETag><Size>3</Size>${modified(time)}<VersionId>null</VersionId>`);
    expect(body).toContain("<Deleted><Key>a</Key><VersionId>null</VersionId></Deleted>");
    expect(await text("/docs/a")).toContain("NoSuchKey");
  });

  test("has up to 1,000 objects", async () => {
    const others = (count: number) => Array.from({ length: count }, (_, i) => `<Object><Key>${i}</Key></Object>`);
    const deleteWith = (count: number) => deleteA(`</Object>${others(count).join("")}<Object><Key>last</Key>`);
    expect((await deleteWith(999)).body).toContain("MalformedXML");
    expect(await text("/docs/a")).toBe("old");
    const { body } = await deleteWith(998);
    expect(body).toContain("<Deleted><Key>last</Key></Deleted>");
    expect(body.match(/<Deleted>/g)).toHaveLength(1_000);
    expect(await text("/docs/a")).toContain("NoSuchKey");
  });

  test.each(["crc32", "sha256", "crc64nvme"])("is refused if it was damaged (%s)", async (algorithm) => {
    expect(await deleteA("", { [`x-amz-checksum-${algorithm}`]: "AAAAAA==" })).toMatchObject({ code: "BadDigest" });
    expect(await text("/docs/a")).toBe("old");
  });
});

test.each<[string, string, ToSend["headers"]]>([
  ["PUT", "/docs/a?renameObject", {}],
  ["PUT", "/docs/a", { "x-amz-rename-source": "/docs/b" }],
  ["PUT", "/docs/a?append", {}],
  ["PUT", "/docs/a", { "x-amz-write-offset-bytes": "3" }],
  ["PUT", "/docs/a", { "x-amz-if-match-size": "1" }],
  ["PUT", "/docs/a", { "x-amz-object-lock-event-hold": "ON" }],
  ["PUT", "/docs/a", { "x-amz-copy-source-range": "bytes=0-1", "x-amz-copy-source": "/docs/a" }],
  ["GET", "/docs/a", { "x-amz-server-side-encryption-context": "a" }],
  ["PUT", "/docs/a?versionId=1", {}],
  ["PUT", "/docs/a?restore=1", {}],
  ["DELETE", "/docs/a?acl", {}],
  ["DELETE", "/docs/a?operationOfTomorrow", {}],
  ["PUT", "/docs/a", { "content-range": "bytes 0-1/3" }],
  ["PUT", "/docs/a?x-id=RenameObject", {}],
  ["DELETE", "/docs/a?annotation", {}],
  ["DELETE", "/docs?metadataTable", {}],
  ["GET", "/docs?session", {}],
])("refuses %s %s %j by name", async (method, path, headers = {}) => {
  const answer = await send(method, path, { headers });
  expect(answer).toMatchObject({ status: 501, code: "NotImplemented" });
  expect(answer.body).toContain(Object.keys(headers)[0] ?? /(\w+)$/.exec(path.replace("=1", ""))?.[1]);
  expect(await text("/docs/a")).toBe("old");
});

test.each<[string, string, ToSend["headers"], number]>([
  ["GET", "/docs/a", { "x-amz-api-version": "2006-03-01", "x-amz-acl": "private" }, 200],
  ["GET", "/docs/a?1421925028", {}, 200],
  ["GET", "/docs/a?download&id=7", {}, 200],
  ["GET", "/docs?list-type=2&metadata=true&events=a&events=b", {}, 200],
  ["GET", "/docs?location&max-keys=1&withUpdatedAt=true", {}, 200],
  ["PUT", "/docs/a?Cache-Control=no-cache&Content-Type=&_=1&12345", { "x-amz-of-tomorrow": "1" }, 200],
  ["DELETE", "/docs/none?reason=old", { "x-amz-api-version": "2006-03-01", "x-amz-acl": "private" }, 204],
])("ignores in %s %s %j what S3 does not define for it", async (method, path, headers, status) => {
  expect(await send(method, path, { headers: { ...headers } })).toMatchObject({ status });
});

test("takes a copy without a key for no other operation", async () => {
  const answer = await send("PUT", "/target/", { headers: { "x-amz-copy-source": "/docs/a" } });
  expect(answer.status).toBe(400);
  expect((await send("HEAD", "/target")).status).toBe(404);
});

test("logs each refused name once", async () => {
  const log = { ...silentLogger(), info: jest.fn(), debug: jest.fn(), warn: jest.fn() };
  const other = await startNode({ buckets: ["docs"] }, { log: stub({ ...log, child: () => log }) });
  for (const path of ["/docs/a?torrent", "/docs/b?torrent", "/docs/a?retention"]) {
    await sendRaw(other.s3Url, { method: "HEAD", path });
  }
  await other.stop();
  expect(log.warn.mock.calls.map(([, text]) => text).filter((text) => text.includes("S3"))).toEqual([
    "refused a request to the S3 API: cask does not support ?torrent in HEAD /bucket/key",
    "refused a request to the S3 API: cask does not support ?retention in HEAD /bucket/key",
  ]);
});

test("accepts hints, and parameters that get around caches", async () => {
  const headers = { "x-amz-acl": "private", "x-amz-storage-class": "STANDARD_IA", "x-amz-request-payer": "requester" };
  expect((await send("PUT", "/docs/b?x-id=PutObject", { headers, body: "b" })).status).toBe(200);
  expect(await text("/docs/b?v=2&x-source=mail")).toBe("b");
});

test.each([
  "<NoncurrentVersionTransition><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionTransition>",
  "<Prefix></Prefix><Expiration><Days>1</Days></Expiration><Transition><Days>1</Days></Transition>",
])("refuses a lifecycle rule with a transition: %s", async (rule) => {
  const body = `<LifecycleConfiguration><Rule><Status>Enabled</Status>${rule}</Rule></LifecycleConfiguration>`;
  expect(await send("PUT", "/docs?lifecycle", { body })).toMatchObject({ code: "NotImplemented" });
  expect(await send("GET", "/docs?lifecycle")).toMatchObject({ code: "NoSuchLifecycleConfiguration" });
});

test("a part of an object does not replace it", async () => {
  const sha1 = createHash("sha1").update("new").digest("hex");
  for (const path of ["/files/docs/a", "/cache/a", `/file/sha1:${sha1}`, "/"]) {
    const headers = { "content-range": "bytes 1-3/4" };
    const method = path === "/" ? "POST" : "PUT";
    expect(await sendRaw(node.url, { method, path, headers, body: "new" })).toMatchObject({ status: 400 });
  }
  expect(await text("/docs/a")).toBe("old");
});

test("a page of versions names the key and the version after which the next begins", async () => {
  await send("PUT", "/docs/b", { body: "b" });
  const { body } = await send("GET", "/docs?versions&max-keys=1");
  expect(body).toContain("<NextKeyMarker>a</NextKeyMarker><NextVersionIdMarker>null</NextVersionIdMarker>");
  expect(await text("/docs?versions&key-marker=a&version-id-marker=null")).toContain("<Key>b</Key>");
  expect(await text("/docs?versions&key-marker=a&version-id-marker=other")).toContain("InvalidArgument");
});

test("answers a client that sends all of a refused form before it reads", async () => {
  const policy = Buffer.from('{"expiration":"2000-01-01T00:00:00Z","conditions":[]}').toString("base64");
  const part = (name: string, content: string) =>
    `--b\r\nContent-Disposition: form-data; name="${name}"\r\n\r\n${content}\r\n`;
  const file = '--b\r\nContent-Disposition: form-data; name="file"; filename="f"\r\n\r\n';
  const fields = part("key", "form.txt") + part("policy", policy) + file;
  const body = Buffer.concat([Buffer.from(fields), Buffer.alloc(20_000_000), Buffer.from("\r\n--b--\r\n")]);
  const { port, hostname } = new URL(node.s3Url);
  const socket = connect(Number(port), hostname);
  const type = "Content-Type: multipart/form-data; boundary=b";
  socket.write(`POST /docs HTTP/1.1\r\nHost: ${hostname}\r\n${type}\r\nContent-Length: ${body.length}\r\n\r\n`);
  await new Promise<void>((resolve, reject) => {
    socket.write(body, (error) => (error ? reject(error) : resolve()));
  });
  expect(await textOf(socket)).toContain("Policy expired");
});

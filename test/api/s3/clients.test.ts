import { createHash } from "node:crypto";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import {
  dateOf,
  scopeOf,
  sendRaw,
  sendSigned,
  sha256,
  signerOf,
  type ToSend,
} from "../../support/s3/signed-request.ts";

/** What programs send, and S3 accepts. */

const KEY = { name: "writer", secret: "secret-of-writer" };

let node: StartedNode;
const send = (method: string, path: string, more: Partial<ToSend> = {}) =>
  sendSigned(node.s3Url, { method, path, ...more }, KEY);
const elements = (body: string, name: string) =>
  [...body.matchAll(new RegExp(`<${name}>(.*?)</${name}>`, "gs"))].map(([, text]) => text);

beforeAll(async () => {
  node = await startNode({ CASK_S3_API_PORT: "0", CASK_ACCESS_KEYS: "writer:secret-of-writer:write" });
  await send("PUT", "/docs");
  await send("PUT", "/docs/a%20b%2B%C3%BC/c", { headers: { "x-amz-meta-a": "1" }, body: "source" });
});
afterAll(() => node.stop());

test.each(["docs/a%20b%2B%C3%BC/c", "/docs%2Fa%20b%2B%C3%BC%2Fc", "%2Fdocs%2Fa%20b%2B%C3%BC%2Fc?versionId=null"])(
  "copies from %s",
  async (source) => {
    expect((await send("PUT", "/docs/copy", { headers: { "x-amz-copy-source": source } })).status).toBe(200);
    expect((await send("GET", "/docs/copy")).body).toBe("source");
  },
);

test.each(["docs/plus%2Bkey", "docs/plus+key", "docs/space+key"])("copies from %s", async (source) => {
  await send("PUT", "/docs/plus%2Bkey", { body: "docs/plus" });
  await send("PUT", "/docs/space%20key", { body: "docs/space" });
  await send("PUT", "/docs/copy-of-plus", { headers: { "x-amz-copy-source": source } });
  expect((await send("GET", "/docs/copy-of-plus")).body).toBe(source.split(/%2B|\+/)[0]);
});

test("an empty source does not make an upload of a copy", async () => {
  await send("PUT", "/docs/kept", { body: "kept" });
  expect((await send("PUT", "/docs/kept", { headers: { "x-amz-copy-source": "" } })).status).toBe(400);
  expect((await send("GET", "/docs/kept")).body).toBe("kept");
});

test("a copy to itself may change the storage class, and keeps the metadata", async () => {
  const path = "/docs/a%20b%2B%C3%BC/c";
  const source = { "x-amz-copy-source": path };
  expect(await send("PUT", path, { headers: source })).toMatchObject({ code: "InvalidRequest" });
  const headers = { ...source, "x-amz-storage-class": "STANDARD_IA" };
  expect((await send("PUT", path, { headers })).status).toBe(200);
  expect((await send("HEAD", path)).headers["x-amz-meta-a"]).toBe("1");
});

test.each([
  ["gzip,aws-chunked", "gzip"],
  ["aws-chunked, gzip", "gzip"],
  ["aws-chunked", undefined],
  ["gzip, br", "gzip, br"],
])("keeps of the encoding %s only what describes the object", async (sent, kept) => {
  await send("PUT", "/docs/encoded", { headers: { "content-encoding": sent }, body: "x" });
  expect((await send("HEAD", "/docs/encoded")).headers["content-encoding"]).toBe(kept);
});

test("dates have whole seconds, and are the same everywhere", async () => {
  const copied = await send("PUT", "/docs/dated", { headers: { "x-amz-copy-source": "docs/a%20b%2B%C3%BC/c" } });
  const listed = await send("GET", "/docs?prefix=dated");
  const ms = Date.parse(String((await send("HEAD", "/docs/dated")).headers["last-modified"]));
  for (const { body } of [copied, listed]) expect(elements(body, "LastModified")).toEqual([new Date(ms).toISOString()]);
});

test("a list that continues within a prefix does not show the prefix again", async () => {
  for (const key of ["f/a/1", "f/a/2", "f/b"]) {
    await send("PUT", `/docs/${key}`, { body: "x" });
    await send("POST", `/docs/${key}?uploads`);
  }
  for (const query of ["marker=f%2Fa%2F1", "list-type=2&start-after=f%2Fa%2F1", "uploads&key-marker=f%2Fa%2F1"]) {
    const { body } = await send("GET", `/docs?delimiter=%2F&prefix=f%2F&${query}`);
    expect([elements(body, "Key"), elements(body, "CommonPrefixes")]).toEqual([["f/b"], []]);
  }
});

test("keys may have line ends and tabs", async () => {
  await send("PUT", "/docs/w%0D%0A%09", { body: "x" });
  expect(elements((await send("GET", "/docs?prefix=w")).body, "Key")).toEqual(["w&#13;&#10;&#9;"]);
  expect(await send("PUT", "/docs/w%1B", { body: "x" })).toMatchObject({ status: 400 });
});

test("a request signed without x-amz-date has its time in Date", async () => {
  const date = new Date().toUTCString();
  const time = dateOf(Date.now());
  const canonical = `GET\n/docs/copy\n\ndate:${date}\nhost:${new URL(node.s3Url).host}\n\ndate;host\n${sha256("")}`;
  const signature = signerOf(
    KEY.secret,
    time,
  )(`AWS4-HMAC-SHA256\n${dateOf(Date.parse(date))}\n${scopeOf(time)}\n${sha256(canonical)}`);
  const authorization = `AWS4-HMAC-SHA256 Credential=writer/${scopeOf(time)}, SignedHeaders=date;host, Signature=${signature}`;
  const answer = await sendRaw(node.s3Url, { method: "GET", path: "/docs/copy", headers: { date, authorization } });
  expect(answer.status).toBe(200);
});

test("empty fields of an SDK are not set", async () => {
  const names = ["tagging", "acl", "storage-class", "checksum-crc32", "expected-bucket-owner", "security-token"];
  const headers = Object.fromEntries(names.map((name) => [`x-amz-${name}`, ""]));
  expect((await send("PUT", "/docs/empty", { headers: { ...headers, "if-none-match": "" }, body: "x" })).status).toBe(
    200,
  );
});

test("a presigned URL may name the download in any language, but not add headers", async () => {
  const get = (text: string) => send("GET", `/docs/copy?response-content-disposition=${encodeURIComponent(text)}`);
  const { headers } = await get("attachment; filename=2015–2016.md");
  const sent = Buffer.from(String(headers["content-disposition"]), "latin1").toString();
  expect(sent).toBe("attachment; filename=2015–2016.md");
  expect(await get("a\r\nset-cookie: b")).toMatchObject({ status: 400, code: "InvalidArgument" });
});

test("a copy of a multipart object has the checksum of its content", async () => {
  const sum = createHash("sha256").update("part").digest("base64");
  const begun = await send("POST", "/docs/parts?uploads", { headers: { "x-amz-checksum-algorithm": "SHA256" } });
  const [id] = elements(begun.body, "UploadId");
  const part = { headers: { "x-amz-checksum-sha256": sum }, body: "part" };
  const { headers } = await send("PUT", `/docs/parts?partNumber=1&uploadId=${id}`, part);
  const listed = `<PartNumber>1</PartNumber><ETag>${headers["etag"]}</ETag><ChecksumSHA256>${sum}</ChecksumSHA256>`;
  const body = `<CompleteMultipartUpload><Part>${listed}</Part></CompleteMultipartUpload>`;
  // The checksum in this request is that of the object, not of its body.
  const wrong = { "x-amz-checksum-sha256": createHash("sha256").update(body).digest("base64") };
  expect((await send("POST", `/docs/parts?uploadId=${id}`, { body, headers: wrong })).code).toBe("BadDigest");
  const whole = { "x-amz-checksum-sha256": createHash("sha256").update(Buffer.from(sum, "base64")).digest("base64") };
  expect((await send("POST", `/docs/parts?uploadId=${id}`, { body, headers: whole })).status).toBe(200);
  const copied = await send("PUT", "/docs/whole", { headers: { "x-amz-copy-source": "docs/parts" } });
  expect(elements(copied.body, "ChecksumSHA256")).toEqual([sum]);
});

test("a wrong signature is answered with what the node has signed", async () => {
  const change = (signed: { headers: Readonly<Record<string, string>>; path: string }) => ({
    ...signed,
    path: "/below/docs/copy",
  });
  const answer = await sendSigned(node.s3Url, { method: "GET", path: "/docs/copy" }, KEY, { change });
  expect(answer).toMatchObject({ status: 403, code: "SignatureDoesNotMatch" });
  expect(elements(answer.body, "CanonicalRequest")[0]).toContain("GET&#10;/below/docs/copy&#10;");
  expect(elements(answer.body, "Message")[0]).toMatch(/^The request signature we calculated does not match/);
});

test("metadata in UTF-8 comes back as it was sent", async () => {
  const title = Buffer.from("Über à uns").toString("latin1");
  const { body: _body, ...toSend } = { method: "PUT", path: "/docs/title", body: "" };
  // Text in Latin-1 stands for bytes, so this signature is that of a client that signs UTF-8.
  const change = (signed: { headers: Readonly<Record<string, string>>; path: string }) => ({
    ...signed,
    headers: { ...signed.headers, "x-amz-meta-title": title },
  });
  const headers = { "x-amz-meta-title": "Über à uns" };
  expect((await sendSigned(node.s3Url, { ...toSend, headers }, KEY, { change })).status).toBe(200);
  expect((await send("HEAD", "/docs/title")).headers["x-amz-meta-title"]).toBe(title);
});

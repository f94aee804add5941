import { createHmac } from "node:crypto";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import {
  type Credentials,
  dateOf,
  type Signed,
  scopeOf,
  sendRaw,
  sendSigned,
  sha256,
  signedHeaders,
  signerOf,
  type ToSend,
} from "../../../support/s3/signed-request.ts";

const WRITER = { name: "writer", secret: "secret-of-writer" };
const READER = { name: "reader", secret: "secret-of-reader" };
const PUT: ToSend = { method: "PUT", path: "/docs/a%20b+c", body: "content" };
const GET: ToSend = { method: "GET", path: "/docs/a%20b+c" };
const MINUTE_MS = 60_000;

let node: StartedNode;
let url = "";
beforeAll(async () => {
  const keys = "writer:secret-of-writer:write,reader:secret-of-reader:read,other:secret-of-other:write:other";
  node = await startNode({ CASK_S3_API_PORT: "0", CASK_ACCESS_KEYS: keys });
  url = node.s3Url;
  expect((await sendSigned(url, { method: "PUT", path: "/docs" }, WRITER)).status).toBe(200);
  expect((await sendSigned(url, PUT, WRITER)).status).toBe(200);
});
afterAll(() => node.stop());

const code = async (toSend: ToSend, credentials: Credentials, options = {}) =>
  (await sendSigned(url, toSend, credentials, options)).code;

it("accepts requests that are signed with the secret of a key", async () => {
  expect(await sendSigned(url, GET, READER)).toMatchObject({ status: 200, body: "content" });
});

it("lists only the buckets that the key may read", async () => {
  const other = { name: "other", secret: "secret-of-other" };
  expect((await sendSigned(url, { method: "PUT", path: "/other" }, WRITER)).status).toBe(200);
  const [all, one] = await Promise.all(
    [WRITER, other].map((key) => sendSigned(url, { method: "GET", path: "/" }, key)),
  );
  expect(all?.body).toContain("<Name>docs</Name>");
  expect(one?.body.match(/<Name>.*?<.Name>/g)).toEqual(["<Name>other</Name>"]);
});

it("checks what a key may do, and in which bucket", async () => {
  expect(await code(PUT, READER)).toBe("AccessDenied");
  expect(await code(GET, { name: "other", secret: "secret-of-other" })).toBe("AccessDenied");
  const copy = { method: "PUT", path: "/other/stolen", headers: { "x-amz-copy-source": "docs/a%20b+c" } };
  await sendSigned(url, { method: "PUT", path: "/other" }, WRITER);
  expect(await code(copy, { name: "other", secret: "secret-of-other" })).toBe("AccessDenied");
});

it("rejects unsigned requests, wrong secrets and unknown keys", async () => {
  expect(await sendRaw(url, GET)).toMatchObject({ status: 403, code: "AccessDenied" });
  expect(await code(GET, { ...WRITER, secret: "secret-of-writex" })).toBe("SignatureDoesNotMatch");
  expect(await code(GET, { name: "nobody", secret: "secret-of-nobody" })).toBe("InvalidAccessKeyId");
});

const authorized = (request: Signed, change: (text: string) => string): Signed => {
  return { ...request, headers: { ...request.headers, authorization: change(request.headers["authorization"] ?? "") } };
};

it.each<[string, (request: Signed) => Signed, string]>([
  ["another path", (r) => ({ ...r, path: "/docs/other" }), "SignatureDoesNotMatch"],
  ["another parameter", (r) => ({ ...r, path: `${r.path}?response-expires=0` }), "SignatureDoesNotMatch"],
  ["one more header", (r) => ({ ...r, headers: { ...r.headers, "x-amz-copy-source": "docs/b" } }), "AccessDenied"],
  ["a cut signature", (r) => authorized(r, (text) => text.slice(0, -9)), "SignatureDoesNotMatch"],
  ["no signature", (r) => authorized(r, (text) => text.replace(/Signature.*/, "")), "AuthorizationHeaderMalformed"],
  ["an unknown scheme", (r) => authorized(r, () => "AWS5 x"), "InvalidArgument"],
])("rejects a signed request after a change: %s", async (_what, change, expected) => {
  expect(await code(PUT, WRITER, { change })).toBe(expected);
});

it("rejects another body than the signed one, and stores nothing", async () => {
  const headers = signedHeaders(url, { ...PUT, path: "/docs/changed" }, WRITER);
  expect(await sendRaw(url, { ...PUT, path: "/docs/changed", headers, body: "changed" })).toMatchObject({
    status: 400,
    code: "XAmzContentSHA256Mismatch",
  });
  expect((await sendSigned(url, { method: "HEAD", path: "/docs/changed" }, WRITER)).status).toBe(404);
});

it("rejects requests that were signed more than 15 minutes ago or ahead", async () => {
  expect(await code(GET, WRITER, { atMs: Date.now() - 14 * MINUTE_MS })).toBe("");
  expect(await code(GET, WRITER, { atMs: Date.now() - 16 * MINUTE_MS })).toBe("RequestTimeTooSkewed");
  expect(await code(GET, WRITER, { atMs: Date.now() + 16 * MINUTE_MS })).toBe("RequestTimeTooSkewed");
});

it("rejects a date that does not exist, and session tokens", async () => {
  const headers = { "x-amz-security-token": "x" };
  expect(await sendSigned(url, { ...GET, headers }, WRITER)).toMatchObject({ status: 400, code: "InvalidToken" });
  const path = presigned(READER)
    .replace(/Date=\d{8}/, "Date=20261301")
    .replace(/%2F\d{8}%2F/, "%2F20261301%2F");
  expect(await sendRaw(url, { method: "GET", path })).toMatchObject({ status: 403, code: "AccessDenied" });
});

function presigned({ name, secret }: Credentials, { atMs = Date.now(), seconds = 60, method = "GET" } = {}): string {
  const date = dateOf(atMs);
  const query = [
    "X-Amz-Algorithm=AWS4-HMAC-SHA256",
    `X-Amz-Credential=${encodeURIComponent(`${name}/${scopeOf(date)}`)}`,
    `X-Amz-Date=${date}`,
    `X-Amz-Expires=${seconds}`,
    "X-Amz-SignedHeaders=host",
  ].join("&");
  const canonical = `${method}\n${GET.path}\n${query}\nhost:${new URL(url).host}\n\nhost\nUNSIGNED-PAYLOAD`;
  const signature = signerOf(secret, date)(`AWS4-HMAC-SHA256\n${date}\n${scopeOf(date)}\n${sha256(canonical)}`);
  return `${GET.path}?${query}&X-Amz-Signature=${signature}`;
}

it("accepts presigned URLs until they expire", async () => {
  const get = async (path: string, method = "GET") => sendRaw(url, { method, path });
  expect(await get(presigned(READER))).toMatchObject({ status: 200, body: "content" });
  expect(await get(presigned(READER), "DELETE")).toMatchObject({ code: "SignatureDoesNotMatch" });
  expect(await get(presigned(READER, { atMs: Date.now() - 61_000 }))).toMatchObject({ code: "AccessDenied" });
  expect(await get(presigned(READER, { seconds: 604_801 }))).toMatchObject({ status: 400 });
  expect(await get(presigned(READER).replace(/Expires=\d+/, "Expires=9999"))).toMatchObject({ status: 403 });
  expect(await get(presigned(READER).replace(/&X-Amz-Signature.*/, ""))).toMatchObject({ status: 400 });
});

it("accepts URLs of signature version 2, which boto3 makes", async () => {
  const urlFor = (secret: string, expires: number) => {
    const signature = createHmac("sha1", secret).update(`GET\n\n\n${expires}\n${GET.path}`).digest("base64");
    return `${GET.path}?AWSAccessKeyId=reader&Signature=${encodeURIComponent(signature)}&Expires=${expires}`;
  };
  const now = Math.floor(Date.now() / 1_000);
  expect(await sendRaw(url, { method: "GET", path: urlFor(READER.secret, now + 60) })).toMatchObject({ status: 200 });
  expect(await sendRaw(url, { method: "GET", path: urlFor(READER.secret, now - 1) })).toMatchObject({ status: 403 });
  expect(await sendRaw(url, { method: "GET", path: urlFor("x", now + 60) })).toMatchObject({ status: 403 });
});

it("accepts a SigV2 signature in a header, for its request, its time and the permissions of its access key", async () => {
  const send = async ({ method = "GET", secret = READER.secret, ageMs = 0, name = "date", query = "", more = {} }) => {
    const date = new Date(Date.now() - ageMs).toUTCString().replace("GMT", name === "date" ? "GMT" : "+0000");
    const text = `${method}\n\n\n${name === "date" ? "" : `\n${name}:`}${date}\n${GET.path}`;
    const authorization = `AWS reader:${createHmac("sha1", secret).update(text).digest("base64")}`;
    const { status, body } = await sendRaw(url, {
      method,
      path: GET.path + query,
      headers: { authorization, [name]: date, ...more },
    });
    return /<Code>(\w+)/.exec(body)?.[1] ?? status;
  };
  expect(await send({})).toBe(200);
  expect(await send({ name: "x-amz-date" })).toBe(200);
  for (const changed of [{ secret: "x" }, { query: "?tagging" }, { more: { "x-amz-meta-a": "b" } }])
    expect(await send(changed)).toBe("SignatureDoesNotMatch");
  expect(await send({ ageMs: 16 * 60_000 })).toBe("RequestTimeTooSkewed");
  expect(await send({ method: "DELETE" })).toBe("AccessDenied");
});

it("never shows a secret in an error", async () => {
  for (const credentials of [{ ...WRITER, secret: "secret-of-writex" }, READER]) {
    expect((await sendSigned(url, PUT, credentials)).body).not.toMatch(/secret-of/);
  }
});

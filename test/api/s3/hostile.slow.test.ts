import { connect } from "node:net";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { sendRaw, sendSigned, signedHeaders, type ToSend } from "../../support/s3/signed-request.ts";

const WRITER = { name: "writer", secret: "secret-of-writer" };
const ROUNDS = 13;
const MEMORY_MAX_BYTES = 32 * 2 ** 20;

let node: StartedNode;
let url = "";
let uploadId = "";
beforeAll(async () => {
  node = await startNode({ CASK_S3_API_PORT: "0", CASK_ACCESS_KEYS: "writer:secret-of-writer:write" });
  url = node.s3Url;
  await sendSigned(url, { method: "PUT", path: "/docs" }, WRITER);
  const begun = await sendSigned(url, { method: "POST", path: "/docs/x?uploads" }, WRITER);
  uploadId = /<UploadId>(\w+)/.exec(begun.body)?.[1] ?? "";
});
afterAll(() => node.stop());

const entities = Array.from({ length: 9 }, (_entity, i) => `<!ENTITY a${i + 1} "${`&a${i};`.repeat(10)}">`).join("");
const BOMB = `<?xml version="1.0"?><!DOCTYPE x [<!ENTITY a0 "ha">${entities}]><Delete><Object><Key>&a9;</Key></Object></Delete>`;
const NESTED = `<Delete>${"<a>".repeat(10_000)}`;
const listed = (count: number) =>
  Array.from({ length: count }, (_part, i) => `<Part><PartNumber>${i + 1}</PartNumber><ETag>x</ETag></Part>`).join("");

/** Signed requests that must fail, and the codes that they may get. */
const SIGNED: readonly (readonly [string, () => ToSend])[] = [
  ["MalformedXML", () => ({ method: "POST", path: "/docs?delete", body: BOMB })],
  ["MalformedXML", () => ({ method: "POST", path: "/docs?delete", body: NESTED })],
  ["MalformedXML", () => ({ method: "POST", path: "/docs?delete", body: "\0\xff<<>>" })],
  [
    "MalformedXML",
    () => ({ method: "POST", path: "/docs?delete", body: "<Delete><__proto__><a/></__proto__><Object/></Delete>" }),
  ],
  ["EntityTooLarge", () => ({ method: "POST", path: "/docs?delete", body: "x".repeat(2_100_000) })],
  ["MalformedXML", () => ({ method: "PUT", path: "/docs?lifecycle", body: "<LifecycleConfiguration/>" })],
  ["InvalidArgument", () => ({ method: "PUT", path: `/docs/x?partNumber=10001&uploadId=${uploadId}`, body: "x" })],
  ["InvalidArgument", () => ({ method: "PUT", path: `/docs/x?partNumber=1e3x&uploadId=${uploadId}`, body: "x" })],
  ["NoSuchUpload", () => ({ method: "PUT", path: "/docs/x?partNumber=1&uploadId=..%2F..%2Fetc", body: "x" })],
  ["NoSuchBucket", () => ({ method: "PUT", path: "/../../etc/passwd", body: "x" })],
  ["NoSuchBucket", () => ({ method: "PUT", path: "/%2e%2e/x", body: "x" })],
  ["InvalidRequest", () => ({ method: "PUT", path: "/docs/a%00b", body: "x" })],
  ["KeyTooLongError", () => ({ method: "PUT", path: `/docs/${"k".repeat(1_025)}`, body: "x" })],
  ["InvalidURI", () => ({ method: "PUT", path: "/docs/%zz", body: "x" })],
  ["InvalidURI", () => ({ method: "GET", path: "/docs?prefix=%ff" })],
  [
    "InvalidArgument",
    () => ({ method: "PUT", path: "/docs/x", headers: { "x-amz-copy-source": "/../../etc/passwd" } }),
  ],
  [
    "MetadataTooLarge",
    () => ({ method: "PUT", path: "/docs/x", headers: { "x-amz-meta-a": "m".repeat(4_000) }, body: "x" }),
  ],
  ["NotImplemented", () => ({ method: "PATCH", path: "/docs/x", body: "x" })],
  ["MethodNotAllowed", () => ({ method: "POST", path: "/", body: "x" })],
];

/** Takes a second to parse. */
const SLOW: typeof SIGNED = [
  [
    "InvalidPart",
    () => ({
      method: "POST",
      path: `/docs/x?uploadId=${uploadId}`,
      body: `<CompleteMultipartUpload>${listed(10_001)}</CompleteMultipartUpload>`,
    }),
  ],
];

async function memoryBytes(): Promise<number> {
  setFlagsFromString("--expose-gc");
  runInNewContext("gc")();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

/** Sends less than it announced, and closes the connection. */
function sendCut(toSend: ToSend): Promise<void> {
  const { hostname, port } = new URL(url);
  const headers = { ...signedHeaders(url, toSend, WRITER), "content-length": "1000000" };
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  return new Promise((resolve) => {
    const socket = connect(Number(port), hostname);
    socket.on("close", () => resolve()).on("error", () => resolve());
    socket.end(`${toSend.method} ${toSend.path} HTTP/1.1\r\n${lines.join("")}\r\n${toSend.body}`);
    socket.resume();
  });
}

it("answers 300 hostile requests with the right code, stores nothing, and keeps no memory", async () => {
  const round = async (requests = SIGNED) => {
    for (const [code, toSend] of requests) {
      const answer = await sendSigned(url, toSend(), WRITER);
      expect([toSend().path.slice(0, 50), answer.code]).toEqual([toSend().path.slice(0, 50), code]);
    }
    for (const length of [0, 1, 30, 63]) {
      const cut = { method: "PUT", path: "/docs/cut", body: "x" };
      const change = (signed: { headers: Readonly<Record<string, string>>; path: string }) => {
        const authorization =
          signed.headers["authorization"]?.replace(/\w{64}$/, (text) => text.slice(0, length)) ?? "";
        return { ...signed, headers: { ...signed.headers, authorization } };
      };
      expect((await sendSigned(url, cut, WRITER, { change })).status).toBe(length === 0 ? 400 : 403);
    }
    await sendCut({ method: "PUT", path: "/docs/lying", body: "x".repeat(5_000) });
    expect(
      (await sendRaw(url, { method: "GET", path: "/docs", headers: { "x-amz-a": "a".repeat(20_000) } })).status,
    ).toBe(431);
  };
  await round([...SIGNED, ...SLOW]);
  const before = await memoryBytes();
  for (let i = 1; i < ROUNDS; i++) await round();
  expect((await memoryBytes()) - before).toBeLessThan(MEMORY_MAX_BYTES);
  const { body } = await sendSigned(url, { method: "GET", path: "/docs" }, WRITER);
  expect(body).toContain("<Name>docs</Name>");
  expect(body).not.toContain("<Contents>");
}, 60_000);

import type { IncomingMessage } from "node:http";
import { locationOfConsoleLink } from "../../../src/api/s3/minio/console-link.ts";
import { stub } from "../../support/fakes/stub.ts";
import { nodeWithKeys } from "../../support/s3/node-with-keys.ts";

const usual = nodeWithKeys();
const strict = nodeWithKeys({ CASK_PUBLIC_METRICS: "none", CASK_CONSOLE_URL: "off" });
const wide = nodeWithKeys({
  CASK_GOSSIP_PORT: "off",
  CASK_PUBLIC_FOLDERS: "site",
  CASK_PUBLIC_METRICS: "all",
  CASK_CONSOLE_URL: "https://pages.test/",
  CASK_ALLOWED_HOSTS: "*",
  CASK_S3_API_ORIGINS: "https://*.app.test",
  CASK_S3_API_REGION: "home",
});
const METRICS = "GET /minio/v2/metrics/cluster";

test.each([
  ["main", usual, [200, 403]],
  ["none", strict, [401, 403]],
  ["all", wide, [200, 200]],
])("CASK_PUBLIC_METRICS=%s decides which ports need a key", async (_, node, statuses) => {
  const { http, s3 } = node.clientOf(null);
  expect([(await http("GET /metrics")).status, (await s3(METRICS)).status]).toEqual(statuses);
  expect((await s3(METRICS, "", { authorization: "Bearer secret-of-boss" })).body).toContain("# TYPE cask_");
});

test("only a browser without a key is led to the console", async () => {
  const page = { accept: "text/html" };
  const answers = await Promise.all([usual, strict, wide].map((node) => node.clientOf(null).s3("GET /", "", page)));
  expect(answers.map(({ headers }) => headers.location)).toEqual([
    `${usual.started().url}/`,
    undefined,
    "https://pages.test/",
  ]);
  expect((await usual.clientOf(null).s3("GET /")).status).toBe(403);
  expect((await usual.boss.s3("GET /", "", page)).status).toBe(200);
});

test.each(["GET /", "GET /minio/index.html", "HEAD /minio/login", "GET /minio/"])(
  "%s leads a health check with a browser's user agent to the console",
  async (line) => {
    const status = async (headers = {}) => (await usual.clientOf(null).s3(line, "", headers)).status;
    const agent = { "user-agent": "Mozilla/5.0" };
    expect(await status(agent)).toBe(307);
    expect(await status()).not.toBe(307);
    expect(await status({ ...agent, origin: "https://app.test" })).not.toBe(307);
  },
);

test("reports its region", async () => {
  const { body, headers } = await wide.boss.s3("GET /site?location");
  expect(body).toEqual(expect.stringContaining('">home</LocationConstraint>'));
  expect(headers["x-amz-bucket-region"]).toBe("home");
});

test("any host name serves browsers, but cross-origin pages can't use the main port", async () => {
  await wide.boss.s3("PUT /site/a", "text");
  const browser = { host: "any.example.test", "user-agent": "Mozilla/5.0" };
  expect((await wide.clientOf(null).s3("GET /site/a", "", browser)).body).toBe("text");
  expect((await wide.boss.http("PUT /files/site/b", "text", { origin: "https://a.app.test" })).status).toBe(403);
});

test("CASK_S3_API_ORIGINS applies until a bucket has rules, and gives no permissions", async () => {
  const bucket = await wide.newBucket();
  const { s3 } = wide.clientOf(null);
  const origin = "https://a.app.test";
  const asked = { "access-control-request-method": "PUT", "access-control-request-headers": "content-type" };
  const preflight = async (from: string) => (await s3(`OPTIONS /${bucket}/a`, "", { ...asked, origin: from })).status;
  expect(await preflight(origin)).toBe(200);
  expect(await preflight("https://b.test")).toBe(403);
  expect(await s3(`PUT /${bucket}/a`, "", { origin })).toMatchObject({
    status: 403,
    headers: { "access-control-allow-origin": origin },
  });
  const rule = "<CORSRule><AllowedOrigin>https://b.test</AllowedOrigin><AllowedMethod>PUT</AllowedMethod></CORSRule>";
  await wide.boss.s3(`PUT /${bucket}?cors`, `<CORSConfiguration>${rule}</CORSConfiguration>`);
  expect(await preflight(origin)).toBe(403);
});

describe("a link from MinIO's console", () => {
  const follow = async (bucket: string, query: string) => {
    const { status, headers } = await wide
      .clientOf(null)
      .http(`GET /api/v1/buckets/${bucket}/objects/download?${query}`);
    expect(status).toBe(302);
    return wide.clientOf(null).http(`GET ${headers.location}`);
  };

  test.each([
    ["img/a b+ü.png", "preview=true&prefix=img%2Fa%20b%2B%C3%BC.png&version_id=null"],
    ["img/logo.png", `prefix=${btoa("img/logo.png")}`],
    ["YWJj", "prefix=YWJj"],
  ])("leads to the public object %s", async (key, query) => {
    await wide.boss.http(`PUT /files/site/${encodeURIComponent(key)}`, key);
    expect((await follow("site", query)).body).toBe(key);
  });

  test("opens no private object", async () => {
    await wide.boss.http("PUT /files/private/a.txt", "text");
    expect((await follow("private", "prefix=a.txt")).status).toBe(401);
  });

  test("keeps its version id", () => {
    const url = "/api/v1/buckets/site/objects/download?prefix=a.txt&version_id=1-2";
    const request = stub<IncomingMessage>({ method: "GET", url, headers: { host: "files.test:9001" } });
    expect(locationOfConsoleLink(request, 9000)).toBe("//files.test:9000/site/a.txt?versionId=1-2");
  });
});

test("MinIO's liveness probe works under a name below localhost that is no bucket", async () => {
  const { status } = await usual.clientOf(null).s3("GET /minio/health/live", "", { host: "storage.shop.localhost" });
  expect(status).toBe(200);
});

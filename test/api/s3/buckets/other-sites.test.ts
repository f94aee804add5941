import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { sendRaw, sendSigned } from "../../../support/s3/signed-request.ts";

const BOSS = { name: "boss", secret: "secret-of-boss" };
const CORS =
  "<CORSConfiguration><CORSRule><AllowedOrigin>https://shop.example</AllowedOrigin>" +
  "<AllowedMethod>PUT</AllowedMethod><AllowedMethod>POST</AllowedMethod><AllowedMethod>GET</AllowedMethod>" +
  "</CORSRule></CORSConfiguration>";
const DELETION = "<Delete><Object><Key>a</Key></Object></Delete>";

const BROWSER = { "user-agent": "Mozilla/5.0" };
const EVIL = { ...BROWSER, origin: "https://evil.example", "sec-fetch-site": "cross-site" };
const SHOP = { ...BROWSER, origin: "https://shop.example", "sec-fetch-site": "cross-site" };
const REBOUND = { ...BROWSER, origin: "http://evil.example", host: "evil.example" };
/** Everybody knows the secret of this key. */
const ANONYMOUS = { name: "anonymous", secret: "" };

describe.each([
  ["without access keys", ""],
  ["where everybody may write", "anonymous::write,boss:secret-of-boss:admin"],
])("a node %s", (_name, keys) => {
  let node: StartedNode;
  beforeAll(async () => {
    node = await startNode({ CASK_S3_API_PORT: "0", CASK_ACCESS_KEYS: keys });
    for (const bucket of ["docs", "shop", "private"]) {
      await sendRaw(node.s3Url, { method: "PUT", path: `/${bucket}` });
      await sendRaw(node.s3Url, { method: "PUT", path: `/${bucket}/a`, body: "mine" });
    }
    await sendRaw(node.s3Url, { method: "PUT", path: "/shop?cors", body: CORS });
  });
  afterAll(() => node.stop());

  test.each([
    ["POST", "/docs?delete", EVIL, DELETION],
    ["POST", "/docs/b?uploads", EVIL, ""],
    ["PUT", "/docs/a", EVIL, "theirs"],
    ["DELETE", "/docs/a", REBOUND, ""],
    ["PUT", "/docs/a", REBOUND, "theirs"],
    ["GET", "/docs/a", { ...BROWSER, host: "evil.example" }, ""],
    ["GET", "/", { ...BROWSER, host: "evil.example" }, ""],
  ])("rejects %s %s from a cross-origin page", async (method, path, headers, body) => {
    expect(await sendRaw(node.s3Url, { method, path, headers, body })).toMatchObject({ status: 403 });
    expect((await sendRaw(node.s3Url, { method: "GET", path: "/docs/a" })).body).toBe("mine");
  });

  test("accepts what a bucket's CORS rules allow, in this bucket only", async () => {
    const put = (path: string, more = {}) =>
      sendRaw(node.s3Url, { method: "PUT", path, headers: { ...SHOP, ...more }, body: "" });
    expect((await put("/shop/b")).status).toBe(200);
    expect((await put("/docs/b")).status).toBe(403);
    expect((await put("/shop/stolen", { "x-amz-copy-source": "/shop/a" })).status).toBe(200);
    expect((await put("/shop/stolen", { "x-amz-copy-source": "/private/a" })).status).toBe(403);
  });

  test("finds a bucket in a host name of its own", async () => {
    const headers = { ...BROWSER, host: "docs.localhost" };
    expect((await sendRaw(node.s3Url, { method: "GET", path: "/a", headers })).body).toBe("mine");
  });
});

describe("a node with access keys", () => {
  let node: StartedNode;
  afterEach(() => node?.stop());

  test("a signature shows that no cross-origin page sent a request, unless everybody can make it", async () => {
    node = await startNode({
      CASK_S3_API_PORT: "0",
      CASK_ACCESS_KEYS: "anonymous::write,boss:secret-of-boss:admin",
    });
    const ask = { method: "PUT", path: "/docs", headers: EVIL };
    expect((await sendSigned(node.s3Url, ask, ANONYMOUS)).status).toBe(403);
    expect((await sendSigned(node.s3Url, ask, BOSS)).status).toBe(200);
  });

  test("a page that no rule allows does not learn which buckets exist", async () => {
    node = await startNode({ CASK_S3_API_PORT: "0", CASK_ACCESS_KEYS: "boss:secret-of-boss:admin" });
    await sendSigned(node.s3Url, { method: "PUT", path: "/shop" }, BOSS);
    await sendSigned(node.s3Url, { method: "PUT", path: "/shop?cors", body: CORS }, BOSS);
    const ask = async (method: string, bucket: string) => {
      const headers = { origin: EVIL.origin, "access-control-request-method": "GET" };
      const { status, code, headers: given } = await sendRaw(node.s3Url, { method, path: `/${bucket}/a`, headers });
      return { status, code, origin: given["access-control-allow-origin"] };
    };
    for (const method of ["OPTIONS", "GET"]) expect(await ask(method, "shop")).toEqual(await ask(method, "none"));
  });
});

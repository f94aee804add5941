import { Cask } from "../../../../src/client/cask-on-node.ts";
import { keyOfBytes } from "../../../../src/core/key.ts";
import { printedBy } from "../../../support/processes/printed.ts";
import { until } from "../../../support/processes/processes.ts";
import { nodeWithKeys } from "../../../support/s3/node-with-keys.ts";

const TEXT = "a holiday photo";
const KEY = keyOfBytes(Buffer.from(TEXT));
const OTHER = keyOfBytes(Buffer.from("another"));
const MISSING = keyOfBytes(Buffer.from("never stored"));

const { boss, clientOf, started } = nodeWithKeys({}, [
  "app:secret-of-app:read:@blobs",
  "shop:secret-of-shop:write:photos",
]);
const stranger = clientOf(null);
beforeAll(() => Promise.all([boss.http("POST /", TEXT), boss.http("POST /", "another")]));
afterEach(() => jest.restoreAllMocks());

async function linkOf(name: string, key: string = KEY, query = ""): Promise<string> {
  return JSON.parse((await clientOf(name).http(`GET /share/${key}/?${query}`)).body).path;
}

test("a link opens its blob with the type of its name, and no cache may keep it", async () => {
  const link = await linkOf("app", KEY, "name=beach.jpg");
  const headers = {
    "content-type": "image/jpeg",
    "cache-control": "private, no-cache",
    "referrer-policy": "no-referrer",
  };
  expect(await stranger.http(`GET ${link}`)).toMatchObject({ status: 200, headers, body: TEXT });
  expect(await stranger.http(`HEAD ${link}`)).toMatchObject({ status: 200, headers });
  expect(await stranger.http(`GET ${link}`, "", { range: "bytes=2-8" })).toMatchObject({
    status: 206,
    body: "holiday",
  });
  expect((await clientOf("shop").http(`GET ${link}`)).body).toBe(TEXT);
});

test.each([
  ["another blob", (link: string) => `GET ${link.replace(KEY, OTHER)}`, 403],
  ["a later end", (link: string) => `GET ${link.replace("until=", "until=9")}`, 403],
  ["another signer", (link: string) => `GET ${link.replace("by=app", "by=boss")}`, 403],
  ["no signature", (link: string) => `GET ${link.replace(/&signature=.*/, "")}`, 403],
  ["the replicas", (link: string) => `GET ${link.replace("/?", "/copies/?")}`, 401],
  ["a new link", (link: string) => `GET ${link.replace("/file/", "/share/")}`, 401],
  ["an upload", (link: string) => `PUT ${link}`, 401],
  ["a deletion", (link: string) => `DELETE ${link}`, 403],
])("a link does not work for %s", async (_what, change, status) => {
  expect((await stranger.http(change(await linkOf("app")))).status).toBe(status);
});

test("a link ends with its time", async () => {
  const link = await linkOf("app", KEY, "for=1s");
  await until("the link expires", async () => (await stranger.http(`GET ${link}`)).body.includes("has expired"));
  expect((await stranger.http(`GET ${link}`)).status).toBe(403);
});

test("a link ends with its access key", async () => {
  await boss.http(
    "POST /keys/",
    JSON.stringify({ name: "guest", only: "blobs", right: "read", key_secret: "secret-of-guest" }),
  );
  const link = await linkOf("guest");
  expect((await stranger.http(`GET ${link}`)).status).toBe(200);
  await boss.http("POST /keys/remove/", JSON.stringify({ name: "guest" }));
  expect((await stranger.http(`GET ${link}`)).status).toBe(403);
});

test("a deleted blob has no link any more", async () => {
  const { key } = JSON.parse((await boss.http("POST /", "to be deleted")).body);
  const link = await linkOf("app", key);
  await boss.http(`DELETE /file/${key}/`);
  expect((await stranger.http(`GET ${link}`)).status).toBe(410);
  expect((await boss.http(`GET /share/${key}/`)).status).toBe(410);
});

test("only a key that may read blobs makes a link", async () => {
  expect((await clientOf("shop").http(`GET /share/${KEY}/`)).status).toBe(403);
});

test.each(["a b?#/c.png", "..", "copies"])("the client library makes addresses for the name '%s'", async (name) => {
  const cask = new Cask({ nodes: started().url, token: "secret-of-app" });
  const link = await cask.share(KEY, { name, for: "1h" });
  expect(await (await fetch(link?.url ?? "")).text()).toBe(TEXT);
  expect(Math.round((Date.parse(link?.expires ?? "") - Date.now()) / 3_600_000)).toBe(1);
  expect(link?.url.split("?")[0]).toBe(cask.url(KEY, name));
});

test("cask share takes a hash, with or without a name", async () => {
  const share = (target: string) => printedBy(started().url, `share ${target}`, { CASK_TOKEN: "secret-of-app" });
  const [plain = ""] = await share(KEY);
  expect(await (await fetch(plain)).text()).toBe(TEXT);
  const [named = ""] = await share(`${KEY}/a.png`);
  expect((await fetch(named)).headers.get("content-type")).toBe("image/png");
  await expect(share(MISSING)).rejects.toThrow(`${MISSING} does not exist`);
  await expect(share("sha1:abc")).rejects.toMatchObject({ code: "BAD_KEY" });
});

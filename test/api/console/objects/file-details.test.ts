import { SystemClock } from "../../../../src/core/async/clock.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { sendSigned } from "../../../support/s3/signed-request.ts";

const BOSS = { name: "boss", secret: "secret-of-boss" };
const headers = { authorization: `Bearer ${BOSS.secret}`, accept: "text/html" };
const clock = new SystemClock();
let node: StartedNode;
let bucket: string;
let count = 0;
beforeAll(async () => {
  const CASK_ACCESS_KEYS = "boss:secret-of-boss:admin,anonymous::read:open";
  node = await startNode({ CASK_ACCESS_KEYS, CASK_MAX_UPLOAD_SIZE: "1024", buckets: ["other"] }, { clock });
});
beforeEach(() => {
  bucket = `bucket-${count++}`;
});
afterAll(() => node.stop());

const ask = (rest: string, init: RequestInit = {}) =>
  fetch(`${node.url}/files/${bucket}/${rest}`, { headers, redirect: "manual", ...init });
const put = (name: string, body = "content", more = {}) =>
  ask(encodeURIComponent(name), { method: "PUT", body, headers: { ...headers, ...more } });
const page = async (query: string) => (await ask(`?${query}`)).text();
const post = (query: string, fields: string) => ask(`?${query}`, { method: "POST", body: new URLSearchParams(fields) });
const change = (name: string, action: string, to = "", into = bucket) =>
  post(`details=${name}`, `action=${action}&bucket=${into}&name=${to}`);
const isPublic = async (name: string, at = bucket) => (await fetch(`${node.url}/files/${at}/${name}`)).ok;
const s3 = (path: string, body = "", more = {}) =>
  sendSigned(node.s3Url, { method: "PUT", path: `/${bucket}${path}`, body, headers: more }, BOSS);

test("the details of a file show its attributes as text, and its replicas", async () => {
  await s3("");
  await s3("/%3Ci%3E", "a", { "content-type": "a/<i>", "x-amz-meta-by": "<i>", "x-amz-tagging": "kind=i" });
  const text = await page("details=%3Ci%3E");
  expect(text).not.toContain("<i>");
  for (const part of ["a/&lt;i&gt;", "by: &lt;i&gt;", "kind: i", "0cc175b9c0f1b6a831c399e269772661", ">present<"]) {
    expect(text).toContain(part);
  }
  expect((await ask("?details=absent")).status).toBe(404);
  expect((await fetch(`${node.url}/files/open/?details=a`)).status).toBe(401);
});

test("a public file stays public only if it moves within its bucket, and a private one stays private", async () => {
  await put("a");
  await change("a", "public");
  await change("a", "copy", "copy");
  await change("a", "move", "b");
  expect(await isPublic("a")).toBe(false);
  expect(await isPublic("copy")).toBe(false);
  expect(await isPublic("b")).toBe(true);
  expect((await page("")).match(/>public</g)).toHaveLength(1);
  await change("b", "move", "b", "other");
  expect(await isPublic("b", "other")).toBe(false);
  await post("settings=access", "public=all");
  await change("copy", "private");
  await change("copy", "copy", "second");
  expect(await isPublic("copy")).toBe(false);
  expect(await isPublic("second")).toBe(false);
});

test.each(["BlockPublicAcls", "IgnorePublicAcls"])("a file can't be made public with %s", async (name) => {
  await put("a");
  await s3(
    "?publicAccessBlock",
    `<PublicAccessBlockConfiguration><${name}>true</${name}></PublicAccessBlockConfiguration>`,
  );
  expect((await change("a", "public")).status).toBe(400);
  expect(await isPublic("a")).toBe(false);
});

test("a move replaces nothing, and keeps the original if it fails", async () => {
  await Promise.all([put("a", "first"), put("b", "second")]);
  const statuses = [];
  for (const to of ["b", "a", "", "../x"]) statuses.push((await change("a", "move", to)).status);
  expect(statuses).toEqual([412, 412, 400, 400]);
  expect(await (await ask("a")).text()).toBe("first");
  expect(await (await ask("b")).text()).toBe("second");
  expect((await change("a", "burn")).status).toBe(400);
});

test("a copy keeps the expiry of the file, but not that of its bucket", async () => {
  await put("own", "a", { "x-cask-expires": "7200" });
  await put("plain");
  await post("settings=expiry", "ttl=1&ttl_unit=days");
  for (const name of ["own", "plain"]) await change(name, "copy", `${name}-copy`);
  await post("settings=expiry", "ttl=");
  const expiry = async (name: string) => (await ask(name)).headers.get("x-cask-expires");
  expect([await expiry("own-copy"), await expiry("plain-copy")]).toEqual([await expiry("own"), null]);
});

test("a file above the size of one upload moves in parts", async () => {
  const json = async (rest: string, method: string, body = "") =>
    (await (await ask(`big?${rest}`, { method, body })).json()) as Record<string, string>;
  const { upload } = await json("uploads", "POST");
  const parts = [];
  for (const part of [1, 2])
    parts.push((await json(`upload=${upload}&part=${part}`, "PUT", `${part}`.repeat(1_000)))["sha1"]);
  await json(`upload=${upload}`, "POST", JSON.stringify({ parts }));
  await change("big", "move", "moved");
  expect((await ask("big")).status).toBe(404);
  expect(await (await ask("moved")).text()).toEqual("1".repeat(1_000) + "2".repeat(1_000));
  expect(await page("details=moved")).toContain("Part 2 of 2");
});

test("a search finds any part of a name below a folder, in any case, and says if there may be more", async () => {
  for (const name of ["trip/day/My-Käse.txt", "trip/map", "käse"]) await put(name);
  const found = async (query: string) =>
    [...(await page(query)).matchAll(/data-name="(.*?)"/g)].map(([, name = ""]) => decodeURIComponent(name));
  expect(await found("search=KA\u0308S")).toEqual(["käse", "trip/day/My-Käse.txt"]);
  expect([await found("search=y/my&prefix=trip/"), await found("search=trip&prefix=trip/")]).toEqual([
    ["trip/day/My-Käse.txt"],
    [],
  ]);
  expect((await ask("?search=ma&prefix=trip/&match=start")).headers.get("location")).toContain("?prefix=trip%2Fma");
  expect(await (await fetch(`${node.url}/files/?search=day/`, { headers })).text()).toContain("My-Käse");
  await Promise.all(Array.from({ length: 101 }, (_, i) => put(`many/${i}`)));
  expect((await found("search=any")).length).toBe(100);
  expect((await page("search=any")).includes("may be more")).toBe(true);
  expect(await page("search=map")).not.toContain("may be more");
});

test.each([
  ["expiry", "ttl=1&ttl_unit=minutes", "1 object with 3 bytes", "ttl=1&ttl_unit=days"],
  ["cache", "max=6&max_unit=bytes", "2 objects with 7 bytes", "max=12&max_unit=bytes"],
])("a setting of the %s asks before it deletes files", async (topic, fields, loss, harmless) => {
  const earlier = jest.spyOn(clock, "wallMs");
  await put("old", "123");
  await put("own", "1234", { "x-cask-expires": "7200" });
  earlier.mockImplementation(() => Date.now() + 61_000);
  await put("new", "12345");
  const asked = await post(`settings=${topic}`, fields);
  expect(asked.status).toBe(409);
  expect(await asked.text()).toEqual(expect.stringContaining(`deletes ${loss} from`));
  expect((await ask("old")).status).toBe(200);
  expect((await post(`settings=${topic}`, harmless)).status).toBe(303);
  expect((await post(`settings=${topic}`, `${fields}&confirmed=yes`)).status).toBe(303);
  earlier.mockRestore();
});

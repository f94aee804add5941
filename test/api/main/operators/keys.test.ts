import { once } from "node:events";
import { request } from "node:http";
import { json } from "node:stream/consumers";
import type { AddedKey } from "../../../../src/api/schemas/keys.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { sendSigned } from "../../../support/s3/signed-request.ts";

const BOSS = "secret-of-boss";
const PAGE = { accept: "text/html" };
const SECRET = { CASK_CLUSTER_SECRET: "a-cluster-secret" };
let node: StartedNode;
beforeAll(async () => {
  node = await startNode({ ...SECRET, CASK_ACCESS_KEYS: `boss:${BOSS}:admin`, CASK_S3_API_PORT: "0" });
});
afterAll(() => node.stop());

const bearer = (secret: string) => ({ authorization: `Bearer ${secret}` });
const post = (path: string, fields: Record<string, string>, headers: Record<string, string> = bearer(BOSS)) =>
  fetch(node.url + path, { method: "POST", body: new URLSearchParams(fields), headers, redirect: "manual" });
const add = async (name: string, buckets: string, right = "write") =>
  (await (await post("/keys/", { name, buckets, right })).json()) as AddedKey;
const put = async (bucket: string, { secret }: AddedKey) =>
  (await fetch(`${node.url}/files/${bucket}/a`, { method: "PUT", body: "a", headers: bearer(secret) })).status;

test("a key works in its buckets through HTTP and S3 until it is removed, also if its name is used again", async () => {
  const key = await add("shop", "one, two");
  const get = () => sendSigned(node.s3Url, { method: "GET", path: "/one/a" }, key);
  expect(await put("one", key)).toBe(201);
  expect(await put("two", key)).toBe(201);
  expect(await put("three", key)).toBe(403);
  expect((await get()).body).toBe("a");
  expect((await post("/keys/", { name: "more", buckets: "one", right: "read" }, bearer(key.secret))).status).toBe(403);
  expect(await (await post("/keys/remove/", { name: "shop" })).json()).toEqual({ name: "shop", removed: true });
  expect(await put("one", key)).toBe(401);
  expect((await get()).code).toBe("InvalidAccessKeyId");
  expect(await put("one", await add("shop", "*", "read"))).toBe(403);
  expect(await put("one", key)).toBe(401);
  expect((await get()).code).toBe("SignatureDoesNotMatch");
});

test("a node without a public name writes the host that the CLI used into a key's examples", async () => {
  const headers = { ...bearer(BOSS), host: "s3.example.com:9001", "content-type": "application/json" };
  const body = JSON.stringify({ name: "remote", buckets: "one", right: "read" });
  const [response] = await once(request(`${node.url}/keys/`, { method: "POST", headers }).end(body), "response");
  const { examples } = (await json(response)) as AddedKey;
  await post("/keys/remove/", { name: "remote" });
  expect(examples["curl"]).toContain(" http://s3.example.com:9001/files/one/");
});

test("a key takes over a secret, has an end, and names its missing buckets", async () => {
  const fields = { name: "moved", buckets: "absent", right: "write", for: "90d", key_secret: "it's/a+secret" };
  const key = (await (await post("/keys/", fields)).json()) as AddedKey;
  expect(key).toMatchObject({ secret: fields.key_secret, missing_buckets: ["absent"] });
  expect(Math.round((Date.parse(key.ends ?? "") - Date.now()) / 86_400_000)).toBe(90);
  expect(key.examples["curl"]).toContain(`Bearer it'\\''s/a+secret' `);
  expect(await put("absent", key)).toBe(201);
  expect((await sendSigned(node.s3Url, { method: "GET", path: "/absent/a" }, key)).body).toBe("a");
  const link = await fetch(`${node.url}/files/absent/?share=a&for=365d`, { headers: bearer(key.secret) });
  expect(await link.json()).toMatchObject({ expires: key.ends?.replace(/\.\d+/, ".000") });
  expect(await (await post("/keys/", { ...fields, name: "twin" })).text()).toContain("has this secret");
});

test("shows a secret only once", async () => {
  const added = await post("/keys/", { name: "once", buckets: "*", right: "read" }, { ...bearer(BOSS), ...PAGE });
  const [secret = "none"] = /[0-9a-f]{40}/.exec(await added.text()) ?? [];
  expect(added.headers.get("cache-control")).toBe("no-store");
  expect((await fetch(`${node.url}/files/`, { headers: bearer(secret) })).status).toBe(200);
  for (const accept of ["text/html", "application/json"]) {
    const text = await (await fetch(`${node.url}/keys/`, { headers: { ...bearer(BOSS), accept } })).text();
    expect(text.includes("once")).toBe(true);
    expect(text.includes(secret)).toBe(false);
    expect(text.includes(BOSS)).toBe(false);
  }
  expect((await fetch(`${node.url}/keys/`, { headers: PAGE })).status).toBe(401);
});

test("a removed administrator keeps neither a session nor the events of the dashboard", async () => {
  const { secret } = await add("deputy", "*", "admin");
  const done = await post("/keys/remove/", { name: "none", secret }, PAGE);
  expect(done.status).toBe(303);
  expect(done.headers.get("set-cookie")).toBeNull();
  const events = (await fetch(`${node.url}/events/`, { headers: bearer(secret) })).text().catch(() => "");
  await post("/keys/remove/", { name: "deputy" });
  expect((await fetch(`${node.url}/keys/`, { headers: bearer(secret) })).status).toBe(403);
  await events;
});

test.each([
  [{ name: "boss" }, "the access key boss already exists"],
  [{ name: "anonymous" }, "name: expected"],
  [{ name: "a/b" }, "name: expected"],
  [{ right: "all" }, "right: expected"],
  [{ buckets: "" }, "buckets: expected"],
  [{ buckets: "one,*" }, "the bucket needs a name"],
  [{ buckets: "one/uploads" }, "with the last slash"],
  [{ buckets: "one/a/../" }, "buckets: expected"],
  [{ buckets: "*/a/" }, "buckets: expected"],
  [{ buckets: "one:all" }, "buckets: expected"],
  [{ buckets: "one/a/:admin" }, "admin is for whole buckets"],
  [{ for: "soon" }, "for: expected"],
  [{ key_secret: "short" }, "the secret needs"],
  [{ key_secret: "with some spaces" }, "the secret needs"],
  [{ key_secret: BOSS }, "has this secret"],
  [{ key_secret: SECRET.CASK_CLUSTER_SECRET }, "has this secret"],
  [{ expires: "1" }, "expires"],
])("refuses a key with %j", async (fields, message) => {
  expect(await (await post("/keys/", { name: "a", right: "read", buckets: "*", ...fields })).text()).toContain(message);
});

test("refuses to remove a configured key, and to add one without a configured administrator", async () => {
  expect(await (await post("/keys/remove/", { name: "boss" })).text()).toContain("is in CASK_ACCESS_KEYS");
  const open = await startNode(SECRET);
  try {
    const body = new URLSearchParams({ name: "a", right: "read", buckets: "*", secret: SECRET.CASK_CLUSTER_SECRET });
    expect(await (await fetch(`${open.url}/keys/`, { method: "POST", body })).text()).toContain("the right admin");
  } finally {
    await open.stop();
  }
});

import { get } from "node:http";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";

const KEYS = [
  "boss:secret-of-boss:admin",
  "writer:secret-of-writer:write",
  "reader:secret-of-reader:read",
  "cache:secret-of-cache:write:cache",
  "forks:secret-of-forks:write:cache-forks",
  "pictures:secret-of-pictures:write:cache-pictures",
  "anonymous::read:public",
].join(",");

const SECRET = "a-cluster-secret";
const BLOB = `sha1:${"0".repeat(40)}`;

const FORM = { "content-type": "application/x-www-form-urlencoded" };

let node: StartedNode;
beforeAll(async () => {
  node = await startNode({ CASK_ACCESS_KEYS: KEYS, CASK_CLUSTER_SECRET: SECRET });
});
test("the placement of blobs is shown to readers only, and changed by administrators", async () => {
  const ask = (method: string) => fetch(`${node.url}/placement/`, { method });
  expect((await ask("GET")).status).toBe(401);
  expect((await ask("POST")).status).toBe(403);
});

afterAll(() => node.stop());

const bearer = (name: string) => ({ authorization: `Bearer secret-of-${name}` });
const basic = (name: string, secret: string) => ({
  authorization: `Basic ${Buffer.from(`${name}:${secret}`).toString("base64")}`,
});

async function ask(method: string, path: string, headers: Record<string, string> = {}): Promise<number> {
  const body = method === "PUT" || method === "POST" ? Buffer.from("x") : null;
  return (await fetch(node.url + path, { method, headers, body })).status;
}

it.each<[string, string, Record<string, string>, number]>([
  ["PUT", "/files/docs/a", bearer("writer"), 201],
  ["PUT", "/files/docs/a", basic("writer", "secret-of-writer"), 200],
  ["PUT", "/files/docs/a", bearer("reader"), 403],
  ["PUT", "/files/docs/a", {}, 401],
  ["PUT", "/files/docs/a", bearer("nobody"), 401],
  ["PUT", "/files/docs/a", basic("reader", "secret-of-writer"), 401],
  ["GET", "/files/docs/a", bearer("reader"), 200],
  ["GET", "/files/docs/a", {}, 401],
  ["PUT", "/files/cache/a", bearer("cache"), 201],
  ["PUT", "/files/docs/a", bearer("cache"), 403],
  ["GET", "/files/docs/a", bearer("cache"), 403],
  ["POST", "/", bearer("cache"), 403],
  ["POST", "/", bearer("writer"), 200],
  ["PUT", "/files/public/a", bearer("writer"), 201],
  ["GET", "/files/public/a", {}, 200],
  ["DELETE", "/files/public/a", {}, 401],
  ["PUT", "/cache/v1/cache/1", bearer("writer"), 200],
  ["PUT", "/cache/v1/cache/1", bearer("writer"), 409],
  ["GET", "/cache/v1/cache/1", bearer("cache"), 200],
  ["GET", "/cache/v1/cache/1", {}, 401],
  ["PUT", "/files/cache-forks/a", bearer("forks"), 201],
  ["GET", "/cache/v1/cache/1", bearer("forks"), 200],
  ["GET", "/cache/v1/cache/1", bearer("pictures"), 403],
  ["POST", "/cache/v8/artifacts/events", bearer("reader"), 200],
  ["GET", "/files/public/a", bearer("cache"), 200],
  ["DELETE", "/files/public/a", bearer("cache"), 403],
  ["GET", "/files/public/?deleted", bearer("writer"), 200],
  ["GET", "/files/public/?deleted", bearer("reader"), 403],
  ["GET", "/files/public/?deleted", {}, 401],
  ["GET", "/files/public/?%64eleted", {}, 401],
  ["GET", "/", {}, 401],
  ["GET", "/status/", bearer("reader"), 200],
  ["GET", "/healthz", {}, 200],
  ["DELETE", `/file/${BLOB}/`, {}, 403],
  ["DELETE", `/file/${BLOB}/`, bearer("writer"), 403],
  ["DELETE", `/file/${BLOB}/`, bearer("boss"), 200],
  ["DELETE", `/file/${BLOB}/`, { "x-cask-cluster-secret": SECRET }, 200],
  ["POST", "/workers/scrub/pause/", { ...bearer("writer"), ...FORM }, 403],
  ["POST", "/workers/scrub/resume/", { ...bearer("boss"), ...FORM }, 200],
])("%s %s with %j is answered with %i", async (method, path, headers, status) => {
  expect(await ask(method, path, headers)).toBe(status);
});

it("checks keys for every spelling of a path", async () => {
  const stored = await fetch(node.url, { method: "POST", body: "secret", headers: bearer("writer") });
  const { key } = (await stored.json()) as { key: string };
  const { port } = new URL(node.url);
  const paths = [`/FILE/${key}`, `http://127.0.0.1/file/${key}`, `/file/${key}#/a/b`, "/STATUS/", "/Log/", "/Upload"];
  const statuses = paths.map(
    (path) =>
      new Promise((resolve, reject) => {
        const request = get({ port, path }, (response) => resolve(response.resume().statusCode));
        request.on("error", reject);
      }),
  );
  expect(await Promise.all(statuses)).toEqual(paths.map(() => 401));
});

it("does not serve cached blobs to clients without a key", async () => {
  const answer = await fetch(node.url, { method: "POST", body: "cached", headers: bearer("writer") });
  const { key } = (await answer.json()) as { key: string };
  for (let i = 0; i < 3; i++) {
    expect(await ask("GET", `/file/${key}/`, bearer("reader"))).toBe(200);
    expect(await ask("GET", `/file/${key}/`)).toBe(401);
  }
});

it("lets browsers that are logged in with a bucket-scoped access key enter another one", async () => {
  const page = { accept: "text/html", ...basic("cache", "secret-of-cache") };
  expect(await ask("GET", "/?login", page)).toBe(401);
  expect(await ask("GET", "/", bearer("cache"))).toBe(403);
});

it("lists the buckets that a key may read, and those that everybody may read", async () => {
  await fetch(`${node.url}/files/docs/a`, { method: "PUT", body: "x", headers: bearer("writer") });
  await fetch(`${node.url}/files/cache/a`, { method: "PUT", body: "x", headers: bearer("writer") });
  await fetch(`${node.url}/files/public/a`, { method: "PUT", body: "x", headers: bearer("writer") });
  const list = async (name: string) => (await fetch(`${node.url}/files/`, { headers: bearer(name) })).json();
  expect(await list("cache")).toEqual({ buckets: ["cache", "public"] });
  expect(await list("reader")).toMatchObject({ buckets: expect.arrayContaining(["cache", "docs", "public"]) });
  expect(await ask("GET", "/files/")).toBe(401);
  const headers = { ...basic("cache", "secret-of-cache"), accept: "text/html" };
  const opened = await fetch(node.url, { headers, redirect: "manual" });
  expect(opened.status).toBe(303);
  expect(opened.headers.get("location")).toBe("/files/");
});

it("lets a cache space's access key change its settings only if it may administer it", async () => {
  const change = async (name: string) => {
    const headers = { ...bearer(name), "content-type": "application/json" };
    const body = '{"ttl":null,"max_bytes":null}';
    return (await fetch(`${node.url}/files/cache-forks/`, { method: "PUT", headers, body })).status;
  };
  expect(await change("forks")).toBe(403);
  expect(await change("writer")).toBe(200);
});

it("writes no secret that was sent in a URL into its log", async () => {
  const lines: string[] = [];
  const keep = (fields: object, message: string) => void lines.push(JSON.stringify(fields) + message);
  const log = { debug: keep, info: keep, warn: keep, error: keep, fatal: keep };
  const logging = await startNode({ CASK_ACCESS_KEYS: KEYS, CASK_S3_API_PORT: "0" }, { log });
  await fetch(`${logging.url}/drain/?secret=${SECRET}`, { method: "POST" });
  await fetch(`${logging.url}/files/docs/%ff?secret=${SECRET}`, { headers: bearer("reader") });
  await fetch(`${logging.s3Url}/docs/a?X-Amz-Signature=${SECRET}`);
  await logging.stop();
  expect(lines.join()).toContain("/drain/");
  expect(lines.join()).not.toContain(SECRET);
});

it("never shows secrets", async () => {
  const text = await (await fetch(`${node.url}/config/`, { headers: bearer("boss") })).text();
  expect(text).not.toContain("secret-of-");
});

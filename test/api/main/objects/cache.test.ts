import { createHash } from "node:crypto";
import { blake3 } from "@noble/hashes/blake3.js";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";

const KEYS = "main:secret-of-main:write, fork:secret-of-fork:write:cache-forks, dev:secret-of-dev:read";

let node: StartedNode;
beforeAll(async () => {
  node = await startNode({ CASK_ACCESS_KEYS: KEYS });
});
afterAll(() => node.stop());

function send(method: string, path: string, key: string, body?: string, headers: Record<string, string> = {}) {
  const authorization = `Bearer secret-of-${key}`;
  const sent = body === undefined ? null : Buffer.from(body);
  return fetch(`${node.url}/cache/${path}`, { method, headers: { authorization, ...headers }, body: sent });
}

const sha = (digest: string, body: string) => createHash(digest).update(body).digest("hex");

async function read(path: string, key: string): Promise<string | number> {
  const answer = await send("GET", path, key);
  return answer.ok ? answer.text() : answer.status;
}

it("stores artifacts of Turborepo with their tag", async () => {
  expect(await (await send("GET", "v8/artifacts/status", "dev")).json()).toEqual({ status: "enabled" });
  expect((await send("PUT", "v8/artifacts/abc?slug=x", "main", "built", { "x-artifact-tag": "t" })).status).toBe(200);
  const answer = await send("GET", "v8/artifacts/abc", "dev");
  expect(await answer.text()).toBe("built");
  expect(answer.headers.get("x-artifact-tag")).toBe("t");
  expect((await send("HEAD", "v8/artifacts/none", "dev")).status).toBe(404);
  expect((await send("POST", "v8/artifacts/events", "main", "[]")).status).toBe(200);
});

it("lets Nx write an entry once", async () => {
  expect((await send("PUT", "v1/cache/1", "main", "first")).status).toBe(200);
  expect((await send("PUT", "v1/cache/1", "main", "second")).status).toBe(409);
  expect(await read("v1/cache/1", "dev")).toBe("first");
});

it("checks the hash of Bazel's blobs", async () => {
  const hash = sha("sha256", "blob");
  expect((await send("PUT", `cas/${hash}`, "main", "other")).status).toBe(400);
  expect(await read(`cas/${hash}`, "dev")).toBe(404);
  expect((await send("PUT", `cas/${hash}`, "main", "blob")).status).toBe(200);
  expect(await read(`cas/${hash}`, "dev")).toBe("blob");
});

it.each([
  ["sha1", 10],
  ["sha384", 10],
  ["sha512", 10],
  ["blake3", 10],
  ["blake3", 300_000],
  ["blake3", 3_000_000],
])("checks hashes that Bazel makes with %s, of %i bytes", async (digest, size) => {
  const body = "x".repeat(size);
  const hash = digest === "blake3" ? Buffer.from(blake3(Buffer.from(body))).toString("hex") : sha(digest, body);
  expect((await send("PUT", `cas/${hash}`, "main", `${body.slice(1)}y`)).status).toBe(400);
  expect(await read(`cas/${hash}`, "dev")).toBe(404);
  expect((await send("PUT", `cas/${hash}`, "main", body)).status).toBe(200);
  expect((await read(`cas/${hash}`, "dev")) === body).toBe(true);
});

it.each(["sha1", "sha256", "sha384", "sha512", "blake3"])(
  "has the empty blob of %s without an upload",
  async (digest) => {
    const hash = digest === "blake3" ? Buffer.from(blake3(Buffer.alloc(0))).toString("hex") : sha(digest, "");
    expect(await read(`cas/${hash}`, "dev")).toBe("");
    expect((await send("HEAD", `instance/cas/${hash}`, "dev")).status).toBe(200);
  },
);

it("returns what Turborepo stored with an artifact, and says which ones exist", async () => {
  const sent = {
    "x-artifact-tag": "t",
    "x-artifact-duration": "12",
    "x-artifact-sha": "a",
    "x-artifact-dirty-hash": "b",
  };
  await send("PUT", "v8/artifacts/full", "main", "built", sent);
  const { headers } = await send("HEAD", "v8/artifacts/full", "dev");
  expect(Object.fromEntries(Object.keys(sent).map((name) => [name, headers.get(name)]))).toEqual(sent);
  const answer = await send("POST", "v8/artifacts?slug=x", "dev", JSON.stringify({ hashes: ["full", "none"] }));
  expect(await answer.json()).toEqual({ full: { size: 5, taskDurationMs: 12, tag: "t" }, none: null });
  expect((await send("POST", "v8/artifacts", "dev", '{"hashes":"full"}')).status).toBe(400);
});

it("allows Turborepo to send its token, which the preflight does not have", async () => {
  const asked = { "access-control-request-headers": "Authorization, User-Agent" };
  const answer = await fetch(`${node.url}/cache/v8/artifacts/abc`, { method: "OPTIONS", headers: asked });
  expect(answer.status).toBe(204);
  expect(answer.headers.get("access-control-allow-headers")).toBe("Authorization, User-Agent");
  expect(answer.headers.get("access-control-allow-origin")).toBeNull();
});

it("returns compressed entries with their encoding", async () => {
  await send("PUT", "compressed", "main", "z", { "content-encoding": "zstd" });
  expect((await send("HEAD", "compressed", "dev")).headers.get("content-encoding")).toBe("zstd");
});

it("tells clients of WebDAV that each folder exists, and which files do", async () => {
  await send("PUT", "a/b&c", "main", "12345");
  const ask = async (path: string, depth = "0") => {
    const answer = await send("PROPFIND", path, "dev", undefined, { depth });
    return [answer.status, await answer.text()];
  };
  expect(await ask("any/folder/")).toEqual([207, expect.stringContaining("<D:collection/>")]);
  expect(await ask("a/b&c")).toEqual([207, expect.stringMatching(/a\/b&amp;c<.*<D:getcontentlength>5</)]);
  expect((await ask("a/none"))[0]).toBe(404);
  expect((await ask("a/", "1"))[0]).toBe(400);
});

it("answers an entry that Nx may not store with a status that does not end the build", async () => {
  const small = await startNode({ CASK_MAX_UPLOAD_SIZE: "1000" });
  const put = (path: string) => fetch(`${small.url}/cache/${path}`, { method: "PUT", body: "x".repeat(1_001) });
  expect((await put("v1/cache/1")).status).toBe(409);
  expect((await put("other")).status).toBe(413);
  await small.stop();
});

it("stores, replaces and deletes plain entries", async () => {
  for (const body of ["1", "2"]) expect((await send("PUT", "ab/cdef", "main", body)).status).toBe(200);
  expect(await read("ab/cdef", "dev")).toBe("2");
  expect((await send("DELETE", "ab/cdef", "main")).status).toBe(204);
  expect(await read("ab/cdef", "dev")).toBe(404);
});

it("keeps entries of a key with a bucket of its own away from others", async () => {
  await send("PUT", "shared", "main", "trusted");
  await send("PUT", "mine", "fork", "fork's");
  await send("PUT", "shared", "fork", "poisoned");
  expect(await read("shared", "fork")).toBe("poisoned");
  expect(await read("mine", "fork")).toBe("fork's");
  expect(await read("shared", "dev")).toBe("trusted");
  expect(await read("mine", "dev")).toBe(404);
  await send("DELETE", "shared", "fork");
  expect(await read("shared", "fork")).toBe("trusted");
});

it("does not let a reader write", async () => {
  expect((await send("PUT", "x", "dev", "x")).status).toBe(403);
});

it("answers an entry of Nx above the quota with 409", async () => {
  const limited = await startNode();
  const settings = { headers: { "content-type": "application/json" }, body: '{"quota_bytes": 10}' };
  await fetch(`${limited.url}/files/cache/`, { method: "PUT", ...settings });
  const answer = await fetch(`${limited.url}/cache/v1/cache/123`, { method: "PUT", body: Buffer.alloc(11) });
  expect([answer.status, await answer.json()]).toMatchObject([409, { error: { code: "NOT_CACHED" } }]);
  await limited.stop();
});

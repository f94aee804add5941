import { execFileSync, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { SharedLink } from "../../../../src/api/schemas/files.ts";
import { SystemClock } from "../../../../src/core/async/clock.ts";
import { CaskError } from "../../../../src/core/errors.ts";
import type { ObjectVersion } from "../../../../src/model/metadata/object-version.ts";
import { Lookup } from "../../../../src/model/objects/lookup.ts";
import { Objects } from "../../../../src/model/objects/objects.ts";
import { History } from "../../../../src/model/objects/versions/history.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";

const HAS_UNZIP = spawnSync("unzip", ["-v"]).status === 0;
if (!HAS_UNZIP) console.warn("skipped the tests that unpack archives: unzip is not installed");

const MAX_BYTES = 3 * 2 ** 20;
const BOSS = "boss:secret-of-boss:admin";
const KEYS = [BOSS, "writer:secret-of-writer:write", "reader:secret-of-reader:read", "anonymous::read:website"];
const PAGE = { accept: "text/html" };

const folders = new TemporaryFolders();
const clock = new SystemClock();
let node: StartedNode;
beforeAll(async () => {
  node = await startNode({ CASK_ACCESS_KEYS: KEYS.join(), CASK_MAX_UPLOAD_SIZE: `${MAX_BYTES}` }, { clock });
});
afterEach(() => jest.restoreAllMocks());
afterAll(() => Promise.all([node.stop(), folders.removeAll()]));

function ask(method: string, path: string, { by = "boss", headers, ...init }: RequestInit & { by?: string } = {}) {
  const all = { ...headers, authorization: `Bearer secret-of-${by}` };
  return fetch(`${node.url}/files/${path}`, { method, headers: all, redirect: "manual", ...init });
}

const json = async <T = Record<string, string>>(response: Promise<Response>) => (await (await response).json()) as T;
const status = async (response: Promise<Response>) => (await response).status;
const bytesOf = async (response: Promise<Response>) => Buffer.from(await (await response).arrayBuffer());
const page = async (path: string) => (await ask("GET", path, { headers: PAGE })).text();

async function store(bucket: string, files: Record<string, string | Buffer>): Promise<void> {
  for (const [name, body] of Object.entries(files)) {
    expect((await ask("PUT", `${bucket}/${encodeURIComponent(name)}`, { body })).ok).toBe(true);
  }
}

/** Lets every folder list so many files. Storing them would take minutes. */
function pretendFiles(count: number): void {
  const details = { modifiedMs: 0, type: null };
  jest.spyOn(Lookup.prototype, "list").mockImplementation(async (_bucket, { from, limit }) => {
    const first = Number(from);
    const end = Math.min(count, Number(from) + limit);
    const files: ObjectVersion[] = [];
    for (let i = first; i < end; i++) files.push({ name: `${i}`, sizeBytes: i, details } as ObjectVersion);
    return { files, folders: [], next: end < count ? `${end}` : null, last: `${end - 1}` };
  });
}

describe("an upload in parts", () => {
  async function sendParts(path: string, contents: readonly (Buffer | string)[]) {
    const { upload } = await json(ask("POST", `${path}?uploads`, { headers: { "content-type": "video/mp4" } }));
    const url = `${path}?upload=${upload}`;
    const parts = [];
    for (const [i, body] of contents.entries())
      parts.push((await json(ask("PUT", `${url}&part=${i + 1}`, { body })))["sha1"]);
    return { url, body: JSON.stringify({ parts }), headers: { "if-none-match": "*" } };
  }

  it("stores a file above the size of one upload, which can be deleted and restored", async () => {
    const contents = [randomBytes(MAX_BYTES - 1), randomBytes(MAX_BYTES), randomBytes(7)];
    const { url, ...last } = await sendParts("parts/film", contents);
    expect(await status(ask("GET", "parts/film"))).toBe(404);
    expect(await status(ask("POST", url, last))).toBe(200);
    expect(await status(ask("POST", url, last))).toBe(200);
    await ask("DELETE", "parts/film");
    expect(await status(ask("POST", "parts/film?undelete"))).toBe(201);
    expect((await bytesOf(ask("GET", "parts/film"))).equals(Buffer.concat(contents))).toBe(true);
    expect((await ask("HEAD", "parts/film")).headers.get("content-type")).toBe("video/mp4");
  });

  it("keeps a file that was stored meanwhile, also when it is aborted", async () => {
    const { url, ...last } = await sendParts("parts/late", ["late"]);
    await store("parts", { late: "first" });
    expect(await status(ask("POST", url, last))).toBe(412);
    expect(await status(ask("DELETE", url))).toBe(204);
    expect(await status(ask("POST", url, { body: last.body }))).toBe(404);
    expect(await (await ask("GET", "parts/late")).text()).toBe("first");
  });

  it("belongs to its bucket, and refuses what it would not carry out", async () => {
    const { url, body } = await sendParts("parts/own", ["own"]);
    const other = url.replace("parts/", "other/");
    const elsewhere = [ask("PUT", `${other}&part=1`, { body }), ask("POST", other, { body }), ask("DELETE", other)];
    expect(await Promise.all(elsewhere.map(status))).toEqual([404, 404, 404]);
    const wrong = [
      ask("PUT", url, { body }),
      ask("POST", url, { body: '{"parts":[]}' }),
      ask("POST", url, { body: '{"parts":["another hash"]}' }),
      ask("POST", "parts/own?uploads", { headers: { "x-cask-expires": "60" } }),
      ask("PUT", `${url}&part=1`, { body, headers: { "x-content-sha1": "0" } }),
    ];
    expect(await Promise.all(wrong.map(status))).toEqual([400, 400, 400, 400, 400]);
  });
});

it("keeps a file that is stored while a deleted one with its name is restored", async () => {
  await store("undone", { a: "deleted" });
  await ask("DELETE", "undone/a");
  const { copy } = Objects.prototype;
  jest.spyOn(Objects.prototype, "copy").mockImplementation(function (this: Objects, ...args) {
    return store("undone", { a: "newer" }).then(() => copy.apply(this, args));
  });
  expect(await status(ask("POST", "undone/a?undelete"))).toBe(412);
  expect(await (await ask("GET", "undone/a")).text()).toBe("newer");
});

it.each(["PUT", "DELETE"])("refuses %s with ?undelete, which would change the file", async (method) => {
  expect(await status(ask(method, "undone/b?undelete"))).toBe(400);
});

describe("a shared link", () => {
  const link = (query: string, bucket = "shared") =>
    json<SharedLink>(ask("GET", `${bucket}/?share=${query}`, { by: "reader" }));
  beforeAll(() => store("shared", { "a/b c": "shared", "a/../d": "dots", other: "secret" }));

  it("lets everybody read one file until it expires", async () => {
    const { path, expires } = await link("a/b c&for=1h");
    const response = await fetch(node.url + path);
    expect(await response.text()).toBe("shared");
    expect(response.headers.get("cache-control")).toBe("private, no-cache");
    expect(await (await fetch(node.url + (await link("a/../d")).path)).text()).toBe("dots");
    jest.spyOn(clock, "wallMs").mockReturnValue(Date.parse(expires as string));
    expect(await (await fetch(node.url + path)).text()).toContain("the link has expired");
  });

  it("allows no other file, time, key or method", async () => {
    const url = node.url + (await link("a/b c")).path;
    for (const [from, to] of [
      ["a/b%20c", "other"],
      ["a/b%20c", ""],
      ["until=", "until=1"],
      ["=reader", "=boss"],
      ["=reader", "=anonymous"],
    ] as const) {
      expect([to, await status(fetch(url.replace(from, to)))]).toEqual([to, 403]);
    }
    for (const method of ["PUT", "DELETE"]) expect(await status(fetch(url, { method }))).toBe(401);
  });

  it.each([BOSS, `${BOSS},reader:secret-of-reader:read:other`])(
    "is refused when the keys are %s",
    async (CASK_ACCESS_KEYS) => {
      const { path } = await link("other");
      const later = await startNode({ CASK_ACCESS_KEYS });
      expect(await status(fetch(later.url + path)).finally(() => later.stop())).toBe(403);
    },
  );

  it("promises no expiry for a public file, and needs a file and a valid time", async () => {
    await store("website", { logo: "public" });
    expect(await link("logo", "website")).toEqual({ path: "/files/website/logo", expires: null });
    const wrong = ["none", "other&for=366d", "other&for=soon"].map((query) => ask("GET", `shared/?share=${query}`));
    expect(await Promise.all(wrong.map(status))).toEqual([404, 400, 400]);
  });
});

describe("an archive", () => {
  const select = (bucket: string, selection: object) =>
    ask("POST", `${bucket}/?archive`, {
      by: "reader",
      body: new URLSearchParams({ selection: JSON.stringify(selection) }),
    });

  async function unpacked(response: Promise<Response>) {
    const file = join(await folders.make(), "files.zip");
    writeFileSync(file, await bytesOf(response));
    const names = execFileSync("unzip", ["-Z1", file], { encoding: "utf8" }).trim().split("\n");
    return { names, bytes: execFileSync("unzip", ["-p", file], { maxBuffer: 2 * MAX_BYTES }) };
  }

  (HAS_UNZIP ? it : it.skip)("has the selected files and folders, each once", async () => {
    const large = randomBytes(MAX_BYTES);
    await store("packed", { a: "1", ab: "not selected", "f/empty": "", "f/g/large": large, "f/h/": "" });
    const { names, bytes } = await unpacked(select("packed", { files: ["a"], folders: ["f/", "f/g/"] }));
    expect(names).toEqual(["a", "f/empty", "f/g/large", "f/h/"]);
    expect(bytes.equals(Buffer.concat([Buffer.from("1"), large]))).toBe(true);
  });

  (HAS_UNZIP ? it : it.skip)("has no path that leaves its folder or hides another file", async () => {
    await store("paths", { "f/": "", "f/../a": "1", "f/..\\b": "2", "f//c": "3", "f/__/a": "4" });
    const { names, bytes } = await unpacked(ask("GET", "paths/?archive&prefix=f/"));
    expect([names, bytes.toString()]).toEqual([["__/a~0", ".._b", "_/c", "__/a"], "1234"]);
  });

  (HAS_UNZIP ? it : it.skip)("renames a file that has the name of a folder", async () => {
    await store("clash", { a: "1", "a.txt": "2", "a/b": "3", "a~0/c": "4", d: "5", "d/": "" });
    const { names, bytes } = await unpacked(ask("GET", "clash/?archive"));
    expect([names, bytes.toString()]).toEqual([["a~0~0", "a.txt", "a/b", "a~0/c", "d~1", "d/"], "12345"]);
  });

  it("is refused before it begins if a file is missing or the selection is wrong", async () => {
    const wrong = [{ files: ["none"] }, { folders: ["none/"] }, { files: "a" }, { names: [] }];
    expect(await Promise.all(wrong.map((each) => status(select("packed", each))))).toEqual([404, 404, 400, 400]);
  });

  it("has at most 65,000 files", async () => {
    pretendFiles(65_000);
    expect(await status(ask("HEAD", "many/?archive"))).toBe(200);
    pretendFiles(65_001);
    const response = await ask("GET", "many/?archive");
    expect(response.status).toBe(413);
    expect(await response.text()).toEqual(expect.stringContaining("at most 65,000 objects"));
  });

  it("is refused while eight others are running", async () => {
    await store("busy", { a: "1" });
    const held = Promise.withResolvers<void>();
    const { list } = Objects.prototype;
    jest.spyOn(Objects.prototype, "list").mockImplementation(function (this: Objects, ...args) {
      return held.promise.then(() => list.apply(this, args));
    });
    const statuses = Array.from({ length: 9 }, () => status(ask("HEAD", "busy/?archive")));
    await Promise.race(statuses).finally(held.resolve);
    expect((await Promise.all(statuses)).sort()).toEqual([...Array(8).fill(200), 503]);
    expect(await status(ask("HEAD", "busy/?archive"))).toBe(200);
  });

  it("breaks off instead of leaving out a file that can't be read", async () => {
    const bytes = randomBytes(MAX_BYTES); // together more than the buffers of a connection hold
    await store("broken", Object.fromEntries([..."abcdefghijklmnopqrst"].map((name) => [name, bytes])));
    const response = await ask("GET", "broken/?archive");
    jest.spyOn(History.prototype, "findKept").mockRejectedValue(new CaskError("NOT_FOUND", "it was purged"));
    await ask("DELETE", "broken/t");
    await expect(response.arrayBuffer()).rejects.toThrow();
  });

  it("includes an object that is deleted during the download", async () => {
    const bytes = randomBytes(MAX_BYTES);
    await store("changing", Object.fromEntries([..."abcdefghijklmnopqrs"].map((name) => [name, bytes])));
    await store("changing", { t: "the last object" });
    const response = await ask("GET", "changing/?archive");
    await ask("DELETE", "changing/t");
    expect(Buffer.from(await response.arrayBuffer()).includes("the last object")).toBe(true);
  });

  it("frees its place when the client leaves", async () => {
    await store("left", Object.fromEntries([..."abcdef"].map((name) => [name, randomBytes(MAX_BYTES)])));
    for (let i = 0; i < 12; i++) {
      const response = await ask("GET", "left/?archive");
      expect(response.status).toBe(200);
      await response.body?.cancel();
    }
  });
});

describe("a page of files", () => {
  beforeAll(() => store("sorted", { b: "1", d: "22", a: "333", c: "22", "z/x": "" }));

  it("finds a name that looks like a hash for those who may not see blobs", async () => {
    const commit = "c0".repeat(20);
    await store("website", { [commit]: "built" });
    const response = await fetch(`${node.url}/files/website/?prefix=${commit}`, { headers: PAGE });
    expect(await response.text()).toContain(`data-name="${commit}"`);
  });

  it("sorts at most 200,000 entries, and shows more by name", async () => {
    pretendFiles(200_000);
    expect(await page("many/?sort=-size&limit=1")).toContain('data-name="199999"');
    pretendFiles(200_001);
    expect(await page("many/?sort=-size&limit=1")).toContain("than 200,000 entries");
    expect(await page("many/?limit=1")).toContain('data-name="0"');
  });

  it.each([
    ["name", "a b c d z%2F"],
    ["-name", "z%2F d c b a"],
    ["size", "z%2F b c d a"],
    ["-size", "z%2F a c d b"],
  ])("sorts the whole folder by %s, not each page", async (order, expected) => {
    const names = [];
    for (let query: string | undefined = `?sort=${order}&limit=1`; query;) {
      const text: string = await page(`sorted/${query}`);
      names.push(...[...text.matchAll(/data-name="(.*?)"/g)].map((match) => match[1]));
      query = /href="([^"]*)">Next page/.exec(text)?.[1]?.replaceAll("&amp;", "&");
    }
    expect(names.join(" ")).toBe(expected);
  });

  it("names the orders that it has", async () => {
    expect(await page("sorted/?sort=color")).toContain("sort: expected one of name");
  });
});

describe("the forms of a bucket", () => {
  const post = (path: string, body: string, by = "boss") => ask("POST", path, { body, by, headers: PAGE });

  it("need the right to configure, and the quota that of an administrator", async () => {
    const refused = [
      post("", "bucket=rights", "reader"),
      post("rights/?delete", "", "reader"),
      post("rights/?settings=access", "public=all", "reader"),
      post("rights/?settings=quota", "quota=", "writer"),
      ask("POST", "rights/?settings=access", { body: "public=all", headers: { origin: "https://other.example" } }),
      fetch(`${node.url}/files/website/?settings=expiry`, { method: "POST", body: "ttl=" }),
      fetch(`${node.url}/files/website/?settings`, { headers: PAGE }),
    ];
    expect(await Promise.all(refused.map(status))).toEqual([403, 403, 403, 403, 403, 401, 401]);
  });

  it("change one setting each, and keep a bucket that has files", async () => {
    await store("forms", { a: "1" });
    await post("forms/?settings=expiry", "ttl=1.5&ttl_unit=days");
    await post("forms/?settings=cache", "max=2&max_unit=KiB");
    await post("", "bucket=forms");
    expect(await status(post("forms/?delete", ""))).toBe(412);
    expect(await json(ask("GET", "forms/"))).toMatchObject({ ttl: 129_600, max_bytes: 2_048, quota_bytes: null });
    expect(await page("forms/?settings")).toContain("Objects are deleted 36 hours after");
  });

  it.each([
    ["expiry", "ttl=0&ttl_unit=days", /above 0.*value="0"/s],
    ["expiry", "quota=1", /the field quota is not supported/],
    ["access", "public=some&prefixes=a*", /without \* and.*>a\*</s],
    ["cors", "origins=example.com&methods0=GET", /is not an origin.*value="example.com"/s],
    ["cors", "origins=*", /needs a site and a method/],
  ])("explain what is wrong with %s: %s, and keep what was entered", async (topic, body, expected) => {
    const response = await post(`forms/?settings=${topic}`, body);
    expect(response.status).toBe(400);
    expect(await response.text()).toEqual(expect.stringMatching(expected));
  });
});

it("a page has at most 5,000 files, read in steps of 500, and a search 100 of each bucket", async () => {
  await store("found", { a: "1" });
  pretendFiles(1_001);
  const limits = () =>
    jest
      .mocked(Lookup.prototype.list)
      .mock.calls.splice(0)
      .map(([, { limit }]) => limit);
  await page("many/?limit=1000");
  expect(limits()).toEqual([500, 500]);
  expect(await page("many/?limit=5001")).toContain("a number from 1 to 5000");
  const [, first = ""] = (await page("?prefix=a")).split("<h2>");
  expect(first.match(/<tr data-name/g)).toHaveLength(100);
  expect(new Set(limits())).toEqual(new Set([100]));
});

it.each([
  [10_000, 2 ** 20, 404],
  [10_001, 0, 400],
  [1, 2 ** 20 + 1, 413],
])("a list of %i parts in %i bytes for an unknown upload gets %i", async (count, size, expected) => {
  const body = JSON.stringify({ parts: Array(count).fill("a") }).padEnd(size);
  expect(await status(ask("POST", `parts/a?upload=${"0".repeat(32)}`, { body }))).toBe(expected);
});

it.each([
  [2 ** 21, 404],
  [2 ** 21 + 1, 413],
])("an empty selection in %i bytes gets %i", async (size, expected) => {
  expect(await status(ask("POST", "packed/?archive", { body: "selection={}".padEnd(size) }))).toBe(expected);
});

it("the forms create and delete an empty bucket, and lead to the next page", async () => {
  const post = async (path: string, body = "") => (await ask("POST", path, { body })).headers.get("location");
  const exists = async () => (await page("")).match(/>fresh<.*?"Objects">(\d+).*?"Size">([^<]*)/s)?.slice(1);
  expect(await page("fresh/?settings")).toContain("The bucket fresh does not exist.");
  expect(await post("", "bucket=fresh&other=1")).toBeNull();
  expect(await exists()).toBeUndefined();
  expect(await post("", "bucket=fresh")).toBe("/files/fresh/");
  expect(await exists()).toEqual(["0", "0 bytes"]);
  expect(await post("fresh/?delete")).toBe("/files/");
  expect(await exists()).toBeUndefined();
  expect(await post("fresh/?settings=expiry")).toBeNull();
  expect(await exists()).toBeUndefined();
  await post("", "bucket=fresh");
  expect(await page("fresh/?settings")).toContain("has 0 bytes in 0 objects");
  expect(await post("fresh/?settings=expiry")).toBe("/files/fresh/?settings&saved=expiry#expiry");
  expect(await exists()).toEqual(["0", "0 bytes"]);
  await store("fresh", { a: "12" });
  expect(await page("fresh/?settings")).toContain("has 2 bytes in 1 object.");
});

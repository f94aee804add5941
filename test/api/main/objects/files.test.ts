import { createHash } from "node:crypto";
import { request } from "node:http";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { SetClock } from "../../../support/fakes/set-clock.ts";

const clock = new SetClock();
let node: StartedNode;
beforeAll(async () => {
  node = await startNode({ CASK_MAX_UPLOAD_SIZE: "8MB" }, { clock });
});
afterAll(() => node.stop());

const urlOf = (name: string, bucket = "docs") => `${node.url}/files/${bucket}/${encodeURIComponent(name)}`;

function put(name: string, body: string | Uint8Array, headers: Record<string, string> = {}, bucket = "docs") {
  return fetch(urlOf(name, bucket), { method: "PUT", body: Buffer.from(body), headers });
}

/** Sends a path as it is; `fetch` would normalize it. */
function send(method: string, path: string, headers: Record<string, string> = {}) {
  return new Promise<{ status: number; body: string }>((resolve, reject) => {
    const { hostname, port } = new URL(node.url);
    const asked = request({ hostname, port, method, path, headers }, async (answer) => {
      const parts: Buffer[] = [];
      for await (const part of answer) parts.push(part as Buffer);
      resolve({ status: answer.statusCode ?? 0, body: Buffer.concat(parts).toString() });
    });
    asked.on("error", reject).end(method === "PUT" ? "content" : undefined);
  });
}

it("stores, replaces, reads and deletes a file", async () => {
  const stored = await put("a.txt", "first");
  expect(stored.status).toBe(201);
  expect(await stored.json()).toEqual({ bucket: "docs", name: "a.txt", size: 5, sha1: sha1("first") });
  expect((await put("a.txt", "second")).status).toBe(200);
  const read = await fetch(urlOf("a.txt"));
  expect(await read.text()).toBe("second");
  expect(read.headers.get("etag")).toBe(`"${sha1("second")}"`);
  expect((await fetch(urlOf("a.txt"), { method: "DELETE" })).status).toBe(204);
  expect((await fetch(urlOf("a.txt"))).status).toBe(404);
  expect((await fetch(urlOf("a.txt"), { method: "DELETE" })).status).toBe(404);
});

it("does not replace a newer file when an older one is restored", async () => {
  await put("restored", "older");
  await fetch(urlOf("restored"), { method: "DELETE" });
  await put("restored", "newer");
  expect((await fetch(`${urlOf("restored")}?undelete`, { method: "POST" })).status).toBe(412);
  expect(await (await fetch(urlOf("restored"))).text()).toBe("newer");
});

it("takes the type from the upload, else from the name", async () => {
  await put("photo.png", "x");
  await put("photo.jpg", "x", { "content-type": "image/special" });
  await put("unknown", "x");
  const typeOf = async (name: string) => (await fetch(urlOf(name), { method: "HEAD" })).headers.get("content-type");
  expect(await typeOf("photo.png")).toBe("image/png");
  expect(await typeOf("photo.jpg")).toBe("image/special");
  expect(await typeOf("unknown")).toBe("application/octet-stream");
});

it("returns the headers and metadata of the upload", async () => {
  const headers = { "content-disposition": 'attachment; filename="b"', "x-cask-meta-owner": "Ann" };
  await put("with-headers", "x", headers);
  const read = await fetch(urlOf("with-headers"));
  for (const [name, value] of Object.entries(headers)) expect(read.headers.get(name)).toBe(value);
});

it("serves pages so that their scripts can't act for this site", async () => {
  await put("page.html", "<script>alert(1)</script>");
  const { headers } = await fetch(urlOf("page.html"));
  expect(headers.get("content-security-policy")).toBe("sandbox");
  expect(headers.get("x-content-type-options")).toBe("nosniff");
});

it.each([0, 1, 100_000, 5_000_000])("returns a file of %i bytes, and any range of it", async (size) => {
  const bytes = Buffer.alloc(size, "0123456789abcdef?");
  expect((await put(`size ${size}`, bytes)).ok).toBe(true);
  const read = await fetch(urlOf(`size ${size}`));
  expect(read.headers.get("content-length")).toBe(String(size));
  expect(Buffer.from(await read.arrayBuffer()).equals(bytes)).toBe(true);
  if (size === 0) return;
  const part = await fetch(urlOf(`size ${size}`), { headers: { range: `bytes=${size >> 1}-` } });
  expect(part.status).toBe(206);
  expect(part.headers.get("content-range")).toBe(`bytes ${size >> 1}-${size - 1}/${size}`);
  expect(Buffer.from(await part.arrayBuffer()).equals(bytes.subarray(size >> 1))).toBe(true);
});

it("answers 416 with the size to a range behind the end", async () => {
  await put("short", "12345");
  const answer = await fetch(urlOf("short"), { headers: { range: "bytes=5-" } });
  expect(answer.status).toBe(416);
  expect(answer.headers.get("content-range")).toBe("bytes */5");
});

it("answers 304 if the client has the file already", async () => {
  await put("cached", "x");
  const { headers } = await fetch(urlOf("cached"));
  const ask = async (header: Record<string, string>) => (await fetch(urlOf("cached"), { headers: header })).status;
  expect(await ask({ "if-none-match": headers.get("etag") as string })).toBe(304);
  expect(await ask({ "if-none-match": '"other"' })).toBe(200);
  expect(await ask({ "if-modified-since": headers.get("last-modified") as string })).toBe(304);
  expect(await ask({ "if-modified-since": new Date(0).toUTCString() })).toBe(200);
});

it("changes a file only if the condition holds", async () => {
  expect((await put("once", "1", { "if-none-match": "*" })).status).toBe(201);
  expect((await put("once", "2", { "if-none-match": "*" })).status).toBe(412);
  expect((await put("once", "2", { "if-match": '"other"' })).status).toBe(412);
  expect((await put("once", "2", { "if-match": `"${sha1("1")}"` })).status).toBe(200);
  expect(await (await fetch(urlOf("once"))).text()).toBe("2");
  const remove = (etag: string) => fetch(urlOf("once"), { method: "DELETE", headers: { "if-match": etag } });
  expect((await remove('"other"')).status).toBe(412);
  expect((await remove("*")).status).toBe(204);
  expect((await remove("*")).status).toBe(412);
});

it("says 201 to one of many simultaneous uploads of a new name, and after a deletion or an expiry", async () => {
  const all = await Promise.all(Array.from({ length: 20 }, (_, i) => put("new", `${i}`)));
  expect(all.map(({ status }) => status).sort()).toEqual([...Array(19).fill(200), 201]);
  await fetch(urlOf("new"), { method: "DELETE" });
  expect((await put("new", "brief", { "x-cask-expires": "1" })).status).toBe(201);
  clock.set(clock.wallMs() + 2_000);
  expect((await put("new", "again")).status).toBe(201);
});

it("lets one of many simultaneous creations win", async () => {
  const all = await Promise.all(Array.from({ length: 20 }, (_, i) => put("race", `${i}`, { "if-none-match": "*" })));
  expect(all.map(({ status }) => status).sort()).toEqual([201, ...Array(19).fill(412)]);
});

it("refuses a body with another hash than announced", async () => {
  const answer = await put("wrong", "x", { "x-content-sha1": sha1("y") });
  expect(answer.status).toBe(400);
  expect((await fetch(urlOf("wrong"))).status).toBe(404);
});

it("forgets expired files", async () => {
  const date = new Date(Date.now() + 60_000).toUTCString();
  await put("dated", "x", { "x-cask-expires": date });
  expect((await fetch(urlOf("dated"))).headers.get("x-cask-expires")).toBe(date);
  await put("brief", "x", { "x-cask-expires": "1" });
  expect((await fetch(urlOf("brief"))).status).toBe(200);
  clock.set(clock.wallMs() + 1_100);
  expect((await fetch(urlOf("brief"))).status).toBe(404);
  const listed = await (await fetch(urlOf(""))).text();
  expect(listed).toContain('"dated"');
  expect(listed).not.toContain('"brief"');
  expect((await put("past", "x", { "x-cask-expires": "Thu, 01 Jan 1970 00:00:00 GMT" })).status).toBe(400);
});

it("rejects an expiry after the year 9999", async () => {
  expect((await put("far", "x", { "x-cask-expires": "9000000000000" }, "far")).status).toBe(400);
  const headers = { "content-type": "application/json" };
  const settings = { method: "PUT", headers, body: '{"ttl":9000000000000}' };
  expect((await fetch(`${node.url}/files/far/`, settings)).status).toBe(400);
  expect((await fetch(`${node.url}/files/far/`)).status).toBe(200);
});

it("restores the newest deleted version", async () => {
  await put("back", "1");
  await put("back", "2", { "x-cask-meta-owner": "Ann" });
  await fetch(urlOf("back"), { method: "DELETE" });
  expect((await send("POST", "/files/docs/back?undelete", { "if-match": "*" })).status).toBe(412);
  expect((await send("POST", "/files/docs/back?undelete", { "x-cask-expires": "60" })).status).toBe(400);
  expect((await fetch(`${urlOf("back")}?undelete`, { method: "POST" })).status).toBe(201);
  const read = await fetch(urlOf("back"));
  expect(await read.text()).toBe("2");
  expect(read.headers.get("x-cask-meta-owner")).toBe("Ann");
  expect((await fetch(`${urlOf("never")}?undelete`, { method: "POST" })).status).toBe(404);
});

describe("a bucket", () => {
  it("lists its files in pages, with folders", async () => {
    for (const name of ["a", "b/1", "b/2", "c"]) await put(name, "x", {}, "listed");
    const list = (query: string) => listing("listed", query);
    expect(await list("")).toEqual({ files: ["a", "b/1", "b/2", "c"], folders: [], next: null });
    expect(await list("prefix=b/&limit=1")).toEqual({ files: ["b/1"], folders: [], next: "b/1" });
    expect(await list("prefix=b/&after=b/1")).toEqual({ files: ["b/2"], folders: [], next: null });
    expect(await list("delimiter=/&limit=2")).toEqual({ files: ["a"], folders: ["b/"], next: "b/" });
    expect(await list("delimiter=/&after=b/")).toEqual({ files: ["c"], folders: [], next: null });
  });

  it("has settings that apply to new files", async () => {
    const set = (body: unknown) =>
      fetch(`${node.url}/files/settings/`, {
        method: "PUT",
        headers: { "content-type": "application/json" },
        body: JSON.stringify(body),
      });
    expect((await set({ ttl: -1 })).status).toBe(400);
    expect((await set({ ttl: 3_600 })).status).toBe(200);
    await put("x", "x", {}, "settings");
    expect((await fetch(urlOf("x", "settings"))).headers.get("x-cask-expires")).not.toBeNull();
    expect(await (await fetch(`${node.url}/files/settings/`)).json()).toMatchObject({ ttl: 3_600, max_bytes: null });
    expect(await (await set({ max_bytes: 500 })).json()).toMatchObject({ ttl: 3_600, max_bytes: 500 });
    expect(await (await set({ ttl: 60 })).json()).toMatchObject({ ttl: 60, max_bytes: 500 });
    expect(await (await set({})).json()).toMatchObject({ ttl: 60, max_bytes: 500 });
    expect(await (await set({ max_bytes: null })).json()).toMatchObject({ ttl: 60, max_bytes: null });
  });

  it("is a page for browsers, with escaped names", async () => {
    await put("<b>&.txt", "x", {}, "pages");
    const page = await (await fetch(`${node.url}/files/pages/`, { headers: { accept: "text/html" } })).text();
    expect(page).toContain("&lt;b&gt;&amp;.txt</a>");
    expect(page).toContain(">1 byte<");
    expect(await (await fetch(`${node.url}/files/`, { headers: { accept: "text/html" } })).text()).toContain(
      ">pages</a>",
    );
  });

  it("finds files in all buckets by the beginning of their names, and blobs by their key", async () => {
    await put("found/1", "x", {}, "search-a");
    await put("found/2", "x", {}, "search-b");
    const { key } = (await (await fetch(node.url, { method: "POST", body: Buffer.from("a blob") })).json()) as {
      key: string;
    };
    const search = async (path: string) => {
      return (await fetch(`${node.url}/files/${path}`, { headers: { accept: "text/html" } })).text();
    };
    expect(await search("?prefix=found")).toMatch(/-a\/found%2F1"[^>]*>found\/1<\/a>[\s\S]*>found\/2<\/a>/);
    expect(await search("?prefix=other")).toContain("Nothing was found");
    expect(await search(`?prefix=${key}`)).toContain(`href="/file/${key}/"`);
    expect(await search(`search-a/?prefix=${key.slice(5)}`)).toContain(`href="/file/${key}/"`);
    expect(await search(`?prefix=${"0".repeat(40)}`)).toContain("Nothing was found");
  });

  it("lists deleted files that can be restored", async () => {
    for (const name of ["kept", "deleted"]) await put(name, "x", {}, "with-deleted");
    await fetch(urlOf("deleted", "with-deleted"), { method: "DELETE" });
    const listed = await (await fetch(`${node.url}/files/with-deleted/?deleted`)).json();
    expect(listed).toMatchObject({ files: [{ name: "deleted", size: 1 }], next: null });
  });
});

describe("names", () => {
  const odd = [
    "/etc/x",
    "a/../b",
    "a/",
    "%2f",
    "a?b#c",
    " ",
    "a b+c",
    "é",
    "😀",
    "a\\b",
    "Icon\r",
    "a\r\nSet-Cookie:x",
    "x".repeat(1_024),
  ];
  it.each(odd)("keeps %j exactly", async (name) => {
    expect((await send("PUT", `/files/odd/${encodeURIComponent(name)}`)).status).toBe(201);
    expect(await send("GET", `/files/odd/${encodeURIComponent(name)}`)).toEqual({ status: 200, body: "content" });
    expect((await listing("odd", `prefix=${encodeURIComponent(name)}`)).files).toContain(name);
  });

  it("keeps a path that is not encoded", async () => {
    expect((await send("PUT", "/files/odd/x//y/../z")).status).toBe(201);
    expect((await send("GET", "/files/odd/x%2F%2Fy%2F..%2Fz")).status).toBe(200);
  });

  it.each(["%00", "a%1b%5b2J", "%ff", "x".repeat(1_025)])("rejects %j", async (path) => {
    expect((await send("PUT", `/files/odd/${path}`)).status).toBe(400);
  });

  it.each([".", "..", "//", "../../etc/passwd", "a/../../b", "a/.."])(
    "rejects %j, which names no file",
    async (name) => {
      expect((await send("PUT", `/files/odd/${encodeURIComponent(name)}`)).status).toBe(400);
    },
  );

  it.each(["UPPER", "a", "-ab", "a_b", "%2e%2e%2e", "10.0.0.1"])("rejects the bucket %j", async (bucket) => {
    expect((await send("PUT", `/files/${bucket}/x`)).status).toBe(400);
  });
});

it("keeps the blobs of files apart from blobs that are stored by their hash", async () => {
  await put("apart", "same bytes");
  const stored = await fetch(node.url, { method: "POST", body: "same bytes" });
  const { key } = (await stored.json()) as { key: string };
  await fetch(urlOf("apart"), { method: "DELETE" });
  expect((await fetch(`${node.url}/file/${key}/`)).status).toBe(200);
});

async function listing(bucket: string, query: string) {
  const answer = await fetch(`${node.url}/files/${bucket}/?${query}`);
  const { files, folders, next } = (await answer.json()) as {
    files: { name: string }[];
    folders: string[];
    next: string;
  };
  return { files: files.map(({ name }) => name), folders, next };
}

function sha1(text: string): string {
  return createHash("sha1").update(text).digest("hex");
}

it("accepts an expiry in the last millisecond of the year 9999", async () => {
  const put = async (time: string) =>
    (await fetch(`${node.url}/files/late/a`, { method: "PUT", headers: { "x-cask-expires": time } })).status;
  expect(await put("9999-12-31T23:59:59.999Z")).toBe(201);
  expect(await put("+010000-01-01T00:00:00Z")).toBe(400);
});

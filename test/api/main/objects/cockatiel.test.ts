import { execFile, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { SetClock } from "../../../support/fakes/set-clock.ts";
import { freePorts } from "../../../support/processes/free-ports.ts";
import { RawClient } from "../../../support/processes/raw-client.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";

const SECONDS = 1_800_000_000;
const HELLO = "Hello, Cockatiel";
const SHA1 = createHash("sha1").update(HELLO).digest("hex");

const folders = new TemporaryFolders();
const clock = new SetClock();
let node: StartedNode;
let port: number;
beforeAll(async () => {
  [port] = (await freePorts(1)) as [number];
  node = await startNode({ CASK_MAX_UPLOAD_SIZE: "1MiB", CASK_COCKATIEL_PORT: String(port) }, { clock });
});
beforeEach(() => clock.set(SECONDS * 1_000));
afterAll(async () => {
  await node.stop();
  await folders.removeAll();
});

function ask(path: string, init: RequestInit = {}) {
  return fetch(`http://127.0.0.1:${port}${path}`, { redirect: "manual", ...init });
}

const put = (path: string, body = HELLO, headers = {}) => ask(path, { method: "PUT", body, headers });

/** Returns the path under which the file was stored. */
async function stored(path: string, body = HELLO): Promise<string> {
  const { status, headers } = await put(path, body);
  expect(status).toBe(201);
  return headers.get("location") as string;
}

/** Sends the path as it is; fetch would resolve `..`. */
async function locationOf(path: string): Promise<string | undefined> {
  const client = await RawClient.at(port);
  const head = `PUT ${path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1\r\nconnection: close\r\n\r\nx`;
  const answer = await client.ask(head);
  client.socket.destroy();
  return /\r\nlocation: ([^\r]*)/i.exec(answer?.head ?? "")?.[1];
}

describe("an upload", () => {
  test("is stored under a name with the time and the hash of its bytes", async () => {
    const { status, headers } = await put("/foo/bar.txt");
    expect(status).toBe(201);
    expect(headers.get("location")).toBe(`/foo/bar_${SECONDS}_${SHA1}.txt`);
    expect(headers.get("x-cask-copies")).toBe("1/1");
    expect(await (await ask(`/foo/bar_${SECONDS}_${SHA1}.txt`)).text()).toBe(HELLO);
    expect((await ask("/foo/bar.txt")).status).toBe(404);
  });

  test("of the same bytes under the same name in the same second answers 302", async () => {
    const path = await stored("/twice.txt");
    const { status, headers } = await put("/twice.txt");
    expect(status).toBe(302);
    expect(headers.get("location")).toEqual(path);
    clock.set((SECONDS + 1) * 1_000);
    expect(await stored("/twice.txt")).not.toBe(path);
  });

  test.each([
    ["the time and the hash", `/kept_1467000000_${SHA1}.txt`],
    ["only the hash, as in Cockatiel 0.0.2,", `/kept_${SHA1}.txt`],
    ["other characters than new names", `/k%C3%A4pt%20(1)_${SHA1}.txt`],
  ])("keeps a name that carries %s", async (_what, path) => {
    expect(await stored(path)).toBe(path);
    expect(await (await ask(path)).text()).toBe(HELLO);
    expect((await put(path)).status).toBe(302);
  });

  test("gets a new name if the hash in its name is of other bytes", async () => {
    const other = createHash("sha1").update("other").digest("hex");
    expect(await stored(`/a_1467000000_${other}.txt`)).toBe(`/a_1467000000_${other}_${SECONDS}_${SHA1}.txt`);
  });

  test("is rejected if its bytes differ from X-Content-SHA1", async () => {
    expect((await put("/a.txt", "damaged", { "x-content-sha1": SHA1 })).status).toBe(400);
    expect((await put("/a.txt", HELLO, { "x-content-sha1": SHA1.toUpperCase() })).status).toBe(201);
  });

  test("is rejected without a file name, with a name that is too long, and above the size limit", async () => {
    expect((await put("/")).status).toBe(400);
    expect((await put("/folder/")).status).toBe(400);
    expect((await put(`/${"x".repeat(1_000)}`)).status).toBe(400);
    expect((await put("/large", "x".repeat(2 ** 20 + 1))).status).toBe(413);
  });

  test("that stalls gets 408 and stores nothing", async () => {
    // The short timeout needs a node of its own: on a busy machine, it also ends new connections of other tests.
    const [ownPort] = (await freePorts(1)) as [number];
    const impatient = await startNode({ CASK_READ_TIMEOUT: "0.2", CASK_COCKATIEL_PORT: String(ownPort) });
    try {
      const client = await RawClient.at(ownPort);
      const answer = await client.ask("PUT /slow.txt HTTP/1.1\r\nhost: localhost\r\ncontent-length: 10\r\n\r\nhalf");
      client.socket.destroy();
      expect(answer?.status).toBe(408);
      expect(await (await fetch(`${impatient.url}/files/cockatiel/`)).text()).not.toContain("slow");
    } finally {
      await impatient.stop();
    }
  });

  test("that ends early stores nothing", async () => {
    const half = createHash("sha1").update("half").digest("hex");
    const client = await RawClient.at(port);
    client.send(`PUT /half_${half}.txt HTTP/1.1\r\nhost: localhost\r\ncontent-length: 10\r\n\r\nhalf`);
    client.socket.end();
    await client.answer();
    expect((await ask(`/half_${half}.txt`)).status).toBe(404);
  });
});

describe("the name of an upload", () => {
  const X = createHash("sha1").update("x").digest("hex");

  test.each([
    ["//etc/x", `/etc/x_${SECONDS}_${X}`],
    ["/../../etc/y", `/etc/y_${SECONDS}_${X}`],
    ["/..%2f..%2fetc/z", `/etc/z_${SECONDS}_${X}`],
    ["/a/./b//c.txt", `/a/b/c_${SECONDS}_${X}.txt`],
  ])("can't leave the store or name another host: %s", async (path, location) => {
    expect(await locationOf(path)).toBe(location);
  });

  test.each([
    ["/a%0d%0aset-cookie:%20b=c", `/a_set-cookie_b_c_${SECONDS}_${X}`],
    ["/%C3%9Cbung%20%F0%9F%A6%9C.pdf", `/Ubung__${SECONDS}_${X}.pdf`],
    ["/50%25%3f%23.txt", `/50__${SECONDS}_${X}.txt`],
    ["/archive.tar.gz", `/archive.tar_${SECONDS}_${X}.gz`],
    ["/.hidden", `/.hidden_${SECONDS}_${X}`],
  ])("becomes one of plain characters: %s", async (path, location) => {
    expect(await locationOf(path)).toBe(location);
  });

  test("can't write into the headers of a response if it is kept", async () => {
    const path = `/a%0D%0Aset-cookie%3Ab_${X}`;
    expect(await locationOf(path)).toBe(path);
  });
});

describe("a download", () => {
  test("has the headers of Cockatiel, and can be cached for a year", async () => {
    const path = await stored("/headers.txt");
    for (const method of ["GET", "HEAD"]) {
      const { status, headers } = await ask(path, { method });
      expect(status).toBe(200);
      expect(headers.get("content-type")).toBe("text/plain; charset=utf-8");
      expect(headers.get("cache-control")).toBe("max-age=31536000");
      expect(headers.get("x-content-sha1")).toBe(SHA1);
      expect(headers.get("content-length")).toBe(String(HELLO.length));
    }
  });

  test("answers 304 to a client that has the file, and 404 for an absent one", async () => {
    const path = await stored("/cached.txt");
    const etag = (await ask(path)).headers.get("etag") as string;
    const again = await ask(path, { headers: { "if-none-match": etag } });
    expect(again.status).toBe(304);
    expect(again.headers.get("etag")).toEqual(etag);
    expect((await ask("/absent.txt", { headers: { "if-none-match": etag } })).status).toBe(404);
  });

  test("of a page can't run its scripts on this site", async () => {
    const { headers } = await ask(await stored("/page.html"));
    expect(headers.get("content-security-policy")).toBe("sandbox");
    expect(headers.get("x-content-type-options")).toBe("nosniff");
  });
});

describe("a deleted file", () => {
  test("is absent, and its name can't be used again", async () => {
    const path = await stored("/deleted.txt");
    expect((await ask(path, { method: "DELETE" })).status).toBe(200);
    expect((await ask(path)).status).toBe(404);
    expect((await ask(path, { method: "DELETE" })).status).toBe(404);
    expect((await put(path)).status).toBe(409);
  });

  test("can be uploaded again under its first name, even in the same second", async () => {
    const path = await stored("/again.txt");
    await ask(path, { method: "DELETE" });
    expect(await stored("/again.txt")).toBe(`/again_${SECONDS + 1}_${SHA1}.txt`);
  });

  test("is there again after it was restored or uploaded under /files/", async () => {
    const restored = await stored("/restored.txt");
    const exact = await stored("/exact.txt");
    for (const path of [restored, exact]) await ask(path, { method: "DELETE" });
    const files = `${node.url}/files/cockatiel`;
    expect((await fetch(`${files}${restored}?undelete`, { method: "POST" })).status).toBe(201);
    expect((await fetch(`${files}${exact}`, { method: "PUT", body: HELLO })).status).toBe(201);
    for (const path of [restored, exact]) expect(await (await ask(path)).text()).toBe(HELLO);
  });

  test("that never existed leaves its name usable", async () => {
    const path = `/never_1467000000_${SHA1}.txt`;
    expect((await ask(path, { method: "DELETE" })).status).toBe(404);
    expect(await stored(path)).toBe(path);
  });
});

const hasCurl = spawnSync("curl", ["-V"]).status === 0;
if (!hasCurl) console.warn("skipped the test of an import: curl is not installed");
(hasCurl ? test : test.skip)("the documented command imports a storage folder with all names", async () => {
  const folder = await folders.make();
  const names = [`a_${SHA1}.txt`, `b_1467000000_${SHA1}`, `dir/sub/50% #1 (ü?)_${SHA1}.txt`];
  mkdirSync(join(folder, "dir/sub"), { recursive: true });
  for (const name of names) writeFileSync(join(folder, name), HELLO);
  const documented = /^### Import.*?```sh\n(.*?)```/ms.exec(readFileSync("docs/moving.md", "utf8"))?.[1] as string;
  const command = documented.replace("/path/to/storage", folder).replace("localhost:8081", `127.0.0.1:${port}`);
  const { stdout } = await promisify(execFile)("bash", ["-c", `${command.trimEnd()}; true`]);
  expect(stdout).toBe("");
  for (const name of names) expect(await (await ask(`/${encodeURIComponent(name)}`)).text()).toBe(HELLO);
});

test("GET /_status lists the queues for other nodes", async () => {
  expect(await (await ask("/_status")).json()).toEqual({ queues: {} });
});

test("other methods get 405", async () => {
  const { status, headers } = await ask("/a.txt", { method: "POST", body: "x" });
  expect(status).toBe(405);
  expect(headers.get("allow")).toBe("GET, HEAD, PUT, DELETE");
});

test("access keys apply, also those for the bucket cockatiel", async () => {
  const [guardedPort] = (await freePorts(1)) as [number];
  const keys = "app:secret-of-app:write:cockatiel,other:secret-of-other:write:docs,anonymous::read:cockatiel";
  const guarded = await startNode({ CASK_COCKATIEL_PORT: String(guardedPort), CASK_ACCESS_KEYS: keys });
  const upload = async (headers: Record<string, string>) =>
    fetch(`http://127.0.0.1:${guardedPort}/a.txt`, { method: "PUT", body: HELLO, headers, redirect: "manual" });
  try {
    expect((await upload({})).status).toBe(401);
    expect((await upload({ authorization: "Bearer secret-of-other" })).status).toBe(403);
    const { status, headers } = await upload({ authorization: "Bearer secret-of-app" });
    expect(status).toBe(201);
    expect((await fetch(`http://127.0.0.1:${guardedPort}${headers.get("location")}`)).status).toBe(200);
  } finally {
    await guarded.stop();
  }
});

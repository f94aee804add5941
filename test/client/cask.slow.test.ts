import { openAsBlob } from "node:fs";
import { writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { Cask as BrowserCask, type Bucket, type FileEntry } from "../../src/client/cask.ts";
import { Cask } from "../../src/client/cask-on-node.ts";
import { NodeRequests, RESPONSE_TIMEOUT_MS } from "../../src/client/node-requests.ts";
import { SystemClock } from "../../src/core/async/clock.ts";
import { keyOfBytes } from "../../src/core/key.ts";
import { type StartedNode, startNode } from "../../src/server/node/start-node.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { until } from "../support/processes/processes.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

let node: StartedNode;
let cask: Cask;
let docs: Bucket;
const folders = new TemporaryFolders();
beforeAll(async () => {
  node = await startNode();
  cask = new Cask(node.url);
  docs = cask.bucket("docs");
});
afterAll(async () => {
  await node.stop();
  await folders.removeAll();
});

const LARGE = Buffer.alloc(5_000_000, "0123456789abcde");

async function* pieces(bytes: Buffer) {
  for (let at = 0; at < bytes.length; at += 100_000) yield bytes.subarray(at, at + 100_000);
}

async function namesIn(entries: AsyncIterable<FileEntry>): Promise<string[]> {
  const names: string[] = [];
  for await (const { name } of entries) names.push(name);
  return names;
}

describe("blobs", () => {
  test("are stored from text, bytes, files and streams, and fetched by their key", async () => {
    const path = join(await folders.make(), "large");
    await writeFile(path, LARGE);
    for (const content of ["text", Buffer.from("bytes"), await openAsBlob(path), pieces(LARGE)]) {
      const { key, copies, wanted } = await cask.store(content);
      expect(copies).toBe(1);
      expect(wanted).toBe(1);
      const response = await cask.fetch(key);
      expect(keyOfBytes(Buffer.from((await response?.arrayBuffer()) as ArrayBuffer))).toBe(key);
    }
    expect(await cask.has(keyOfBytes(LARGE))).toBe(true);
  });

  test("are null if they do not exist", async () => {
    const key = `sha1:${"0".repeat(40)}`;
    expect(await cask.fetch(key)).toBeNull();
    expect(await cask.has(key)).toBe(false);
  });

  test("can be fetched in part", async () => {
    const { key } = await cask.store("0123456789");
    expect(await (await cask.fetch(key, { range: { start: 3, end: 5 } }))?.text()).toBe("345");
    expect(await (await cask.fetch(key, { range: { start: 8 } }))?.text()).toBe("89");
  });
});

describe("files", () => {
  test("are stored, fetched with their headers, listed, deleted and restored", async () => {
    const stored = await docs.put("a b/ü?.txt", "hello", { type: "text/special", metadata: { owner: "Ann" } });
    expect(stored).toMatchObject({ bucket: "docs", name: "a b/ü?.txt", size: 5 });
    const response = (await docs.get("a b/ü?.txt")) as Response;
    expect(await response.text()).toBe("hello");
    expect(response.headers.get("content-type")).toBe("text/special");
    expect(response.headers.get("x-cask-meta-owner")).toBe("Ann");
    expect(await (await fetch(docs.url("a b/ü?.txt"))).text()).toBe("hello");
    expect(await cask.buckets()).toContain("docs");
    expect(await docs.delete("a b/ü?.txt")).toBe(true);
    expect(await docs.delete("a b/ü?.txt")).toBe(false);
    expect(await docs.get("a b/ü?.txt")).toBeNull();
    expect(await docs.undelete("a b/ü?.txt")).toMatchObject({ size: 5 });
    expect(await docs.undelete("never")).toBeNull();
  });

  test("are listed over several pages", async () => {
    const many = cask.bucket("many");
    const names = Array.from({ length: 1_005 }, (_, i) => `n${String(i).padStart(4, "0")}`);
    for (let at = 0; at < names.length; at += 100) {
      await Promise.all(names.slice(at, at + 100).map((name) => many.put(name, name)));
    }
    expect(await namesIn(many.list())).toEqual(names);
    expect(await namesIn(many.list({ prefix: "n100" }))).toHaveLength(5);
  });

  test("expire, and are only created or replaced if the condition holds", async () => {
    await docs.put("once", "1", { ifAbsent: true, expires: new Date("2100-01-01") });
    const response = (await docs.get("once")) as Response;
    expect(response.headers.get("x-cask-expires")).toBe("Fri, 01 Jan 2100 00:00:00 GMT");
    await expect(docs.put("once", "2", { ifAbsent: true })).rejects.toMatchObject({ code: "PRECONDITION_FAILED" });
    await docs.put("once", "3", { ifMatch: response.headers.get("etag") as string });
    await expect(docs.put("once", "4", { ifMatch: '"other"' })).rejects.toMatchObject({ code: "PRECONDITION_FAILED" });
  });
});

test("names with dots between slashes stay in their bucket", async () => {
  const others = cask.bucket("others");
  for (const name of ["a/../b", "a/./b", "a/../b/", "a//b", ".hidden"]) {
    await docs.put(name, name);
    expect(await (await docs.get(name))?.text()).toBe(name);
    expect(await (await fetch(docs.url(name))).text()).toBe(name);
  }
  for (const name of ["../others/a", "../../status/"]) {
    await expect(docs.put(name, name)).rejects.toMatchObject({ code: "BAD_REQUEST" });
  }
  expect(await others.get("a")).toBeNull();
  await expect(docs.get("..")).rejects.toMatchObject({ code: "BAD_REQUEST" });
  await expect(cask.bucket("..").delete("docs")).rejects.toMatchObject({ code: "BAD_REQUEST" });
});

test("a stream is stored once, and its own errors are reported", async () => {
  const stream = new Blob(["once"]).stream();
  await docs.put("stream", stream);
  await expect(docs.put("stream", stream)).rejects.toThrow("open it again");
  async function* broken() {
    yield Buffer.from("a part");
    throw new Error("the camera was unplugged");
  }
  await expect(docs.put("stream", broken())).rejects.toMatchObject({
    code: "BAD_REQUEST",
    message: expect.stringContaining("the camera was unplugged"),
  });
  expect(await (await docs.get("stream"))?.text()).toBe("once");
  expect(cask.requests.node).toBe(node.url);
});

test("a node that does not respond is given up, and only given nodes are asked", async () => {
  let asked = 0;
  const silent = createServer(() => void asked++);
  await new Promise<void>((resolve) => silent.listen(0, "127.0.0.1", resolve));
  const url = `http://127.0.0.1:${(silent.address() as AddressInfo).port}`;
  const manualClock = new ManualClock();
  const both = new NodeRequests({ nodes: [url, node.url], clock: manualClock });
  const response = both.send("/healthz");
  await until("the silent node is asked", async () => asked > 0);
  await manualClock.advance(RESPONSE_TIMEOUT_MS);
  expect((await response)?.status).toBe(200);
  expect(asked).toBe(1);
  expect(both.node).toEqual(node.url);
  const clock = new SystemClock();
  clock.timer = (_ms, then) => SystemClock.prototype.timer.call(clock, 3_000, then);
  const more = Buffer.alloc(16 * 2 ** 20); // than fits into the buffers of a connection
  const { key } = await new Cask({ nodes: [url, node.url], clock }).store(more);
  expect(asked).toBe(2);
  expect(await cask.has(key)).toBe(true);
  await new NodeRequests({ nodes: node.url }).send("/healthz", { first: [url] });
  expect(asked).toBe(2);
  silent.closeAllConnections();
  silent.close();
});

test("a 404 of another program does not mean that a file is absent", async () => {
  const other = createServer((_req, res) => res.writeHead(404).end("not here"));
  await new Promise<void>((resolve) => other.listen(0, "127.0.0.1", resolve));
  const wrong = new Cask(`http://127.0.0.1:${(other.address() as AddressInfo).port}`);
  await expect(wrong.bucket("docs").get("a")).rejects.toThrow("404");
  await expect(wrong.has(`sha1:${"0".repeat(40)}`)).rejects.toThrow("404");
  other.close();
  expect(() => new Cask("localhost:8080")).toThrow("not the URL of a node");
});

test("reports the progress of uploads", async () => {
  const seen: number[] = [];
  await cask.store(pieces(LARGE), { onProgress: (bytes) => seen.push(bytes) });
  expect(seen.at(-1)).toBe(LARGE.length);
  expect(seen.length).toBeGreaterThan(2);
});

test("rejects with the error of the node, without a repetition that can't help", async () => {
  await expect(cask.fetch("sha1:wrong")).rejects.toMatchObject({ code: "BAD_KEY" });
  await expect(cask.bucket("Wrong Name").put("a", "a")).rejects.toMatchObject({ code: "BAD_REQUEST" });
});

test("the version for browsers stores and fetches the same", async () => {
  const { key } = await new BrowserCask({ nodes: [node.url] }).store("from a browser");
  expect(await (await new BrowserCask(node.url).fetch(key))?.text()).toBe("from a browser");
});

describe("requests for names", () => {
  const NAMES = Array.from({ length: 300 }, (_, i) => `name ${i}`);

  /** Nodes without files, and the paths that each was asked for. */
  async function emptyNodes() {
    const nodes = await Promise.all(
      [0, 1, 2].map(async () => {
        const asked: string[] = [];
        const server = createServer((req, res) => {
          asked.push(req.url as string);
          res.writeHead(404, { "x-cask-error": "NOT_FOUND", connection: "close" }).end();
        });
        await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
        return { asked, server, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
      }),
    );
    return { nodes, urls: nodes.map(({ url }) => url), close: () => nodes.map(({ server }) => server.close()) };
  }

  test("are spread over all nodes, and those for one name go to one node", async () => {
    const { nodes, urls, close } = await emptyNodes();
    for (const client of [new Cask({ nodes: urls }), new Cask({ nodes: urls })]) {
      for (const name of NAMES) expect(await client.bucket("docs").get(name)).toBeNull();
      for (const name of NAMES) expect(await client.bucket("docs").delete(name)).toBe(false);
    }
    for (const { asked } of nodes) {
      expect(asked.length).toBeGreaterThan(4 * 50);
      expect(asked.length).toBe(4 * new Set(asked).size);
    }
    close();
  });

  test("go to another node while the first one for a name does not respond", async () => {
    const { nodes, urls, close } = await emptyNodes();
    nodes[1]?.server.close();
    const bucket = new Cask({ nodes: urls }).bucket("docs");
    for (const name of NAMES) expect(await bucket.get(name)).toBeNull();
    expect(nodes[1]?.asked).toEqual([]);
    for (const node of [nodes[0], nodes[2]]) expect(node?.asked.length).toBeGreaterThan(100);
    close();
  });

  test("all go to the first node in browsers", async () => {
    const { nodes, urls, close } = await emptyNodes();
    const bucket = new BrowserCask({ nodes: urls }).bucket("docs");
    for (const name of NAMES) expect(await bucket.get(name)).toBeNull();
    expect(nodes.map(({ asked }) => asked.length)).toEqual([300, 0, 0]);
    close();
  });
});

describe("with a node that fails", () => {
  /** Passes requests on to the real node, and damages the first responses. */
  async function proxied(damage: (body: Buffer, count: number) => Buffer | null, work: (url: string) => Promise<void>) {
    let count = 0;
    const proxy = createServer(async (req, res) => {
      const headers = req.headers.range ? { range: req.headers.range } : undefined;
      const answer = await fetch(node.url + req.url, headers ? { headers } : {});
      const whole = Buffer.from(await answer.arrayBuffer());
      const body = damage(whole, ++count);
      if (!body) return void res.writeHead(503).end();
      res.writeHead(answer.status, Object.fromEntries(answer.headers));
      res.write(body, () => (body.length < whole.length ? res.destroy() : res.end()));
    });
    await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
    try {
      await work(`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`);
    } finally {
      proxy.closeAllConnections();
      proxy.close();
    }
  }

  test("another node is asked, and asked first the next time", async () => {
    const { key } = await cask.store("found elsewhere");
    const both = new BrowserCask({ nodes: ["http://127.0.0.1:1", node.url] });
    expect(await (await both.fetch(key))?.text()).toBe("found elsewhere");
    expect(both.requests.node).toBe(node.url);
    expect(() => new BrowserCask({ nodes: [] })).toThrow("at least one node");
  });

  test("a temporary error is asked again", async () => {
    await docs.put("patient", "yes");
    await proxied(
      (body, count) => (count < 3 ? null : body),
      async (url) => {
        expect(await (await new BrowserCask(url).bucket("docs").get("patient"))?.text()).toBe("yes");
      },
    );
  });

  test("a download that breaks is continued", async () => {
    const { key } = await cask.store(LARGE);
    await proxied(
      (body, count) => (count < 4 ? body.subarray(0, 1_000_000) : body),
      async (url) => {
        const response = await new BrowserCask(url).fetch(key);
        expect(Buffer.from((await response?.arrayBuffer()) as ArrayBuffer).equals(LARGE)).toBe(true);
      },
    );
  });

  test("changed bytes are reported, of blobs and of files", async () => {
    const { key } = await cask.store("unchanged");
    await docs.put("unchanged", "unchanged");
    await proxied(
      (body) => Buffer.from(body).fill("x", 2, 3),
      async (url) => {
        const changed = new BrowserCask(url);
        await expect((await changed.fetch(key))?.text()).rejects.toMatchObject({ code: "CORRUPT" });
        await expect((await changed.bucket("docs").get("unchanged"))?.text()).rejects.toMatchObject({
          code: "CORRUPT",
        });
      },
    );
  });
});

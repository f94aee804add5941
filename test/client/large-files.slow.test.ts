import { openAsBlob } from "node:fs";
import { truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type Bucket, Cask, CaskError } from "../../src/client/cask-on-node.ts";
import { NodeRequests } from "../../src/client/node-requests.ts";
import { keyOfBytes } from "../../src/core/key.ts";
import { type StartedNode, startNode } from "../../src/server/node/start-node.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

const MIB = 2 ** 20;
const LARGE = Buffer.alloc(17 * MIB + 5, "0123456789abcde");
const MEDIUM = LARGE.subarray(0, 7 * MIB);

let node: StartedNode;
let cask: Cask;
let docs: Bucket;
const folders = new TemporaryFolders();
beforeAll(async () => {
  node = await startNode({ CASK_MAX_UPLOAD_SIZE: "5MiB", buckets: ["docs"] });
  cask = new Cask(node.url);
  docs = cask.bucket("docs");
});
afterEach(() => jest.restoreAllMocks());
afterAll(async () => {
  await node.stop();
  await folders.removeAll();
});

async function* pieces(bytes: Buffer) {
  for (let at = 0; at < bytes.length; at += 100_000) yield bytes.subarray(at, at + 100_000);
}

async function keyOf(name: string) {
  return keyOfBytes(Buffer.from(await ((await docs.get(name)) as Response).arrayBuffer()));
}

async function unfinishedCount() {
  return (await (await fetch(`${node.s3Url}/docs?uploads`)).text()).split("<Upload>").length - 1;
}

test("a file above the limit goes in parts, with its type, metadata and progress", async () => {
  const onProgress = jest.fn();
  const stored = await docs.put("large", LARGE, { type: "text/special", metadata: { owner: "Ann" }, onProgress });
  expect(stored).toEqual({ bucket: "docs", name: "large", size: LARGE.length, sha1: "" });
  expect(onProgress).toHaveBeenLastCalledWith(LARGE.length);
  const { headers } = await fetch(docs.url("large"), { method: "HEAD" });
  expect(headers.get("content-type")).toBe("text/special");
  expect(headers.get("x-cask-meta-owner")).toBe("Ann");
  expect(await keyOf("large")).toBe(keyOfBytes(LARGE));
});

test.each([0, 3, 7 * MIB, 16 * MIB, LARGE.length])("a stream of %i bytes is stored with `inParts`", async (size) => {
  const bytes = LARGE.subarray(0, size);
  const { sha1 } = await docs.put("stream", pieces(bytes), { inParts: true });
  expect(sha1).toBe(size <= 3 ? keyOfBytes(bytes).slice(5) : "");
  expect(await keyOf("stream")).toBe(keyOfBytes(bytes));
});

test("what can't go in parts is refused with advice", async () => {
  const expires = new Date("2100-01-01");
  await expect(docs.put("refused", pieces(MEDIUM))).rejects.toThrow(/CASK_MAX_UPLOAD_SIZE.*inParts/);
  await expect(docs.put("refused", MEDIUM, { expires })).rejects.toThrow(/CASK_MAX_UPLOAD_SIZE.*can't expire/);
  await expect(docs.put("refused", "a", { expires, inParts: true })).rejects.toThrow("can't expire");
  await expect(cask.store(MEDIUM)).rejects.toMatchObject({ code: "TOO_LARGE" });
  expect(await docs.get("refused")).toBeNull();
});

test("a condition holds until the last part, and a failed upload leaves no parts", async () => {
  async function* overtaken() {
    yield* pieces(LARGE);
    expect(await unfinishedCount()).toBe(1);
    await docs.put("once", "first");
  }
  const put = docs.put("once", overtaken(), { ifAbsent: true, inParts: true });
  await expect(put).rejects.toMatchObject({ code: "PRECONDITION_FAILED" });
  expect(await (await docs.get("once"))?.text()).toBe("first");
  expect(await unfinishedCount()).toBe(0);
});

test("a stream that fails after its first part changes nothing", async () => {
  async function* broken() {
    yield* pieces(LARGE);
    throw new Error("the camera was unplugged");
  }
  await expect(docs.put("broken", broken(), { inParts: true })).rejects.toThrow("the camera was unplugged");
  expect(await docs.get("broken")).toBeNull();
  expect(await unfinishedCount()).toBe(0);
});

test("each request of an upload in parts is repeated if its response is lost", async () => {
  const send = fetch;
  const seen = new Set<string>();
  jest.spyOn(globalThis, "fetch").mockImplementation(async (url, request) => {
    const response = await send(url, request);
    if (!String(url).includes("?upload=") || !response.ok || seen.has(String(url))) return response;
    seen.add(String(url));
    throw new Error("lost");
  });
  await docs.put("repeated", pieces(MEDIUM), { inParts: true, ifAbsent: true });
  expect(seen.size).toBe(3);
  expect(await keyOf("repeated")).toEqual(keyOfBytes(MEDIUM));
});

describe("content of another length than its size", () => {
  test.each([0, 100_000, 150_000])("is stored whole if its size is only %i", async (size) => {
    const bytes = LARGE.subarray(0, 300_000);
    const content = { size, stream: () => slowly(bytes) };
    await docs.put("longer", content);
    expect(await keyOf("longer")).toBe(keyOfBytes(bytes));
    await expect(cask.store(content)).rejects.toThrow("larger than its size");
    expect(await cask.has(keyOfBytes(bytes.subarray(0, size)))).toBe(false);
  });

  /** Gives the node time to store what it has got. */
  async function* slowly(bytes: Buffer) {
    for await (const piece of pieces(bytes)) yield await cask.requests.clock.sleep(30).then(() => piece);
  }

  test("changes nothing if it is shorter", async () => {
    await docs.put("shorter", "good");
    const content = { size: 10, stream: () => pieces(Buffer.from("short")) };
    await expect(docs.put("shorter", content)).rejects.toThrow("ended after 5 of 10 bytes");
    expect(await (await docs.get("shorter"))?.text()).toBe("good");
  });

  test.each([
    [LARGE.length + 1, false],
    [LARGE.length + 1, true],
    [10, true],
  ])("changes nothing if it is shorter than %i bytes, and goes in parts (inParts: %s)", async (size, inParts) => {
    await docs.put("shorter", "good");
    const content = { size, stream: () => pieces(LARGE.subarray(0, size - 1)) };
    await expect(docs.put("shorter", content, { inParts })).rejects.toThrow(`ended after ${size - 1} of ${size} bytes`);
    expect(await (await docs.get("shorter"))?.text()).toBe("good");
    expect(await unfinishedCount()).toBe(0);
  });

  test.each([2 ** 32, 2 ** 32 + MIB])("never leaves the beginning of a file of %i bytes", async (size) => {
    const path = join(await folders.make(), "sparse");
    await writeFile(path, "new");
    await truncate(path, size);
    await docs.put("image", "good");
    const stop = new AbortController();
    const onProgress = (bytes: number) => bytes > 6 * MIB && stop.abort(new Error("enough"));
    await expect(docs.put("image", await openAsBlob(path), { signal: stop.signal, onProgress })).rejects.toThrow(
      "enough",
    );
    expect(await (await docs.get("image"))?.text()).toBe("good");
  });
});

test("a file that needs more than 10,000 parts is refused", async () => {
  const a = Buffer.of(0);
  const sent = jest.spyOn(NodeRequests.prototype, "send").mockResolvedValue(null);
  const json = jest.spyOn(NodeRequests.prototype, "json").mockImplementation(async (_path, request) => {
    if (Number(request?.headers?.["content-length"]) > 1) throw new CaskError("TOO_LARGE", "too large");
    for await (const _chunk of (request?.body?.() ?? []) as AsyncIterable<Uint8Array>);
    return { upload: "id", sha1: keyOfBytes(a).slice(5) };
  });
  await expect(docs.put("many", Buffer.alloc(10_001))).rejects.toThrow("more than 10,000 parts");
  expect(json.mock.lastCall?.[0]).toBe("/files/docs/many?upload=id&part=10000");
  expect(sent.mock.lastCall?.[1]?.method).toBe("DELETE");
});

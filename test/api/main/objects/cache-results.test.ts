import { createHash, randomUUID } from "node:crypto";
import { blake3 } from "@noble/hashes/blake3.js";
import { blobsOf } from "../../../../src/api/main/objects/action-result.ts";
import { checkedCasUpload } from "../../../../src/api/main/objects/cas-hash.ts";
import { neededBlobs } from "../../../../src/api/main/objects/result-check.ts";
import { AccessTimes } from "../../../../src/model/objects/gc/access-times.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { streamOf, stub } from "../../../support/fakes/stub.ts";

let node: StartedNode;
beforeAll(async () => {
  node = await startNode();
});
afterAll(() => node.stop());

const send = (method: string, path: string, body?: Buffer) =>
  fetch(`${node.url}/cache/${path}`, { method, body: body ?? null });

/** A field of Protocol Buffers. */
function field(number: number, value: number | string | Buffer): Buffer {
  if (typeof value === "number") return Buffer.concat([varint(number * 8), varint(value)]);
  const bytes = Buffer.from(value);
  return Buffer.concat([varint(number * 8 + 2), varint(bytes.length), bytes]);
}

function varint(value: number): Buffer {
  return value < 128
    ? Buffer.of(value)
    : Buffer.concat([Buffer.of((value % 128) + 128), varint(Math.floor(value / 128))]);
}

const hashOf = (blob: Buffer) => createHash("sha256").update(blob).digest("hex");
const digest = (blob: Buffer) => Buffer.concat([field(1, hashOf(blob)), field(2, blob.length)]);
const newBlob = () => Buffer.from(randomUUID().repeat(20));
const put = (blob: Buffer) => send("PUT", `cas/${hashOf(blob)}`, blob);

const file = newBlob();
const named = (blob: Buffer) => Buffer.concat([field(1, "a.txt"), field(2, digest(blob)), field(4, 1)]);
const tree = field(2, field(1, named(file)));
const inner = field(1, named(file));
const outer = field(2, Buffer.concat([field(1, "inner"), field(2, digest(inner))]));
const outputDirectory = (number: number, blob: Buffer) =>
  field(3, Buffer.concat([field(1, "d"), field(number, digest(blob))]));

it.each([
  ["an output file", field(2, named(file)), [], file],
  ["the standard output", field(6, digest(file)), [], file],
  ["the standard error", Buffer.concat([field(4, 1), field(8, digest(file))]), [], file],
  ["the list of a directory", outputDirectory(3, tree), [file], tree],
  ["a file of a directory", outputDirectory(3, tree), [tree], file],
  ["a file of a nested directory", outputDirectory(5, outer), [outer, inner], file],
])("a result is a miss while %s is missing", async (_what, result, others, missing) => {
  const path = `some/instance/ac/${hashOf(Buffer.from(randomUUID()))}`;
  for (const blob of [...others, missing]) expect((await put(blob)).status).toBe(200);
  expect((await send("PUT", path, result)).status).toBe(200);
  expect(Buffer.from(await (await send("GET", path)).arrayBuffer())).toEqual(result);
  await send("DELETE", `cas/${hashOf(missing)}`);
  expect((await send("GET", path)).status).toBe(404);
  expect((await send("HEAD", path)).status).toBe(404);
  await put(missing);
  expect((await send("HEAD", path)).status).toBe(200);
});

it("does not expect empty blobs, because clients do not upload them", async () => {
  const path = `ac/${hashOf(newBlob())}`;
  await send("PUT", path, field(2, named(Buffer.alloc(0))));
  expect((await send("GET", path)).status).toBe(200);
});

it.each([
  ["text", Buffer.from("an entry of ccache")],
  ["random bytes", Buffer.from("cc ac 01 02 ff ff ff ff ff ff ff ff ff ff ff ff".replaceAll(" ", ""), "hex")],
  ["a message that ends early", field(2, named(file)).subarray(0, -3)],
])("returns what other tools store under the names of results: %s", async (_what, entry) => {
  const path = `ac/${hashOf(entry)}`;
  await send("PUT", path, entry);
  expect(Buffer.from(await (await send("GET", path)).arrayBuffer())).toEqual(entry);
});

it("finds the files in the root of a tree", async () => {
  const root = field(1, field(1, named(file)));
  expect(await blobsOf(outputDirectory(3, root), async () => root)).toEqual(new Set([root, file].map(hashOf)));
});

it.each([
  [16 * 2 ** 20, 32 * 2 ** 20, true, 2],
  [16 * 2 ** 20 + 1, 1, true, 0],
  [1, 32 * 2 ** 20 + 1, true, undefined],
  [1, 1, false, undefined],
])(
  "a result of %i bytes with a tree of %i bytes (readable: %s) needs %s blobs",
  async (resultBytes, treeBytes, isReadable, count) => {
    const objects = { content: (entry: object) => ({ open: async () => ({ kind: "whole", ...entry }) }) };
    const result = { name: `ac/${hashOf(tree)}`, sizeBytes: resultBytes, bytes: outputDirectory(3, tree) };
    const blobs = await neededBlobs(
      stub({ objects, cacheObjects: { areReadable: async () => isReadable } }),
      stub(result),
      async () => stub({ sizeBytes: treeBytes, bytes: tree }),
      new AbortController().signal,
    );
    expect(blobs?.length).toBe(count);
  },
);

it("checks the BLAKE3 of a blob in many chunks, without the footer, after the body is complete", async () => {
  const bytes = Buffer.alloc(140_000, "abc");
  const complete = jest.fn().mockRejectedValueOnce(new Error("cut"));
  const upload = checkedCasUpload(
    stub({ whole: async () => bytes, complete }),
    Buffer.from(blake3(bytes)).toString("hex"),
  );
  if ("whole" in upload) await upload.whole();
  await expect(upload.complete()).rejects.toThrow("cut");
  await upload.complete();
  await upload.checkStaged!(
    stub({ read: () => streamOf(bytes.subarray(0, 135_000), bytes.subarray(135_000), Buffer.from("footer")) }),
  );
});

it("answers a question about 1,000 artifacts", async () => {
  const answer = await send("POST", "v8/artifacts", Buffer.from(JSON.stringify({ hashes: Array(1_000).fill("a") })));
  expect(await answer.json()).toEqual({ a: null });
});

it("counts a result and its blobs as used by GET only, and links them if the cache has a size", async () => {
  const path = `ac/${hashOf(newBlob())}`;
  const note = jest.spyOn(AccessTimes.prototype, "note");
  const noteNeeded = jest.spyOn(AccessTimes.prototype, "noteNeeded");
  await put(file);
  jest.spyOn(AccessTimes.prototype, "hasLimit").mockReturnValue(true);
  await send("PUT", path, field(2, named(file)));
  const entry = { name: path };
  const blob = { name: `cas/${hashOf(file)}` };
  expect(noteNeeded.mock.calls).toMatchObject([[entry, [blob]]]);
  note.mockClear();
  await send("HEAD", path);
  expect(note).not.toHaveBeenCalled();
  await send("GET", path);
  expect(note.mock.calls).toMatchObject([[[entry, blob]]]);
  jest.restoreAllMocks();
});

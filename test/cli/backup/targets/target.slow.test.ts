import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { CreateBucketCommand, S3Client } from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { openTarget } from "../../../../src/cli/backup/targets/open-target.ts";
import type { Target } from "../../../../src/cli/backup/targets/target.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";
import { FakeS3 } from "../../../support/s3/fake-s3.ts";
import { s3ClientFor } from "../../../support/s3/s3-client.ts";

const folders = new TemporaryFolders();
const environment = { ...process.env };
let node: StartedNode;
beforeAll(async () => {
  node = await startNode({ CASK_S3_API_PORT: "0" });
  Object.assign(process.env, { AWS_ACCESS_KEY_ID: "any", AWS_SECRET_ACCESS_KEY: "any" });
  await s3ClientFor(node.s3Url).send(new CreateBucketCommand({ Bucket: "backups" }));
});
afterAll(async () => {
  process.env = environment;
  await node.stop();
  await folders.removeAll();
});

let count = 0;
const KINDS: [string, () => Promise<Target>][] = [
  ["a folder", async () => openTarget(await folders.make())],
  ["a bucket", async () => openTarget(`s3://backups/cask ${++count}`, { endpoint: node.s3Url })],
];

async function* chunksOf(...chunks: (string | Uint8Array | Error)[]) {
  for (const chunk of chunks) {
    if (chunk instanceof Error) throw chunk;
    yield Buffer.from(chunk);
  }
}

async function read(target: Target, path: string): Promise<Buffer | null> {
  const chunks = await target.get(path);
  return chunks && Buffer.concat(await all(chunks));
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

describe.each(KINDS)("%s", (_name, open) => {
  let target: Target;
  beforeEach(async () => {
    target = await open();
  });

  test("stores, replaces, lists and deletes files", async () => {
    expect([await all(target.list("a/")), await target.exists("a/b"), await target.get("a/b")]).toEqual([
      [],
      false,
      null,
    ]);
    await target.put("a/b", chunksOf("first"));
    await target.put("a/b", chunksOf("sec", "ond"));
    await target.put("a/c/d", chunksOf());
    await target.put("other/e", chunksOf("e"));
    expect(String(await read(target, "a/b"))).toBe("second");
    expect(await read(target, "a/c/d")).toHaveLength(0);
    expect((await all(target.list("a/"))).sort()).toEqual(["a/b", "a/c/d"]);
    await target.delete("a/b");
    await target.delete("a/b");
    expect(await target.exists("a/b")).toBe(false);
    expect(await target.exists("a/c/d")).toBe(true);
  });

  test("stores large files", async () => {
    const parts = Array.from({ length: 20 }, () => randomBytes(2 ** 20 + 1));
    await target.put("large", chunksOf(...parts), 20 * 2 ** 20);
    expect(Buffer.concat(parts).equals((await read(target, "large")) as Buffer)).toBe(true);
  });

  test.each([10, 9 * 2 ** 20])("stores nothing if the source fails after %d bytes", async (size) => {
    await target.put("a", chunksOf("old"));
    const problem = new Error("the source failed");
    await expect(target.put("a", chunksOf(Buffer.alloc(size), problem))).rejects.toBe(problem);
    expect(String(await read(target, "a"))).toBe("old");
  });
});

test("names a target that can't be used", async () => {
  const put = (target: Target) => target.put("a", chunksOf("a"));
  await expect(put(openTarget("/dev/null/a"))).rejects.toThrow("the backup in /dev/null/a: ENOTDIR");
  const missing = openTarget("s3://no-such-bucket/a", { endpoint: node.s3Url });
  await expect(put(missing)).rejects.toThrow("the backup in s3://no-such-bucket/a/: NoSuchBucket");
  await expect(missing.get("a")).rejects.toThrow("NoSuchBucket");
  expect(() => openTarget("ftp://a/b")).toThrow("expected a folder, or s3://BUCKET/PREFIX");
  expect(() => openTarget("a", { endpoint: node.s3Url })).toThrow("--endpoint is for targets that begin with s3://");
});

afterEach(() => jest.restoreAllMocks());

test.each([
  [1, 8_388_608],
  [9e10, 1e7],
])("a file of %i bytes goes to a bucket in parts of %i, two at a time", async (size, partSize) => {
  const cause = new Error("refused");
  const done = jest.spyOn(Upload.prototype, "done").mockRejectedValue(cause);
  await expect(openTarget("s3://backups", { endpoint: node.s3Url }).put("a", chunksOf(), size)).rejects.toMatchObject({
    message: "the backup in s3://backups/: Error: refused",
    cause,
  });
  expect(done.mock.contexts).toMatchObject([
    { partSize, queueSize: 2, params: { Key: "a", Body: { destroyed: true, readableObjectMode: false } } },
  ]);
});

test("the SDK adds no retries of its own to a request, and has five seconds to connect", async () => {
  const send = jest.spyOn(S3Client.prototype, "send");
  await expect(openTarget("s3://no-such-bucket", { endpoint: node.s3Url }).delete("a")).rejects.toThrow("NoSuchBucket");
  const { config } = send.mock.contexts[0] as S3Client;
  const handler = stub<{ httpHandlerConfigs(): object }>(config.requestHandler);
  expect([await config.maxAttempts(), config.forcePathStyle, handler.httpHandlerConfigs()]).toMatchObject([
    1,
    true,
    { connectionTimeout: 5_000, httpAgent: { maxSockets: 2_000 } },
  ]);
});

test("a bare 404, as from a proxy, proves no file absent or deleted", async () => {
  const proxy = createServer((_req, res) => res.writeHead(404).end()).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  const endpoint = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const target = openTarget("s3://backups/cask", { endpoint });
  try {
    await expect(target.get("snapshots/a")).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    await expect(target.delete("snapshots/a")).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  } finally {
    proxy.close().closeAllConnections();
  }
});

test("a listing of a bucket continues after its first page", async () => {
  const provider = await FakeS3.start("backups");
  try {
    const paths = Array.from({ length: 1_001 }, (_, i) => `a/${10_000 + i}`);
    for (const path of paths) provider.put(`cask/${path}`, Buffer.alloc(0));
    expect(await all(openTarget("s3://backups/cask", { endpoint: provider.url }).list("a/"))).toEqual(paths);
  } finally {
    await provider.stop();
  }
});

import { CopyObjectCommand, CreateBucketCommand, DeleteBucketCommand, PutObjectCommand } from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { codeOf, s3ClientFor } from "../../../support/s3/s3-client.ts";

let node: StartedNode;
beforeAll(async () => {
  const keys = "boss:secret-of-boss:admin,writer:secret-of-writer:write";
  node = await startNode({ CASK_ACCESS_KEYS: keys, CASK_S3_API_PORT: "0" });
});
afterAll(() => node.stop());

function send(method: string, path: string, body: string | ReadableStream | null = null, key = "writer") {
  const headers = { authorization: `Bearer secret-of-${key}`, "content-type": "application/json" };
  return fetch(`${node.url}/files/${path}`, { method, headers, body, duplex: "half" });
}

const set = (bucket: string, settings: object, key = "boss") =>
  send("PUT", `${bucket}/`, JSON.stringify(settings), key);
const put = async (path: string, size: number) => (await send("PUT", path, "x".repeat(size))).status;

test("refuses what exceeds the quota, and counts neither replaced nor deleted objects", async () => {
  await set("small", { quota_bytes: 10 });
  expect(await put("small/a", 6)).toBe(201);
  expect(await put("small/b", 5)).toBe(413);
  expect(await put("small/b", 4)).toBe(201);
  expect(await put("small/a", 7)).toBe(413);
  expect(await put("small/a", 6)).toBe(200);
  const withoutLength = await send("PUT", "small/c", new Blob(["x"]).stream());
  expect(await withoutLength.json()).toMatchObject({ error: { code: "QUOTA_EXCEEDED" } });
  expect((await send("GET", "small/c")).status).toBe(404);
  await send("DELETE", "small/a");
  expect(await put("small/c", 6)).toBe(201);
  await set("small", { quota_bytes: 1 });
  expect(await put("small/c", 5)).toBe(200);
  await set("small", { quota_bytes: null });
  expect(await put("small/d", 100)).toBe(201);
});

test("refuses copies and multipart uploads, also in a bucket that was deleted and made again", async () => {
  const client = s3ClientFor(node.s3Url);
  const Bucket = "parts";
  await client.send(new CreateBucketCommand({ Bucket }));
  await set(Bucket, { quota_bytes: 6e6 });
  await client.send(new DeleteBucketCommand({ Bucket }));
  await client.send(new CreateBucketCommand({ Bucket }));
  const upload = new Upload({ client, params: { Bucket, Key: "large", Body: Buffer.alloc(6e6 + 1) } });
  expect(await codeOf(upload.done())).toBe("QuotaExceeded");
  await client.send(new PutObjectCommand({ Bucket, Key: "a", Body: Buffer.alloc(4e6) }));
  const copy = new CopyObjectCommand({ Bucket, Key: "b", CopySource: "parts/a" });
  expect(await codeOf(client.send(copy))).toBe("QuotaExceeded");
});

test("only administrators change the quota, and it is independent of the other settings", async () => {
  await set("rights", { ttl: 100 });
  expect(await (await set("rights", { quota_bytes: 5 })).json()).toMatchObject({ ttl: 100, quota_bytes: 5 });
  expect((await set("rights", { quota_bytes: null }, "writer")).status).toBe(403);
  expect(await (await set("rights", { ttl: null }, "writer")).json()).toMatchObject({ ttl: null, quota_bytes: 5 });
  for (const quota_bytes of [0, -1, "5"]) expect((await set("rights", { quota_bytes })).status).toBe(400);
});

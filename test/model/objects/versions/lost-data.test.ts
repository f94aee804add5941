import { hash } from "node:crypto";
import { BufferPool } from "../../../../src/core/memory/buffer-pool.ts";
import { LostData } from "../../../../src/model/objects/versions/lost-data.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { pooledBytes } from "../../../support/storage/pooled-bytes.ts";

test("a restore releases the pooled buffers of parts that were not lost", async () => {
  const bytes = Buffer.from("a part");
  const md5 = hash("md5", bytes, "buffer");
  const part = { sizeBytes: bytes.length };
  const details = { sha1: "", etag: `${hash("md5", Buffer.concat([md5, md5]))}-2`, parts: [part, part] };
  const lostData = new LostData(
    stub({
      replicator: { read: jest.fn().mockResolvedValue({ kind: "object", state: "live", details }), write: jest.fn() },
      get: { openRange: jest.fn().mockResolvedValue({ kind: "whole", bytes }) },
    }),
  );
  const pool = new BufferPool(bytes.length, 2);
  async function* take() {
    yield pooledBytes(pool, bytes);
  }

  await lostData.restore("id", take, new AbortController().signal);

  expect(pool.free).toHaveLength(1);
});

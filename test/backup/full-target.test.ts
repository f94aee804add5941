import promises from "node:fs/promises";
import { FolderTarget } from "../../src/backup/folder-target.ts";
import { isTargetFull } from "../../src/backup/full-target.ts";
import { S3Target } from "../../src/backup/s3-target.ts";
import type { Target } from "../../src/backup/target.ts";
import { S3Connection } from "../../src/storage/s3/client.ts";
import { streamOf } from "../support/fakes/stub.ts";

afterEach(() => jest.restoreAllMocks());

const isFull = (target: Target) => target.put("a", streamOf(Buffer.of(1))).catch(isTargetFull);

test.each([
  ["ENOSPC", true],
  ["EDQUOT", true],
  ["EIO", false],
])("whether a folder is full goes by the error's code, not its text: %s", async (code, expected) => {
  const error = Object.assign(new Error(expected ? "failed" : "/mnt/ENOSPC is full"), { code });
  jest.spyOn(promises, "mkdir").mockRejectedValue(error);
  expect(await isFull(new FolderTarget("backup"))).toBe(expected);
});

test.each([
  [507, "XMinioStorageFull", true],
  [507, "Unknown", true],
  [403, "QuotaExceeded", true],
  [400, "XMinioAdminBucketQuotaExceeded", true],
  [503, "SlowDown", false],
])("whether a bucket is full goes by the status and S3's code: %i %s", async (httpStatusCode, name, expected) => {
  const error = Object.assign(new Error(expected ? "failed" : "the queue is full"), {
    name,
    $metadata: { httpStatusCode },
  });
  jest.spyOn(S3Connection.prototype, "send").mockRejectedValue(error);
  const target = new S3Target({ bucket: "backups", prefix: "", endpoint: "http://127.0.0.1:1", region: "us-east-1" });
  expect(await isFull(target)).toBe(expected);
});

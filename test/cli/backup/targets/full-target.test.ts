import promises from "node:fs/promises";
import { FolderTarget } from "../../../../src/cli/backup/targets/folder-target.ts";
import { isTargetFull } from "../../../../src/cli/backup/targets/full-target.ts";
import { S3Target } from "../../../../src/cli/backup/targets/s3-target.ts";
import type { Target } from "../../../../src/cli/backup/targets/target.ts";
import { S3Connection } from "../../../../src/dht/storage/s3/client.ts";
import { streamOf } from "../../../support/fakes/stub.ts";

afterEach(() => jest.restoreAllMocks());

const isFull = (target: Target) => target.put("a", streamOf(Buffer.of(1))).catch(isTargetFull);

function isFullAfter(httpStatusCode: number, name: string, message: string) {
  const error = Object.assign(new Error(message), { name, $metadata: { httpStatusCode } });
  jest.spyOn(S3Connection.prototype, "send").mockRejectedValue(error);
  return isFull(new S3Target({ bucket: "backups", prefix: "", endpoint: "http://127.0.0.1:1", region: "us-east-1" }));
}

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
  expect(await isFullAfter(httpStatusCode, name, expected ? "failed" : "the queue is full")).toBe(expected);
});

test.each([
  [403, "Forbidden: Bucket size quota is reached, maximum total size of objects for this bucket: 1024", true],
  [403, "Forbidden: Object quota is reached, maximum objects for this bucket: 5", true],
  [403, "Cannot upload files, storage cap exceeded.", true],
  [403, "Forbidden: Operation is not allowed for this key.", false],
  [403, "Transaction cap exceeded.", false],
  [500, "quota is reached", false],
])("a server without a code for its quota is known by its words: %i %s", async (httpStatusCode, message, expected) => {
  expect(await isFullAfter(httpStatusCode, "AccessDenied", message)).toBe(expected);
});

/**
 * `npm run campaign bench-stalls`: shows for how long the largest requests of S3 block the event loop. The figure
 * is processor time of the main thread, so other programs do not change it.
 */
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { partsOf } from "../../src/model/metadata/internal-objects.ts";
import { openTable } from "../../src/model/metadata/store/table.ts";
import { startNode } from "../../src/server/node/start-node.ts";

const folder = mkdtempSync(join(tmpdir(), "cask-stalls-"));
const node = await startNode({
  buckets: ["docs"],
  CASK_BACKEND: "disk",
  CASK_DISK_BACKEND_ROOT: folder,
  CASK_STATE_DIR: folder,
});
const table = openTable(join(folder, "files.sqlite"), "feedfeedfeed");
const ETAG = "0".repeat(32);
const PART = { key: `sha1:${"0".repeat(40)}`, sizeBytes: 5 * 2 ** 20, blobBytes: 5 * 2 ** 20 + 300 };
const numbers = (count: number) => Array.from({ length: count }, (_, i) => String(i + 1).padStart(5, "0"));
let lastId = 0;

/** Writes rows without their bytes, which would be terabytes. */
function add(
  bucket: string,
  prefix: string,
  count: number,
  { parts = 1, expiresMs = null as number | null } = {},
): void {
  const file = { sha1: "", etag: ETAG, type: null, headers: {}, metadata: {}, modifiedMs: Date.now() };
  const details = JSON.stringify({ parts: new Array(parts).fill(PART), ...file });
  table.transaction(() => {
    for (const number of numbers(count)) {
      const id = String(++lastId).padStart(32, "0");
      table.begin({ id, bucket, name: prefix + number, expiresMs, sizeBytes: parts * PART.sizeBytes, details });
      table.publish(id);
    }
  });
}

async function measure(what: string, path: string, body?: string): Promise<string> {
  writeFileSync(join(folder, "body"), body ?? "");
  const posted = body === undefined ? [] : ["-X", "POST", "-T", join(folder, "body")];
  const sent = promisify(execFile)("curl", ["-sS", "--fail-with-body", ...posted, `${node.s3Url}/docs${path}`]);
  let last = process.threadCpuUsage();
  let longestMs = 0;
  const timer = setInterval(() => {
    const { user, system } = process.threadCpuUsage(last);
    last = process.threadCpuUsage();
    longestMs = Math.max(longestMs, (user + system) / 1_000);
  }, 1);
  const { stdout } = await sent.finally(() => clearInterval(timer));
  console.log(`${what.padEnd(44)} ${longestMs.toFixed(0)} ms`);
  return stdout;
}

try {
  const [, id = ""] = /<UploadId>(\w+)/.exec(await measure("begin an upload", "/large?uploads", "")) ?? [];
  add("", partsOf(id).prefix, 10_000);
  await measure("list 1,000 parts", `/large?uploadId=${id}`);
  const parts = numbers(10_000).map((number) => `<Part><PartNumber>${number}</PartNumber><ETag>${ETAG}</ETag></Part>`);
  await measure(
    "complete 10,000 parts",
    `/large?uploadId=${id}`,
    `<CompleteMultipartUpload>${parts.join("")}</CompleteMultipartUpload>`,
  );
  add("docs", "small/", 1_000);
  await measure("list 1,000 files", "?list-type=2&prefix=small/");
  const objects = numbers(1_000).map((number) => `<Object><Key>small/${number}</Key></Object>`);
  await measure("delete 1,000 files", "?delete", `<Delete>${objects.join("")}</Delete>`);
  add("docs", "expired/", 20_000, { expiresMs: 1 });
  await measure("list 20,000 files that have expired", "?list-type=2&prefix=expired/");
  add("docs", "large/", 100, { parts: 10_000 });
  await measure("list 100 files of 10,000 parts", "?list-type=2&prefix=large/");
} finally {
  table.close();
  await node.stop();
  rmSync(folder, { recursive: true });
}

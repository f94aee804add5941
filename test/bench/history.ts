import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { openTable } from "../../src/model/metadata/store/table.ts";

/**
 * `npm run campaign bench-history [-- --versions 100000] [--markers 1000000]`: how much old versions and delete markers
 * slow down the list of names. Both buckets have the same 1,000 current files.
 */

const { values } = parseArgs({
  options: { versions: { type: "string", default: "100000" }, markers: { type: "string", default: "1000000" } },
});
const FILES_COUNT = 1_000;
const ROUNDS_COUNT = 9;

const folder = mkdtempSync(join(tmpdir(), "cask-history-"));
const table = openTable(join(folder, "files.sqlite"), "bench");
let lastId = 0;
const newId = () => (++table.nowMs + ++lastId).toString(16).padStart(32, "0");
const nameOf = (i: number) => String(i % FILES_COUNT).padStart(4, "0");

function put(bucket: string, name: string, metadata = {}): void {
  const id = newId();
  const details = JSON.stringify({ parts: [], sha1: "", modifiedMs: table.nowMs, metadata });
  table.begin({ id, bucket, name, expiresMs: null, sizeBytes: 1, details });
  table.publish(id);
}

function fill(what: string, count: number, add: (i: number) => unknown): void {
  const begunMs = performance.now();
  for (let first = 0; first < count; first += 10_000) {
    table.transaction(() => {
      for (let i = first; i < Math.min(count, first + 10_000); i++) add(i);
    });
  }
  console.log(`${count} ${what}: ${((1_000 * (performance.now() - begunMs)) / count).toFixed(0)} µs each`);
}

/** Prints the medians of alternating rounds. */
function compare(what: string, count: number, read: (bucket: string) => unknown): void {
  const time = (bucket: string) => {
    const begunMs = performance.now();
    for (let i = 0; i < count; i++) read(bucket);
    return (performance.now() - begunMs) / count;
  };
  const rounds = Array.from({ length: ROUNDS_COUNT }, () => [time("plain"), time("history")]);
  const [plain = 0, history = 0] = [0, 1].map(
    (i) => rounds.map((round) => round[i] as number).sort((a, b) => a - b)[ROUNDS_COUNT >> 1],
  );
  console.log(
    `${what}: ${plain.toFixed(3)} ms, with history ${history.toFixed(3)} ms, ratio ${(history / plain).toFixed(2)}`,
  );
}

table.transaction(() => put("", "bucket-versioning/history", { settings: '{"versioning":"Enabled"}' }));
fill("files", FILES_COUNT, (i) => put("plain", nameOf(i)));
fill("first versions", FILES_COUNT, (i) => put("history", nameOf(i)));
fill("versions of one name", Number(values.versions), () => put("history", nameOf(0)));
fill("markers between the files", Number(values.markers), (i) =>
  table.putDeleteMarker("history", `${nameOf(i)}-${i}`, newId()),
);
compare("one file", 5_000, (bucket) => table.find(bucket, nameOf(0)));
compare("a page of files", 10, (bucket) => table.list(bucket, { limit: FILES_COUNT }));
compare("200 versions", 5, (bucket) => table.listVersions(bucket, { limit: 200 }));
compare("200 rows to compare", 5, (bucket) => table.page({ bucket, name: "" }, 200));
compare("the last deleted version", 5, (bucket) => table.deletedVersion(bucket, nameOf(0)));
compare("a step of deleted files", 1, (bucket) => table.listDeleted(bucket, { limit: 200, inSteps: true }));
table.close();
rmSync(folder, { recursive: true });

import { keyOfBytes } from "../../../../src/core/key.ts";
import type { VersionRecord } from "../../../../src/model/metadata/protocol/replication-protocol.ts";
import { type NewVersion, UNFINISHED } from "../../../../src/model/metadata/store/format/stored-row.ts";
import { after } from "../../../../src/model/metadata/store/lists.ts";
import { type MetadataTable, openTable } from "../../../../src/model/metadata/store/table.ts";
import { noneSpared } from "../../../support/fakes/unwired.ts";
import { versionsIn } from "../../../support/metadata/listed-versions.ts";

const KEY = keyOfBytes(Buffer.from("a"));
let table: MetadataTable;
beforeEach(() => {
  table = openTable(":memory:", "own");
  table.nowMs = 100;
});
afterEach(() => table.close());

function versionFor(id: string, more = {}): NewVersion {
  return {
    id,
    bucket: "docs",
    name: id,
    expiresMs: null,
    sizeBytes: 0,
    details: JSON.stringify({ parts: [{ key: KEY }] }),
    ...more,
  };
}

function put(id: string, more = {}): void {
  table.begin(versionFor(id, more));
  table.publish(id);
}

test("an upload is abandoned only if its last part is old too, and ends with its parts", () => {
  const id = "a".repeat(32);
  table.begin(versionFor(id, { sizeBytes: UNFINISHED }));
  table.nowMs = 200;
  put("b", { bucket: "", name: `parts/${id}/00001` });
  expect([table.publish(id), table.ended(0, 199, 9, noneSpared), table.ended(0, 200, 9, noneSpared)]).toEqual([
    null,
    [],
    [id],
  ]);
  table.endAll([id]);
  expect(table.version("b")?.state).toBe("gone");
  expect(table.end(id)).toBe(false);
  expect(table.finish(id, versionFor(id))).toBe(false);
});

test("a removed blob is remembered for 90 days, and its version until all members have seen its end", () => {
  put("a");
  table.end("a");
  expect([[...table.endedBlobs()], table.beginRemoval(99, 9), table.beginRemoval(100, 9).length]).toEqual([
    [[KEY]],
    [],
    1,
  ]);
  table.endRemoval(["a"]);
  expect(table.purge(100, { own: 2 }, 9)).toBe(0);
  expect(table.purge(100, { own: 3 }, 9)).toBe(1);
  expect(table.purged()).toEqual({ own: 3 });
  for (const [ms, keys] of [
    [90 * 86_400_000, [KEY]],
    [1, []],
  ] as const) {
    table.nowMs += ms;
    table.forgetOldDeletions(table.nowMs, 9);
    expect(table.all("SELECT key FROM deleted_blobs").map(({ key }) => key)).toEqual(keys);
  }
});

test("the marker of a deletion ends when all members have seen it", () => {
  table.putDeleteMarker("docs", "a", "b");
  for (const [own, state] of [
    [0, "live"],
    [1, "gone"],
  ] as const) {
    table.endDeleteMarkers({ own });
    expect(table.version("b")?.state).toBe(state);
  }
});

test("changes within one millisecond get ascending times", () => {
  for (const id of "ab") put(id, { name: "a" });
  expect([..."abb"].map((id) => table.setAttributes(id, { acl: "private" }))).toEqual([false, true, true]);
  expect(table.find("docs", "a")?.details).toMatchObject({ shownMs: 101, setMs: { acl: 103 } });
});

test("of versions that are restored from footers, the one with the greatest id is current", () => {
  expect([..."bbac"].map((id) => table.restore(versionFor(id, { name: "a" })))).toEqual([true, false, false, true]);
  expect([..."abc"].map((id) => table.version(id)?.state)).toEqual(["gone", "gone", "live"]);
});

test("a bucket shrinks exactly to its limit, and its deleted objects are listed in pages", () => {
  for (const id of "abc") put(id, { sizeBytes: 1 });
  expect([3, 2, 0].map((bytes) => table.shrink("docs", bytes))).toEqual([0, 1, 2]);
  const { next, last } = table.listDeleted("docs", { limit: 2 });
  expect([last, table.listDeleted("docs", { from: next!, limit: 1 })]).toMatchObject([
    "b",
    { files: [{ name: "c" }], next: null },
  ]);
});

test("empty objects count for backups and for peers", () => {
  for (const id of "ab") put(id);
  expect([
    versionsIn(table.listForBackup({ withNoncurrent: false })).length,
    ...table.countChanges("docs", {}),
    ...table.countChanges("docs", { own: 2 }),
  ]).toEqual([2, 2, 1]);
});

test("the end of a prefix skips characters that do not exist", () => {
  expect(["abc", "a\u{10ffff}", "\ud7ff", "\u{10ffff}"].map((prefix) => after(prefix))).toEqual([
    "abd",
    "b",
    "\ue000",
    null,
  ]);
});

test("the parts of an upload end in steps of 1,000", () => {
  for (let i = 0; i < 1_000; i++) put(`${i}`, { bucket: "", name: `parts/a/${i}` });
  expect(table.endParts("a")).toBe(false);
  expect(table.endParts("a")).toBe(true);
});

test("the blob of a part is kept while its upload is open, or uses it", () => {
  const id = "a".repeat(32);
  const other = keyOfBytes(Buffer.from("b"));
  table.begin(versionFor(id));
  put("used", { bucket: "", name: `parts/${id}/00001` });
  put("unused", { bucket: "", name: `parts/${id}/00002`, details: JSON.stringify({ parts: [{ key: other }] }) });
  put("of an unknown upload", { bucket: "", name: "parts/b/00001" });
  table.endAll(["used", "unused", "of an unknown upload"]);
  expect(table.beginRemoval(100, 9)).toEqual([]);
  table.publish(id);
  expect(table.beginRemoval(100, 9).length).toBe(2);
  expect(table.isDeleted(KEY)).toBe(false);
  expect(table.isDeleted(other)).toBe(true);
});

test("parts that a crash left end, unless their upload is open", () => {
  const id = "a".repeat(32);
  put(id);
  put("part", { bucket: "", name: `parts/${id}/00001` });
  expect([table.ended(0, 99, 9, noneSpared), table.ended(0, 100, 9, noneSpared)]).toEqual([[], ["part"]]);
});

test("a deletion at an uncertain time counts from the next removal", () => {
  put("a");
  table.isCertain = false;
  table.end("a");
  Object.assign(table, { nowMs: 500, isCertain: true });
  table.correctPast("regular");
  expect([499, 500].map((ms) => table.beginRemoval(ms, 9).length)).toEqual([0, 1]);
});

test("a step of a list reads about 750,000 characters, and no parts", () => {
  const details = JSON.stringify({ parts: [{ key: KEY }], text: "x".repeat(248_000) });
  const ids = [..."abcdef"];
  for (const id of ids) put(id, { details });
  const sizes = (list: "list" | "listDeleted") =>
    [{ inSteps: true }, {}].map((more) =>
      table[list]("docs", { limit: 9, ...more }).files.map((file) => file.details.parts.length),
    );
  const expected = [Array(4).fill(0), Array(6).fill(0)];
  expect(sizes("list")).toEqual(expected);
  table.endAll(ids);
  expect(sizes("listDeleted")).toEqual(expected);
  expect([...table.endedBlobs()]).toHaveLength(6);
});

test("keeps two tokens, and forgets at a start an answer that can't be resumed", () => {
  for (const [token, former] of ["a-", "ba", "cb"]) table.renewToken(token!, former!);
  table.beginBacklog("an older release");
  table.stageBacklog([{ ...versionFor("a"), state: "live", series: "other", number: 1 }]);
  const restarted = openTable(":memory:", "next", table.serialize());
  expect(table.tokens()).toEqual(["b", "c"]);
  expect(table.backlogState()).toMatchObject({ rowCount: 1 });
  expect(restarted.all("SELECT * FROM staged")).toEqual([]);
  restarted.close();
});

test("waits 10 s for another connection, and limits its cache and its log", () => {
  const read = (name: string) => Object.values(table["db"].prepare(`PRAGMA ${name}`).get()!)[0];
  expect(["busy_timeout", "cache_size", "journal_size_limit"].map(read)).toEqual([10_000, -16_384, 2 ** 27]);
});

test("a version counts as damaged only if the other node's is intact", () => {
  put("a");
  const [theirs] = [...table.changes({})] as [VersionRecord];
  const verdicts = () => [theirs, { ...theirs, sizeBytes: 7 }].map((each) => table.isDamaged(each));
  table.setAttributes("a", { acl: "private" });
  expect(verdicts()).toEqual([false, false]);
  table.end("a");
  expect(verdicts()).toEqual([false, false]);
  for (const damage of ["UPDATE versions SET state = 0", "DELETE FROM versions"]) {
    table["db"].exec(damage);
    expect(verdicts()).toEqual([true, false]);
  }
});

import { keyOfBytes } from "../../src/core/key.ts";
import { type NewVersion, UNFINISHED } from "../../src/files/directory/schema.ts";
import { after } from "../../src/files/directory/shown-names.ts";
import { DirectoryTable } from "../../src/files/directory/table.ts";

const KEY = keyOfBytes(Buffer.from("a"));
let table: DirectoryTable;
beforeEach(() => {
  table = new DirectoryTable(":memory:", "own");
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
  expect([table.publish(id), table.ended(0, 199, 9), table.ended(0, 200, 9)]).toEqual([false, [], [id]]);
  table.endAll([id]);
  expect([table.version("b")?.state, table.end(id), table.finish(id, versionFor(id))]).toEqual(["gone", false, false]);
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
  expect([table.purge(100, { own: 2 }, 9), table.purge(100, { own: 3 }, 9), table.purged()]).toEqual([
    0,
    1,
    { own: 3 },
  ]);
  for (const [ms, keys] of [
    [90 * 86_400_000, [KEY]],
    [1, []],
  ] as const) {
    table.nowMs += ms;
    table.beginRemoval(0, 9);
    expect([...table.deletedBlobs()]).toEqual(keys);
  }
});

test("the marker of a deletion ends when all members have seen it", () => {
  table.hide("docs", "a", "b");
  for (const [own, state] of [
    [1, "live"],
    [2, "gone"],
  ] as const) {
    table.endHidden({ own });
    expect(table.version("b")?.state).toBe(state);
  }
});

test("changes within one millisecond get ascending times", () => {
  for (const id of "ab") put(id, { name: "a" });
  expect([..."abb"].map((id) => table.setFacts(id, { acl: "private" }))).toEqual([false, true, true]);
  expect(table.find("docs", "a")?.details).toMatchObject({ shownMs: 101, setMs: { acl: 101 } });
});

test("of files that are restored from footers, a name shows the one with the greatest id", () => {
  expect([..."bbac"].map((id) => table.restore(versionFor(id, { name: "a" })))).toEqual([true, false, false, true]);
  expect([..."abc"].map((id) => table.version(id)?.state)).toEqual(["gone", "gone", "live"]);
});

test("a bucket shrinks exactly to its limit, and its deleted files are listed in pages", () => {
  for (const id of "abc") put(id, { sizeBytes: 1 });
  expect([3, 2, 0].map((bytes) => table.shrink("docs", bytes))).toEqual([0, 1, 2]);
  const { next, last } = table.listDeleted("docs", { limit: 2 });
  expect([last, table.listDeleted("docs", { from: next!, limit: 1 })]).toMatchObject([
    "b",
    { files: [{ name: "c" }], next: null },
  ]);
});

test("empty files count for backups and for other nodes", () => {
  for (const id of "ab") put(id);
  expect([
    [...table.allShown()].length,
    table.countChanges("docs", {}),
    table.countChanges("docs", { own: 2 }),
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

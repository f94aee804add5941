import { type Key, keyOfBytes } from "../../../../src/core/key.ts";
import { DAY_MS } from "../../../../src/core/limits.ts";
import type { LocalRun } from "../../../../src/model/metadata/store/clean-up-marks.ts";
import { renewToken } from "../../../../src/model/metadata/store/local-state.ts";
import { type MetadataTable, openTable } from "../../../../src/model/metadata/store/table.ts";

const keyOf = (name: string | number) => keyOfBytes(Buffer.from(String(name)));
const A = keyOf("a");
const B = keyOf("b");

let table: MetadataTable;
beforeEach(() => {
  table = openTable(":memory:", "own");
});
afterEach(() => table.close());

function runOf(id: number, more: Partial<LocalRun> = {}): LocalRun {
  return { id, begunMs: id, olderThanMs: 0, members: "", removals: "", ...more };
}

/** Marks blobs of one byte, with a list that is as new as its run. */
function mark(run: LocalRun, keys: readonly Key[]): boolean {
  table.nowMs = run.begunMs;
  for (let after: string | null = ""; after !== null;) after = table.enterRun(run, after);
  const blobs = keys.map((key) => ({ key, sizeBytes: 1, isNew: false }));
  return table.markBlobs(run, blobs, run.begunMs);
}

function condemn(run: LocalRun, markedByMs: number): Key[] {
  return table.condemnBlobs(run, [A, B], { markedByMs, memberCount: 3 });
}

test("a mark keeps its time while each list lacks its blob, and lapses when one does not", () => {
  mark(runOf(1), [A, B]);
  mark(runOf(2), [A]);
  expect(table.marksOf(runOf(3), [A, B])).toEqual([1, null]);
  mark(runOf(3), [A, B]);
  expect(table.marksOf(runOf(4), [A, B])).toEqual([1, 3]);
});

test("a run that has broken off loses no mark if its list is given again", () => {
  mark(runOf(1), [A, B]);
  mark(runOf(2), [A]);
  mark(runOf(2, { begunMs: 3 }), [A, B]);
  expect(table.marksOf(runOf(4), [A, B])).toEqual([1, 1]);
});

test("a list that is given again keeps the time that it had first", () => {
  mark(runOf(1), [A]);
  mark(runOf(1, { begunMs: 9 }), [A]);
  expect(table.knownListMadeMs(runOf(1))).toBe(1);
  expect(table.knownListMadeMs(runOf(2))).toBeUndefined();
});

test("a refused list restarts the waiting time of a blob that it names", () => {
  mark(runOf(1), [A, B]);
  table.lapseMarks([A]);
  expect(table.marksOf(runOf(1), [A, B])).toEqual([null, 1]);
  mark(runOf(1, { begunMs: 5 }), [A, B]);
  expect(table.marksOf(runOf(2), [A, B])).toEqual([5, 1]);
});

test("marks outlast a restart, but not one with an earlier release", () => {
  mark(runOf(1), [A]);
  table.renewToken("first", null);
  expect(table.marksOf(runOf(2), [A])).toEqual([1]);
  renewToken(table, "of the earlier release", "first");
  table.renewToken("third", "of the earlier release");
  expect(table.marksOf(runOf(2), [A])).toEqual([null]);
});

test("the marks in an older copy of the database have lapsed", () => {
  mark(runOf(1), [A]);
  table.markIncomplete();
  expect(table.marksOf(runOf(2), [A])).toEqual([null]);
});

test("a mark is never older than its list, even if the clock steps back during the run", () => {
  mark(runOf(9), []);
  table.nowMs = 1;
  table.markBlobs(runOf(9), [{ key: A, sizeBytes: 1, isNew: true }], 9);
  expect(table.marksOf(runOf(9), [A])).toEqual([9]);
});

test("lapsed marks are dropped, however many there are", () => {
  const keys = Array.from({ length: 10_001 }, (_, i) => keyOf(i));
  mark(runOf(1), keys);
  mark(runOf(2), []);
  mark(runOf(3), []);
  expect(table.hasCleanedUp()).toBe(false);
});

test("all marks lapse when a member is removed, also during a run", () => {
  mark(runOf(1), [A]);
  expect(table.marksOf(runOf(2, { removals: "node2" }), [A])).toEqual([null]);
  expect(condemn(runOf(1, { removals: "node2" }), 9)).toEqual([]);
});

test.each([
  { count: 1, bytes: 9 },
  { count: 9, bytes: 1 },
])("all marks lapse when the batches of a run together exceed %j", (limit) => {
  mark(runOf(1), [A, B]);
  const run = runOf(2, { limit });
  expect(mark(run, [A])).toBe(true);
  expect(mark(run, [A])).toBe(true);
  const repeated = { ...run, begunMs: 3 };
  expect(mark(repeated, [B])).toBe(false);
  expect(mark(repeated, [])).toBe(false);
  expect(condemn(run, 9)).toEqual([]);
  expect(table.marksOf(runOf(2, { begunMs: 4 }), [A, B])).toEqual([null, null]);
});

test("a download leaves a trace for the next run, and an upload leaves none", () => {
  mark(runOf(1), [A, B]);
  table.noteBlobUse(A, "read");
  table.noteBlobUse(B, "store");
  expect(table.marksOf(runOf(2), [A, B])).toEqual(["read", null]);
  expect([A, B].filter(table.isEndangered)).toEqual([]);
  expect(condemn(runOf(1), 9)).toEqual([]);
});

test("only the last run writes tombstones, and only for marks that are old enough", () => {
  mark(runOf(1), [A]);
  mark(runOf(2), [A, B]);
  expect(condemn(runOf(1), 9)).toEqual([]);
  expect(condemn(runOf(2), 1)).toEqual([A]);
  expect(table.tombstoneOf(B)).toBeNull();
});

test("a tombstone is partial until its run has finished, even if the node answers a download meanwhile", () => {
  mark(runOf(1), [A]);
  condemn(runOf(1), 1);
  table.noteBlobUse(A, "answer");
  expect(table.tombstoneOf(A)).toEqual({ run: 1, memberCount: 3, isPartial: true });
  table.finishBlobs(runOf(1), [A]);
  expect(table.tombstoneOf(A)).toEqual({ run: 1, memberCount: 3 });
  table.noteBlobUse(A, "answer");
  expect(table.tombstoneOf(A)).toBeNull();
});

test("a tombstone is no mark, bans nothing, and is forgotten after 90 days", () => {
  mark(runOf(1), [A]);
  table.finishBlobs(runOf(1), condemn(runOf(1), 1));
  expect(table.marksOf(runOf(2), [A])).toEqual([null]);
  expect(table.isDeleted(A)).toBe(false);

  table.forgetOldDeletions(89 * DAY_MS, 10);
  expect(table.tombstoneOf(A)).not.toBeNull();
  expect(table.hasOldDeletions(91 * DAY_MS)).toBe(true);
  table.forgetOldDeletions(91 * DAY_MS, 10);
  expect(table.hasCleanedUp()).toBe(false);
});

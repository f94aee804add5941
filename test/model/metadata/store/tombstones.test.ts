import { keyOfBytes } from "../../../../src/core/key.ts";
import { DAY_MS } from "../../../../src/core/limits.ts";
import { WrittenTable } from "../../../support/metadata/written-table.ts";

const KEY = keyOfBytes(Buffer.from("collected"));

test("a tombstone names the latest clean-up, bans nothing, and is forgotten after 90 days", () => {
  const { table } = new WrittenTable();
  const { nowMs } = table;
  expect(table.hasOldDeletions(nowMs + 100 * DAY_MS)).toBe(false);
  for (const run of [2, 1]) table.addTombstones([KEY], { run, memberCount: 3 });
  expect(table.isDeleted(KEY)).toBe(false);

  table.forgetOldDeletions(nowMs + 89 * DAY_MS, 10);
  expect(table.tombstoneOf(KEY)).toEqual({ run: 2, memberCount: 3 });
  expect(table.hasOldDeletions(nowMs + 91 * DAY_MS)).toBe(true);
  table.forgetOldDeletions(nowMs + 91 * DAY_MS, 10);
  expect(table.hasTombstones()).toBe(false);
  table.close();
});

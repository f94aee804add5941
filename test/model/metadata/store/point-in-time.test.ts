import { DAY_MS } from "../../../../src/core/limits.ts";
import { WrittenTable } from "../../../support/metadata/written-table.ts";

const MINUTE_MS = 60_000;
const CREATED_MS = 1_700_000_000_000;
const DELETED_MS = CREATED_MS + 10 * MINUTE_MS;
const ROLLBACK_MS = DELETED_MS + 10 * MINUTE_MS;

test("a rollback brings back a version that was deleted under clock skew only when it can be undone", () => {
  const written = new WrittenTable();
  const { table } = written;
  const changesSince = (atMs: number) => {
    const { files } = table.listChanges("docs", { limit: 9, atMs, nowMs: table.nowMs, isKept: true });
    return files.map(({ change }) => change);
  };
  table.nowMs = CREATED_MS;
  written.enableVersioning();
  const id = written.put("a");
  table.nowMs = DELETED_MS + DAY_MS;
  table.disagreeingMs = [DELETED_MS, table.nowMs];
  table.end(id, "destroyed");
  table.disagreeingMs = undefined;

  table.nowMs = ROLLBACK_MS;
  expect(changesSince(CREATED_MS + MINUTE_MS)).toEqual(["unknown"]);
  const asOf = { limit: 9, atMs: DELETED_MS + MINUTE_MS, nowMs: table.nowMs, isKept: true };
  expect(table.listAt("docs", asOf).files).toEqual([]); // a read has nothing to undo, and need not wait
  table.correctPast("regular");
  expect(changesSince(CREATED_MS + MINUTE_MS)).toEqual(["deleted"]);

  written.put("a");
  table.nowMs = ROLLBACK_MS + 2 * DAY_MS;
  expect(changesSince(ROLLBACK_MS)).toEqual(["added"]);
});

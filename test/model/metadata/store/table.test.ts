import { idAt } from "../../../../src/model/metadata/store/order.ts";
import { type MetadataTable, openTable } from "../../../../src/model/metadata/store/table.ts";

const idOf = (ms: number) => idAt(ms).padEnd(32, "0");
const version = (ms: number, name = "a") => ({
  id: idOf(ms),
  bucket: "docs",
  name,
  expiresMs: null,
  sizeBytes: 1,
  details: '{"parts":[]}',
});
let table: MetadataTable;
beforeEach(() => {
  table = openTable(":memory:", "own");
});
afterEach(() => table.close());

function store(ms: number, name = "a"): void {
  table.begin(version(ms, name));
  expect([table.publish(idOf(ms))?.row.id, table.publish(idOf(ms))]).toEqual([idOf(ms), null]);
}

test("an orphaned version becomes current once, unless a later one exists or was deleted", () => {
  expect([2, 2, 1, 5].map((ms) => table.restore(version(ms)))).toEqual([true, false, false, true]);
  expect([1, 2, 5].map((ms) => table.version(idOf(ms))?.state)).toEqual(["gone", "gone", "live"]);
  expect(table.remove("docs", "a")).toBe(1);
  expect(table.restore(version(4))).toBe(false);
});

test("later changes have later times, also if the clock goes back", () => {
  table.nowMs = 100;
  store(1);
  table.nowMs = 50;
  store(2);
  expect([1, 2, 2].map((ms) => table.setAttributes(idOf(ms), { acl: "private" }))).toEqual([false, true, true]);
  expect(table.version(idOf(2))?.details).toMatchObject({ shownMs: 101, setMs: { acl: 103 } });
});

test("a bucket shrinks by as few objects as needed, the least used first", () => {
  for (const ms of [1, 2, 3]) store(ms, `${ms}`);
  table.use(new Map([1, 2, 3].map((ms) => [idOf(ms), 100 - ms])));
  expect([3, 2].map((bytes) => table.shrink("docs", bytes))).toEqual([0, 1]);
  expect(table.find("docs", "3")).toBeNull();
});

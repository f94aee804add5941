import { Pacer } from "../../../../src/core/async/steps.ts";
import type { Version } from "../../../../src/model/metadata/object-version.ts";
import type { ListOptions } from "../../../../src/model/metadata/store/lists.ts";
import { allPages, inSteps, sumInSteps } from "../../../../src/model/metadata/store/steps.ts";
import { type MetadataTable, openTable } from "../../../../src/model/metadata/store/table.ts";
import { listOf } from "../../../conformance/steps.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";
import { storeAsBacklog } from "../../../support/metadata/answers.ts";

let nowMs = 1_000;
const newId = (table: MetadataTable) => {
  table.nowMs = ++nowMs;
  return nowMs.toString(16).padStart(12, "0").padEnd(32, "0");
};

function put(table: MetadataTable, name: string, more = {}, bucket = "docs"): string {
  const id = newId(table);
  table.publish(id, {
    id,
    bucket,
    name,
    expiresMs: null,
    sizeBytes: 1,
    details: JSON.stringify({ parts: [], ...more }),
  });
  return id;
}

function tableWith(series: string, count: number, more = {}): MetadataTable {
  const table = openTable(":memory:", series);
  for (let i = 0; i < count; i++) put(table, `${i}`, more);
  return table;
}

describe("lists on a slow disk", () => {
  let clockMs = 0;
  const slow = { pacer: () => new Pacer({ nowMs: () => (clockMs += 10) }) };

  test.each([1, 2, 3])("pause often, and have the same entries (seed %d)", async (seed) => {
    const random = new SeededRandom(seed);
    const below = (count: number) => Math.floor(random.next() * count);
    const table = tableWith("own", 0);
    put(table, "bucket-versioning/docs", { metadata: { settings: '{"versioning":"Enabled"}' } }, "");
    for (let i = 0; i < 450; i++) {
      const name = `${below(20)}${["", "/a", "/b"][below(3)]}`;
      if (below(3) === 0) table.putDeleteMarker("docs", name, newId(table));
      else put(table, name);
    }
    for (const kind of ["list", "listVersions", "listDeleted", "listReplaced"] as const) {
      const step = jest.fn((rest: ListOptions) => table[kind]("docs", rest));
      for (let i = 0; i < 20; i++) {
        const query = { limit: 1 + below(60), delimiter: below(2) ? "/" : "", prefix: below(3) ? "" : "1" };
        expect(await inSteps<Version>(slow, step, query)).toEqual(table[kind]("docs", query));
      }
      expect(step.mock.calls.length).toBeGreaterThan(30);
    }
    const pages = await listOf(allPages(slow, (rest, below) => table.listVersions("docs", { ...rest, below })));
    expect(pages.map((page) => page.length)).toEqual([200, 200, 50]);
    expect(pages.flat()).toEqual(table.listVersions("docs", { limit: 999, inSteps: false }).files);
  });

  test("the comparison never pauses between two versions of an object", () => {
    const table = tableWith("own", 0);
    put(table, "bucket-versioning/docs", { metadata: { settings: '{"versioning":"Enabled"}' } }, "");
    for (const name of "aaab") put(table, name);
    const { versions, pausedAfter } = table.page({ bucket: "docs", name: "" }, 9, null, () => true);
    expect(versions.map(({ name }) => name)).toEqual(["a", "a", "a"]);
    expect(pausedAfter?.name).toBe("a");
  });

  test("a page of objects with many parts has few objects", async () => {
    const table = tableWith("own", 7, { parts: Array(2_000).fill({ key: "" }) });
    const pages = await listOf(allPages(slow, (rest) => table.list("docs", { ...rest, withParts: true })));
    expect(pages.map((page) => page.length)).toEqual([3, 3, 1]);
  });
});

describe("a long answer", () => {
  function fetch(from: MetadataTable, to: MetadataTable): void {
    storeAsBacklog(to, [...from.answer(to.versionVector(), 0)]);
    expect(to.all("SELECT 1 FROM staged UNION ALL SELECT 1 FROM scratch")).toEqual([]);
  }

  test("leaves one version of each object that both nodes have written", () => {
    const own = tableWith("own", 1_300);
    const other = tableWith("other", 1_300);
    fetch(other, own);
    expect(own.liveIds("", 9_999)).toEqual(other.liveIds("", 9_999));
  });

  test("drops exactly the rows that the other node has purged", () => {
    const own = tableWith("own", 0);
    const other = tableWith("other", 2_400);
    fetch(other, own);
    const ended = other.liveIds("", 9_999).filter((_id, i) => i % 2 === 0);
    other.endAll(ended);
    other.endRemoval(ended);
    expect(other.purge(nowMs, other.versionVector(), 9_999)).toBe(1_200);
    const unsent = put(own, "only here");
    fetch(other, own);
    expect(own.liveIds("", 9_999)).toEqual([...other.liveIds("", 9_999), unsent]);
    expect(own.totals()).toEqual([{ bucket: "docs", files: 1_201, bytes: 1_201 }]);
  });

  test("makes a database that is about as large as that of its sender", () => {
    const own = tableWith("own", 0);
    const other = tableWith("other", 2_000);
    fetch(other, own);
    expect(own.serialize().length).toBeLessThan(1.1 * other.serialize().length);
  });
});

test("counts the changes that another node lacks in steps, and ends although more arrive", async () => {
  const table = tableWith("own", 450);
  put(table, "elsewhere", {}, "other");
  const counts = [];
  for (const count of table.countChanges("docs", { own: 10 })) put(table, `new ${counts.push(count)}`);
  expect(counts).toEqual([200, 200, 40]);
  expect(await sumInSteps(table.countChanges("docs", {}))).toBe(453);
});

test("opens a database in which an older release has left a part of an answer", () => {
  const old = tableWith("own", 3);
  old.exec(
    "DROP TABLE staged; CREATE TABLE incoming (answer, id, version); INSERT INTO incoming VALUES (1, 'a', '[]')",
  );
  const table = openTable(":memory:", "next", old.serialize());
  expect(table.defines("incoming")).toBe(false);
  expect(table.defines("staged")).toBe(true);
  expect(table.totals()).toEqual(old.totals());
});

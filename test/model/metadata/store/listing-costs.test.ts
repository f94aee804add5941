/** Counts the rows that listings read. `query-plans.test.ts` covers those that SQLite would read without returning them. */
import { ListFilter } from "../../../../src/api/access/list-filter.ts";
import { Pacer } from "../../../../src/core/async/steps.ts";
import { onlyKey, resumeAfter } from "../../../../src/model/metadata/object-key.ts";
import type { Version } from "../../../../src/model/metadata/object-version.ts";
import type { Listing, ListOptions, ListStep } from "../../../../src/model/metadata/store/lists.ts";
import { buildMissingIndexes, missingIndexes } from "../../../../src/model/metadata/store/optional-indexes.ts";
import { ScanBudget } from "../../../../src/model/metadata/store/scan-budget.ts";
import { SqliteFile } from "../../../../src/model/metadata/store/sqlite-file.ts";
import { inSteps } from "../../../../src/model/metadata/store/steps.ts";
import { type MetadataTable, openTable } from "../../../../src/model/metadata/store/table.ts";
import { WrittenTable } from "../../../support/metadata/written-table.ts";

type Step = (rest: ListOptions) => ListStep<Version>;

const MANY = 1_000;
const STOPPED_CLOCK = { nowMs: () => 0 };

let clockMs = 0;
const slowDisk = { pacer: (signal?: AbortSignal) => new Pacer({ nowMs: () => (clockMs += 10) }, signal) };

const namesIn = ({ files, folders }: Listing<Version>) => [...files.map(({ name }) => name), ...folders];
const numbered = (i: number) => String(i).padStart(4, "0");

afterEach(() => jest.restoreAllMocks());

/** Counts rows from now on: all of them, and the most between two pauses. */
function countRows(table: MetadataTable) {
  const counts = { total: 0, inStep: 0, mostInStep: 0 };
  for (const method of ["iterate", "iterateColumns"] as const) {
    const original = table[method].bind(table) as (...args: unknown[]) => Iterable<unknown>;
    jest.spyOn(table, method).mockImplementation(function* (...args) {
      for (const row of original(...args)) {
        counts.total++;
        counts.mostInStep = Math.max(counts.mostInStep, ++counts.inStep);
        yield row;
      }
    });
  }
  const { pause } = Pacer.prototype;
  jest.spyOn(Pacer.prototype, "pause").mockImplementation(function (this: Pacer) {
    counts.inStep = 0;
    return pause.call(this);
  });
  return counts;
}

/** Follows short pages as a client does. */
async function pagesOf(step: Step, query: ListOptions, filter = new ListFilter([""])) {
  const pages: Listing<Version>[] = [];
  while (pages.at(-1)?.next !== null) {
    const from = resumeAfter(pages.at(-1)?.last ?? "", "", query.delimiter ?? "");
    const budget = new ScanBudget(STOPPED_CLOCK, 50);
    pages.push(await filter.list((some) => inSteps(slowDisk, step, some), { ...query, from, budget }));
  }
  return pages;
}

describe("a few changes among many objects", () => {
  const written = new WrittenTable();
  const { table } = written;
  for (let i = 0; i < MANY; i++) written.put(`${i < MANY / 2 ? "a" : "b"}/in/${numbered(i)}`);
  const atMs = table.nowMs;
  written.put("a/in/0450");
  written.delete("b/in/0990");
  written.put("c");
  const changes: Step = (rest) => table.listChanges("docs", { ...rest, atMs, isKept: true });

  test.each([
    { prefixes: [""], delimiter: "", expected: ["a/in/0450", "b/in/0990", "c"] },
    { prefixes: [""], delimiter: "/", expected: ["a/", "b/", "c"] },
    { prefixes: ["a/in/", "b/"], delimiter: "", expected: ["a/in/0450", "b/in/0990"] },
    { prefixes: ["a/in/", "b/"], delimiter: "/", expected: ["a/", "b/"] },
  ])("short pages have each change once: %j", async ({ prefixes, delimiter, expected }) => {
    for (const limit of [1, 9]) {
      const pages = await pagesOf(changes, { limit, delimiter }, new ListFilter(prefixes));
      expect(pages.flatMap(namesIn).sort()).toEqual(expected);
      expect(pages.length).toBeGreaterThan(7);
    }
  });

  test("an unchanged object costs about one row", async () => {
    const counts = countRows(table);
    await inSteps(slowDisk, changes, { limit: 9 });
    expect(counts.total).toBeLessThan(1.1 * MANY);
  });

  test("an unchanged object that has outlived the TTL counts as deleted", () => {
    const expiry = { nowMs: 2_000, ttlSeconds: 1, isExpired: () => true };
    const { files } = table.listChanges("docs", { ...expiry, atMs, limit: 1 });
    expect(files).toMatchObject([{ name: "a/in/0000", change: "deleted" }]);
  });

  test("a short page does not end at a hidden key", async () => {
    const filter = new ListFilter([""], [], ({ name }) => name.startsWith("a/"));
    const pages = await pagesOf(changes, { limit: 9 }, filter);
    expect(pages.filter(({ last }) => last.startsWith("a/"))).toEqual([]);
    expect(pages.flatMap(namesIn)).toEqual(["b/in/0990", "c"]);
  });

  test("a page is also short if its few rows took seconds", async () => {
    const budget = new ScanBudget({ nowMs: () => (clockMs += 5_000) });
    expect(await inSteps(slowDisk, changes, { limit: 9, budget })).toMatchObject({ files: [], isShort: true });
  });

  test("the search ends when it is cancelled", async () => {
    const counts = countRows(table);
    const client = new AbortController();
    const listing = inSteps(slowDisk, changes, { limit: 9, signal: client.signal });
    client.abort(new Error("the client has left"));
    await expect(listing).rejects.toThrow("the client has left");
    expect(counts.total).toBeLessThan(MANY / 2);
  });
});

describe.each(["without", "with"])("a hot key %s versioning", (kind) => {
  const written = new WrittenTable();
  const { table } = written;
  if (kind === "with") written.enableVersioning();
  const versions = Array.from({ length: MANY }, () => ({ id: written.put("hot"), atMs: table.nowMs }));
  const findAt = async (atMs = 0) => {
    const step: Step = (rest) => table.listAt("docs", { ...rest, atMs });
    return (await inSteps(slowDisk, step, { ...onlyKey("hot"), limit: 1 })).files[0]?.id;
  };

  test("its versions are counted only up to a limit", () => {
    expect(table.countVersions("docs", "h", 2 * MANY)).toBe(MANY);
    expect(table.countVersions("docs", "h", 5)).toBe(5);
    expect(table.countVersions("docs", "g", 5)).toBe(0);
  });

  test("its recent past takes a few rows", async () => {
    const counts = countRows(table);
    expect(await findAt(versions.at(-2)?.atMs)).toBe(versions.at(-2)?.id);
    expect(table.listVersions("docs", { limit: 3, withEnded: true }).files).toHaveLength(3);
    expect(table.listReplaced("docs", { limit: 3 }).files).toMatchObject([{ id: versions.at(-2)?.id }]);
    expect(counts.total).toBeLessThan(150);
  });

  test("its hidden versions are passed in steps", async () => {
    const counts = countRows(table);
    const step: Step = (rest) => table.listVersions("docs", { ...rest, withEnded: true });
    expect(await inSteps(slowDisk, step, { limit: 1, isHidden: () => true })).toMatchObject({ files: [], next: null });
    expect(counts.mostInStep).toBeLessThan(MANY / 2);
  });

  test("its distant past is found in steps, while it is overwritten", async () => {
    const counts = countRows(table);
    for (const i of [0, 1, 896, 897, 898]) {
      const found = findAt(versions[i]?.atMs);
      written.put("hot");
      expect(await found).toBe(versions[i]?.id);
    }
    expect(counts.mostInStep).toBeLessThan(MANY / 2);
  });
});

test("listings seek past the delete markers that wait for a node", () => {
  const written = new WrittenTable();
  for (let i = 0; i < 200; i++) written.delete(numbered(i));
  const names = ["0007", "0016", "0100", "waiting"];
  for (const name of names) written.put(name);
  const counts = countRows(written.table);
  expect(namesIn(written.table.list("docs", { limit: 9 }))).toEqual(names);
  expect(namesIn(written.table.listVersions("docs", { limit: 9 }))).toEqual(names);
  expect(counts.total).toBeLessThan(50);
});

test("an older database works without the new indexes while its disk is full, and gets them later", () => {
  const written = new WrittenTable();
  for (const name of "aabb") written.put(name);
  written.delete("a");
  written.put(`parts/${written.begin("upload")}/-node`, "");
  const answersOf = (table: MetadataTable) => ({
    changes: table.listChanges("docs", { atMs: 3, limit: 9 }),
    versions: table.listVersions("docs", { limit: 9 }),
    deleted: table.deletedVersion("docs", "a"),
    uploads: table.uploads("docs"),
    unfinished: table.unfinishedBytes("docs", ""),
    claims: table.claimNames(),
    buckets: table.buckets(),
  });
  const expected = answersOf(written.table);
  expect(expected.claims).toHaveLength(1);
  written.table.exec("DROP INDEX pending; DROP INDEX ended_ranks; DROP INDEX live_objects");
  const full = jest.spyOn(SqliteFile.prototype, "buildIndex").mockImplementation(() => {
    throw new Error("database or disk is full");
  });
  const upgraded = openTable(":memory:", "next", written.table.serialize());
  expect(missingIndexes(upgraded)).toHaveLength(3);
  expect(answersOf(upgraded)).toEqual(expected);
  full.mockRestore();
  buildMissingIndexes(upgraded);
  expect(missingIndexes(upgraded)).toEqual([]);
  expect(answersOf(upgraded)).toEqual(expected);
});

import { readFileSync } from "node:fs";
import { changingEntries, entriesWithCase, WITHOUT_CASE } from "../support/sim/races/coverage.ts";
import { EXCEPTIONS } from "../support/sim/races/exceptions.ts";
import { isPairOf, PAIRS } from "../support/sim/races/pairs.ts";
import { BATCHES } from "../support/sim/races/run-races.ts";

test("each operation that changes something has a case in the judge for races, or else a reason for having none", () => {
  const withCase = new Set(entriesWithCase());
  const withoutCase = changingEntries().filter((entry) => !withCase.has(entry));
  expect(withoutCase.toSorted()).toEqual(Object.values(WITHOUT_CASE).flat().toSorted());
});

test("docs/consistency.md lists exactly the exceptions that the judge for races accepts", () => {
  const page = readFileSync("docs/consistency.md", "utf8");
  const section = page.split("\n## ").find((text) => text.startsWith("Two changes at once")) ?? "";
  const documented = [...section.matchAll(/^\| \*\*(.+?)\*\* \|/gm)].map(([, name]) => name);
  expect(documented).toEqual(EXCEPTIONS.map(({ name }) => name));
});

test("each operation that an exception names is in one of its pairs", () => {
  const unused = EXCEPTIONS.flatMap(({ pairs }) => pairs).flatMap(({ operations, against }) => [
    ...operations.filter((name) => !PAIRS.some((pair) => isPairOf(pair, [name], against))),
    ...against.filter((name) => !PAIRS.some((pair) => isPairOf(pair, operations, [name]))),
  ]);
  expect(unused).toEqual([]);
});

test("the 60 seeds that the documents recommend cover all pairs", () => {
  expect(new Set(BATCHES.slice(0, 60).flat()).size).toBe(PAIRS.length);
});

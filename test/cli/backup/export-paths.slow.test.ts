import * as fc from "fast-check";
import { ExportDatabase } from "../../../src/cli/backup/exporting/export-database.ts";
import { ExportPaths } from "../../../src/cli/backup/exporting/paths.ts";

function pathsOf(keys: readonly string[], hasWindowsNames = false): string[] {
  const scratch = new ExportDatabase();
  const paths = new ExportPaths(scratch.claim, { pathMaxBytes: 600, hasWindowsNames });
  for (const key of keys) paths.foldersOf("docs", key);
  const all = keys.map((key) => paths.of("docs", key).join("/"));
  scratch.close();
  return all;
}

test("keys that fit keep their spelling", () => {
  const keys = ["100%25.txt", "12:00?", "a\\b", ".env", "a/b", "a/c/日本", "x".repeat(255), "~cask-1", "con"];
  expect(pathsOf(keys)).toEqual(keys.map((key) => `docs/${key}`));
});

test("a folder keeps its name beside an object, and an escaped name keeps its extension", () => {
  expect(pathsOf(["a.txt", "a.txt/b"])).toEqual([expect.stringMatching(/^docs\/a~cask-\w{32}\.txt$/), "docs/a.txt/b"]);
});

test("each key gets a valid path of its own, even beside keys that imitate escapes", async () => {
  const awkward = [
    "",
    ".",
    "..",
    "a",
    "A",
    "a.",
    "\u00e9",
    "e\u0301",
    "ß",
    "SS",
    "\0",
    "\ud800",
    "\ufffd",
    "..\\x",
    "NUL.txt",
    "x".repeat(255),
    "x".repeat(256),
    "𠀀".repeat(64),
  ];
  const name = fc.oneof({ arbitrary: fc.constantFrom(...awkward), weight: 5 }, fc.string({ unit: "binary" }));
  const key = fc.array(name, { minLength: 1, maxLength: 5 }).map((names) => names.join("/"));
  const property = fc.property(fc.array(key, { minLength: 10 }), fc.boolean(), (given, isWindows) => {
    const imitations = pathsOf(given, isWindows).map((path) => path.slice("docs/".length));
    const paths = pathsOf(
      [...new Set([...given, ...imitations, ...imitations.map((each) => each.toUpperCase())])],
      isWindows,
    );
    const stored = paths.map((path) => `${Buffer.from(path).toString().normalize("NFD").toUpperCase()}/`);
    expect(stored.filter((a, i) => stored.some((b, j) => i !== j && b.startsWith(a)))).toEqual([]);
    expect(paths.filter((path) => !path.startsWith("docs/") || Buffer.byteLength(path) > 600)).toEqual([]);
    const invalid = isWindows ? /^$|[. ]$|[\0\\:?]|^nul\./i : /^\.{0,2}$|\0/;
    expect(
      paths
        .join("/")
        .split("/")
        .filter((each) => invalid.test(each) || Buffer.byteLength(each) > 255),
    ).toEqual([]);
  });
  await fc.assert(property, { seed: 74, numRuns: 200 });
});

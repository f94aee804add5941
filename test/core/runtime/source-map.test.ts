import { readFileSync } from "node:fs";
import { SourceMap } from "node:module";
import { buildSync } from "esbuild";
import { CompactSourceMap } from "../../../src/core/runtime/source-map.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

test("finds the same origin as Node.js for each `new` in a bundle", async () => {
  const outfile = `${await folders.make()}/bundle.js`;
  const layout = { minifyWhitespace: true, lineLimit: 200, sourcemap: true };
  buildSync({ entryPoints: ["src/client/cask.ts"], outfile, bundle: true, format: "esm", ...layout });
  const json = JSON.parse(readFileSync(`${outfile}.map`, "utf8"));
  const compact = new CompactSourceMap(json);
  const reference = new SourceMap(json);
  const places = readFileSync(outfile, "utf8")
    .split("\n")
    .flatMap((text, i) => [...text.matchAll(/\bnew [A-Z]/g)].map(({ index }) => ({ line: i + 1, column: index + 1 })));
  expect(places.length).toBeGreaterThan(20);
  for (const { line, column } of places) {
    const origin = compact.originOf(line, column);
    const found = { fileName: origin?.file, lineNumber: origin?.line, columnNumber: origin?.column };
    expect(reference.findOrigin(line, column)).toMatchObject(found);
  }
});

test("a line without segments has no origin", () => {
  const map = new CompactSourceMap({ sources: ["a.ts"], mappings: ";AAEA" });
  expect(map.originOf(1, 1)).toBeNull();
  expect(map.originOf(2, 1)).toEqual({ file: "a.ts", line: 3, column: 1 });
  expect(map.originOf(3, 1)).toBeNull();
});

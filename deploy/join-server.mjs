// The last step of the build: joins the modules of `cask server` into one file, which starts faster than hundreds do.
// Without this step, the server does the same. Packages, threads and assets stay where they are.
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, relative } from "node:path";
import { build } from "esbuild";

const LATE_MODULE = /\blate\(programBeside\(import\.meta\.url, "([^"]+)"\)\)/g;

function load({ path }) {
  const resolved = (place) => `require("node:path").resolve(__dirname, ${JSON.stringify(relative("dist/cli", place))})`;
  // A late module must come from the joined file too. Otherwise there would be two of each class that it imports.
  const text = readFileSync(path, "utf8").replaceAll(LATE_MODULE, 'late(() => require("$1.js"))');
  if (/= late\((?!"\w|"@|\(\) =>)/.test(text)) throw new Error(`${path}: a late module must match ${LATE_MODULE}`);
  const contents = text
    .replaceAll("import.meta.url", `require("node:url").pathToFileURL(${resolved(path)}).href`)
    .replaceAll("import.meta.dirname", resolved(dirname(path)))
    // V8 keeps the source in memory, and a single character beyond Latin-1 would double its size.
    .replace(/[\u0080-\uffff]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`);
  return { contents };
}

await build({
  entryPoints: ["dist/cli/server.js"],
  outfile: "dist/cli/server.cjs",
  bundle: true,
  sourcemap: true, // for src/core/stack-traces.ts
  sourcesContent: false,
  platform: "node",
  packages: "external",
  banner: { js: '"use strict";' },
  plugins: [{ name: "places", setup: (plugin) => plugin.onLoad({ filter: /\.js$/ }, load) }],
});
rmSync("dist/cli/server.js.map");
writeFileSync(
  "dist/cli/server.js",
  'export const { server } = process.getBuiltinModule("node:module").createRequire(import.meta.url)("./server.cjs");\n',
);

// The last step of the build: joins the modules of `cask server` into one file, which starts faster than hundreds do.
// Without this step, the server does the same. Packages, threads and assets stay where they are.
import { rmSync, writeFileSync } from "node:fs";
import { build } from "esbuild";

await build({
  entryPoints: ["dist/cli/server.js"],
  outfile: "dist/cli/server.cjs",
  bundle: true,
  sourcemap: true, // for src/core/stack-traces.ts
  sourcesContent: false,
  platform: "node",
  packages: "external",
  // CommonJS has no import.meta. src/core/program-files.ts finds all other files from this URL.
  define: { "import.meta.url": "bundleUrl" },
  banner: { js: '"use strict"; const bundleUrl = require("node:url").pathToFileURL(__filename).href;' },
  // V8 keeps the source in memory.
  minifyWhitespace: true,
  lineLimit: 200,
  logOverride: { "empty-import-meta": "error" },
});
rmSync("dist/cli/server.js.map");
writeFileSync(
  "dist/cli/server.js",
  'export const { server } = process.getBuiltinModule("node:module").createRequire(import.meta.url)("./server.cjs");\n',
);

// The step of the build after tsc: bundles each program with its packages, into dist/bundles/.
// docs/internals/decisions/127-start-from-bundles.md has the reasons.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build, stop } from "esbuild";

const FOLDER = "dist/bundles";

/** @type {typeof import("../src/core/runtime/program-files.ts")} */
const { BACKGROUND_PROGRAMS, MAIN_PROGRAMS, bundleName } = await importBuilt("core/runtime/program-files.js");

/** These packages are loaded from node_modules, when they are first needed. */
const EXTERNAL = [
  "pg", // optional
  "highwayhasher", // finds native code beside its own file
  // The S3 SDK is large and seldom used, and V8 keeps the whole source of a bundle in memory.
  "@aws-sdk/client-s3",
  "@aws-sdk/credential-provider-node",
  "@aws-sdk/lib-storage",
  "@smithy/core/config",
];

/** Matches a call of `late` in src/core/runtime/late.ts, up to the name of the package. */
const LATE_CALL = /\blate<[^>]+>\(("[^"]+")/g;

/** @type {import("esbuild").Plugin} */
const ownSource = {
  name: "own source",
  setup(bundler) {
    bundler.onLoad({ filter: /\.ts$/ }, ({ path }) => ({
      contents: inAscii(withLatePackages(readFileSync(path, "utf8"))),
      loader: "ts",
    }));
  },
};

/**
 * esbuild follows only a literal `require`, so this passes one to each call of `late`.
 * @param {string} source
 */
function withLatePackages(source) {
  return source.replace(LATE_CALL, "$&, () => require($1)");
}

/**
 * One character such as "…" makes V8 store the whole bundle with two bytes for each. esbuild escapes them, except in
 * regular expressions and tagged templates. `String.raw` would show the escape, so it must be given only ASCII.
 * @param {string} source
 */
function inAscii(source) {
  return source.replace(/[\u0080-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/**
 * Imports the output of tsc, which finds the bundles beside it.
 * @param {string} path
 */
function importBuilt(path) {
  return import(`../dist/${path}`);
}

/**
 * Returns the licenses of the packages to which these files belong.
 * @param {string[]} files
 */
function licensesOf(files) {
  const folders = new Set(files.flatMap((file) => file.match(/^.*node_modules\/(?:@[^/]+\/)?[^/]+/) ?? []));
  const sections = [...folders].sort().map((folder) => {
    const { name, version, license, author } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
    const texts = readdirSync(folder)
      .filter((file) => /^(licen[cs]e|notice|copying)/i.test(file))
      .map((file) => readFileSync(join(folder, file), "utf8").trim());
    if (texts.length === 0)
      texts.push(
        `By ${author?.name ?? author}. The package has no license file, but names its license.`,
        standardText(license),
      );
    return [`===== ${name} ${version} (${license ?? "see below"}) =====`, ...texts].join("\n\n");
  });
  return `The bundles in this folder contain code of these packages.\n\n${sections.join("\n\n")}\n`;
}

/**
 * Returns the terms of a license. Those of cask's own serve for MIT.
 * @param {string} license
 */
function standardText(license) {
  if (license !== "MIT") return `See https://spdx.org/licenses/${license}.html`;
  const own = readFileSync("LICENSE", "utf8");
  return own.slice(own.indexOf("Permission is hereby granted")).trim();
}

// The folder is not emptied first, because running nodes start their threads from it.
const programs = [...MAIN_PROGRAMS, ...BACKGROUND_PROGRAMS];
const { metafile } = await build({
  entryPoints: programs.map((program) => ({ in: `src/${program}.ts`, out: bundleName(program) })),
  outdir: FOLDER,
  outExtension: { ".js": ".cjs" },
  bundle: true,
  platform: "node",
  target: "node26",
  external: EXTERNAL,
  // Of this form of the package, only the algorithms in use are bundled.
  alias: { "hash-wasm": "hash-wasm/dist/index.esm.js" },
  plugins: [ownSource],
  // Code from a compile cache can't call import(), so it calls require().
  supported: { "dynamic-import": false },
  // CommonJS has no import.meta. src/core/runtime/program-files.ts finds all other files from this URL.
  define: { "import.meta.url": "programFilesUrl" },
  banner: {
    js: `// LICENSES.txt has the licenses of the packages in this file.
"use strict";
const programFilesUrl = new URL("../core/runtime/program-files.js", require("node:url").pathToFileURL(__filename)).href;`,
  },
  logOverride: { "empty-import-meta": "error" },
  // Saves memory. Names are not shortened, for stack traces and profiles.
  minifyWhitespace: true,
  lineLimit: 200,
  legalComments: "external",
  sourcemap: true, // for src/core/runtime/stack-traces.ts
  sourcesContent: false,
  metafile: true,
});
await stop(); // frees its memory for the next step
writeFileSync(join(FOLDER, "LICENSES.txt"), licensesOf(Object.keys(metafile.inputs)));

try {
  /** @type {typeof import("../src/core/runtime/bundles.ts")} */
  const { writeCompileCache } = await importBuilt("core/runtime/bundles.js");
  for (const program of MAIN_PROGRAMS) await writeCompileCache(program);
} catch (error) {
  // The Node.js that builds cask may be too old to run it.
  console.warn(`cask will start more slowly, because Node.js ${process.version} made no compile cache: ${error}`);
}

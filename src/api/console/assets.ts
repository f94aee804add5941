import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createRequire, stripTypeScriptTypes } from "node:module";
import { basename, join } from "node:path";
import { gzipSync } from "node:zlib";
import { lookup } from "mime-types";
import { CaskError } from "../../core/errors.ts";
import { programFile } from "../../core/runtime/program-files.ts";
import { needsContent } from "../http/transfer/preconditions.ts";

const FOLDER = programFile("api/console/assets/");
const OWN = readdirSync(FOLDER);

/** uPlot's minified build is not an ES module, so an export is appended. */
const UPLOT = { file: "uplot/dist/uPlot.iife.min.js", end: "\nexport default uPlot;\n" };

/** The modules of `cask/client`, which the scripts import. Browsers get `client/cask.ts` as `lib-cask.js`. */
const LIBRARY = [
  ...[
    "blob-path",
    "cask",
    "clean-up",
    "node-requests",
    "sha1",
    "upload",
    "upload-in-parts",
    "verified-download",
    "watch",
  ].map((name) => `./client/${name}`),
  ...["body-pieces", "errors", "format", "async/clock", "async/concurrently", "async/retry"].map(
    (name) => `./core/${name}`,
  ),
  ...["legacy", "utils", "_md", "_u64"].map((name) => `@noble/hashes/${name}`),
];

interface Asset {
  readonly bytes: Buffer;
  readonly etag: string;
}

/** Caches each asset from its first request on. Only the gzip form is kept, which all browsers accept. */
const loaded = new Map<string, Asset>();

/** Scripts and styles of the pages. Browsers keep them, and ask whether they changed. */
export function sendAsset(req: IncomingMessage, res: ServerResponse, name: string): void {
  const { bytes, etag } = loaded.get(name) ?? load(name);
  const headers = { etag, "cache-control": "no-cache", "x-content-type-options": "nosniff" };
  if (!needsContent(req.headers, { etag: etag.slice(1, -1), modifiedMs: Number.NaN }))
    return void res.writeHead(304, headers).end();
  const type = `${lookup(name)}; charset=utf-8`;
  res.writeHead(200, { ...headers, "content-type": type, "content-encoding": "gzip", "content-length": bytes.length });
  res.end(req.method === "HEAD" ? undefined : bytes);
}

function load(name: string): Asset {
  const bytes = gzipSync(read(name));
  const asset = { bytes, etag: `"${createHash("sha1").update(bytes).digest("hex")}"` };
  loaded.set(name, asset);
  return asset;
}

function read(name: string): string {
  const { resolve } = createRequire(import.meta.url);
  if (OWN.includes(name))
    return textAt(new URL(name, FOLDER)).replaceAll(/"\.\.\/\S+\/([\w-]+)\.ts"/g, '"./lib-$1.js"');
  if (name === "uplot.js") return textAt(resolve(UPLOT.file)) + UPLOT.end;
  const path = LIBRARY.find((each) => name === `lib-${basename(each)}.js`);
  if (!path) throw new CaskError("NOT_FOUND", "the pages have no such file");
  const built = path.startsWith(".")
    ? programFile(`${path}.js`)
    : join(resolve("@noble/hashes/legacy.js"), `../${basename(path)}.js`);
  // Tests run the node from its source.
  const text = existsSync(built) ? textAt(built) : stripTypeScriptTypes(textAt(programFile(`${path}.ts`)));
  return text.replaceAll(/ from ["']\S+\/([\w-]+)\.[jt]s["']/g, ' from "./lib-$1.js"');
}

function textAt(file: string | URL): string {
  return readFileSync(file, "utf8");
}

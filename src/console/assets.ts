import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createRequire } from "node:module";
import { gzipSync } from "node:zlib";
import { lookup } from "mime-types";
import { CaskError } from "../core/errors.ts";
import { isWanted } from "../http/transfer/preconditions.ts";

const FOLDER = new URL("./assets/", import.meta.url);
const OWN = readdirSync(FOLDER);

/** uPlot's minified build is not an ES module, so an export is appended. */
const UPLOT = { file: "uplot/dist/uPlot.iife.min.js", end: "\nexport default uPlot;\n" };

interface Asset {
  readonly bytes: Buffer;
  readonly etag: string;
}

/** Compressed, as all browsers accept it. Filled when an asset is requested first. */
const loaded = new Map<string, Asset>();

/** Scripts and styles of the pages. Browsers keep them, and ask whether they changed. */
export function sendAsset(req: IncomingMessage, res: ServerResponse, name: string): void {
  const { bytes, etag } = loaded.get(name) ?? load(name);
  const headers = { etag, "cache-control": "no-cache", "x-content-type-options": "nosniff" };
  if (!isWanted(req.headers, { etag: etag.slice(1, -1), modifiedMs: Number.NaN }))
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

function read(name: string): Buffer {
  if (OWN.includes(name)) return readFileSync(new URL(name, FOLDER));
  if (name !== "uplot.js") throw new CaskError("NOT_FOUND", "the pages have no such file");
  const bytes = readFileSync(createRequire(import.meta.url).resolve(UPLOT.file));
  return Buffer.concat([bytes, Buffer.from(UPLOT.end)]);
}

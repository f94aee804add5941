/** The container of snapshots and change files: gzipped JSON lines, between a header and a count. */

import { Readable } from "node:stream";
import { createGunzip, createGzip } from "node:zlib";
import { CaskError, messageOf } from "../../core/errors.ts";
import { linesOf } from "../../dht/peer/lines.ts";
import { decodeLine, encodeLine, type Line } from "./lines.ts";
import { jsonLines } from "./streams/json-lines.ts";
import type { Target } from "./targets/target.ts";

export const EXTENSION = ".jsonl.gz";

/** A line must have room for an object with 10,000 parts. */
const LINE_MAX_BYTES = 4 * 2 ** 20;

export class DamagedFile extends CaskError {
  readonly path: string;

  constructor(path: string, reason: string, cause?: unknown) {
    super("CORRUPT", `${path} is damaged: ${reason}`, cause);
    this.path = path;
  }
}

/** The file exists when `values` has ended. If that throws, nothing is stored. */
export async function writeLines<Header extends { readonly format: number }>(
  target: Target,
  path: string,
  header: Header,
  values: AsyncIterable<Line> | Iterable<Line>,
): Promise<void> {
  async function* lines() {
    let count = 0;
    yield header;
    for await (const value of values) {
      count++;
      yield encodeLine(value);
    }
    yield { end: count };
  }
  const zipped = createGzip().on("error", () => undefined); // the target gets it when it begins to read
  const source = Readable.from(jsonLines(lines()));
  source.once("error", (error) => zipped.destroy(error)).pipe(zipped);
  try {
    await target.put(path, zipped);
  } finally {
    source.destroy();
    zipped.destroy();
  }
}

/**
 * Rejects with NOT_FOUND, with CORRUPT if the file is damaged, also at its end, and with BAD_ROOT if its format is
 * later.
 */
export async function* readLines<Expected extends Line, Header>(
  target: Target,
  path: string,
  knownFormat: number,
  onHeader?: (header: Header) => void,
): AsyncGenerator<Expected> {
  const zipped = await target.get(path);
  if (!zipped) throw new CaskError("NOT_FOUND", `${path} is missing in the backup`);
  const source = Readable.from(zipped);
  const text = createGunzip();
  source.once("error", (error) => text.destroy(error)).pipe(text);
  let count = -1;
  let end: number | undefined;
  try {
    for await (const line of linesOf(text, LINE_MAX_BYTES)) {
      const value = JSON.parse(line) as { readonly format?: unknown; readonly end?: number };
      if (count === -1) {
        checkFormat(value.format, knownFormat, path);
        onHeader?.(value as Header);
      } else if (value.end === undefined) yield decodeLine(value) as Expected;
      else end = value.end;
      count++;
    }
  } catch (error) {
    const isOwn = error instanceof CaskError && error.code !== "PEER_FAILED";
    throw isOwn ? error : new DamagedFile(path, messageOf(error), error);
  } finally {
    source.destroy();
    text.destroy();
  }
  if (end === undefined || end !== count - 1) throw new DamagedFile(path, "lines are missing");
}

function checkFormat(format: unknown, knownFormat: number, path: string): void {
  if (typeof format !== "number") throw new DamagedFile(path, "it has no format");
  if (format <= knownFormat) return;
  throw new CaskError("BAD_ROOT", `a later version of cask wrote ${path} (format ${format}): use that version`);
}

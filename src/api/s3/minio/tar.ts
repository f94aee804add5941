import { setImmediate as turn } from "node:timers/promises";
import type { Header } from "tar-stream";
import { late } from "../../../core/runtime/late.ts";
import { notImplemented, S3Error } from "../errors.ts";

const tarLibrary = late<typeof import("tar-stream")>("tar-stream");

const BLOCK_BYTES = 512;

/** The parser is synchronous, so other requests get a turn after this much of the archive. */
const STEP_BYTES = 2 ** 14;

/** The limits for the headers of one entry. Headers compress well, so a small upload can have very many. */
const HEADERS_MAX_BYTES = 2 ** 16;
const RECORDS_MAX_COUNT = 256;

/** Accepts the old V7 format too. The library's types lack this option. */
const PARSER_OPTIONS: object = { allowUnknownFormat: true };

export interface TarEntry {
  readonly path: string;
  readonly isFolder: boolean;
  /** The entry's content, as a view of the archive. */
  readonly bytes: Buffer;
  /** Where the content begins in the archive. No other entry has the same. */
  readonly offset: number;
  /** The entry's pax records. */
  readonly records: ReadonlyMap<string, string>;
}

/** `byteOffset` is where the entry's content begins. */
type ParsedHeader = Header & { readonly byteOffset: number };

/** Reads the files and folders of an archive in the ustar, pax or GNU format. */
export async function* tarEntries(archive: Buffer): AsyncIterable<TarEntry> {
  if (endsAt(archive, 0)) return;
  const parsed: (ParsedHeader | Error)[] = [];
  const parser = tarLibrary().extract(PARSER_OPTIONS);
  parser.on("error", (error) => parsed.push(error));
  parser.on("entry", (header, content, next) => {
    parsed.push(header as ParsedHeader);
    content.resume();
    next();
  });
  let entryEnd = 0;
  for (let at = 0; at < archive.length; at += STEP_BYTES) {
    if (at - entryEnd > HEADERS_MAX_BYTES) throw invalidArchive("the headers of a file are too long");
    parser.write(archive.subarray(at, at + STEP_BYTES));
    await turn();
    for (const header of parsed.splice(0)) {
      if (header instanceof Error) throw invalidArchive(header.message);
      yield entryOf(archive, header);
      entryEnd = header.byteOffset + BLOCK_BYTES * Math.ceil(header.size / BLOCK_BYTES);
      if (endsAt(archive, entryEnd)) return;
    }
  }
  throw invalidArchive("it ends within the headers of a file");
}

/**
 * An archive ends with two blocks of zeros, which some clients omit. A single one is an erased header: the parser would
 * skip it, and lose a file silently.
 */
function endsAt(archive: Buffer, offset: number): boolean {
  const isBlank = (start: number) => archive.subarray(start, start + BLOCK_BYTES).every((byte) => byte === 0);
  if (!isBlank(offset)) return false;
  if (!isBlank(offset + BLOCK_BYTES)) throw invalidArchive("a header is damaged");
  return true;
}

function entryOf(archive: Buffer, { name, type, size, pax, byteOffset }: ParsedHeader): TarEntry {
  if (type !== "file" && type !== "directory") throw notImplemented("links and special files in a snowball archive");
  if (type === "directory" && size > 0) throw invalidArchive("a folder has content");
  // With replacement characters, different files would get the same object key.
  if (name.includes("\ufffd")) throw invalidArchive("a file name is not UTF-8");
  const bytes = archive.subarray(byteOffset, byteOffset + size);
  if (bytes.length !== size) throw invalidArchive("it ends within a file");
  const records = new Map<string, string>(Object.entries(pax ?? {}));
  if (records.size > RECORDS_MAX_COUNT) throw invalidArchive(`a file has more than ${RECORDS_MAX_COUNT} pax records`);
  return { path: name, isFolder: type === "directory", bytes, offset: byteOffset, records };
}

export function invalidArchive(why: string): S3Error {
  return new S3Error(400, "InvalidRequest", `the snowball upload is not a valid tar archive: ${why}`);
}

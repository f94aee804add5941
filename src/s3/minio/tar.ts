import { isUtf8 } from "node:buffer";
import { notImplemented, S3Error } from "../errors.ts";

const BLOCK_BYTES = 512;
const EXTENSION_MAX_BYTES = 2 ** 15;

export interface TarEntry {
  readonly path: string;
  readonly isFolder: boolean;
  readonly bytes: Buffer;
  /** Its pax records. Values other than the path are bytes, in Latin-1. */
  readonly records: ReadonlyMap<string, string>;
}

/** Reads the files and folders of an archive in the ustar, pax or GNU format. */
export function* tarEntries(archive: Buffer): Iterable<TarEntry> {
  let records = new Map<string, string>();
  for (let at = 0; at < archive.length; ) {
    const header = archive.subarray(at, at + BLOCK_BYTES);
    if (archive.subarray(at, at + 2 * BLOCK_BYTES).every((byte) => byte === 0)) return;
    const { path, size, type } = parseHeader(header);
    const bytes = archive.subarray(at + BLOCK_BYTES, at + BLOCK_BYTES + size);
    if (bytes.length !== size) throw invalidArchive("it ends within a file");
    at += BLOCK_BYTES * (1 + Math.ceil(size / BLOCK_BYTES));
    if (/[xL]/.test(type) && (size > EXTENSION_MAX_BYTES || records.size > 0))
      throw invalidArchive("a header is too long");
    if (type === "x") records = new Map(paxRecords(bytes));
    else if (type === "L") records.set("path", utf8Of(textIn(bytes)));
    else if (type === "0" || type === "5") {
      yield { path: records.get("path") ?? utf8Of(path), isFolder: type === "5", bytes, records };
      records = new Map();
    } else if (type !== "g") throw notImplemented("links and special files in a snowball archive");
  }
}

function parseHeader(header: Buffer) {
  const field = (start: number, length: number) => textIn(header.subarray(start, start + length));
  const octal = (start: number, length: number) => Number(`0o${field(start, length).trim()}`);
  // The checksum counts its own field as spaces.
  const sum = header.reduce((total, byte, i) => total + (i >= 148 && i < 156 ? 32 : byte), 0);
  if (header.length < BLOCK_BYTES || sum !== octal(148, 8)) throw invalidArchive("a header is damaged");
  const folder = field(257, 6) === "ustar" ? field(345, 155) : "";
  return { path: (folder && `${folder}/`) + field(0, 100), size: octal(124, 12), type: field(156, 1) || "0" };
}

/** Each record is `LENGTH NAME=VALUE\n`. */
function* paxRecords(bytes: Buffer): Iterable<[string, string]> {
  for (let at = 0; at < bytes.length; ) {
    const end = at + Number.parseInt(bytes.toString("latin1", at, at + 10), 10);
    const [, name, value = ""] = /^\d+ ([^=]+)=(.*)\n$/s.exec(bytes.toString("latin1", at, end)) ?? [];
    if (name === undefined) throw invalidArchive("a pax record is damaged");
    yield [name, name === "path" ? utf8Of(value) : value];
    at = end;
  }
}

function textIn(bytes: Buffer): string {
  return bytes.toString("latin1").split("\0", 1)[0] as string;
}

/** With replacement characters, different files would get the same object key. */
function utf8Of(path: string): string {
  const bytes = Buffer.from(path, "latin1");
  if (!isUtf8(bytes)) throw invalidArchive("a file name is not UTF-8");
  return bytes.toString();
}

export function invalidArchive(why: string): S3Error {
  return new S3Error(400, "InvalidRequest", `the snowball upload is not a valid tar archive: ${why}`);
}

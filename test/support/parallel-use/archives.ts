import assert from "node:assert/strict";
import { crc32 } from "node:zlib";
import { type Client, orStatus } from "./client.ts";
import { ARCHIVED_PREFIX, type SharedObject } from "./shared-object.ts";
import type { Outcome } from "./tally.ts";

/** Stays below the eight archives at a time beyond which a node answers 503 by design. */
const ARCHIVES_MAX_COUNT = 6;

/** Sizes and field offsets of the ZIP format's records. */
const END_RECORD = { bytes: 22, signature: 0x06054b50, entryCount: 10, directory: 16 };
const DIRECTORY_ENTRY = { bytes: 46, crc: 16, size: 20, nameLength: 28, extraLength: 30, header: 42 };
const LOCAL_HEADER = { bytes: 30, extraLength: 28 };

export async function downloadArchive(client: Client, { bucket }: SharedObject): Promise<Outcome> {
  const { workspace } = client;
  if (workspace.archivesInProgress >= ARCHIVES_MAX_COUNT) return "skipped";
  const reads = workspace.objects
    .filter((object) => object.bucket === bucket && object.key.startsWith(ARCHIVED_PREFIX))
    .map(({ key, judge }) => ({ name: key.slice(ARCHIVED_PREFIX.length), read: judge.beginRead() }));
  workspace.archivesInProgress++;
  const entries = await fetchEntries(client, bucket).finally(() => workspace.archivesInProgress--);
  const outcome = entries.size > 0 ? "ok" : "absent";
  for (const { name, read } of reads) {
    const bytes = entries.get(name);
    if (bytes) read.expectBytes(bytes);
    else read.expectAbsent();
    entries.delete(name);
  }
  assert.equal(entries.size, 0, `the archive has unknown entries: ${[...entries.keys()]}`);
  return outcome;
}

async function fetchEntries(client: Client, bucket: string): Promise<Map<string, Buffer>> {
  const response = await orStatus(client.api(`/files/${bucket}/?archive&prefix=${ARCHIVED_PREFIX}`), 404);
  return response === 404 ? new Map() : unzip(Buffer.concat(await response.toArray()));
}

/** Reads archives as cask writes small ones: without compression, comments or ZIP64. */
function unzip(zip: Buffer): Map<string, Buffer> {
  const end = zip.subarray(-END_RECORD.bytes);
  assert.equal(end.readUInt32LE(), END_RECORD.signature, "the archive is incomplete");
  const entries = new Map<string, Buffer>();
  let entry = zip.subarray(end.readUInt32LE(END_RECORD.directory));
  for (let i = 0; i < end.readUInt16LE(END_RECORD.entryCount); i++) {
    const nameLength = entry.readUInt16LE(DIRECTORY_ENTRY.nameLength);
    const name = entry.toString("utf8", DIRECTORY_ENTRY.bytes, DIRECTORY_ENTRY.bytes + nameLength);
    const header = zip.subarray(entry.readUInt32LE(DIRECTORY_ENTRY.header));
    const start = LOCAL_HEADER.bytes + nameLength + header.readUInt16LE(LOCAL_HEADER.extraLength);
    const bytes = header.subarray(start, start + entry.readUInt32LE(DIRECTORY_ENTRY.size));
    assert.equal(crc32(bytes), entry.readUInt32LE(DIRECTORY_ENTRY.crc), `the entry ${name} fails its CRC`);
    entries.set(name, bytes);
    entry = entry.subarray(DIRECTORY_ENTRY.bytes + nameLength + entry.readUInt16LE(DIRECTORY_ENTRY.extraLength));
  }
  return entries;
}

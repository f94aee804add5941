import { crc32, inflateRawSync } from "node:zlib";
import { MIB } from "../../core/limits.ts";

const END_SIGNATURE = 0x06054b50;
const END_BYTES = 22;
const ENTRY_BYTES = 46;
const LOCAL_HEADER_BYTES = 30;
const FILE_MAX_BYTES = 32 * MIB;

/** Returns one file of a small ZIP archive without a comment, as MinIO writes it. Throws if the archive is damaged. */
export function fileInZip(archive: Buffer, name: string): Buffer | undefined {
  const end = archive.subarray(-END_BYTES);
  if (end.length < END_BYTES || end.readUInt32LE(0) !== END_SIGNATURE) throw new Error("the archive is incomplete");
  const entryCount = end.readUInt16LE(10);
  const directoryOffset = end.readUInt32LE(16);
  let entry = archive.subarray(directoryOffset);
  for (let i = 0; i < entryCount; i++) {
    const nameEnd = ENTRY_BYTES + entry.readUInt16LE(28);
    if (entry.toString("utf8", ENTRY_BYTES, nameEnd) === name) return contentOf(archive, entry);
    const extraAndCommentBytes = entry.readUInt16LE(30) + entry.readUInt16LE(32);
    entry = entry.subarray(nameEnd + extraAndCommentBytes);
  }
  return undefined;
}

function contentOf(archive: Buffer, entry: Buffer): Buffer {
  const isCompressed = entry.readUInt16LE(10) !== 0;
  const checksum = entry.readUInt32LE(16);
  const storedBytes = entry.readUInt32LE(20);
  const localHeader = archive.subarray(entry.readUInt32LE(42));
  const start = LOCAL_HEADER_BYTES + localHeader.readUInt16LE(26) + localHeader.readUInt16LE(28);
  const stored = localHeader.subarray(start, start + storedBytes);
  const content = isCompressed ? inflateRawSync(stored, { maxOutputLength: FILE_MAX_BYTES }) : stored;
  if (crc32(content) !== checksum) throw new Error("the archive is damaged");
  return content;
}

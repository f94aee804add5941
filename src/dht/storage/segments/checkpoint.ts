import { constants } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { crc32 } from "node:zlib";
import { CaskError } from "../../../core/errors.ts";
import { KEY_BYTES, type Key } from "../../../core/key.ts";
import { FIRST_KEY } from "../../../core/key-range.ts";
import { readFully } from "../../../core/threads/read-thread.ts";
import { type FileSystem, replaceFile, withFile, writeAll } from "../fs/file-system.ts";
import type { RecordLocation } from "./record-format.ts";

export const CHECKPOINT_CHUNK_ENTRIES = 8_192;

/**
 * The index at some time, so that a start reads only the records written since. It is an
 * optimisation: used as a whole or not at all.
 *
 *     one line of JSON: `CheckpointHead`
 *     entries of 32 bytes: key (20), segment (4), offset (4), size (4)
 *     CRC-32 of everything above (4)
 *
 * Numbers are little-endian. Entries may be as old as the start of writing. Recovery continues with
 * the records after `endBytes` of each segment, which correct them.
 */
export interface Checkpoint {
  readonly segments: readonly CheckpointSegment[];
  /** Shows up to `limit` entries, and returns where to continue. */
  readonly entries: (from: Key, limit: number, each: EachEntry) => Key | undefined;
}

export type EachEntry = (key: Uint8Array, place: RecordLocation) => void;

export interface StoredCheckpoint {
  readonly segments: readonly CheckpointSegment[];
  /** In key order, with a reused binary key. If it rejects, discard what `each` got. */
  walk(each: EachEntry): Promise<void>;
}

export interface CheckpointSegment {
  readonly id: number;
  readonly salt: string;
  readonly endBytes: number;
  /** Deletions in the segment: target segment, count. */
  readonly deletions: ReadonlyArray<readonly [number, number]>;
}

interface CheckpointHead {
  readonly version: 1;
  readonly segments: readonly CheckpointSegment[];
}

const ENTRY_BYTES = KEY_BYTES + 12;
const CHECK_BYTES = 4;
const HEAD_FIRST_BYTES = 4_096;
const HEAD_MAX_BYTES = 64 * 2 ** 20;
const NEWLINE = 0x0a;

/** Writes a new file and renames it over the old one. Returns its size in bytes. */
export async function writeCheckpoint(
  files: FileSystem,
  path: string,
  { segments, entries }: Checkpoint,
): Promise<number> {
  try {
    return await replaceFile(files, path, (handle) => writeTo(handle, { version: 1, segments }, entries));
  } catch (error) {
    await removeUnfinishedCheckpoint(files, path);
    throw error;
  }
}

/** An unfinished checkpoint may hold the last space of the disk. Never rejects, because the next one overwrites it. */
async function removeUnfinishedCheckpoint(files: FileSystem, path: string): Promise<void> {
  await files.unlink(`${path}.new`).catch(() => undefined);
}

/** An estimate, without the head. */
export function checkpointBytesFor(entryCount: number): number {
  return entryCount * ENTRY_BYTES;
}

async function writeTo(handle: FileHandle, head: CheckpointHead, entries: Checkpoint["entries"]): Promise<number> {
  let at = 0;
  let check = 0;
  const write = async (chunk: Buffer) => {
    check = crc32(chunk, check);
    await writeAll(handle, chunk, at);
    at += chunk.length;
  };
  await write(Buffer.from(`${JSON.stringify(head)}\n`));
  const chunk = Buffer.alloc(CHECKPOINT_CHUNK_ENTRIES * ENTRY_BYTES);
  for (let next: Key | undefined = FIRST_KEY; next !== undefined;) {
    let used = 0;
    next = entries(next, CHECKPOINT_CHUNK_ENTRIES, (key, place) => {
      encodeEntry(chunk, used, key, place);
      used += ENTRY_BYTES;
    });
    await write(chunk.subarray(0, used));
  }
  const end = Buffer.alloc(CHECK_BYTES);
  end.writeUInt32LE(check);
  await write(end);
  return at;
}

/** Returns null if there is no valid checkpoint. Use no entry before all are verified. */
export async function readCheckpoint(files: FileSystem, path: string): Promise<StoredCheckpoint | null> {
  try {
    return await withFile(files, path, constants.O_RDONLY, async (handle) => {
      const end = (await handle.stat()).size - CHECK_BYTES;
      const head = await readHead(handle);
      if (!head || end < head.length || (end - head.length) % ENTRY_BYTES !== 0) return null;
      const entryCount = (end - head.length) / ENTRY_BYTES;
      const check = (await readFully(handle, Buffer.alloc(CHECK_BYTES), end)).readUInt32LE();
      if (check !== (await checkOf(handle, { head, count: entryCount }))) return null;
      const { version, segments } = JSON.parse(head.toString("utf8")) as CheckpointHead;
      if (version !== 1) return null;
      const walk = (each: EachEntry) =>
        withFile(files, path, constants.O_RDONLY, async (again) => {
          if (check === (await checkOf(again, { head, count: entryCount }, (chunk) => showEntries(chunk, each))))
            return;
          throw new CaskError("STORAGE_FAILED", `${path} changed while it was read`);
        });
      return { segments, walk };
    });
  } catch (_absentOrUnreadable) {
    return null; // recovery then reads all segments
  }
}

function showEntries(chunk: Buffer, each: EachEntry): void {
  for (let at = 0; at < chunk.length; at += ENTRY_BYTES) {
    each(chunk.subarray(at, at + KEY_BYTES), decodePlace(chunk, at + KEY_BYTES));
  }
}

async function readHead(handle: FileHandle): Promise<Buffer | null> {
  for (let bytes = HEAD_FIRST_BYTES; bytes <= HEAD_MAX_BYTES; bytes *= 2) {
    const begin = await readFully(handle, Buffer.alloc(bytes), 0);
    const newline = begin.indexOf(NEWLINE);
    if (newline >= 0) return Buffer.from(begin.subarray(0, newline + 1));
    if (begin.length < bytes) return null;
  }
  return null;
}

/** Returns the CRC-32 of the head and `count` entries, and shows them in chunks. */
async function checkOf(
  handle: FileHandle,
  { head, count }: { head: Buffer; count: number },
  show: (chunk: Buffer) => void = () => undefined,
): Promise<number> {
  const memory = Buffer.alloc(Math.min(count, CHECKPOINT_CHUNK_ENTRIES) * ENTRY_BYTES);
  const end = head.length + count * ENTRY_BYTES;
  let check = crc32(head);
  for (let at = head.length; at < end; at += memory.length) {
    const chunk = await readFully(handle, memory.subarray(0, Math.min(memory.length, end - at)), at);
    check = crc32(chunk, check);
    show(chunk.subarray(0, chunk.length - (chunk.length % ENTRY_BYTES)));
  }
  return check;
}

function encodeEntry(into: Buffer, at: number, key: Uint8Array, place: RecordLocation): void {
  into.set(key, at);
  into.writeUInt32LE(place.segment, at + KEY_BYTES);
  into.writeUInt32LE(place.offset, at + KEY_BYTES + 4);
  into.writeUInt32LE(place.sizeBytes, at + KEY_BYTES + 8);
}

function decodePlace(bytes: Buffer, at: number): RecordLocation {
  return { segment: bytes.readUInt32LE(at), offset: bytes.readUInt32LE(at + 4), sizeBytes: bytes.readUInt32LE(at + 8) };
}

import { constants } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { CaskError, systemCode } from "../../../core/errors.ts";
import type { Random } from "../../../core/random.ts";
import { readFully } from "../../../core/threads/read-thread.ts";
import { type FileSystem, makeEmpty, syncFolder, withFile, writeAll } from "../fs/file-system.ts";
import { isAbsent, storageFailure } from "../fs/storage-error.ts";
import { assertKnownFormat } from "../fs/volume-record.ts";
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
  formatOf,
  SEGMENT_FORMAT,
  SEGMENT_HEADER_BYTES,
  SegmentSalt,
} from "./record-format.ts";
import { SegmentFile } from "./segment-set.ts";
import { type ActiveSegment, SYNCING_FLAG } from "./writer.ts";

const SEGMENT_PATTERN = /^([0-9a-f]{8})\.seg$/;
const GONE_PATTERN = /^([0-9a-f]{8})\.gone$/;
const CREATE_FLAGS = constants.O_RDWR | constants.O_CREAT | constants.O_EXCL | SYNCING_FLAG;

/** `0000002a.seg`. An empty `0000002a.gone` shows that it was compacted and not lost. */
export class SegmentFolder {
  readonly path: string;
  readonly checkpoint: string;
  private readonly files: FileSystem;
  private readonly root: string;
  /** The inode of an open file never changes. */
  private readonly inodes = new WeakMap<FileHandle, { readonly ino: number; readonly dev: number }>();
  /** The folder as the start found it. */
  private listed: { readonly ino: number; readonly dev: number } | undefined;

  constructor(files: FileSystem, root: string) {
    this.files = files;
    this.root = root;
    this.path = join(root, "segments");
    this.checkpoint = join(this.path, "checkpoint");
  }

  segment(id: number): string {
    return join(this.path, `${nameOf(id)}.seg`);
  }

  /** Returns the ids of present and compacted segments, in order. */
  async list(): Promise<{ present: number[]; gone: number[] }> {
    try {
      await this.files.mkdir(this.path);
    } catch (error) {
      if (systemCode(error) !== "EEXIST") throw storageFailure(error, `making ${this.path}`);
    }
    await syncFolder(this.files, this.root);
    await syncFolder(this.files, this.path); // a process that was killed may have created a segment and not synced its name
    const names = await this.files.readdir(this.path);
    this.listed = await this.files.stat(this.path);
    return { present: idsIn(names, SEGMENT_PATTERN), gone: idsIn(names, GONE_PATTERN) };
  }

  /** Creates a durable segment. It is removed again if `record` rejects. */
  async create(id: number, random: Random, record: () => Promise<void>): Promise<ActiveSegment> {
    const path = this.segment(id);
    const salt = SegmentSalt.make(random);
    const handle = await this.files.open(path, CREATE_FLAGS, 0o644);
    try {
      const header = encodeSegmentHeader(salt);
      const { bytesWritten } = await handle.write(header, 0, header.length, 0);
      if (bytesWritten < header.length) throw new CaskError("NO_SPACE", `no space left for ${path}`);
      await handle.sync();
      await syncFolder(this.files, this.path);
      await record();
    } catch (error) {
      await handle.close().catch(() => undefined);
      await this.files.unlink(path).catch(() => undefined); // the first error is the one to report
      throw error;
    }
    return { segment: new SegmentFile({ id, path, salt, endBytes: SEGMENT_HEADER_BYTES }), handle };
  }

  /**
   * Returns the size of the file. Null if the segment was deleted or its folder replaced: new records would be lost.
   */
  async sizeInPlace({ segment, handle }: ActiveSegment): Promise<number | null> {
    try {
      const [open, named] = await Promise.all([
        this.inodes.get(handle) ?? handle.stat(),
        this.files.stat(segment.path),
      ]);
      this.inodes.set(handle, open);
      return open.ino === named.ino && open.dev === named.dev ? named.size : null;
    } catch (error) {
      if (isAbsent(error)) return null;
      throw error;
    }
  }

  /** False if the folder was deleted, replaced or unmounted since the start, or if that is unknown. */
  async isStillOurs(): Promise<boolean> {
    const now = await this.files.stat(this.path).catch(() => null);
    return now !== null && now.ino === this.listed?.ino && now.dev === this.listed.dev;
  }

  /** Returns null if the file is missing. */
  async sizeOf({ path }: SegmentFile): Promise<number | null> {
    try {
      return (await this.files.stat(path)).size;
    } catch (error) {
      if (isAbsent(error)) return null;
      throw error;
    }
  }

  /**
   * Reads a segment's header and size. `salt` is null if the header is damaged. Rejects with BAD_ROOT if it is later.
   */
  async look(handle: FileHandle, path: string): Promise<{ salt: SegmentSalt | null; sizeBytes: number }> {
    const header = await readFully(handle, Buffer.alloc(SEGMENT_HEADER_BYTES), 0);
    const salt = decodeSegmentHeader(header);
    if (!salt) assertKnownFormat(formatOf(header), SEGMENT_FORMAT, path, "set another data folder");
    return { salt, sizeBytes: (await handle.stat()).size };
  }

  /** Without the header, the next start finds no records. Returns whether it was damaged. */
  restoreHeader({ path, salt }: SegmentFile): Promise<boolean> {
    return withFile(this.files, path, constants.O_RDWR, async (handle) => {
      const whole = encodeSegmentHeader(salt);
      if ((await readFully(handle, Buffer.alloc(SEGMENT_HEADER_BYTES), 0)).equals(whole)) return false;
      await writeAll(handle, whole, 0);
      await handle.sync();
      return true;
    });
  }

  /** Must be called only after everything needed was written elsewhere and synced. */
  async remove({ id, path }: SegmentFile): Promise<void> {
    await this.markGone(id);
    await this.files.unlink(path); // running reads continue
    await syncFolder(this.files, this.path);
  }

  /** Removes everything after `endBytes`. */
  truncate({ path, endBytes }: SegmentFile): Promise<void> {
    return withFile(this.files, path, constants.O_RDWR, async (handle) => {
      await handle.truncate(endBytes);
      await handle.sync();
    });
  }

  async markGone(id: number): Promise<void> {
    await makeEmpty(this.files, this.gone(id));
  }

  /** Removes the marker of a compacted segment, once no checkpoint refers to it. */
  async forget(id: number): Promise<void> {
    await this.files.unlink(this.gone(id));
  }

  private gone(id: number): string {
    return join(this.path, `${nameOf(id)}.gone`);
  }
}

function nameOf(id: number): string {
  return id.toString(16).padStart(8, "0");
}

function idsIn(names: readonly string[], pattern: RegExp): number[] {
  return names
    .flatMap((name) => pattern.exec(name)?.[1] ?? [])
    .map((hex) => Number.parseInt(hex, 16))
    .sort((a, b) => a - b);
}

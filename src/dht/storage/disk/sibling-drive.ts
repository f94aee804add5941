/**
 * Reads the files of another drive of this machine, which saves sending their bytes through a socket (decision 161).
 *
 * Nothing here is trusted, and nothing is changed. Callers verify each byte, and after any failure they ask the node of
 * that drive as they would ask another machine. Only that node says whether a replica is absent or corrupt.
 */
import type { FileHandle } from "node:fs/promises";
import type { Clock } from "../../../core/async/clock.ts";
import { CaskError } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { MIB, READ_CHUNK_BYTES, WHOLE_BLOB_MAX_BYTES } from "../../../core/limits.ts";
import { memorySizes } from "../../../core/memory/budget.ts";
import { BufferPool, releaseBuffer } from "../../../core/memory/buffer-pool.ts";
import { ByteBudget } from "../../../core/memory/byte-budget.ts";
import { readFully } from "../../../core/threads/read-thread.ts";
import type { StoredBlob } from "../backend.ts";
import type { FileSystem } from "../fs/file-system.ts";
import { isStagedName, Layout } from "../fs/layout.ts";
import { readChunk, readRange } from "../fs/read-range.ts";
import { isAbsent } from "../fs/storage-error.ts";
import { READ_FLAGS, statOfFile } from "./blob-file.ts";
import { SiblingCalls, siblingThreads } from "./sibling-calls.ts";

/** All methods may reject, also because the drive hangs. None of them waits for such a drive. */
export interface SiblingDrive {
  /** Returns null unless the replica is a file of its own. Small ones are in segments. */
  openReplica(key: Key): Promise<StoredBlob | null>;
  /** Yields an upload that the drive's node has staged, or has since committed. The caller releases each chunk. */
  readStaged(upload: StagedFile): AsyncIterable<Uint8Array>;
}

export interface StagedFile {
  /** See `Stage.fileName`. */
  readonly name: string;
  readonly key: Key;
  readonly sizeBytes: number;
}

/** The other drives of this machine, by the base URL of their nodes. */
export type SiblingDrives = ReadonlyMap<string, SiblingDrive>;

export interface SiblingDrivesOptions {
  /** The data folder of each node, by its base URL. */
  readonly folders: Readonly<Record<string, string>>;
  readonly files: Pick<FileSystem, "open">;
  readonly clock: Clock;
}

/** What the drives share. */
interface Memory {
  readonly readBudget: ByteBudget;
  /** Page-aligned, so that a stage can write them with direct I/O. */
  readonly copyBuffers: BufferPool;
}

export function openSiblingDrives({ folders, files, clock }: SiblingDrivesOptions): SiblingDrives {
  const memory = {
    readBudget: new ByteBudget(memorySizes().largeReadBytes / 2),
    copyBuffers: new BufferPool(MIB, () => memorySizes().streamBufferCount / 2, { aligned: true }),
  };
  const threads = siblingThreads();
  const open = (root: string) =>
    new SiblingFolder(new Layout(root), files, new SiblingCalls(root, threads, clock), memory);
  return new Map(Object.entries(folders).map(([baseUrl, root]) => [baseUrl, open(root)]));
}

/** Each path is made here from a hash or a checked name, so none can lead out of the data folder. */
class SiblingFolder implements SiblingDrive {
  private readonly layout: Layout;
  private readonly files: SiblingDrivesOptions["files"];
  private readonly calls: SiblingCalls;
  private readonly memory: Memory;

  constructor(layout: Layout, files: SiblingDrivesOptions["files"], calls: SiblingCalls, memory: Memory) {
    this.layout = layout;
    this.files = files;
    this.calls = calls;
    this.memory = memory;
  }

  async openReplica(key: Key): Promise<StoredBlob | null> {
    const path = this.layout.blob(key);
    const handle = await this.open(path);
    if (!handle) return null;
    try {
      const stat = statOfFile(await this.calls.run(() => handle.stat({ bigint: true })), path);
      const reading = { handle, path, readBudget: this.memory.readBudget, inTurn: this.readInTurn };
      const fingerprints = {
        read: (maxBytes: number) => this.readFingerprints(key, maxBytes).catch(() => null),
        write: async () => undefined,
      };
      return {
        ...stat,
        chunks: (start = 0, end = stat.sizeBytes - 1) => readRange({ ...reading, start, end }),
        ...(stat.sizeBytes > WHOLE_BLOB_MAX_BYTES && { fingerprints }),
        close: async () => this.close(handle),
      };
    } catch (error) {
      this.close(handle);
      throw error;
    }
  }

  async *readStaged({ name, key, sizeBytes }: StagedFile): AsyncGenerator<Uint8Array> {
    if (!isStagedName(name)) throw new CaskError("BAD_REQUEST", "this is not the name of a staged upload");
    const path = this.layout.staged(name);
    // A commit renames the file, so the order matters.
    const handle = (await this.open(path)) ?? (await this.open(this.layout.blob(key)));
    if (!handle) throw new CaskError("STORAGE_FAILED", `${path} does not exist`);
    const { copyBuffers } = this.memory;
    try {
      for (let at = 0; at < sizeBytes;) {
        const chunk = await this.readInTurn(() => {
          const writer = copyBuffers.take();
          const length = Math.min(writer?.capacity ?? READ_CHUNK_BYTES, sizeBytes - at);
          return readChunk({ handle, path }, at, length, writer);
        });
        at += chunk.length;
        yield chunk;
      }
    } finally {
      this.close(handle);
    }
  }

  private readonly readInTurn = (read: () => Promise<Buffer>) => this.calls.run(read, releaseBuffer);

  private async readFingerprints(key: Key, maxBytes: number): Promise<Buffer | null> {
    const handle = await this.open(this.layout.fingerprintsOf(key));
    if (!handle) return null;
    return this.calls.run(() => readFully(handle, Buffer.alloc(maxBytes), 0)).finally(() => this.close(handle));
  }

  /** Returns null if there is no such file. */
  private async open(path: string): Promise<FileHandle | null> {
    try {
      return await this.calls.run(
        () => this.files.open(path, READ_FLAGS),
        (late) => this.close(late),
      );
    } catch (error) {
      if (isAbsent(error)) return null;
      throw error;
    }
  }

  private close(handle: FileHandle): void {
    this.calls.runEventually(() => handle.close());
  }
}

import { constants } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { CaskError, hasCode, messageOf, SPACE_ADVICE } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { MIB, SPACE_CHECK_EVERY_BYTES, WHOLE_BLOB_MAX_BYTES } from "../../../core/limits.ts";
import { type BufferPool, DISK_BLOCK_BYTES, isPooled, paddedForDirectIo } from "../../../core/memory/buffer-pool.ts";
import type { ByteBudget } from "../../../core/memory/byte-budget.ts";
import type { Random } from "../../../core/random.ts";
import { stageReserveOf } from "../../../core/space-policy.ts";
import type { CommitOutcome, Stage } from "../backend.ts";
import type { DirectFiles } from "./direct-io.ts";
import { type FileSystem, removeIfThere, writeAll } from "./file-system.ts";
import type { Layout } from "./layout.ts";
import { readRange } from "./read-range.ts";
import { StageMemory } from "./stage-memory.ts";
import { storageFailure } from "./storage-error.ts";

/** A long upload is synced in steps of this size, so that the final sync is short and not taken for a hanging disk. */
export const SYNC_EVERY_BYTES = 16 * MIB;

/** After `syncEarly`, a stage starts a sync with this much unsynced, unless one is running. */
const EARLY_SYNC_BYTES = 4 * MIB;

const STAGE_FLAGS = constants.O_RDWR | constants.O_CREAT | constants.O_EXCL;
const NAME_BYTES = 16;

/** What a commit needs from a staged upload. */
export interface StagedBytes {
  readonly sizeBytes: number;
  readonly fingerprints?: Uint8Array | undefined;
  read(): AsyncIterable<Uint8Array>;
  /** Returns all bytes if they are still in memory. Valid until the stage ends. */
  inMemory(): Uint8Array | undefined;
  /**
   * Returns the path of a synced file in `stage/`. If this rejects, the file must be discarded:
   * after a failed sync the kernel may have dropped bytes, and reports the next sync as a success.
   */
  toDurableFile(): Promise<string>;
  moved(): void;
}

export interface DiskStageOptions {
  readonly files: FileSystem;
  /** Null if all files go through the page cache. */
  readonly direct: DirectFiles | null;
  readonly layout: Layout;
  readonly random: Random;
  readonly budget: ByteBudget;
  readonly pool: BufferPool;
  /** See readRange. */
  readonly readBudget: ByteBudget;
  /** The bytes are written to a file from the start. */
  readonly large: boolean;
  /** The commit sends the bytes elsewhere and never syncs the file, so an early sync would gain nothing. */
  readonly isTemporary?: boolean;
  readonly diskSpace: () => Promise<{ freeBytes: number; totalBytes: number }>;
  readonly commit: (key: Key, staged: StagedBytes) => Promise<CommitOutcome>;
  readonly onEnd: (hasLackedSpace: boolean) => void;
  readonly onNotice: (message: string) => void;
}

/** Small uploads stay in memory while they fit into the budget. Others go to a file in `stage/`. */
export class DiskStage implements Stage, StagedBytes {
  fingerprints: Uint8Array | undefined;
  private readonly options: DiskStageOptions;
  private state: "open" | "failed" | "committed" | "aborted" = "open";
  private size = 0;
  /** Undefined once the bytes are only in the file, and after the end. */
  private memory: StageMemory | undefined;
  private handle: FileHandle | undefined;
  /** A second handle for chunks that bypass the page cache. Null if the file system has no direct I/O. */
  private directHandle: FileHandle | null | undefined;
  private name: string | undefined;
  private path: string | undefined;
  private unsyncedBytes = 0;
  private syncsEarly = false;
  /** Syncs written bytes while more arrive. Never rejects. */
  private syncing: Promise<void> | undefined;
  private syncError: unknown;
  private uncheckedBytes = 0;
  private durable = false;
  private released = false;
  private active: Promise<unknown> = Promise.resolve();
  private ending: Promise<void> | undefined;

  constructor(options: DiskStageOptions) {
    this.options = options;
    this.memory = new StageMemory(options.budget, options.pool);
  }

  get sizeBytes(): number {
    return this.size;
  }

  /** The disk space that an abort would free. */
  get uncommittedBytes(): number {
    return this.handle && this.state === "open" ? this.size : 0;
  }

  get fileName(): string | undefined {
    return this.memory || this.options.isTemporary ? undefined : this.name;
  }

  get isAborted(): boolean {
    return this.state === "aborted";
  }

  async write(chunk: Uint8Array): Promise<void> {
    this.assertOpen();
    await this.track(this.append(chunk));
  }

  /** Reads the staged bytes. This is allowed during `abort`, because a running commit reads to the end. */
  async *read(): AsyncGenerator<Uint8Array> {
    if (this.released) throw ended();
    if (this.memory) {
      if (this.size > 0) yield this.memory.copy();
    } else if (this.handle) {
      const { readBudget } = this.options;
      yield* readRange({
        handle: this.handle,
        start: 0,
        end: this.size - 1,
        path: this.path ?? "the stage",
        readBudget,
      });
    }
  }

  syncEarly(): void {
    this.syncsEarly = !this.options.isTemporary;
  }

  setFingerprints(bytes: Uint8Array): void {
    this.fingerprints = bytes;
  }

  async commit(key: Key): Promise<CommitOutcome> {
    this.assertOpen();
    this.state = "committed";
    return this.track(this.options.commit(key, this));
  }

  /** Waits for a running call, because a file must not be removed while a commit renames it. */
  abort(): Promise<void> {
    this.ending ??= this.end();
    return this.ending;
  }

  private async end(): Promise<void> {
    this.state = "aborted";
    // The rejection belongs to the caller of that method.
    const hasLackedSpace = await this.active.then(
      () => false,
      (error: unknown) => hasCode(error, "NO_SPACE"),
    );
    await this.release();
    this.options.onEnd(hasLackedSpace);
  }

  inMemory(): Uint8Array | undefined {
    return this.memory?.bytes();
  }

  async toDurableFile(): Promise<string> {
    try {
      if (!this.handle) await this.spillAll();
      await this.syncing;
      this.assertSyncable();
      if (!this.durable) await this.open().sync();
      this.durable = true;
      return this.path as string;
    } catch (error) {
      throw storageFailure(error, "writing a blob to disk");
    }
  }

  moved(): void {
    this.path = undefined;
  }

  private async append(chunk: Uint8Array): Promise<void> {
    try {
      this.assertSyncable();
      const isInMemory = !this.options.large && this.memory?.tryAppend(chunk);
      if (!isInMemory) {
        if (!this.handle) await this.spill(this.newPath());
        this.dropMemory();
        await this.appendToFile(chunk);
      }
      this.size += chunk.length;
    } catch (error) {
      this.state = "failed";
      throw storageFailure(error, "staging a blob");
    }
  }

  /** The memory is kept: batches may wait with its bytes, and a file that is open for direct I/O can't be read. */
  private async spillAll(): Promise<void> {
    const path = this.newPath();
    const { direct } = this.options;
    const bytes = this.memory?.bytes();
    if (direct && bytes && isPooled(bytes)) {
      this.path = path;
      this.handle = (await direct.create(path, bytes)) ?? undefined;
    }
    if (!this.handle) await this.spill(path);
  }

  /** Writes the bytes to a file. They stay in memory until then. */
  private async spill(path: string): Promise<void> {
    const { files } = this.options;
    const handle = await files.open(path, STAGE_FLAGS, 0o644);
    this.path = path;
    try {
      if (this.memory) await writeAll(handle, this.memory.bytes(), 0);
    } catch (error) {
      await handle.close();
      throw error;
    }
    this.handle = handle;
  }

  private async appendToFile(chunk: Uint8Array): Promise<void> {
    await this.checkSpace(chunk.length);
    const handle = this.open();
    if (!(await this.tryAppendDirectly(chunk))) await writeAll(handle, chunk, this.size);
    this.unsyncedBytes += chunk.length;
    const dueBytes = this.syncsEarly && !this.syncing ? EARLY_SYNC_BYTES : SYNC_EVERY_BYTES;
    if (this.unsyncedBytes < dueBytes) return;
    this.unsyncedBytes = 0;
    await this.syncing;
    this.syncing = handle
      .datasync()
      .catch((error: unknown) => {
        this.syncError = error;
      })
      .finally(() => {
        this.syncing = undefined;
      });
  }

  /**
   * Only copies from another drive come in page-aligned buffers. That drive has the same bytes in the page cache.
   * Direct writes cover whole pages, so they never share one with a cached write.
   */
  private async tryAppendDirectly(chunk: Uint8Array): Promise<boolean> {
    const { direct } = this.options;
    const isAligned = this.size % DISK_BLOCK_BYTES === 0 && paddedForDirectIo(chunk)?.length === chunk.length;
    if (!direct || !isAligned) return false;
    if (this.directHandle === undefined) this.directHandle = await direct.reopen(this.path as string);
    return this.directHandle !== null && direct.tryWrite(this.directHandle, chunk, this.size);
  }

  /** After a failed sync the kernel may have dropped bytes. The next sync then succeeds. */
  private assertSyncable(): void {
    if (this.syncError !== undefined) throw this.syncError;
  }

  /** An upload of unknown length must not fill the disk: the node needs some space. */
  private async checkSpace(more: number): Promise<void> {
    this.uncheckedBytes += more;
    if (this.size + more <= WHOLE_BLOB_MAX_BYTES || this.uncheckedBytes < SPACE_CHECK_EVERY_BYTES) return;
    this.uncheckedBytes = 0;
    const { freeBytes, totalBytes } = await this.options.diskSpace();
    if (freeBytes < stageReserveOf(totalBytes))
      throw new CaskError("NO_SPACE", `only ${freeBytes} bytes are free on the disk; ${SPACE_ADVICE}`);
  }

  private async release(): Promise<void> {
    const { path } = this;
    this.released = true;
    this.dropMemory();
    await this.syncing;
    await this.orNotice("closed", this.directHandle?.close());
    await this.orNotice("closed", this.handle?.close());
    if (path === undefined) return;
    await this.orNotice("removed; the next start will do it", removeIfThere(this.options.files, path));
  }

  private async orNotice(what: string, work: Promise<void> | undefined): Promise<void> {
    try {
      await work;
    } catch (error) {
      this.options.onNotice(`a staged upload could not be ${what}: ${messageOf(error)}`);
    }
  }

  private dropMemory(): void {
    this.memory?.release();
    this.memory = undefined;
  }

  private async track<T>(work: Promise<T>): Promise<T> {
    this.active = work;
    return work;
  }

  private newPath(): string {
    const { layout, random } = this.options;
    this.name = random.hex(NAME_BYTES);
    return layout.staged(this.name);
  }

  private open(): FileHandle {
    if (!this.handle) throw new CaskError("INTERNAL", "the staged upload has no file");
    return this.handle;
  }

  private assertOpen(): void {
    if (this.state !== "open") throw ended();
  }
}

function ended(): CaskError {
  return new CaskError("STORAGE_FAILED", "the staged upload has failed, or was committed or discarded");
}

import type { FileHandle } from "node:fs/promises";
import { KIB } from "../limits.ts";
import { programModule } from "../runtime/program-files.ts";
import { ReadLimit } from "./read-limit.ts";
import type { BatchAnswer, BatchedRead, ReadBatch } from "./read-thread-entry.ts";
import { Thread } from "./thread.ts";

/** After two slow batches in a row, this many reads bypass the thread before the next attempt. */
export const READ_SLOW_REST_COUNT = 1_000;

/** With this many batches waiting, further reads bypass the thread, because its disk may hang. */
export const READ_BATCHES_CONCURRENCY = 4;

/**
 * Concurrent reads of records up to this size are batched in one thread. Batching starts at this
 * number of concurrent reads, and stops after this many consecutive reads without others.
 */
export const READ_BATCH_BLOB_MAX_BYTES = 68 * KIB;
export const READ_BATCH_MIN_COUNT = 5;
export const READ_COMPANY_COUNT = 8;
export const READ_BATCH_MAX_COUNT = 32;
const READ_BATCH_MAX_BYTES = 272 * KIB;
/** A read into its own buffer counts like this, so that the main thread gets work before all are done. */
const OWN_BUFFER_BYTES = READ_BATCH_MAX_BYTES / 8;

const ENTRY = programModule("core/threads/read-thread-entry");

interface Waiting extends BatchedRead {
  readonly resolve: (bytes: Buffer | null) => void;
}

/** Batches small concurrent disk reads: waking a thread for each takes longer than the read. */
export class ReadThread {
  private readonly thread: Thread<ReadBatch, BatchAnswer>;
  private waiting: Waiting[] = [];
  private waitingBytes = 0;
  /** Reused, because memory that one thread allocates and another frees seldom returns. */
  private readonly memory: Uint8Array[] = [];
  private active = 0;
  /** While above 0, reads wait for others of the same event loop turn. */
  private company = 0;
  private resting = 0;
  /** A single slow batch may only have lost its core. */
  private wasSlow = false;

  constructor(entry = ENTRY) {
    this.thread = new Thread(entry);
  }

  /** Returns the bytes, or null if the caller must read them itself and handle any error. */
  read(
    { fd }: Pick<FileHandle, "fd">,
    length: number,
    position: number,
    count: number,
    into?: Buffer,
  ): Promise<Buffer | null> | null {
    const bytes = into ? OWN_BUFFER_BYTES : length;
    if (this.company === 0 && count < READ_BATCH_MIN_COUNT) return null;
    if (bytes > READ_BATCH_BLOB_MAX_BYTES || this.active >= READ_BATCHES_CONCURRENCY) return null;
    if (this.resting > 0) {
      this.resting--;
      return null;
    }
    if (this.waiting.length === READ_BATCH_MAX_COUNT || this.waitingBytes + bytes > READ_BATCH_MAX_BYTES) this.send();
    if (this.waiting.length === 0) setImmediate(() => this.send());
    this.waitingBytes += bytes;
    return new Promise((resolve) => this.waiting.push({ fd, length, position, into, resolve }));
  }

  private send(): void {
    const batch = this.waiting;
    this.waiting = [];
    this.waitingBytes = 0;
    if (batch.length === 0) return;
    if (batch.length > 1) this.company = READ_COMPANY_COUNT;
    else if (this.company > 0) this.company--;
    if (batch.length === 1 || !this.thread.isReady()) {
      for (const { resolve } of batch) resolve(null);
      return;
    }
    void this.carry(batch);
  }

  private async carry(batch: readonly Waiting[]): Promise<void> {
    this.active++;
    const memory = this.memory.pop() ?? new Uint8Array(new SharedArrayBuffer(READ_BATCH_MAX_BYTES));
    const reads = batch.map(({ fd, length, position, into }) => ({ fd, length, position, ...(into && { into }) }));
    const answer = await this.thread.ask({ reads, memory }).catch(() => null);
    this.active--;
    handOut(batch, memory, answer ?? { done: 0, missing: [] });
    if (!answer) return; // the memory is not reused, because the thread may still write to it
    this.memory.push(memory);
    const isSlow = answer.done < batch.length;
    if (isSlow && this.wasSlow) this.resting = READ_SLOW_REST_COUNT;
    this.wasSlow = isSlow;
  }
}

function handOut(batch: readonly Waiting[], memory: Uint8Array, { done, missing }: BatchAnswer): void {
  let at = 0;
  batch.forEach(({ length, into, resolve }, index) => {
    const isThere = index < done && !missing.includes(index);
    resolve(isThere ? (into ?? copyOf(memory, at, length)) : null);
    if (!into) at += length;
  });
}

function copyOf(memory: Uint8Array, at: number, length: number): Buffer {
  const bytes = Buffer.allocUnsafeSlow(length);
  bytes.set(memory.subarray(at, at + length));
  return bytes;
}

let sharedThread: Pick<ReadThread, "read"> = { read: () => null };

/** Must be called at most once. From then on, concurrent small reads are batched in a thread. */
export function readInThread(): void {
  sharedThread = new ReadThread();
}

let active = 0;

/** Within a file, a small replica is known by its position. */
const limits = new WeakMap<FileHandle, ReadLimit>();

function limitOf(handle: FileHandle): ReadLimit {
  const limit = limits.get(handle) ?? new ReadLimit();
  limits.set(handle, limit);
  return limit;
}

/** Reads `length` bytes, or fewer at the end of the file. Rejects with the system's error. `into`: pooled memory. */
export async function readBytes(handle: FileHandle, length: number, position: number, into?: Buffer): Promise<Buffer> {
  active++;
  try {
    return (
      (await sharedThread.read(handle, length, position, active, into)) ??
      (await limitOf(handle).run(position, () => readFully(handle, into ?? Buffer.allocUnsafeSlow(length), position)))
    );
  } finally {
    active--;
  }
}

/** Reads from an offset until the buffer is full or the file ends. Returns the filled part. */
export async function readFully(handle: FileHandle, into: Buffer, offset: number): Promise<Buffer> {
  let filled = 0;
  while (filled < into.length) {
    const { bytesRead } = await handle.read(into, filled, into.length - filled, offset + filled);
    if (bytesRead === 0) break;
    filled += bytesRead;
  }
  return into.subarray(0, filled);
}

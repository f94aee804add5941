import { KIB, PACKED_BLOB_MAX_BYTES, WHOLE_BLOB_MAX_BYTES } from "../../../core/limits.ts";
import { type BufferPool, isPooled, releaseBuffer } from "../../../core/memory/buffer-pool.ts";
import { BufferWriter } from "../../../core/memory/buffer-writer.ts";
import type { ByteBudget } from "../../../core/memory/byte-budget.ts";

/** Each stage is charged this much, because a tiny blob that waits also holds promises and locks. */
const FIRST_BUFFER_BYTES = 4 * KIB;

/** From this size on, a stage leaves room for the footer of an object, which would otherwise double it. */
const FOOTER_ROOM = { fromBytes: 32 * KIB, bytes: 4 * KIB };

const NOTHING = Buffer.alloc(0);

/**
 * The bytes of a small staged upload. They are always a copy, because other requests may be reading the original. Their
 * memory is freed with the stage: left to the garbage collector, it would cause a full collection for each few uploads.
 */
export class StageMemory {
  private readonly budget: ByteBudget;
  private readonly pool: BufferPool;
  /** Undefined until the first write, and once the bytes were read. */
  private writer: BufferWriter | undefined;
  private sealed: Buffer = NOTHING;
  private sizeBytes = 0;
  /** The bytes that this upload has reserved in `budget`, including those that it has not filled yet. */
  private capacity = 0;

  /** The buffers of `pool` must have WHOLE_BLOB_MAX_BYTES. */
  constructor(budget: ByteBudget, pool: BufferPool) {
    this.budget = budget;
    this.pool = pool;
  }

  /** Returns false, and changes nothing, if the upload gets too large or the budget is used up. */
  tryAppend(chunk: Uint8Array): boolean {
    if (chunk.length === 0) return true;
    const hasRoom = this.writer !== undefined && chunk.length <= this.writer.freeBytes;
    const writer = hasRoom ? this.writer : this.grow(this.sizeBytes + chunk.length);
    if (!writer) return false;
    writer.append(chunk);
    this.sizeBytes += chunk.length;
    return true;
  }

  /** Valid until the next append, or `release`. The caller must not release them. */
  bytes(): Buffer {
    if (this.writer) this.sealed = this.writer.seal();
    this.writer = undefined;
    return this.sealed;
  }

  /** For a reader that may keep the bytes, or release them. */
  copy(): Buffer {
    return Buffer.from(this.bytes());
  }

  /** Must be called exactly once, when neither the disk nor a socket reads the bytes any more. */
  release(): void {
    free(this.bytes());
    this.budget.give(this.capacity);
  }

  private grow(neededBytes: number): BufferWriter | undefined {
    if (neededBytes > WHOLE_BLOB_MAX_BYTES) return undefined;
    const writer = this.takePooled(neededBytes) ?? this.allocate(neededBytes);
    if (!writer) return undefined;
    const earlier = this.bytes();
    writer.append(earlier);
    free(earlier);
    this.sealed = NOTHING;
    this.writer = writer;
    this.capacity = writer.capacity;
    return writer;
  }

  /** A blob that is too large for a segment is written from such a buffer with direct I/O. */
  private takePooled(neededBytes: number): BufferWriter | undefined {
    const writer = neededBytes > PACKED_BLOB_MAX_BYTES ? this.pool.take() : null;
    if (writer && this.budget.tryTake(writer.capacity - this.capacity)) return writer;
    writer?.discard();
    return undefined;
  }

  /** Memory grows by doubling, so that slow clients use little. */
  private allocate(neededBytes: number): BufferWriter | undefined {
    const footerBytes = neededBytes >= FOOTER_ROOM.fromBytes ? FOOTER_ROOM.bytes : 0;
    const roomyBytes = Math.max(neededBytes + footerBytes, 2 * this.capacity);
    const affordableBytes = Math.min(roomyBytes, WHOLE_BLOB_MAX_BYTES, this.capacity + this.budget.freeBytes);
    const capacity = Math.max(affordableBytes, neededBytes, FIRST_BUFFER_BYTES);
    if (!this.budget.tryTake(capacity - this.capacity)) return undefined;
    return BufferWriter.allocateSlice(capacity);
  }
}

function free(bytes: Buffer): void {
  if (isPooled(bytes)) releaseBuffer(bytes);
  else if (bytes !== NOTHING) (bytes.buffer as ArrayBuffer).transfer(0);
}

import { KIB, WHOLE_BLOB_MAX_BYTES } from "../../../core/limits.ts";
import { type BufferPool, releaseBuffer } from "../../../core/memory/buffer-pool.ts";
import { BufferWriter } from "../../../core/memory/buffer-writer.ts";
import type { ByteBudget } from "../../../core/memory/byte-budget.ts";

/** From this size on, a stage uses a pooled buffer if one is free. */
export const POOLED_STAGE_MIN_BYTES = 256 * KIB;

const FIRST_BUFFER_BYTES = 4 * KIB;
const NOTHING = Buffer.alloc(0);

/** The bytes of a small staged upload. They are always a copy, because other requests may be reading the original. */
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

  /** Must be called exactly once. */
  release(): void {
    releaseBuffer(this.bytes());
    this.budget.give(this.capacity);
  }

  private grow(neededBytes: number): BufferWriter | undefined {
    if (neededBytes > WHOLE_BLOB_MAX_BYTES) return undefined;
    const writer = this.takePooled(neededBytes) ?? this.allocate(neededBytes);
    if (!writer) return undefined;
    const earlier = this.bytes();
    writer.append(earlier);
    releaseBuffer(earlier);
    this.sealed = NOTHING;
    this.writer = writer;
    this.capacity = writer.capacity;
    return writer;
  }

  private takePooled(neededBytes: number): BufferWriter | undefined {
    const writer = neededBytes >= POOLED_STAGE_MIN_BYTES ? this.pool.take() : null;
    if (writer && this.budget.tryTake(writer.capacity - this.capacity)) return writer;
    writer?.discard();
    return undefined;
  }

  /** Memory grows by doubling, so that slow clients use little. */
  private allocate(neededBytes: number): BufferWriter | undefined {
    let capacity = Math.max(this.capacity, FIRST_BUFFER_BYTES);
    while (capacity < neededBytes) capacity = Math.min(2 * capacity, WHOLE_BLOB_MAX_BYTES);
    return this.budget.tryTake(capacity - this.capacity) ? BufferWriter.allocate(capacity) : undefined;
  }
}

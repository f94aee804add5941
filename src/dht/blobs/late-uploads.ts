import { KIB, MIB, READ_LARGE_CHUNK_BYTES } from "../../core/limits.ts";

/** What the request for a small replica takes besides its bytes. */
const REQUEST_BYTES = 16 * KIB;

const STAGED_MAX_BYTES = 1_024 * MIB;

/** A larger stage counts as this much, so that one huge upload leaves room for others. */
const COUNTED_MAX_BYTES = STAGED_MAX_BYTES / 4;

/** Limits the uploads that were answered, but whose last replicas are still being sent. Repair takes over beyond it. */
export class LateUploads {
  private readonly maxMemoryBytes: number;
  /** Each resolves when the last replica of an upload has been sent, or has failed. */
  readonly running = new Set<Promise<unknown>>();
  private memoryBytes = 0;
  private stagedBytes = 0;

  constructor(maxMemoryBytes: number) {
    this.maxMemoryBytes = maxMemoryBytes;
  }

  /** From here on, no replica is begun for a slow node. The other half is for transfers that have already begun. */
  get isHalfFull(): boolean {
    return this.usedShare >= 0.5;
  }

  private get usedShare(): number {
    return Math.max(this.memoryBytes / this.maxMemoryBytes, this.stagedBytes / STAGED_MAX_BYTES);
  }

  /** Counts an upload until `ended` resolves. Returns false if there is no room. */
  tryAdd(sizeBytes: number, ended: Promise<unknown>): boolean {
    if (this.usedShare >= 1) return false;
    const memoryBytes = REQUEST_BYTES + Math.min(sizeBytes, READ_LARGE_CHUNK_BYTES);
    const stagedBytes = Math.min(sizeBytes, COUNTED_MAX_BYTES);
    this.running.add(ended);
    this.memoryBytes += memoryBytes;
    this.stagedBytes += stagedBytes;
    void ended.then(() => {
      this.memoryBytes -= memoryBytes;
      this.stagedBytes -= stagedBytes;
      this.running.delete(ended);
    });
    return true;
  }
}

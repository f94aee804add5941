import { KIB, MIB, READ_LARGE_CHUNK_BYTES } from "../core/limits.ts";

/** What the request for a small replica takes besides its bytes. */
const REQUEST_BYTES = 16 * KIB;

const STAGED_MAX_BYTES = 1_024 * MIB;

/** Limits the uploads that were answered, but whose last replicas are still being sent. Repair takes over beyond it. */
export class LateUploads {
  private readonly maxMemoryBytes: number;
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
    this.memoryBytes += memoryBytes;
    this.stagedBytes += sizeBytes;
    void ended.then(() => {
      this.memoryBytes -= memoryBytes;
      this.stagedBytes -= sizeBytes;
    });
    return true;
  }
}

/** A limit on bytes. Nobody waits for it: without a grant, the caller uses another way. */
export class ByteBudget {
  readonly maxBytes: number;
  freeBytes: number;

  constructor(bytes: number) {
    this.maxBytes = this.freeBytes = bytes;
  }

  /** Returns whether the bytes were granted. The caller must give them back. */
  tryTake(bytes: number): boolean {
    if (bytes > this.freeBytes) return false;
    this.freeBytes -= bytes;
    return true;
  }

  give(bytes: number): void {
    this.freeBytes += bytes;
  }
}

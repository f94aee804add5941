import { KIB } from "../../../core/limits.ts";

/** 0 switches the zeros off. */
const ZEROS_BYTES = 256 * KIB;

/** Zeros pay only for a run of small batches, because these bytes are written twice. */
const SMALL_MAX_BYTES = 16 * KIB;
const RUN_MIN_COUNT = 8;

/**
 * Lets a small batch that makes its segment longer bring zeros. The next batches overwrite these, so their sync
 * writes neither the size of the file nor its extents. `fallocate` would not do: its blocks are marked as unwritten.
 */
export class ZerosAhead {
  /** Where the zeros in the segment end. */
  endBytes = 0;
  private runCount = 0;

  /** Returns how many bytes to write for a batch, with its zeros. */
  lengthFor(offset: number, batchBytes: number, maxSegmentBytes: number): number {
    this.runCount = batchBytes <= SMALL_MAX_BYTES ? this.runCount + 1 : 0;
    if (this.runCount <= RUN_MIN_COUNT || offset + batchBytes <= this.endBytes) return batchBytes;
    this.endBytes = Math.max(offset + batchBytes, Math.min(offset + ZEROS_BYTES, maxSegmentBytes));
    return this.endBytes - offset;
  }
}

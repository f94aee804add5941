import { hexOf, type Key } from "../../core/key.ts";
import type { BlobTotals, SampleReport } from "../peer/sample-protocol.ts";

/** Class 0 has the sizes below 1 KiB. Each further one ends at four times that, and the last one begins at 64 GiB. */
const CLASSES_COUNT = 15;

/**
 * A sample of blobs that is stratified by size, so that a few large blobs among many small ones are all in it. Of each
 * size class it has the blobs with the lowest hashes, which are uniformly distributed. So all nodes choose the same
 * blobs, and their samples merge without counting a replica twice. Nodes must agree on the classes.
 */
export class Sample {
  readonly sizes = new Map<Key, number>();
  /** For each size class, how often its part of the hash space was halved. With 0, the sample has all its blobs. */
  readonly halvings: number[];
  private readonly maxCount: number;

  /** Whenever it has more than `maxCount` blobs, it halves the class that has the most. */
  constructor(maxCount: number, halvings: readonly number[] = []) {
    this.maxCount = maxCount;
    this.halvings = Array.from({ length: CLASSES_COUNT }, (_, sizeClass) => halvings[sizeClass] ?? 0);
  }

  /** Returns an empty sample that covers only what all of these cover, so that their blobs can be added to it. */
  static commonTo(reports: readonly SampleReport[]): Sample {
    const mostOf = (_: unknown, sizeClass: number) =>
      Math.max(0, ...reports.map(({ halvings }) => halvings[sizeClass] ?? 0));
    return new Sample(Number.POSITIVE_INFINITY, Array.from({ length: CLASSES_COUNT }, mostOf));
  }

  add(key: Key, sizeBytes: number): void {
    if (!this.covers(key, sizeBytes)) return;
    this.sizes.set(key, sizeBytes);
    while (this.sizes.size > this.maxCount) this.halveLargestClass();
  }

  /** The number of blobs that a sampled one of this size stands for. */
  weightOf(sizeBytes: number): number {
    return 2 ** (this.halvings[classOf(sizeBytes)] as number);
  }

  /** Of all blobs that the sample stands for. */
  totals(): BlobTotals {
    let count = 0;
    let bytes = 0;
    for (const sizeBytes of this.sizes.values()) {
      count += this.weightOf(sizeBytes);
      bytes += this.weightOf(sizeBytes) * sizeBytes;
    }
    return { count, bytes, estimated: this.halvings.some((halvings) => halvings > 0) };
  }

  /** Whether deletions have left a class that is not complete with fewer than `minCount` blobs. */
  isDepleted(minCount: number): boolean {
    return this.counts().some((count, sizeClass) => count < minCount && this.halvings[sizeClass] !== 0);
  }

  private covers(key: Key, sizeBytes: number): boolean {
    const position = Number.parseInt(hexOf(key).slice(0, 12), 16) / 2 ** 48;
    return position * this.weightOf(sizeBytes) < 1;
  }

  private counts(): number[] {
    const counts = new Array<number>(CLASSES_COUNT).fill(0);
    for (const sizeBytes of this.sizes.values()) counts[classOf(sizeBytes)]!++;
    return counts;
  }

  private halveLargestClass(): void {
    const counts = this.counts();
    this.halvings[counts.indexOf(Math.max(...counts))]!++;
    for (const [key, sizeBytes] of this.sizes) if (!this.covers(key, sizeBytes)) this.sizes.delete(key);
  }
}

function classOf(sizeBytes: number): number {
  const bitCount = 32 - Math.clz32(Math.floor(sizeBytes / 1_024));
  return Math.min(CLASSES_COUNT - 1, Math.ceil(bitCount / 2));
}

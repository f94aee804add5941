import { LRUCache } from "lru-cache";
import { ALL_PARTS } from "../metadata/internal-objects.ts";
import type { Vector } from "../metadata/protocol/replication-protocol.ts";
import type { MetadataStore } from "../metadata/store/metadata-store.ts";

const CACHED_MAX_BYTES = 256 * 1_024;

/** What an entry, or a series in its vector, takes at most. */
const ENTRY_BYTES = 256;

interface UpperBound {
  readonly bytes: number;
  /** The changes that `bytes` includes. */
  readonly asOf: Vector;
}

/**
 * Keeps an upper bound of the size of all parts in a bucket, so that a quota need not add them up for each new part.
 * The bound is the last exact sum, plus the parts that have changed since in any bucket. It can prove that a part fits,
 * but never that one does not.
 */
export class PartTotals {
  private readonly metastore: MetadataStore;
  private readonly bounds = new LRUCache<string, UpperBound>({
    maxSize: CACHED_MAX_BYTES,
    sizeCalculation: ({ asOf }) => ENTRY_BYTES * (1 + Object.keys(asOf).length),
  });

  constructor(metastore: MetadataStore) {
    this.metastore = metastore;
  }

  /** `isSmallEnough` gets an upper bound, and if it refuses that, the exact sum. Returns its last answer. */
  satisfies(bucket: string, isSmallEnough: (bytes: number) => boolean): boolean {
    const { table } = this.metastore;
    const asOf = table.versionVector(); // first, so that a part that arrives meanwhile counts twice rather than never
    const bound = this.upperBound(bucket);
    const isProven = bound !== null && isSmallEnough(bound);
    const bytes = isProven ? bound : sumOf(table.unfinishedBytes(bucket, "").values());
    this.bounds.set(bucket, { bytes, asOf });
    return isProven || isSmallEnough(bytes);
  }

  private upperBound(bucket: string): number | null {
    const known = this.bounds.get(bucket);
    const changed = known && this.metastore.table.internalChanges(known.asOf);
    if (!known || !changed) return null;
    const parts = changed.filter(({ name }) => name.startsWith(ALL_PARTS.prefix));
    return known.bytes + sumOf(parts.map(({ size }) => Math.max(0, size)));
  }
}

function sumOf(numbers: Iterable<number>): number {
  return [...numbers].reduce((sum, each) => sum + each, 0);
}

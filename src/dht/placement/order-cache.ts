/** The lists of one cache name at most so many nodes, which takes about 8 MB. That is the whole ring of 88 nodes. */
const ENTRIES_MAX_COUNT = 1_000_000;

/**
 * Keeps the preference lists of a placement by the number of their segment. Each list names every node, and the ring
 * has more segments with every node, so all lists of 1,000 nodes would take a gigabyte. A full cache starts again
 * empty: keys are hashes, so no list is more likely to be used than another.
 */
export class OrderCache {
  private readonly segmentCount: number;
  private orders: Array<readonly string[] | undefined> = [];
  private roomCount = 0;

  constructor(segmentCount: number) {
    this.segmentCount = segmentCount;
  }

  get(index: number): readonly string[] | undefined {
    return this.orders[index];
  }

  /** Returns `order`. */
  keep(index: number, order: readonly string[]): readonly string[] {
    if (this.roomCount <= 0) {
      this.orders = new Array(this.segmentCount);
      this.roomCount = ENTRIES_MAX_COUNT;
    }
    this.orders[index] = order;
    this.roomCount -= order.length;
    return order;
  }
}

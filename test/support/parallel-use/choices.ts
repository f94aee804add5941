import { SeededRandom } from "../fakes/seeded-random.ts";

/** The random decisions of one client. */
export class Choices extends SeededRandom {
  /** An integer from 0 to `limit - 1`, or 0 if there is none. */
  below(limit: number): number {
    return Math.floor(this.next() * limit);
  }

  oneIn(count: number): boolean {
    return this.below(count) === 0;
  }

  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)] as T;
  }
}

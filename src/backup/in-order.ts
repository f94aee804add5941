import { MIB } from "../core/limits.ts";

/** Large files need memory and bandwidth. Small ones wait for syncs, which they share. */
export function weightOfSize(sizeBytes: number): number {
  return sizeBytes > MIB / 4 ? 4 : 1;
}

/**
 * Works on several items at the same time, and returns the results in the order of the items.
 * `weightOf`: for how many an item counts.
 */
export async function* inOrder<T, R>(
  items: AsyncIterable<T> | Iterable<T>,
  concurrency: number,
  work: (item: T) => Promise<R>,
  weightOf: (item: T) => number = () => 1,
): AsyncGenerator<R> {
  const running: { readonly result: Promise<R>; readonly weight: number }[] = [];
  const first = () => running.shift()?.result as Promise<R>;
  try {
    for await (const item of items) {
      const result = work(item);
      result.catch(() => undefined); // it is thrown in its turn
      running.push({ result, weight: weightOf(item) });
      while (running.reduce((sum, { weight }) => sum + weight, 0) >= concurrency) yield await first();
    }
    while (running.length > 0) yield await first();
  } finally {
    await Promise.allSettled(running.map(({ result }) => result));
  }
}

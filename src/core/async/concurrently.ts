/**
 * Works on several items of a list at once. Use `forEachOf` unless the results are needed in order: with `inOrder`, one
 * slow item holds up those behind it, because their results must be kept until its turn.
 */

/** Works on `count` items at a time. After a failure it begins no more, and rejects when the others have ended. */
export async function forEachOf<T>(
  items: readonly T[] | AsyncGenerator<T>,
  count: number,
  work: (item: T) => Promise<void>,
): Promise<void> {
  const waiting = "values" in items ? items.values() : items;
  const errors: unknown[] = [];
  const note = (error: unknown) => errors.push(error);
  const run = async () => {
    for await (const item of waiting) {
      if (errors.length > 0) return;
      await work(item).catch(note);
    }
  };
  await Promise.all(Array.from({ length: count }, () => run().catch(note)));
  if (errors.length > 0) throw errors[0];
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

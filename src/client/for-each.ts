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

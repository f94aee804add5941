import type { Key } from "../../../core/key.ts";

/** Merges two ascending listings. Returns keys in both of them once. */
export async function* mergeKeys(one: AsyncIterable<Key>, two: AsyncIterable<Key>): AsyncGenerator<Key> {
  const first = one[Symbol.asyncIterator]();
  const second = two[Symbol.asyncIterator]();
  try {
    let a = await first.next();
    let b = await second.next();
    while (!a.done || !b.done) {
      if (b.done || (!a.done && a.value < b.value)) {
        yield a.value as Key;
        a = await first.next();
      } else {
        if (!a.done && a.value === b.value) a = await first.next();
        yield b.value;
        b = await second.next();
      }
    }
  } finally {
    await first.return?.();
    await second.return?.();
  }
}

import { type Key, keyOfBytes } from "../../../core/key.ts";
import type { Stat } from "../backend.ts";

const SAMPLE_COUNT = 16;
const EMPTY_KEY = keyOfBytes(new Uint8Array(0));

/**
 * Yields the keys of blob files that have lost all their bytes, as a bad restore or a repair of the file system leaves
 * them.
 *
 * A listing shows no sizes, and among many small blobs a random sample seldom meets a file. A `stat` of every file
 * would take far longer than the listing, so the search goes beyond the first few only if one of those is empty. Keys
 * are hashes, which makes the first ones as good a sample as any.
 */
export async function* emptiedFiles(
  keys: AsyncIterable<Key>,
  stat: (key: Key) => Promise<Pick<Stat, "sizeBytes"> | null>,
): AsyncGenerator<Key> {
  let leftCount = SAMPLE_COUNT;
  for await (const key of keys) {
    // One bad inode must not fail the audit. The scrub reports it.
    const file = await stat(key).catch(() => null);
    if (file?.sizeBytes === 0 && key !== EMPTY_KEY) {
      leftCount = Number.POSITIVE_INFINITY;
      yield key;
    }
    if (--leftCount === 0) return;
  }
}

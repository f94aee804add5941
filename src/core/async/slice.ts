import type { Clock } from "./clock.ts";

/** A request takes about ten turns of the event loop, and may wait for a slice in each. */
const SLICE_MS = 3;

/** Only every fourth call reads the clock, so each slice handles at least three items. */
const ITEMS_COUNT = 4;

/**
 * For synchronous work whose speed depends on a disk. Call the result before each item: it returns true when it is time
 * to let requests pass.
 */
export function beginSlice(clock: Pick<Clock, "nowMs">): () => boolean {
  const endMs = clock.nowMs() + SLICE_MS;
  let count = 0;
  return () => ++count % ITEMS_COUNT === 0 && clock.nowMs() >= endMs;
}

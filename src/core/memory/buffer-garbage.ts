import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import type { Clock } from "../async/clock.ts";
import { KIB } from "../limits.ts";

/** The time between two checks while the buffers change by more than IDLE_MAX_BYTES, and otherwise. */
export const BUSY_CHECK_MS = 20;
const IDLE_CHECK_MS = 200;
const IDLE_MAX_BYTES = 16 * KIB;

export interface Heap {
  /** The size of all buffers and long strings, whether they are in use or garbage. */
  bufferBytes(): number;
  collect(type: "minor" | "major"): void;
}

export function processHeap(): Heap {
  setFlagsFromString("--expose-gc");
  const gc = runInNewContext("gc") as (options?: { type: "minor" }) => void;
  return {
    bufferBytes: () => getHeapStatistics().external_memory + largeObjectBytes(),
    collect: (type) => (type === "minor" ? gc({ type }) : gc()),
  };
}

/** The text of a document lies outside the young generation, so its garbage piles up as that of buffers does. */
function largeObjectBytes(): number {
  const spaces = getHeapSpaceStatistics().filter(({ space_name: name }) => name.endsWith("large_object_space"));
  return spaces.reduce((sum, space) => sum + space.space_used_size, 0);
}

let collectNow: (() => void) | undefined;

/**
 * Makes the check of `limitBufferGarbage` at once, if this process has one. Its timer can't fire while the event loop
 * reads from hundreds of sockets.
 */
export function checkBufferGarbage(): void {
  collectNow?.();
}

/**
 * Collects garbage whenever buffers have grown by `maxBytes`, until the process ends. V8 itself lets them grow by 64
 * MiB under any limit, and malloc seldom returns that memory. A full collection follows only if a quick one has not
 * helped.
 */
export function limitBufferGarbage(heap: Heap, maxBytes: number, clock: Clock): void {
  let lastBytes = heap.bufferBytes();
  let leastBytes = lastBytes;
  const collectIfNeeded = () => {
    const bytes = heap.bufferBytes();
    leastBytes = Math.min(leastBytes, bytes);
    if (bytes > leastBytes + maxBytes) {
      // V8 frees buffers in another thread, and counts them as freed only when the next collection begins.
      heap.collect("minor");
      heap.collect("minor");
      if (heap.bufferBytes() > leastBytes + 0.75 * maxBytes) {
        heap.collect("major");
        heap.collect("minor");
        leastBytes = heap.bufferBytes();
      }
    }
    return bytes;
  };
  collectNow = collectIfNeeded;
  const check = () => {
    const bytes = collectIfNeeded();
    clock.timer(Math.abs(bytes - lastBytes) > IDLE_MAX_BYTES ? BUSY_CHECK_MS : IDLE_CHECK_MS, check);
    lastBytes = bytes;
  };
  check();
}

import type { Clock } from "./clock.ts";

/** Reuses a measurement until it is too old. A failed one gives null, so that it does not take others with it. */
export function reused<Args extends unknown[], T>(
  clock: Pick<Clock, "nowMs">,
  maxAgeMs: number,
  measure: (...args: Args) => Promise<T>,
): (...args: Args) => Promise<T | null> {
  let last: { readonly atMs: number; readonly result: Promise<T | null> } | undefined;
  return (...args) => {
    if (!last || clock.nowMs() > last.atMs + maxAgeMs) {
      last = { atMs: clock.nowMs(), result: measure(...args).catch(() => null) };
    }
    return last.result;
  };
}

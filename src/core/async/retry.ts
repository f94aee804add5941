import type { Clock } from "./clock.ts";

export interface RetryOptions {
  /** Libraries for this would use the real clock, which stands still in the simulator. */
  readonly clock: Pick<Clock, "sleep">;
  /** Returns the pause before the next attempt. It gives up by throwing. `count` is 1 after the first failure. */
  readonly pauseMsAfter: (error: unknown, count: number) => number;
  /** Ends a pause. */
  readonly signal?: AbortSignal | undefined;
}

/** Repeats an attempt until it succeeds. Its argument counts from 1. */
export async function retry<T>(
  attempt: (count: number) => Promise<T>,
  { clock, pauseMsAfter, signal }: RetryOptions,
): Promise<T> {
  for (let count = 1; ; count++) {
    try {
      return await attempt(count);
    } catch (error) {
      const pauseMs = pauseMsAfter(error, count);
      if (pauseMs > 0) await clock.sleep(pauseMs, signal);
    }
  }
}

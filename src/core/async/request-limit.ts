import { CaskError } from "../errors.ts";
import type { Clock } from "./clock.ts";
import { withTimeout } from "./deadlines.ts";
import type { KeyedMutex } from "./keyed-mutex.ts";

/** The longest time that a request waits for other nodes, or for other requests. */
export const WAIT_MAX_MS = 20_000;

/** Rejects with DONT_KNOW when a client has waited long enough. The work goes on. */
export function withinLimit<T>(clock: Clock, work: Promise<T>): Promise<T> {
  const late = () =>
    new CaskError("DONT_KNOW", "a node is catching up on metadata, or its disk is slow: try again later");
  return withTimeout(clock, WAIT_MAX_MS, work, late);
}

/** Lets requests for the same key wait for each other. Rejects as `withinLimit` does if its turn does not come. */
export async function inTurn<T>(clock: Clock, mutex: KeyedMutex, key: string, work: () => Promise<T>): Promise<T> {
  const begun = Promise.withResolvers<void>();
  const ended = Promise.withResolvers<void>();
  void mutex.run(key, () => {
    begun.resolve();
    return ended.promise;
  });
  try {
    await withinLimit(clock, begun.promise);
    return await work();
  } finally {
    ended.resolve();
  }
}
